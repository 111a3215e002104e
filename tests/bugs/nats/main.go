// A workload for a replicated stream of NATS JetStream: publishers, consumers and an operator.
package main

import (
	"context"
	"fmt"
	"log"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"squall.example/bugs/harness"
)

const (
	streamName = "events"
	durable    = "worker"
	timeout    = time.Second
)

type workload struct {
	// clients has a connection to each server.
	clients []jetstream.JetStream
	history *history
	largest int
}

func deadline() (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.Background(), timeout)
}

func setUp() harness.Workload {
	w := &workload{history: newHistory(), largest: harness.Int("MESSAGE_BYTES")}
	for _, address := range harness.Addresses("nats", "4222") {
		conn := harness.Must(nats.Connect(address, nats.MaxReconnects(-1),
			nats.ReconnectWait(200*time.Millisecond), nats.PingInterval(2*time.Second),
			nats.ReconnectBufSize(-1)))
		w.clients = append(w.clients, harness.Must(jetstream.New(conn)))
	}
	harness.Check(harness.Retry(w.createStream))
	return w
}

func (w *workload) createStream() error {
	ctx, cancel := deadline()
	defer cancel()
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
	mix := harness.NewMix([]harness.Operation[jetstream.JetStream]{
		{Name: "publish", Weight: 60, Essential: true, Run: w.publish},
		{Name: "get", Weight: 10, Run: w.get},
		{Name: "consume", Weight: 10, Run: w.consume},
		{Name: "stream leader steps down", Weight: 1, Run: request("STREAM.LEADER.STEPDOWN.events")},
		{Name: "consumer leader steps down", Weight: 1,
			Run: request("CONSUMER.LEADER.STEPDOWN.events.worker")},
	})
	var running sync.WaitGroup
	clients := harness.Int("CLIENTS")
	pause := time.Duration(clients) * harness.Duration("PACE")
	for range clients {
		running.Go(func() {
			for harness.Sleep(ctx, pause) {
				mix.Run(harness.Pick(w.clients))
			}
		})
	}
	running.Wait()
}

// publish sends a unique message. Its id lets the client repeat it safely.
func (w *workload) publish(client jetstream.JetStream) (err error) {
	id := fmt.Sprintf("%x", rand.Uint64())
	data := fmt.Appendf(nil, "%*s", harness.LogUniform(1, w.largest), id)
	subject := fmt.Sprint("events.", rand.IntN(4))
	for range 2 {
		ctx, cancel := deadline()
		var ack *jetstream.PubAck
		ack, err = client.Publish(ctx, subject, data, jetstream.WithMsgID(id))
		cancel()
		if err == nil {
			// The acknowledgement of a duplicate can precede the commit of the original.
			if !ack.Duplicate {
				w.history.acknowledge(ack.Sequence, id)
			}
			return nil
		}
	}
	return err
}

func messageID(data []byte) string { return strings.TrimSpace(string(data)) }

func (w *workload) get(client jetstream.JetStream) error {
	ctx, cancel := deadline()
	defer cancel()
	stream, err := client.Stream(ctx, streamName)
	if err != nil {
		return err
	}
	message, err := stream.GetMsg(ctx, 1+rand.Uint64N(1+stream.CachedInfo().State.LastSeq))
	if err == nil {
		w.history.observe("get", message.Sequence, messageID(message.Data))
	}
	return err
}

func (w *workload) consume(client jetstream.JetStream) error {
	ctx, cancel := deadline()
	defer cancel()
	consumer, err := client.Consumer(ctx, streamName, durable)
	if err != nil {
		return err
	}
	batch, err := consumer.Fetch(harness.LogUniform(1, 16), jetstream.FetchMaxWait(timeout/10))
	if err != nil {
		return err
	}
	for message := range batch.Messages() {
		sequence := harness.Must(message.Metadata()).Sequence.Stream
		w.history.observe("consumer", sequence, messageID(message.Data()))
		if err := message.Ack(); err != nil {
			return err
		}
	}
	return batch.Error()
}

// request returns an operation for a call of JetStream's API that the client library lacks.
func request(call string) func(jetstream.JetStream) error {
	return func(client jetstream.JetStream) error {
		_, err := client.Conn().Request("$JS.API."+call, nil, timeout)
		return err
	}
}

func main() {
	log.SetFlags(0)
	harness.Main(setUp)
}
