// A queue on nsqio/go-diskqueue, for squall's workload "queue".
package main

import (
	"bytes"
	"fmt"
	"log"
	"path/filepath"
	"strconv"
	"time"

	"github.com/nsqio/go-diskqueue"

	"squall.example/bugs/harness"
)

func main() {
	largest := harness.Int("MESSAGE_BYTES")
	logf := func(level diskqueue.LogLevel, format string, arguments ...any) {
		log.Println(level, fmt.Sprintf(format, arguments...))
	}
	fmt.Println("found the files", harness.Must(filepath.Glob("queue.*.dat")))
	queue := diskqueue.New("queue", ".", int64(harness.Int("FILE_BYTES")), 1, 1<<20,
		int64(harness.Int("SYNC_EVERY")), harness.Duration("SYNC_TIMEOUT"), logf)
	fmt.Println("opened the queue with depth", queue.Depth())
	harness.ServeLines(func(request harness.Request) (any, error) {
		if request.Op == "enqueue" {
			return nil, queue.Put(fmt.Appendf(nil, "%*d", harness.LogUniform(1, largest), request.Value))
		}
		select {
		case message := <-queue.ReadChan():
			return harness.Must(strconv.ParseInt(string(bytes.TrimSpace(message)), 10, 64)), nil
		case <-time.After(100 * time.Millisecond):
			return nil, nil
		}
	})
}
