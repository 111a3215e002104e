// Clients that each trigger one bug of NATS JetStream, without any fault. The setting BUG selects one.
package main

import (
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"squall.example/bugs/harness"
)

const timeout = 5 * time.Second

func connect(server, user string) *nats.Conn {
	return harness.Must(nats.Connect(server, nats.UserInfo(user, user)))
}

func createStream(client jetstream.JetStream, config jetstream.StreamConfig) jetstream.Stream {
	var stream jetstream.Stream
	config.Replicas = 3
	harness.Check(harness.Retry(func() (err error) {
		stream, err = client.CreateStream(harness.Timeout(timeout), config)
		return err
	}))
	return stream
}

func setUp() harness.Workload {
	client := harness.Must(jetstream.New(connect("nats1", "")))
	// Creating a replicated stream also waits until all servers have joined the cluster.
	config := jetstream.StreamConfig{Name: "origin", Subjects: []string{"in", "out"}}
	origin := createStream(client, config)
	switch bug := harness.Setting("BUG"); bug {
	case "mirror":
		return &mirroring{client: client, origin: origin}
	case "removal":
		return &removal{}
	default:
		panic("no client for the bug " + bug)
	}
}

func main() { harness.Main(setUp) }
