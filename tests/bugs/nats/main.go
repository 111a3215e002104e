// A workload for a replicated stream of NATS JetStream: publishers, consumers and an operator.
package main

import (
	"context"
	"log"
	"strings"
	"sync/atomic"
	"time"

	"github.com/antithesishq/antithesis-sdk-go/assert"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"squall.example/bugs/harness"
)

const (
	streamName = "events"
	durable    = "worker"
	timeout    = time.Second
)

var operations = map[string]func(call) (any, error){
	"publish":         call.publish,
	"publish_batch":   call.publishBatch,
	"request_reply":   call.requestReply,
	"get":             call.accessMessages,
	"remove_messages": call.accessMessages,
	"purge":           call.callAPI,
	"fetch":           call.fetch,
	"subscribe":       call.subscribe,
	"key_value":       call.useBucket,
	"object_store":    call.useObjectStore,
	"create_stream":   call.createStream,
	"copy_stream":     call.createStream,
	"update_stream":   call.updateStream,
	"scale_stream":    call.updateStream,
	"put_consumer":    call.putConsumer,
	"pause_consumer":  call.pauseConsumer,
	"delete":          call.callAPI,
	"inspect":         call.callAPI,
	"step_down":       call.callAPI,
	"meta_step_down":  call.stepDownMetaLeader,
	"remove_peer":     call.removePeer,
	"remove_server":   call.removeServer,
	"add_server":      call.addServer,
}

type workload struct {
	// clients has a connection to each server.
	clients []jetstream.JetStream
	// system is a connection of the system account to any server.
	system  *nats.Conn
	history *history
	// change is the argument of the first claimChange.
	change         atomic.Value
	hasAddedServer atomic.Bool
}

// call is one operation on one server.
type call struct {
	*workload
	jetstream.JetStream
	ctx  context.Context
	args Args
}

func (w *workload) newCall(server int) call {
	return call{w, w.clients[server%len(w.clients)], harness.Timeout(timeout), nil}
}

func (c call) text(name string) string  { return Arg[string](c.args, name) }
func (c call) number(name string) int64 { return Arg[int64](c.args, name) }
func (c call) flag(name string) bool    { return Arg[bool](c.args, name) }

// done drops a response that no check and no other operation needs.
func done[T any](_ T, err error) (any, error) { return nil, err }

func connect(addresses, user string) *nats.Conn {
	return harness.Must(nats.Connect(addresses, nats.UserInfo(user, user), nats.MaxReconnects(-1),
		nats.ReconnectWait(200*time.Millisecond), nats.PingInterval(2*time.Second),
		nats.ReconnectBufSize(-1)))
}

func setUp() harness.Workload {
	addresses := harness.Addresses("nats", "4222")
	w := &workload{history: newHistory(), system: connect(strings.Join(addresses, ","), "system")}
	for _, address := range addresses {
		w.clients = append(w.clients, harness.Must(jetstream.New(connect(address, ""))))
	}
	harness.Check(harness.Retry(w.createCheckedStream))
	return w
}

func (w *workload) createCheckedStream() error {
	ctx := harness.Timeout(timeout)
	stream, err := w.clients[0].CreateStream(ctx, jetstream.StreamConfig{
		Name: streamName, Subjects: []string{"events.*"}, Replicas: len(w.clients),
		Storage: jetstream.FileStorage,
	})
	if err == nil {
		config := jetstream.ConsumerConfig{Durable: durable, AckWait: timeout}
		_, err = stream.CreateOrUpdateConsumer(ctx, config)
	}
	return err
}

func (w *workload) Load(ctx context.Context) {
	functions := map[string]Operation{}
	for name, operation := range operations {
		functions[name] = func(args Args) (any, error) {
			c := w.newCall(Arg[int](args, "server"))
			c.args = args
			result, err := operation(c)
			if err == nil {
				assert.Reachable(name+" succeeded", nil)
			}
			return result, err
		}
	}
	go Serve(functions)
	<-ctx.Done()
	// A publish makes two attempts, and must end before the replicas are read.
	time.Sleep(2 * timeout)
}

func messageID(data []byte) string {
	id, _, _ := strings.Cut(string(data), " ")
	return id
}

func main() {
	log.SetFlags(0)
	harness.Main(setUp)
}
