package main

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"squall.example/bugs/harness"
)

// removal removes the metadata leader from the cluster. Its control removes a follower.
type removal struct {
	// remaining is a server that stays in the cluster.
	remaining string
}

func (w *removal) Load(ctx context.Context) {
	system := connect("nats1", "system")
	var status struct {
		Data struct {
			Meta struct{ Leader string } `json:"meta_cluster"`
		}
	}
	response := harness.Must(system.Request("$SYS.REQ.SERVER.PING.JSZ", nil, timeout))
	harness.Check(json.Unmarshal(response.Data, &status))
	leader := status.Data.Meta.Leader
	followers := slices.DeleteFunc([]string{"nats1", "nats2", "nats3"}, func(server string) bool {
		return server == leader
	})
	w.remaining = followers[0]
	peer := leader
	if harness.Bool("CONTROL") {
		peer = followers[1]
	}
	// The leader is still applying these entries when the removal commits.
	conn := connect(leader, "")
	for i := range 8 {
		config := fmt.Appendf(nil, `{"name":"busy%d","num_replicas":3}`, i)
		harness.Check(conn.PublishRequest(fmt.Sprint("$JS.API.STREAM.CREATE.busy", i), "unread", config))
	}
	harness.Check(conn.Flush())
	_, err := system.Request("$JS.API.SERVER.REMOVE", fmt.Appendf(nil, `{"peer":%q}`, peer), timeout)
	fmt.Printf("asked the leader %s to remove %s; error: %v\n", leader, peer, err)
	// A server reports a missing leader only after it has run for 10 s.
	time.Sleep(10 * time.Second)
	<-ctx.Done()
}

// Verify needs a series of successes, because the new leader's response sometimes arrives first.
func (w *removal) Verify() {
	client := harness.Must(jetstream.New(connect(w.remaining, "")))
	harness.Eventually("the remaining servers serve the API", func() error {
		for range 20 {
			config := jetstream.StreamConfig{Name: "later"}
			if _, err := client.CreateStream(harness.Timeout(timeout), config); err != nil {
				fmt.Printf("cannot create a stream through %s: %v\n", w.remaining, err)
				return err
			}
		}
		return nil
	})
}
