// Election is a hashicorp/raft cluster whose configuration has IP addresses. As in
// hashicorp/consul#10678, it elects no leader after its servers return with new addresses, unless
// RESOLVE is set. See election.toml.
package main

import (
	"encoding/json"
	"log"
	"net"
	"os"
	"time"

	"github.com/hashicorp/raft"
)

// resolver looks up a server's address by its id, which is its host name.
type resolver struct{}

func (resolver) ServerAddr(id raft.ServerID) (raft.ServerAddress, error) {
	address, err := net.ResolveTCPAddr("tcp", string(id)+":7000")
	return raft.ServerAddress(address.String()), err
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

// loadCluster returns the configuration from the first start. It is the only state on the disk.
func loadCluster(hosts []string) (cluster raft.Configuration, err error) {
	if stored, err := os.ReadFile("cluster.json"); err == nil {
		return cluster, json.Unmarshal(stored, &cluster)
	}
	for _, host := range hosts {
		id := raft.ServerID(host)
		server := raft.Server{ID: id, Address: must(resolver{}.ServerAddr(id))}
		cluster.Servers = append(cluster.Servers, server)
	}
	return cluster, os.WriteFile("cluster.json", must(json.Marshal(cluster)), 0o644)
}

func main() {
	log.SetFlags(0)
	config := raft.DefaultConfig()
	config.LocalID = raft.ServerID(must(os.Hostname()))
	config.LogLevel = "off"
	config.CommitTimeout = time.Second
	settings := &raft.NetworkTransportConfig{MaxPool: 2, Timeout: time.Second}
	if os.Getenv("RESOLVE") == "yes" {
		settings.ServerAddressProvider = resolver{}
	}
	address := must(net.ResolveTCPAddr("tcp", string(config.LocalID)+":7000"))
	transport := must(raft.NewTCPTransportWithConfig(":7000", address, settings))
	store, snapshots := raft.NewInmemStore(), raft.NewInmemSnapshotStore()
	cluster := must(loadCluster(os.Args[1:]))
	if err := raft.BootstrapCluster(config, store, store, snapshots, transport, cluster); err != nil {
		log.Fatal(err)
	}
	node := must(raft.NewRaft(config, &raft.MockFSM{}, store, store, snapshots, transport))
	log.Print("started")
	for last := time.Now(); time.Since(last) < 25*time.Second; time.Sleep(time.Second) {
		if _, leader := node.LeaderWithID(); leader != "" {
			last = time.Now()
		}
	}
	log.Fatal("no leader")
}
