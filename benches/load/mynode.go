package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"log"
	"runtime"
	"sync"

	"github.com/vmihailenco/msgpack/v5"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// A session runs one statement at a time. mynode.server.rpc.relay_codec describes the requests and replies.
type session struct {
	id       []byte
	sequence int64
	floor    any
	requests chan<- []any
	replies  chan []any
}

// Like MyNode's own client, and like etcd's, this sends the requests of all clients over one connection.
func mynode(address string) node {
	connection := dial(address)
	kind := grpc.StreamDesc{ClientStreams: true, ServerStreams: true}
	stream := must(connection.NewStream(context.Background(), &kind, "/mynode.v1.SqlService/Roam"))
	requests, idle := make(chan []any, 256), make(chan *session, 256)
	var sessions sync.Map
	go func() {
		for request := range requests {
			runtime.Gosched() // as gRPC does before it writes a small buffer
			batch := [][]any{request}
			for len(requests) > 0 {
				batch = append(batch, <-requests)
			}
			must(0, stream.SendMsg(wrapperspb.Bytes(must(msgpack.Marshal(batch))))) // encoded like a SessionFrame
		}
	}()
	go func() {
		for {
			var frame wrapperspb.BytesValue
			var replies [][]any
			if must(0, stream.RecvMsg(&frame)); len(frame.Value) > 0 {
				must(0, msgpack.Unmarshal(frame.Value, &replies))
			}
			for _, reply := range replies {
				if fmt.Sprint(reply[0]) == "0" { // The others are not about statements.
					found, _ := sessions.Load(string(reply[1].([]byte)))
					found.(*session).replies <- reply
				}
			}
		}
	}()
	borrow := func(work func(*session)) {
		var s *session
		select {
		case s = <-idle:
		default:
			s = &session{id: []byte(rand.Text()[:16]), floor: 0, requests: requests, replies: make(chan []any, 1)}
			sessions.Store(string(s.id), s)
		}
		work(s)
		idle <- s
	}
	borrow(func(s *session) {
		s.expect("CREATE TABLE", "CREATE TABLE IF NOT EXISTS t (id BIGINT PRIMARY KEY, value TEXT NOT NULL)")
		s.expect("CREATE TABLE", "CREATE TABLE IF NOT EXISTS account (id INTEGER PRIMARY KEY, balance INTEGER NOT NULL)")
		s.execute("INSERT INTO account SELECT n - 1, 1000 FROM generate_series(1, ?::int) AS n ON CONFLICT DO NOTHING", accounts)
	})
	return node{
		read: func(id int64) {
			borrow(func(s *session) { s.expect("SELECT 1", "SELECT value FROM t WHERE id = ?", id) })
		},
		write: func(id int64) {
			borrow(func(s *session) { s.expect("INSERT 0 1", "INSERT INTO t VALUES (?, ?)", id, value) })
		},
		transfer: func(giver, taker int64) {
			borrow(func(s *session) {
				for !s.transfer(giver, taker) {
				}
			})
		},
	}
}

// transfer does what `mynode bench transfer` does. It returns false after a conflict.
func (s *session) transfer(giver, taker int64) bool {
	s.expect("BEGIN", "BEGIN")
	for index, account := range []int64{giver, taker} {
		rows := s.expect("SELECT 1", "SELECT balance FROM account WHERE id = ?", account)
		var balances [][]int
		must(0, msgpack.Unmarshal(rows.([]byte), &balances))
		balance := balances[0][0]
		if conflicts(s.execute("UPDATE account SET balance = ? WHERE id = ?", balance+2*index-1, account)) {
			s.expect("ROLLBACK", "ROLLBACK")
			return false
		}
	}
	return !conflicts(s.execute("COMMIT"))
}

// conflicts tells whether a reply is a serialization failure or a deadlock. Any other error is fatal.
func conflicts(reply []any) bool {
	failure, failed := reply[7].([]any)
	if failed && failure[0] != "40001" && failure[0] != "40P01" {
		log.Fatal(failure)
	}
	return failed
}

func (s *session) execute(sql string, parameters ...any) []any {
	s.sequence++
	s.requests <- []any{0, s.id, s.sequence, sql, append([]any{}, parameters...), 30000, s.floor, nil, nil, []any{}, false, []byte{}, nil}
	reply := <-s.replies
	s.floor = reply[3]
	return reply
}

// expect returns the encoded rows of a statement, which must end with this command tag.
func (s *session) expect(tag, sql string, parameters ...any) any {
	reply := s.execute(sql, parameters...)
	if completion, ok := reply[6].([]any); !ok || completion[0] != tag {
		log.Fatal(reply)
	}
	return reply[5]
}
