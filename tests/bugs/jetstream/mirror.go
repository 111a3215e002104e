package main

import (
	"context"
	"fmt"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"squall.example/bugs/harness"
)

// mirroring creates a replicated mirror of a purged stream. Its control does not purge the stream.
type mirroring struct {
	client         jetstream.JetStream
	origin, mirror jetstream.Stream
}

func (w *mirroring) publish(subject string) uint64 {
	return harness.Must(w.client.Publish(harness.Timeout(timeout), subject, nil)).Sequence
}

func (w *mirroring) Load(ctx context.Context) {
	w.publish("in")
	if !harness.Bool("CONTROL") {
		harness.Check(w.origin.Purge(ctx))
	}
	source := &jetstream.StreamSource{Name: "origin", FilterSubject: "in"}
	w.mirror = createStream(w.client, jetstream.StreamConfig{Name: "mirror", Mirror: source})
	// The mirror's leader skips the purged sequence number when it has subscribed to the origin.
	time.Sleep(2 * time.Second)
	// A message outside the filter makes the mirror's first replicated entry a gap.
	w.publish("out")
	w.publish("in")
	<-ctx.Done()
}

// Verify checks that a new message reaches the mirror.
func (w *mirroring) Verify() {
	sequence := w.publish("in")
	harness.Eventually("the mirror follows its origin", func() error {
		info, err := w.mirror.Info(harness.Timeout(timeout))
		if err == nil && info.State.LastSeq != sequence {
			return fmt.Errorf("the mirror ends at %d, and its origin at %d", info.State.LastSeq, sequence)
		}
		return err
	})
}
