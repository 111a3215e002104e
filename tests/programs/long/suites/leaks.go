package main

import (
	"io"
	"os"
	"runtime/pprof"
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
