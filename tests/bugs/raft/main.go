// Replicated registers on hashicorp/raft with its BoltDB store. Without arguments, the program is a
// server; with "audit", it is the final check.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"squall.example/bugs/harness"
)

var servers = []string{"n1", "n2", "n3"}

func raftAddress(name string) raft.ServerAddress { return raft.ServerAddress(name + ":7000") }

type server struct {
	raft    *raft.Raft
	machine *machine
}

func configure(name string) *raft.Config {
	config := raft.DefaultConfig()
	config.LocalID = raft.ServerID(name)
	config.LogLevel = "INFO"
	timeout := harness.Duration("ELECTION_TIMEOUT")
	config.HeartbeatTimeout, config.ElectionTimeout = timeout, timeout
	config.LeaderLeaseTimeout = harness.Pick([]time.Duration{timeout / 2, timeout})
	config.CommitTimeout = timeout / 2
	config.SnapshotInterval = harness.Duration("SNAPSHOT_INTERVAL")
	config.SnapshotThreshold = uint64(harness.Int("SNAPSHOT_THRESHOLD"))
	config.TrailingLogs = uint64(harness.Int("TRAILING_LOGS"))
	config.MaxAppendEntries = harness.Int("MAX_APPEND_ENTRIES")
	config.BatchApplyCh = harness.Bool("BATCH_APPLY")
	config.PreVoteDisabled = !harness.Bool("PRE_VOTE")
	return config
}

func start(name string) *server {
	config := configure(name)
	journal := openJournal()
	store := newObservedStore(harness.Must(raftboltdb.NewBoltStore("raft.db")), journal)
	snapshots := harness.Must(raft.NewFileSnapshotStore(".", 2, os.Stderr))
	address := harness.Must(net.ResolveTCPAddr("tcp", string(raftAddress(name))))
	transport := harness.Must(raft.NewTCPTransport(":7000", address, 3, 2*time.Second, os.Stderr))
	if !harness.Must(raft.HasExistingState(store, store, snapshots)) {
		var members raft.Configuration
		for _, member := range servers {
			voter := raft.Server{ID: raft.ServerID(member), Address: raftAddress(member)}
			members.Servers = append(members.Servers, voter)
		}
		harness.Check(raft.BootstrapCluster(config, store, store, snapshots, transport, members))
	}
	machine := newMachine(journal)
	node := harness.Must(raft.NewRaft(config, machine, store, store, snapshots, transport))
	// Raft calls the filter during the change of state; a channel would report a later term.
	node.RegisterObserver(raft.NewObserver(nil, false, func(observation *raft.Observation) bool {
		if state, ok := observation.Data.(raft.RaftState); ok && state == raft.Leader {
			journal.record(fact{Kind: leaderFact, Term: node.CurrentTerm(), Value: name})
		}
		return false
	}))
	return &server{raft: node, machine: machine}
}

func (s *server) submit(request harness.Request) raft.ApplyFuture {
	return s.raft.Apply(harness.Must(json.Marshal(request)), time.Second)
}

func (s *server) handle(request harness.Request) (any, error) {
	future := s.submit(request)
	err := future.Error()
	switch {
	case err == nil:
		return future.Response(), nil
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrEnqueueTimeout),
		errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return nil, harness.NoEffect{Cause: err}
	default:
		return nil, err
	}
}

func main() {
	if len(os.Args) > 1 && os.Args[1] == "audit" {
		audit()
		return
	}
	server := start(harness.Must(os.Hostname()))
	ctx, stop := context.WithCancel(context.Background())
	server.operate(ctx)
	serveAdmin(server, stop)
	fmt.Println("server started")
	harness.ServeLines(server.handle)
}
