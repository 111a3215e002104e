package main

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"time"

	"github.com/hashicorp/raft"
)

// counter is the state machine. Each log entry increments it.
type counter struct{ value int }

func (c *counter) Apply(*raft.Log) any {
	c.value++
	return c.value
}

func (c *counter) Snapshot() (raft.FSMSnapshot, error) { return nil, errors.ErrUnsupported }

func (c *counter) Restore(io.ReadCloser) error { return errors.ErrUnsupported }

// serve keeps the log in memory, so the cluster tolerates partitions but not crashes.
func serve(name string, hosts []string) error {
	config := raft.DefaultConfig()
	config.LocalID = raft.ServerID(name)
	config.LogLevel = "info"
	config.HeartbeatTimeout = 200 * time.Millisecond
	config.ElectionTimeout = 200 * time.Millisecond
	config.LeaderLeaseTimeout = 200 * time.Millisecond

	address, err := net.ResolveTCPAddr("tcp", name+":7000")
	if err != nil {
		return err
	}
	transport, err := raft.NewTCPTransport(":7000", address, 2, time.Second, os.Stderr)
	if err != nil {
		return err
	}
	store := raft.NewInmemStore()
	node, err := raft.NewRaft(
		config, &counter{}, store, store, raft.NewInmemSnapshotStore(), transport)
	if err != nil {
		return err
	}
	var cluster raft.Configuration
	for _, host := range hosts {
		server := raft.Server{ID: raft.ServerID(host), Address: raft.ServerAddress(host + ":7000")}
		cluster.Servers = append(cluster.Servers, server)
	}
	// A node that has already heard from a candidate gets the configuration from the leader.
	err = node.BootstrapCluster(cluster).Error()
	if err != nil && !errors.Is(err, raft.ErrCantBootstrap) {
		return err
	}

	http.HandleFunc("POST /increment", func(w http.ResponseWriter, _ *http.Request) {
		result := node.Apply(nil, time.Second)
		if err := result.Error(); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(w, result.Response())
	})
	return http.ListenAndServe(":8080", nil)
}
