// Lookup does what tests/programs/lookup.c does, with Go's own resolver.
package main

import (
	"errors"
	"fmt"
	"net"
	"os"
	"time"
)

func lookUp(name string) string {
	start := time.Now()
	addresses, err := net.LookupHost(name)
	var failure *net.DNSError
	switch {
	case errors.As(err, &failure) && failure.IsNotFound:
		return "unknown"
	case errors.As(err, &failure) && failure.IsTemporary:
		return "temporary failure"
	case err != nil:
		return err.Error()
	case time.Since(start) > 900*time.Millisecond:
		return addresses[0] + " slowly"
	}
	return addresses[0]
}

func main() {
	start := time.Now()
	for round, name := range []string{"n1", "n1", "n1", "n1", "n1", "n1", "n1", "nobody"} {
		if os.Args[1] != "n1" {
			time.Sleep(time.Until(start.Add(time.Duration(5+10*round) * time.Second)))
			fmt.Println(lookUp(name))
		}
	}
	time.Sleep(time.Hour)
}
