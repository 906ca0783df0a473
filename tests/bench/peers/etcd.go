// The client of etcd for `deno task bench:peers`: etcd's own Go library. Each line of its input is a request, and
// its reply is a line that begins with the same ID:
//
//	ID put KEY                           writes one key; "ok" or "failed"
//	ID load put|get|add IN-FLIGHT SECONDS    keeps so many operations going; how many have ended, or an error
//
// Its arguments are the addresses of the servers, the leader first. Single writes may go to any server. The load goes to
// the leader, because that is fastest.
package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/clientv3"
)

const (
	connections = 4
	// A write that waits for a server that has died is given up and sent again.
	attempt = 200 * time.Millisecond
	// As in peer.ts.
	keys = 10_000
)

var value = strings.Repeat("v", 100)

// Without TLS_FOLDER there is no TLS.
func encryption() *tls.Config {
	folder := os.Getenv("TLS_FOLDER")
	if folder == "" {
		return nil
	}
	own, err := tls.LoadX509KeyPair(folder+"/tls.crt", folder+"/tls.key")
	if err != nil {
		panic(err)
	}
	authority, err := os.ReadFile(folder + "/ca.crt")
	if err != nil {
		panic(err)
	}
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(authority)
	return &tls.Config{Certificates: []tls.Certificate{own}, RootCAs: pool}
}

func connect(addresses []string) *clientv3.Client {
	config := clientv3.Config{Endpoints: addresses, DialTimeout: 5 * time.Second, TLS: encryption()}
	client, err := clientv3.New(config)
	if err != nil {
		panic(err)
	}
	return client
}

func put(client *clientv3.Client, key string) string {
	ctx, cancel := context.WithTimeout(context.Background(), attempt)
	defer cancel()
	if _, err := client.Put(ctx, key, value); err != nil {
		return "failed"
	}
	return "ok"
}

// Adds 1 to a number, as etcd's users do: read it, and write if it is unchanged; otherwise retry.
func add(client *clientv3.Client) error {
	const key = "number"
	for {
		found, err := client.Get(context.Background(), key)
		if err != nil {
			return err
		}
		number, revision := 0, int64(0)
		if len(found.Kvs) > 0 {
			number, _ = strconv.Atoi(string(found.Kvs[0].Value))
			revision = found.Kvs[0].ModRevision
		}
		same := clientv3.Compare(clientv3.ModRevision(key), "=", revision)
		written, err := client.Txn(context.Background()).If(same).Then(clientv3.OpPut(key, strconv.Itoa(number+1))).Commit()
		if err != nil || written.Succeeded {
			return err
		}
	}
}

func load(clients []*clientv3.Client, operation string, inFlight int, seconds float64) string {
	var index, ended int64
	var failure atomic.Value
	var workers sync.WaitGroup
	until := time.Now().Add(time.Duration(seconds * float64(time.Second)))
	work := func(client *clientv3.Client) {
		defer workers.Done()
		for time.Now().Before(until) {
			key := fmt.Sprintf("key-%012d", atomic.AddInt64(&index, 1)*7919%keys)
			var err error
			if operation == "put" {
				_, err = client.Put(context.Background(), key, value)
			} else if operation == "add" {
				err = add(client)
			} else {
				_, err = client.Get(context.Background(), key)
			}
			if err != nil {
				failure.Store(err.Error())
				return
			}
			atomic.AddInt64(&ended, 1)
		}
	}
	workers.Add(inFlight)
	for i := 0; i < inFlight; i++ {
		go work(clients[i%len(clients)])
	}
	workers.Wait()
	if message, failed := failure.Load().(string); failed {
		return message
	}
	return strconv.FormatInt(ended, 10)
}

func main() {
	all := connect(os.Args[1:])
	leader := make([]*clientv3.Client, connections)
	for i := range leader {
		leader[i] = connect(os.Args[1:2])
	}
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		go func(words []string) {
			if words[1] == "put" {
				fmt.Println(words[0], put(all, words[2]))
				return
			}
			inFlight, _ := strconv.Atoi(words[3])
			seconds, _ := strconv.ParseFloat(words[4], 64)
			fmt.Println(words[0], load(leader, words[2], inFlight, seconds))
		}(strings.Fields(input.Text()))
	}
}
