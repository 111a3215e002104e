package main

import (
	"io"
	"os"
	"runtime/pprof"
	"sync"
	"time"
)

// checkLeaks replaces the profile dump of a GoKer kernel, and fails if a goroutine has leaked.
func checkLeaks(profile *pprof.Profile, out io.Writer) {
	time.Sleep(time.Second)
	profile.WriteTo(out, 1)
	if profile.Count() > 0 {
		os.Exit(7)
	}
}

// Mutex replaces sync.Mutex in the kernels. A small object without pointers shares its allocation
// with others, which keep it reachable and so hide a leak from the profile.
type Mutex struct {
	sync.Mutex
	_ *byte
}
