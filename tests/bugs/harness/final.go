package harness

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"time"

	"github.com/antithesishq/antithesis-sdk-go/assert"
)

// RecoveryLimit is how long a system may take to work again after the last fault.
const RecoveryLimit = 60 * time.Second

const finishAddress = "127.0.0.1:7001"

// Eventually asserts that attempt succeeds within RecoveryLimit, and returns whether it did.
func Eventually(property string, attempt func() error) bool {
	err := Retry(attempt)
	assert.Always(err == nil, property, Details{"error": fmt.Sprint(err)})
	return err == nil
}

// Retry calls attempt until it succeeds or RecoveryLimit has passed, and returns the last error.
func Retry(attempt func() error) error {
	deadline := time.Now().Add(RecoveryLimit)
	for pause := 50 * time.Millisecond; ; pause = min(2*pause, 2*time.Second) {
		if err := attempt(); err == nil || time.Now().After(deadline) {
			return err
		}
		time.Sleep(pause)
	}
}

// Workload keeps its history in memory, so it runs on a node that faults spare.
type Workload interface {
	// Load runs operations until the context ends, and waits for them.
	Load(ctx context.Context)
	// Verify checks the system after the last fault.
	Verify()
}

// Main runs a workload as a node's program. With the argument "finish", it is the scenario's final
// check instead, which stops the load and waits for Verify. So the load lasts as long as the
// faults, whatever the length of the run.
func Main(setUp func() Workload) {
	if len(os.Args) > 1 && os.Args[1] == "finish" {
		var word string
		Must(fmt.Fscan(Must(net.Dial("tcp", finishAddress)), &word))
		return
	}
	workload := setUp()
	listener := Must(net.Listen("tcp", finishAddress))
	fmt.Println("workload started")
	ctx, stop := context.WithCancel(context.Background())
	verified := make(chan struct{})
	go func() {
		workload.Load(ctx)
		workload.Verify()
		close(verified)
	}()
	for {
		conn := Must(listener.Accept())
		stop()
		<-verified
		Must(io.WriteString(conn, "verified\n"))
		Check(conn.Close())
	}
}
