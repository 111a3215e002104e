package main

import (
	"debug/buildinfo"
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"time"

	"squall.example/bugs/harness"
)

func url(host string, port int) string { return fmt.Sprintf("http://%s:%d", host, port) }

// configure writes a member's configuration file for the server beside this program. A file is
// used because the older versions have no flag for the number of catch-up entries.
func configure(path, host string, peerPort int, peers []string) {
	var cluster []string
	name, state := url(host, peerPort), "new"
	if peerPort != 2380 {
		state = "existing"
	}
	for _, peer := range append(peers, name) {
		cluster = append(cluster, peer+"="+peer)
	}
	election := harness.Duration("ELECTION_TIMEOUT").Milliseconds()
	config := map[string]any{
		"name":                        name,
		"data-dir":                    strings.TrimSuffix(path, ".json"),
		"initial-cluster":             strings.Join(cluster, ","),
		"initial-cluster-state":       state,
		"listen-peer-urls":            url(host, peerPort),
		"initial-advertise-peer-urls": url(host, peerPort),
		"listen-client-urls":          url(host, peerPort-1),
		"advertise-client-urls":       url(host, peerPort-1),
		// The check refuses changes of membership until all peers have been connected for 5 s.
		"strict-reconfig-check":  false,
		"bcrypt-cost":            4,
		"election-timeout":       election,
		"heartbeat-interval":     election / 5,
		"snapshot-count":         harness.Int("SNAPSHOT_COUNT"),
		"backend-batch-interval": harness.Duration("BACKEND_BATCH_INTERVAL"),
	}
	catchUp, batchLimit := harness.Int("CATCH_UP_ENTRIES"), harness.Int("COMPACTION_BATCH_LIMIT")
	if strings.HasPrefix(harness.Must(buildinfo.ReadFile(harness.Server())).Main.Version, "v3.5.") {
		// The name changed within 3.5, and etcd ignores the other one.
		config["SnapshotCatchUpEntries"] = catchUp
		config["experimental-snapshot-catch-up-entries"] = catchUp
		config["experimental-compaction-batch-limit"] = batchLimit
		config["experimental-watch-progress-notify-interval"] = time.Second
	} else {
		config["watch-progress-notify-interval"] = time.Second
		config["snapshot-catchup-entries"] = catchUp
		config["compaction-batch-limit"] = batchLimit
	}
	file := harness.Must(os.Create(path))
	harness.Check(json.NewEncoder(file).Encode(config))
	harness.Check(file.Sync())
	harness.Check(file.Close())
}
