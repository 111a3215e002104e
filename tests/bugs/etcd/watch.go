package main

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/antithesishq/antithesis-sdk-go/assert"
	clientv3 "go.etcd.io/etcd/client/v3"

	"squall.example/bugs/harness"
)

// watcher checks that a watch is ordered, unique, reliable, atomic and bookmarkable, in the terms
// of etcd's page on API guarantees.
type watcher struct {
	history *history
	source  string
	// next is the revision of the next event, or 0 if any may come.
	next int64
}

func (w *watcher) receive(response clientv3.WatchResponse) {
	if response.IsProgressNotify() && w.next != 0 {
		assert.Always(response.Header.Revision < w.next,
			"a progress notification follows all events up to its revision",
			harness.Details{"source": w.source, "next": w.next, "revision": response.Header.Revision})
	}
	for events := response.Events; len(events) > 0; {
		revision, observed := events[0].Kv.ModRevision, changes{}
		for ; len(events) > 0 && events[0].Kv.ModRevision == revision; events = events[1:] {
			observed[string(events[0].Kv.Key)] = string(events[0].Kv.Value)
		}
		assert.Always(revision >= w.next, "a watch delivers events once and in order",
			harness.Details{"source": w.source, "next": w.next, "revision": revision})
		if w.next != 0 && revision > w.next {
			w.history.reportGap(w.source, w.next, revision)
		}
		w.history.recordChanges(w.source, revision, observed)
		w.next = revision + 1
	}
}

// watch follows all keys, from now or from a recent revision, until the revision is compacted or
// the lifetime has passed.
func (w *workload) watch(ctx context.Context, m member, lifetime time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, lifetime)
	defer cancel()
	watcher := watcher{history: w.history, source: "watch on " + m.address}
	if rand.IntN(3) > 0 {
		// Revision 1 is the empty store, and has no event.
		watcher.next = max(2, w.recentRevision())
	}
	for response := range m.Watch(ctx, prefix, clientv3.WithPrefix(), clientv3.WithRev(watcher.next)) {
		if response.Err() != nil {
			return
		}
		watcher.receive(response)
	}
}

// watchOneWrite writes a key, and waits for the event.
func (w *workload) watchOneWrite(m member) error {
	revision, err := w.putKey(m, harness.Pick(w.keys))
	if err != nil {
		return err
	}
	ctx, cancel := w.deadline()
	defer cancel()
	watcher := watcher{w.history, "watch on " + m.address, revision}
	for response := range m.Watch(ctx, prefix, clientv3.WithPrefix(), clientv3.WithRev(revision)) {
		if err := response.Err(); err != nil {
			return err
		}
		if watcher.receive(response); watcher.next > revision {
			return nil
		}
	}
	return errors.New("no event from " + m.address)
}
