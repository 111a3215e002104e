package main

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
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
	// removed has the sequence numbers of all requests to delete, whatever their outcome.
	removed map[uint64]bool
}

func newHistory() *history {
	return &history{
		ids: map[uint64]string{}, acknowledged: map[uint64]bool{}, removed: map[uint64]bool{},
	}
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

func (h *history) remove(stream string, first, last uint64) {
	if stream != streamName {
		return
	}
	h.mutex.Lock()
	defer h.mutex.Unlock()
	for sequence := first; sequence <= last; sequence++ {
		h.removed[sequence] = true
	}
}

// Verify checks that the stream works, and that each replica has every acknowledged message.
func (w *workload) Verify() {
	if !harness.Eventually("the stream is available", w.useStream) {
		return
	}
	harness.Eventually("the durable consumer is available", w.findConsumer)
	// missing has an entry for each server whose replica has been read.
	missing := map[string][]uint64{}
	err := harness.Retry(func() error {
		servers, err := w.findReplicas()
		if err != nil {
			return err
		}
		// The cluster places a consumer on a random replica, so it takes several to reach all.
		for range 3 * len(w.clients) {
			if err := w.readSomeReplica(missing); err != nil {
				return err
			}
			maps.DeleteFunc(missing, func(server string, _ []uint64) bool {
				return !slices.Contains(servers, server)
			})
			if len(missing) == len(servers) && countMissing(missing) == 0 {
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

// findReplicas returns the servers that must have the checked stream.
func (w *workload) findReplicas() ([]string, error) {
	if w.change.Load() == nil {
		return []string{"nats1", "nats2", "nats3"}, nil
	}
	stream, err := harness.Pick(w.clients).Stream(harness.Timeout(timeout), streamName)
	if err != nil {
		return nil, err
	}
	cluster := stream.CachedInfo().Cluster
	servers := []string{cluster.Leader}
	for _, replica := range cluster.Replicas {
		if replica.Name != w.change.Load() {
			servers = append(servers, replica.Name)
		}
	}
	return servers, nil
}

func (w *workload) useStream() error {
	c := w.newCall(rand.IntN(len(w.clients)))
	_, err := c.Stream(c.ctx, streamName)
	if err == nil {
		_, err = c.publishChecked("final", fmt.Append(nil, rand.Uint64()))
	}
	return err
}

func (w *workload) findConsumer() error {
	ctx := harness.Timeout(timeout)
	_, err := harness.Pick(w.clients).Consumer(ctx, streamName, durable)
	return err
}

// readSomeReplica reads the whole stream through a consumer without replicas, which gets its
// messages from the server that hosts it.
func (w *workload) readSomeReplica(missing map[string][]uint64) error {
	ctx := harness.Timeout(timeout)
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
	maps.DeleteFunc(unseen, func(sequence uint64, _ bool) bool { return w.history.removed[sequence] })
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
