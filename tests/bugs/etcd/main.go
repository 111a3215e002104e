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
	"sync/atomic"
	"time"

	"github.com/antithesishq/antithesis-sdk-go/assert"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"squall.example/bugs/harness"
)

// All keys have this prefix, so a watch on it has events at every revision.
const prefix = "/"

// addedIndex is the value of the argument "member" that selects an added member, if one runs.
const addedIndex = 3

const finalKey = prefix + "final"

var operations = map[string]func(call) (any, error){
	"put":              call.put,
	"get":              call.get,
	"get_range":        call.getRange,
	"delete":           call.delete,
	"txn":              call.transact,
	"read_txn":         call.readInTransaction,
	"compact":          call.compact,
	"watch":            call.watch,
	"watch_keys":       call.watchKeys,
	"request_progress": call.requestProgress,
	"grant":            call.grant,
	"attach":           call.attach,
	"time_to_live":     call.timeToLive,
	"revoke":           call.revoke,
	"campaign":         call.campaign,
	"defragment":       call.defragment,
	"inspect":          call.inspect,
	"snapshot":         call.snapshot,
	"change_access":    call.changeAccess,
	"move_leader":      call.moveLeader,
	"add_member":       call.addMember,
	"promote_member":   call.changeMember,
	"update_member":    call.changeMember,
	"remove_member":    call.changeMember,
}

// member is a connection to one member.
type member struct {
	*clientv3.Client
	address string
}

type workload struct {
	members []member
	// added is the member that add_member has started, while it runs.
	added     atomic.Pointer[member]
	additions atomic.Int32
	history   *history
	// revoked has the leases of all revoke requests, whatever their outcome.
	revoked sync.Map
	// load ends before the final checks.
	load context.Context
}

// call is one operation on one member.
type call struct {
	*workload
	member
	ctx  context.Context
	args Args
	// before is the latest revision that was known when the call began.
	before int64
}

func (w *workload) newCall(index int, timeout time.Duration) call {
	m := w.members[index%len(w.members)]
	if added := w.added.Load(); added != nil && index == addedIndex {
		m = *added
	}
	return call{w, m, harness.Timeout(timeout), nil, w.history.latestRevision()}
}

func (c call) text(name string) string  { return Arg[string](c.args, name) }
func (c call) number(name string) int64 { return Arg[int64](c.args, name) }
func (c call) flag(name string) bool    { return Arg[bool](c.args, name) }

// done drops a response that no check and no other operation needs.
func done[T any](_ T, err error) (any, error) { return nil, err }

func connect(address, user string) (member, error) {
	client, err := clientv3.New(clientv3.Config{
		Endpoints: []string{address}, Username: user, Password: user, Logger: zap.NewNop(),
	})
	return member{client, address}, err
}

func setUp() harness.Workload {
	w, user := &workload{history: newHistory()}, harness.Setting("LOGIN")
	for _, address := range harness.Addresses("etcd", "2379") {
		harness.Check(harness.Retry(func() error {
			m, err := connect(address, user)
			if err == nil {
				w.members = append(w.members, m)
			}
			return err
		}))
	}
	harness.Check(harness.Retry(func() error {
		_, err := w.newCall(0, time.Second).readAll("none")
		return err
	}))
	if c := w.newCall(0, harness.RecoveryLimit); user != "" {
		harness.Must(c.UserAdd(c.ctx, user, user))
		harness.Must(c.UserGrantRole(c.ctx, user, "root"))
		harness.Must(c.AuthEnable(c.ctx))
	}
	return w
}

func (w *workload) Load(ctx context.Context) {
	w.load = ctx
	// A permanent watch of each member shows the changes whose responses were lost.
	for i := range w.members {
		go func() {
			for c := w.newCall(i, 0); ctx.Err() == nil; time.Sleep(200 * time.Millisecond) {
				c.follow(ctx, 0)
			}
		}()
	}
	functions := map[string]Operation{}
	for name, operation := range operations {
		functions[name] = func(args Args) (any, error) {
			c := w.newCall(Arg[int](args, "member"), harness.Duration("TIMEOUT"))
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
}

// Verify checks that all members work, and have the same data.
func (w *workload) Verify() {
	defer w.history.checkReads()
	for i := range w.members {
		if !harness.Eventually("every member serves reads and writes", func() error {
			c := w.newCall(i, time.Second)
			_, err := c.readAll("none")
			if err == nil {
				_, err = c.putKey(finalKey, repeatable)
			}
			return err
		}) {
			return
		}
	}
	for i := range w.members {
		harness.Eventually("every member serves watches", func() error {
			return w.newCall(i, time.Second).watchOneWrite()
		})
	}
	harness.Eventually("members agree on the revision", w.compareMembers)
}

func (w *workload) compareMembers() error {
	var first string
	var revision int64
	for i, m := range w.members {
		response, err := m.Get(harness.Timeout(time.Second), prefix, clientv3.WithPrefix())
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
		var peers []string
		for _, host := range strings.Fields(strings.ReplaceAll(os.Args[4], ",", " ")) {
			peers = append(peers, url(host, 2380))
		}
		configure(os.Args[2], os.Args[3], 2380, peers)
		return
	}
	harness.Main(setUp)
}
