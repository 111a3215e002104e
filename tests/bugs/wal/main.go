// An append-only log on tidwall/wal, for squall's workload "log".
package main

import (
	"bytes"
	"fmt"
	"strconv"
	"sync"

	"github.com/tidwall/wal"

	"squall.example/bugs/harness"
)

func main() {
	options := *wal.DefaultOptions
	options.SegmentSize = harness.Int("SEGMENT_BYTES")
	if harness.Bool("JSON") {
		options.LogFormat = wal.JSON
	}
	largest := harness.Int("ENTRY_BYTES")
	entries, err := wal.Open("log", &options)
	if err != nil {
		panic(fmt.Sprint("cannot open the log: ", err))
	}
	fmt.Println("opened the log")

	var mutex sync.Mutex
	harness.ServeLines(func(request harness.Request) (any, error) {
		mutex.Lock()
		defer mutex.Unlock()
		// The library counts from 1, and squall from 0.
		length := harness.Must(entries.LastIndex())
		if request.Op == "append" {
			entry := fmt.Appendf(nil, "%*d", harness.LogUniform(1, largest), request.Value)
			return length, entries.Write(length+1, entry)
		}
		values := []int64{}
		for offset := uint64(request.Offset); offset < length; offset++ {
			entry := bytes.TrimSpace(harness.Must(entries.Read(offset + 1)))
			value, err := strconv.ParseInt(string(entry), 10, 64)
			if err != nil {
				panic(fmt.Sprintf("entry %d was never written: %.20q", offset, entry))
			}
			values = append(values, value)
		}
		return values, nil
	})
}
