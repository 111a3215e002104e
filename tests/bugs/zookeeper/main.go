// A workload for ZooKeeper, which checks the guarantees in its programmer's guide.
package main

import (
	"context"
	"fmt"
	"log"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/antithesishq/antithesis-sdk-go/assert"
	"github.com/go-zookeeper/zk"

	"squall.example/bugs/harness"
)

const (
	// items has a child for each create.
	items   = "/items"
	counter = "/counter"
)

var everyone = zk.WorldACL(zk.PermAll)

type workload struct {
	servers []string
	mutex   sync.Mutex
	// present has the children of items that must exist (true) or must not exist (false).
	present map[string]bool
	// version is the highest version of counter that a client has seen.
	version int32
}

// client is one connection, which moves between the servers.
type client struct {
	*zk.Conn
	session int64
	// version is the highest version of counter that this session has seen.
	version int32
	created []string
}

func connect(servers ...string) *zk.Conn {
	conn, _, err := zk.Connect(servers, 4*time.Second, zk.WithLogInfo(false))
	harness.Check(err)
	return conn
}

func setUp() harness.Workload {
	w := &workload{servers: harness.Addresses("zookeeper", "2181"), present: map[string]bool{}}
	conn := connect(w.servers...)
	defer conn.Close()
	for _, path := range []string{items, counter} {
		harness.Check(harness.Retry(func() error {
			if _, err := conn.Create(path, nil, 0, everyone); err != zk.ErrNodeExists {
				return err
			}
			return nil
		}))
	}
	return w
}

func (w *workload) Load(ctx context.Context) {
	mix := harness.NewMix([]harness.Operation[*client]{
		{Name: "create", Weight: 10, Essential: true, Run: w.create},
		{Name: "delete", Weight: 3, Run: w.delete},
		{Name: "set", Weight: 5, Run: w.set},
		{Name: "multi", Weight: 3, Run: w.multi},
		{Name: "get", Weight: 5, Run: w.get},
	})
	var running sync.WaitGroup
	clients := harness.Int("CLIENTS")
	pause := time.Duration(clients) * harness.Duration("PACE")
	for range clients {
		running.Go(func() {
			c := &client{Conn: connect(w.servers...)}
			defer c.Close()
			for harness.Sleep(ctx, pause) {
				mix.Run(c)
			}
		})
	}
	running.Wait()
}

func (w *workload) expect(name string, isPresent bool) {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	w.present[name] = isPresent
}

func newName() string { return fmt.Sprintf("%x", rand.Uint64()) }

func (w *workload) create(c *client) error {
	name := newName()
	_, err := c.Create(items+"/"+name, nil, 0, everyone)
	if err == nil {
		w.expect(name, true)
		c.created = append(c.created, name)
	}
	return err
}

func (w *workload) delete(c *client) error {
	if len(c.created) == 0 {
		return zk.ErrNoNode
	}
	name := c.created[0]
	c.created = c.created[1:]
	w.mutex.Lock()
	delete(w.present, name)
	w.mutex.Unlock()
	err := c.Delete(items+"/"+name, -1)
	assert.Always(err != zk.ErrNoNode, "acknowledged updates persist", harness.Details{"lost": name})
	if err == nil {
		w.expect(name, false)
	}
	return err
}

// increment runs a request that sets counter, and returns the new version.
func (w *workload) increment(request func() (int32, error)) error {
	w.mutex.Lock()
	before := w.version
	w.mutex.Unlock()
	version, err := request()
	if err != nil {
		return err
	}
	assert.Always(version > before, "writes are linearizable",
		harness.Details{"known": before, "version": version})
	w.mutex.Lock()
	defer w.mutex.Unlock()
	w.version = max(w.version, version)
	return nil
}

func (w *workload) set(c *client) error {
	return w.increment(func() (int32, error) {
		stat, err := c.Set(counter, nil, -1)
		if err != nil {
			return 0, err
		}
		return stat.Version, nil
	})
}

func (w *workload) multi(c *client) error {
	return w.increment(func() (int32, error) {
		name := newName()
		results, err := c.Multi(&zk.SetDataRequest{Path: counter, Version: -1},
			&zk.CreateRequest{Path: items + "/" + name, Acl: everyone})
		if err != nil {
			return 0, err
		}
		w.expect(name, true)
		return results[0].Stat.Version, nil
	})
}

func (w *workload) get(c *client) error {
	session := c.SessionID()
	_, stat, err := c.Get(counter)
	if err != nil || c.SessionID() != session {
		return err
	}
	assert.Always(session != c.session || stat.Version >= c.version,
		"a session never sees an older state", harness.Details{"seen": c.version, "now": stat.Version})
	c.session, c.version = session, stat.Version
	w.mutex.Lock()
	defer w.mutex.Unlock()
	w.version = max(w.version, stat.Version)
	return nil
}

// Verify checks that each server works, and has all acknowledged updates.
func (w *workload) Verify() {
	for _, server := range w.servers {
		c := &client{Conn: connect(server)}
		var children []string
		if !harness.Eventually("every server serves reads and writes", func() (err error) {
			// A session sees its own write, and so all earlier ones.
			if err = w.set(c); err == nil {
				children, _, err = c.Children(items)
			}
			return err
		}) {
			return
		}
		for _, name := range slices.Sorted(maps.Keys(w.present)) {
			assert.Always(slices.Contains(children, name) == w.present[name],
				"acknowledged updates persist",
				harness.Details{"server": server, "name": name, "expected": w.present[name]})
		}
		c.Close()
	}
}

func main() {
	log.SetFlags(0)
	harness.Main(setUp)
}
