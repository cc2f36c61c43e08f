package main

import (
	"context"
	"crypto/rand"
	"log"
	"runtime"
	"sync"

	"github.com/vmihailenco/msgpack/v5"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// A session runs one statement at a time. mynode.rpc.session_codec describes the requests and replies.
type session struct {
	id       []byte
	sequence int64
	floor    any
	replies  chan []any
}

// Like MyNode's own client, and like etcd's, this sends the requests of all clients over one connection.
func mynode(address string) node {
	connection := dial(address)
	kind := grpc.StreamDesc{ClientStreams: true, ServerStreams: true}
	stream := must(connection.NewStream(context.Background(), &kind, "/mynode.v1.SqlService/Session"))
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
				found, _ := sessions.Load(string(reply[0].([]byte)))
				found.(*session).replies <- reply
			}
		}
	}()
	execute := func(tag, sql string, parameters ...any) {
		var s *session
		select {
		case s = <-idle:
		default:
			s = &session{id: []byte(rand.Text()[:16]), floor: 0, replies: make(chan []any, 1)}
			sessions.Store(string(s.id), s)
		}
		s.sequence++
		requests <- []any{s.id, s.sequence, 1, sql, append([]any{}, parameters...), 30000, false, s.floor}
		reply := <-s.replies
		if completion, ok := reply[4].([]any); !ok || completion[0] != tag {
			log.Fatal(reply)
		}
		s.floor = reply[6]
		idle <- s
	}
	execute("CREATE TABLE", "CREATE TABLE IF NOT EXISTS t (id BIGINT PRIMARY KEY, value TEXT NOT NULL)")
	return node{
		read:  func(id int64) { execute("SELECT 1", "SELECT value FROM t WHERE id = ?", id) },
		write: func(id int64) { execute("INSERT 0 1", "INSERT INTO t VALUES (?, ?)", id, value) },
	}
}
