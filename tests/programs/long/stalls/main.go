// Prints "ok" if one sync takes seconds while another goroutine keeps running on the only CPU.
package main

import (
	"fmt"
	"log"
	"os"
	"sync/atomic"
	"time"
)

func main() {
	var ticks atomic.Int64
	go func() {
		for range time.Tick(100 * time.Millisecond) {
			ticks.Add(1)
		}
	}()
	file, err := os.Create("file")
	for ; err == nil; time.Sleep(100 * time.Millisecond) {
		start, before := time.Now(), ticks.Load()
		err = file.Sync()
		if time.Since(start) > 2*time.Second && ticks.Load()-before > 20 {
			fmt.Println("ok")
		}
	}
	log.Fatal(err)
}
