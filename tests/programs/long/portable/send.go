// The Go program of it.toml.
package main

import (
	"math/rand"
	"net"
	"os"
	"time"
)

func main() {
	for range 3 {
		go func() {
			peer, _ := net.Dial("udp", os.Args[1]+":9")
			for size := range 20 {
				time.Sleep(time.Duration(rand.Intn(50000)) * time.Microsecond)
				peer.Write(make([]byte, size))
			}
			os.Exit(3)
		}()
	}
	select {}
}
