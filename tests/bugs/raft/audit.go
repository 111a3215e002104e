package main

import (
	"errors"
	"fmt"
	"net"
	"net/rpc"
	"os"
	"runtime/pprof"
	"time"

	"github.com/antithesishq/antithesis-sdk-go/assert"
	"github.com/hashicorp/raft"

	"squall.example/bugs/harness"
)

const adminPort = ":7001"

// Admin has the calls that the final check makes on a server.
type Admin struct {
	server *server
	stop   func()
}

func serveAdmin(server *server, stop func()) {
	harness.Check(rpc.Register(&Admin{server, stop}))
	go rpc.Accept(harness.Must(net.Listen("tcp", adminPort)))
}

// StopLoad ends the server's own operations.
func (a *Admin) StopLoad(string, *bool) error {
	a.stop()
	return nil
}

// Journal returns the server's journal.
func (a *Admin) Journal(_ string, data *[]byte) (err error) {
	*data, err = os.ReadFile(journalFile)
	return err
}

// Write commits a command, and returns its index.
func (a *Admin) Write(_ string, index *uint64) error {
	future := a.server.submit(harness.Request{Op: "write", Key: "audit"})
	if err := future.Error(); err != nil {
		return err
	}
	*index = future.Index()
	return nil
}

// Applied returns the index of the last applied command.
func (a *Admin) Applied(_ string, index *uint64) error {
	*index = a.server.machine.appliedIndex()
	return nil
}

// HandOver transfers the leadership, if the server has it.
func (a *Admin) HandOver(to string, _ *bool) error {
	if a.server.raft.State() != raft.Leader {
		return nil
	}
	return a.server.transferTo(to)
}

// PrintStacks writes the stacks of all goroutines to the server's log.
func (a *Admin) PrintStacks(string, *bool) error {
	return pprof.Lookup("goroutine").WriteTo(os.Stderr, 2)
}

type cluster map[string]*rpc.Client

func (c cluster) call(name, method, argument string, result any) error {
	select {
	case call := <-c[name].Go("Admin."+method, argument, result, nil).Done:
		if call.Error != nil {
			return fmt.Errorf("%s on %s: %w", method, name, call.Error)
		}
		return nil
	case <-time.After(10 * time.Second):
		return fmt.Errorf("%s on %s: no response", method, name)
	}
}

func (c cluster) checkSafety() {
	var facts []fact
	for _, name := range servers {
		var data []byte
		harness.Check(c.call(name, "Journal", "", &data))
		facts = append(facts, parseJournal(data)...)
	}
	if first, second, ok := findConflict(facts); ok {
		assert.Always(false, safetyProperties[first.Kind],
			harness.Details{"first": first, "second": second})
	}
}

// lead makes a server the leader, and commits a command there.
func (c cluster) lead(leader string, index *uint64) error {
	if c.call(leader, "Write", "", index) == nil {
		return nil
	}
	var errs []error
	for _, name := range servers {
		if name != leader {
			errs = append(errs, c.call(name, "HandOver", leader, nil))
		}
	}
	if err := c.call(leader, "Write", "", index); err != nil {
		return errors.Join(append(errs, err)...)
	}
	return nil
}

func (c cluster) caughtUp(goal uint64) error {
	for _, name := range servers {
		var index uint64
		if err := c.call(name, "Applied", "", &index); err != nil {
			return err
		}
		if index < goal {
			return fmt.Errorf("%s has applied %d of %d entries", name, index, goal)
		}
	}
	return nil
}

// eventually is harness.Eventually, with the servers' stacks in the logs before a failure.
func (c cluster) eventually(property string, attempt func() error) {
	err := harness.Retry(attempt)
	if err != nil {
		for _, name := range servers {
			harness.Check(c.call(name, "PrintStacks", "", nil))
		}
	}
	assert.Always(err == nil, property, harness.Details{"error": fmt.Sprint(err)})
}

// audit checks the journals, and that every server is fully functional after the faults.
func audit() {
	c := cluster{}
	for _, name := range servers {
		c[name] = harness.Must(rpc.Dial("tcp", name+adminPort))
		harness.Check(c.call(name, "StopLoad", "", nil))
	}
	c.checkSafety()
	var index uint64
	for _, name := range servers {
		c.eventually("every server can lead and commit", func() error { return c.lead(name, &index) })
	}
	c.eventually("every server catches up", func() error { return c.caughtUp(index) })
	c.checkSafety()
}
