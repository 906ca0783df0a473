// Runs the manual's examples for redigo: `clients SETUP`. clients_test.ts has the setup, and inserts the examples.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/FZambia/sentinel"
	"github.com/gomodule/redigo/redis"
	"github.com/mna/redisc"
)

type source interface{ Get() redis.Conn }

var (
	hosts                []string
	host, port, password string
	ca                   *x509.CertPool
	dial                 func(address, password string) (redis.Conn, error)
)

// Each runs one example.
var examples = map[string]func() (pool source){
	// EXAMPLES
}

type workload struct {
	name string
	pool source
}

// An application repeats what has failed. As the manual says, it then replaces a client in cluster mode.
func (w *workload) retried(command string, words ...interface{}) int {
	for ; ; time.Sleep(100 * time.Millisecond) {
		connection := w.pool.Get()
		reply, err := redis.Int(connection.Do(command, words...))
		connection.Close()
		if err == nil {
			return reply
		}
		fmt.Fprintln(os.Stderr, w.name+":", err)
		if cluster, ok := w.pool.(*redisc.Cluster); ok {
			cluster.Close()
			w.pool = examples[w.name]()
		}
	}
}

func (w *workload) run(running context.Context) {
	rounds := 0
	for ; running.Err() == nil; time.Sleep(500 * time.Millisecond) {
		rounds++
		w.retried("SADD", w.name, rounds)
		fmt.Println("round", w.name)
	}
	if count := w.retried("SCARD", w.name); count != rounds {
		fmt.Printf("failed %s: %d of %d writes are there\n", w.name, count, rounds)
		return
	}
	fmt.Println("ok", w.name)
}

func main() {
	var setup struct {
		Hosts                  []string
		Host, Password, CaFile string
		Port                   int
	}
	if err := json.Unmarshal([]byte(os.Args[1]), &setup); err != nil {
		panic(err)
	}
	hosts = setup.Hosts
	host = setup.Host
	port = fmt.Sprint(setup.Port)
	password = setup.Password
	if setup.CaFile != "" {
		pem, err := os.ReadFile(setup.CaFile)
		if err != nil {
			panic(err)
		}
		ca = x509.NewCertPool()
		ca.AppendCertsFromPEM(pem)
	}
	running, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	// The example for one address defines dial, which the others use.
	examples["redigo plain"]()
	var workloads []*workload
	for name, example := range examples {
		workloads = append(workloads, &workload{name, example()})
	}
	var unfinished sync.WaitGroup
	for _, each := range workloads {
		unfinished.Add(1)
		go func(w *workload) {
			defer unfinished.Done()
			w.run(running)
		}(each)
	}
	unfinished.Wait()
}
