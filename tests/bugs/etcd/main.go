// A workload for etcd's API, which checks its documented guarantees. With the argument "configure",
// the program writes the configuration of a member instead.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/antithesishq/antithesis-sdk-go/assert"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"squall.example/bugs/harness"
)

// All keys have this prefix, so a watch on it has events at every revision.
const prefix = "/"

// member is a connection to one member.
type member struct {
	*clientv3.Client
	address string
}

type workload struct {
	members []member
	history *history
	keys    []string
	timeout time.Duration
}

func setUp() harness.Workload {
	w := &workload{history: newHistory(), timeout: harness.Duration("TIMEOUT")}
	for _, address := range harness.Addresses("etcd", "2379") {
		config := clientv3.Config{Endpoints: []string{address}, Logger: zap.NewNop()}
		w.members = append(w.members, member{harness.Must(clientv3.New(config)), address})
	}
	for i := range harness.Int("KEYS") {
		w.keys = append(w.keys, fmt.Sprintf("%skey%d", prefix, i))
	}
	harness.Check(harness.Retry(func() error { return w.get(w.members[0]) }))
	return w
}

func (w *workload) deadline() (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.Background(), w.timeout)
}

func (w *workload) Load(ctx context.Context) {
	var running sync.WaitGroup
	mix := harness.NewMix(w.operations())
	clients := harness.Int("CLIENTS")
	pause := time.Duration(clients) * harness.Duration("PACE")
	for range clients {
		running.Go(func() {
			for harness.Sleep(ctx, pause) {
				mix.Run(harness.Pick(w.members))
			}
		})
	}
	for range harness.Int("LEASES") {
		running.Go(func() {
			for harness.Sleep(ctx, 200*time.Millisecond) {
				w.holdLease(ctx)
			}
		})
	}
	// Each member has one watch that is kept open, and a sequence of short ones.
	for _, m := range w.members {
		for _, lifetime := range []time.Duration{time.Hour, harness.Duration("WATCH_LIFETIME")} {
			running.Go(func() {
				for harness.Sleep(ctx, 50*time.Millisecond) {
					w.watch(ctx, m, lifetime)
				}
			})
		}
	}
	running.Wait()
}

// Verify checks that all members work, and have the same data.
func (w *workload) Verify() {
	for _, m := range w.members {
		if !harness.Eventually("every member serves reads and writes", func() error {
			if err := w.get(m); err != nil {
				return err
			}
			return w.put(m)
		}) {
			return
		}
	}
	for _, m := range w.members {
		harness.Eventually("every member serves watches", func() error { return w.watchOneWrite(m) })
	}
	harness.Eventually("members agree on the revision", w.compareMembers)
	w.history.checkReads()
}

func (w *workload) compareMembers() error {
	var first string
	var revision int64
	for i, m := range w.members {
		ctx, cancel := w.deadline()
		response, err := m.Get(ctx, prefix, clientv3.WithPrefix())
		cancel()
		if err != nil {
			return err
		}
		content := fmt.Sprint(response.Kvs)
		if i == 0 {
			first, revision = content, response.Header.Revision
		}
		// A lease can still expire between two of the reads.
		if response.Header.Revision != revision {
			return fmt.Errorf("revisions %d and %d", revision, response.Header.Revision)
		}
		assert.Always(content == first, "members have the same data at the same revision",
			harness.Details{"revision": revision, "first": first, m.address: content})
	}
	return nil
}

func main() {
	log.SetFlags(0)
	if len(os.Args) > 1 && os.Args[1] == "configure" {
		configure(os.Args[2], os.Args[3], strings.FieldsFunc(os.Args[4], func(r rune) bool {
			return r == ','
		}))
		return
	}
	harness.Main(setUp)
}
