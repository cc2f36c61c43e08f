// The load of compare.py for MyNode, etcd and rqlite: load SYSTEM read|write|transfer CLIENTS SECONDS ADDRESS...
//
// It is written in Go, so that a slow client does not hold these systems back. It prints the operations a second.
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"math/rand"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
)

const rows, accounts = 1000, 100

var value = strings.Repeat("x", 64)

// A node reads or writes one row, and ends the program if that fails.
type node struct {
	read, write func(id int64)
	transfer    func(giver, taker int64) // only MyNode
}

func must[T any](result T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return result
}

func etcd(address string) node {
	kv := etcdserverpb.NewKVClient(dial(address))
	return node{
		read: func(id int64) {
			if must(kv.Range(context.Background(), &etcdserverpb.RangeRequest{Key: fmt.Append(nil, id)})).Count != 1 {
				log.Fatal("a row is missing")
			}
		},
		write: func(id int64) {
			must(kv.Put(context.Background(), &etcdserverpb.PutRequest{Key: fmt.Append(nil, id), Value: []byte(value)}))
		},
	}
}

func rqlite(address string) node {
	client := http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 256}}
	post := func(path, body, expected string) {
		response := must(client.Post("http://"+address+path, "application/json", strings.NewReader(body)))
		defer response.Body.Close()
		if answer := string(must(io.ReadAll(response.Body))); !strings.Contains(answer, expected) {
			log.Fatal(answer)
		}
	}
	post("/db/execute", `["CREATE TABLE IF NOT EXISTS t (id INTEGER PRIMARY KEY, value TEXT NOT NULL)"]`, "results")
	return node{
		read: func(id int64) {
			post("/db/query?level=linearizable", fmt.Sprintf(`[["SELECT value FROM t WHERE id = ?", %d]]`, id), value)
		},
		write: func(id int64) {
			post("/db/execute", fmt.Sprintf(`[["INSERT INTO t VALUES (?, ?)", %d, %q]]`, id, value), `"rows_affected":1`)
		},
	}
}

func main() {
	connect := map[string]func(string) node{"mynode": mynode, "etcd": etcd, "rqlite": rqlite}[os.Args[1]]
	reads, clients, duration := os.Args[2] == "read", must(strconv.Atoi(os.Args[3])), must(time.ParseDuration(os.Args[4]+"s"))
	var nodes []node
	for _, address := range os.Args[5:] {
		nodes = append(nodes, connect(address))
	}
	first := time.Now().UnixMicro() // above the ids of earlier runs
	var group sync.WaitGroup
	for start := int64(0); reads && start < rows; start += 20 {
		group.Go(func() {
			for row := range int64(20) {
				nodes[0].write(first + start + row)
			}
		})
	}
	group.Wait()
	var count atomic.Int64
	began := time.Now()
	for client := range clients {
		group.Go(func() {
			for node := nodes[client%len(nodes)]; time.Since(began) < duration; {
				if number := count.Add(1); reads {
					node.read(first + rand.Int63n(rows))
				} else if giver := rand.Int63n(accounts); os.Args[2] == "transfer" {
					node.transfer(giver, (giver+1+rand.Int63n(accounts-1))%accounts)
				} else {
					node.write(first + number)
				}
			}
		})
	}
	group.Wait()
	fmt.Println(float64(count.Load()) / time.Since(began).Seconds())
}

// With a fixed window, gRPC does not ping the server after each reply to estimate the bandwidth.
func dial(address string) *grpc.ClientConn {
	return must(grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithStaticStreamWindowSize(1<<20), grpc.WithStaticConnWindowSize(1<<20)))
}
