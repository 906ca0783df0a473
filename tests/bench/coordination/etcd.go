// A process that coordinates through etcd's `concurrency` package, for `deno task bench coordination`. It speaks the
// protocol of program.ts, with the requests of stores.ts. Its argument is the address of etcd's leader.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"time"

	"go.etcd.io/etcd/clientv3"
	"go.etcd.io/etcd/clientv3/concurrency"
)

// etcd's limit on the operations of a transaction.
const batch = 128

type request struct {
	Id, TtlSeconds, Keys int
	Action, Name         string
	Seconds              float64
}

var (
	ctx      = context.Background()
	client   *clientv3.Client
	sessions = map[int]*concurrency.Session{}
	election *concurrency.Election
)

func check(err error) {
	if err != nil {
		panic(err)
	}
}

// The process's session with this TTL. Its locks, campaigns and keys share it.
func sessionOf(r request) *concurrency.Session {
	if sessions[r.TtlSeconds] == nil {
		session, err := concurrency.NewSession(client, concurrency.WithTTL(r.TtlSeconds))
		check(err)
		sessions[r.TtlSeconds] = session
	}
	return sessions[r.TtlSeconds]
}

func contend(r request) (turns int) {
	mutex := concurrency.NewMutex(sessionOf(r), r.Name)
	for start := time.Now(); time.Since(start).Seconds() < r.Seconds; turns++ {
		check(mutex.Lock(ctx))
		check(mutex.Unlock(ctx))
	}
	return turns
}

func register(r request) {
	lease := clientv3.WithLease(sessionOf(r).Lease())
	for first := 0; first < r.Keys; first += batch {
		var puts []clientv3.Op
		for i := first; i < first+batch && i < r.Keys; i++ {
			puts = append(puts, clientv3.OpPut(fmt.Sprintf("%s%d", r.Name, i), "10.0.0.7:8080", lease))
		}
		_, err := client.Txn(ctx).Then(puts...).Commit()
		check(err)
	}
}

func carryOut(r request) (result int) {
	switch r.Action {
	case "contend":
		return contend(r)
	case "campaign":
		election = concurrency.NewElection(sessionOf(r), r.Name)
		check(election.Campaign(ctx, "10.0.0.7:8080"))
	case "resign":
		check(election.Resign(ctx))
	case "register":
		register(r)
	case "count":
		found, err := client.Get(ctx, r.Name, clientv3.WithPrefix(), clientv3.WithCountOnly())
		check(err)
		return int(found.Count)
	}
	return 0
}

func main() {
	var err error
	client, err = clientv3.New(clientv3.Config{Endpoints: os.Args[1:], DialTimeout: 5 * time.Second})
	check(err)
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		var r request
		check(json.Unmarshal(input.Bytes(), &r))
		check(json.NewEncoder(os.Stdout).Encode(map[string]int{"id": r.Id, "result": carryOut(r)}))
	}
}
