// Package harness has what the workloads share: settings, random choices, squall's line protocol
// and the final check.
package harness

import (
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"time"
)

// Details accompany an assertion.
type Details = map[string]any

// Check panics at an error that no fault can explain.
func Check(err error) {
	if err != nil {
		panic(err)
	}
}

// Must is Check for a function with a result.
func Must[T any](value T, err error) T {
	Check(err)
	return value
}

// Setting returns an environment variable that the scenario has to define.
func Setting(name string) string {
	value, ok := os.LookupEnv(name)
	if !ok {
		panic(fmt.Sprintf("the scenario does not set %s", name))
	}
	return value
}

// Int returns a setting such as "12".
func Int(name string) int { return Must(strconv.Atoi(Setting(name))) }

// Bool returns a setting such as "true".
func Bool(name string) bool { return Must(strconv.ParseBool(Setting(name))) }

// Duration returns a setting such as "150ms".
func Duration(name string) time.Duration { return Must(time.ParseDuration(Setting(name))) }

// Addresses returns the sorted addresses of all nodes of a kind, with the port.
func Addresses(kind, port string) []string {
	addresses := Must(net.LookupHost(kind))
	slices.Sort(addresses)
	for i, host := range addresses {
		addresses[i] = net.JoinHostPort(host, port)
	}
	return addresses
}
