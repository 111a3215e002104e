package main

import (
	"debug/buildinfo"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"

	"squall.example/bugs/harness"
)

// configure writes a member's configuration file for the server beside this program. A file is
// used because the older versions have no flag for the number of catch-up entries.
func configure(path, address string, peers []string) {
	var cluster []string
	for _, peer := range append(peers, address) {
		cluster = append(cluster, peer+"=http://"+peer+":2380")
	}
	election := harness.Duration("ELECTION_TIMEOUT").Milliseconds()
	config := map[string]any{
		"name":                        address,
		"data-dir":                    "data",
		"initial-cluster":             strings.Join(cluster, ","),
		"listen-peer-urls":            "http://" + address + ":2380",
		"initial-advertise-peer-urls": "http://" + address + ":2380",
		"listen-client-urls":          "http://" + address + ":2379",
		"advertise-client-urls":       "http://" + address + ":2379",
		"election-timeout":            election,
		"heartbeat-interval":          election / 5,
		"snapshot-count":              harness.Int("SNAPSHOT_COUNT"),
		"backend-batch-interval":      harness.Duration("BACKEND_BATCH_INTERVAL"),
	}
	server := filepath.Join(filepath.Dir(harness.Must(os.Executable())), "server")
	catchUp, batchLimit := harness.Int("CATCH_UP_ENTRIES"), harness.Int("COMPACTION_BATCH_LIMIT")
	if strings.HasPrefix(harness.Must(buildinfo.ReadFile(server)).Main.Version, "v3.5.") {
		// The name changed within 3.5, and etcd ignores the other one.
		config["SnapshotCatchUpEntries"] = catchUp
		config["experimental-snapshot-catch-up-entries"] = catchUp
		config["experimental-compaction-batch-limit"] = batchLimit
	} else {
		config["snapshot-catchup-entries"] = catchUp
		config["compaction-batch-limit"] = batchLimit
	}
	file := harness.Must(os.Create(path))
	harness.Check(json.NewEncoder(file).Encode(config))
	harness.Check(file.Sync())
	harness.Check(file.Close())
}
