package main

import (
	"fmt"
	"net/http"
	"time"

	"github.com/antithesishq/antithesis-sdk-go/assert"
)

var client = http.Client{Timeout: 300 * time.Millisecond}

// count is the driver. It increments the counter for three seconds.
func count(hosts []string) {
	last := 0
	for start := time.Now(); time.Since(start) < 3*time.Second; time.Sleep(50 * time.Millisecond) {
		if value, ok := increment(hosts); ok {
			details := map[string]any{"last": last, "value": value}
			assert.Always(value > last, "no acknowledged increment is lost", details)
			assert.Reachable("incremented the counter", details)
			last = value
		}
	}
}

// check is the final check. It exits once the cluster accepts an increment again.
func check(hosts []string) {
	for {
		if _, ok := increment(hosts); ok {
			return
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// increment tries each host, and returns the new value from the first that is the leader.
func increment(hosts []string) (value int, ok bool) {
	for _, host := range hosts {
		response, err := client.Post("http://"+host+":8080/increment", "", nil)
		if err != nil {
			continue
		}
		_, err = fmt.Fscan(response.Body, &value)
		response.Body.Close()
		if response.StatusCode == http.StatusOK && err == nil {
			return value, true
		}
	}
	return 0, false
}
