package main

import (
	"context"
	"errors"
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
	next      int64
	hasEvents bool
}

func (w *watcher) receive(response clientv3.WatchResponse) {
	if response.IsProgressNotify() && w.next != 0 {
		// Every release fails this check for new watches, which must not hide other failures.
		property := "a progress notification follows the first events of a new watch"
		if w.hasEvents {
			property = "a progress notification follows all events up to its revision"
		}
		assert.Always(response.Header.Revision < w.next, property,
			harness.Details{"source": w.source, "next": w.next, "revision": response.Header.Revision})
	}
	for events := response.Events; len(events) > 0; {
		revision, observed := events[0].Kv.ModRevision, changes{}
		for ; len(events) > 0 && events[0].Kv.ModRevision == revision; events = events[1:] {
			observed[string(events[0].Kv.Key)] = abbreviate(events[0].Kv.Value)
		}
		assert.Always(revision >= w.next, "a watch delivers events once and in order",
			harness.Details{"source": w.source, "next": w.next, "revision": revision})
		if w.next != 0 && revision > w.next {
			w.history.reportGap(w.source, w.next, revision)
		}
		w.history.recordChanges(w.source, revision, observed)
		w.next, w.hasEvents = revision+1, true
	}
}

// follow checks a watch of all keys, until its revision is compacted or the context ends.
func (c call) follow(ctx context.Context, start int64, options ...clientv3.OpOption) {
	watcher := watcher{history: c.history, source: "watch on " + c.address, next: start}
	options = append(options, clientv3.WithPrefix(), clientv3.WithRev(start))
	for response := range c.Watch(ctx, prefix, options...) {
		if response.Err() != nil {
			return
		}
		watcher.receive(response)
	}
}

// watchRange returns the lifetime and the first revision of a watch.
func (c call) watchRange() (context.Context, int64) {
	// Revision 1 is the empty store, and has no event.
	starts := map[string]int64{
		"now": 0, "past": max(2, c.recentRevision()), "future": c.before + 1 + c.number("age"),
	}
	return harness.Timeout(harness.Must(time.ParseDuration(c.text("for")))), starts[c.text("from")]
}

func (c call) watch() (any, error) {
	ctx, start := c.watchRange()
	go c.follow(ctx, start, c.options("option")...)
	return start, nil
}

// watchKeys gets only some events, so it checks only their order.
func (c call) watchKeys() (any, error) {
	ctx, start := c.watchRange()
	options := append(c.options("scope", "filter"), clientv3.WithRev(start))
	go func(next int64) {
		for response := range c.Watch(clientv3.WithRequireLeader(ctx), c.key(), options...) {
			if events := response.Events; len(events) > 0 {
				assert.Always(events[0].Kv.ModRevision >= next, "a watch delivers events once and in order",
					harness.Details{"key": c.key(), "next": next, "revision": events[0].Kv.ModRevision})
				next = events[len(events)-1].Kv.ModRevision + 1
			}
		}
	}(start)
	return start, nil
}

func (c call) requestProgress() (any, error) { return nil, c.RequestProgress(c.ctx) }

// watchOneWrite writes a key, and waits for the event.
func (c call) watchOneWrite() error {
	revision, err := c.putKey(finalKey, repeatable)
	if err != nil {
		return err
	}
	watcher := watcher{history: c.history, source: "watch on " + c.address, next: revision}
	// A new stream has a current token, which one from before a change of access has not.
	stream := clientv3.NewWatcher(c.Client)
	defer stream.Close()
	responses := stream.Watch(c.ctx, prefix, clientv3.WithPrefix(), clientv3.WithRev(revision))
	for response := range responses {
		if err := response.Err(); err != nil {
			return err
		}
		if watcher.receive(response); watcher.next > revision {
			return nil
		}
	}
	return errors.New("no event from " + c.address)
}
