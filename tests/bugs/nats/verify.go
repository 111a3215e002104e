package main

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/antithesishq/antithesis-sdk-go/assert"
	"github.com/nats-io/nats.go/jetstream"

	"squall.example/bugs/harness"
)

// history has the message that clients have seen at each sequence number.
type history struct {
	mutex        sync.Mutex
	ids          map[uint64]string
	acknowledged map[uint64]bool
}

func newHistory() *history {
	return &history{ids: map[uint64]string{}, acknowledged: map[uint64]bool{}}
}

func (h *history) observe(source string, sequence uint64, id string) {
	h.mutex.Lock()
	defer h.mutex.Unlock()
	known, ok := h.ids[sequence]
	assert.Always(!ok || known == id, "a sequence number has one message", harness.Details{
		"source": source, "sequence": sequence, "acknowledged": h.acknowledged[sequence],
	})
	h.ids[sequence] = id
}

func (h *history) acknowledge(sequence uint64, id string) {
	h.observe("publish", sequence, id)
	h.mutex.Lock()
	defer h.mutex.Unlock()
	h.acknowledged[sequence] = true
}

// Verify checks that the stream works, and that each replica has every acknowledged message.
func (w *workload) Verify() {
	if !harness.Eventually("the stream is available", w.useStream) {
		return
	}
	if !harness.Eventually("the durable consumer is available", w.findConsumer) {
		return
	}
	// missing has an entry for each server whose replica has been read.
	missing := map[string][]uint64{}
	err := harness.Retry(func() error {
		// The cluster places a consumer on a random replica, so it takes several to reach all.
		for range 3 * len(w.clients) {
			if err := w.readSomeReplica(missing); err != nil {
				return err
			}
			if len(missing) == len(w.clients) && countMissing(missing) == 0 {
				return nil
			}
		}
		return fmt.Errorf("only the replicas on %v were read", slices.Sorted(maps.Keys(missing)))
	})
	assert.Always(countMissing(missing) == 0, "every replica has all acknowledged messages",
		harness.Details{"missing": missing})
	assert.Always(err == nil, "every replica can be read", harness.Details{"error": fmt.Sprint(err)})
}

func countMissing(missing map[string][]uint64) int {
	return len(slices.Concat(slices.Collect(maps.Values(missing))...))
}

func (w *workload) useStream() error {
	ctx, cancel := deadline()
	defer cancel()
	client := harness.Pick(w.clients)
	if _, err := client.Stream(ctx, streamName); err != nil {
		return err
	}
	return w.publish(client)
}

func (w *workload) findConsumer() error {
	ctx, cancel := deadline()
	defer cancel()
	_, err := harness.Pick(w.clients).Consumer(ctx, streamName, durable)
	return err
}

// readSomeReplica reads the whole stream through a consumer without replicas, which gets its
// messages from the server that hosts it.
func (w *workload) readSomeReplica(missing map[string][]uint64) error {
	ctx, cancel := deadline()
	defer cancel()
	consumer, err := harness.Pick(w.clients).CreateConsumer(ctx, streamName, jetstream.ConsumerConfig{
		AckPolicy: jetstream.AckNonePolicy, Replicas: 1, MemoryStorage: true,
	})
	if err != nil {
		return err
	}
	cluster := consumer.CachedInfo().Cluster
	if cluster == nil || cluster.Leader == "" {
		return errors.New("the consumer has no server")
	}
	if sequences, ok := missing[cluster.Leader]; ok && len(sequences) == 0 {
		return nil
	}
	batch, err := consumer.Fetch(1<<16, jetstream.FetchMaxWait(timeout/2))
	if err != nil {
		return err
	}
	unseen := maps.Clone(w.history.acknowledged)
	for message := range batch.Messages() {
		sequence := harness.Must(message.Metadata()).Sequence.Stream
		w.history.observe("replica on "+cluster.Leader, sequence, messageID(message.Data()))
		delete(unseen, sequence)
	}
	if err := batch.Error(); err != nil {
		return err
	}
	missing[cluster.Leader] = slices.Sorted(maps.Keys(unseen))
	return nil
}
