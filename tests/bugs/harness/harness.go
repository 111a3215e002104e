// Package harness has what the workloads share: settings, random choices, squall's line protocol
// and the final check.
package harness

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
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

// Timeout returns a context that ends only when the time has passed.
func Timeout(limit time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	context.AfterFunc(ctx, cancel)
	return ctx
}

// Server returns the path of the server, which is beside the workload.
func Server() string { return filepath.Join(filepath.Dir(Must(os.Executable())), "server") }

// RunServer runs a server on the workload's node. A crash ends the workload too, but the exit code
// 1, with which a server gives up joining a cluster, does not.
func RunServer(arguments ...string) {
	command := exec.Command(Server(), arguments...)
	command.Stderr = os.Stderr
	err := command.Run()
	if exit, ok := errors.AsType[*exec.ExitError](err); !ok {
		Check(err)
	} else if exit.ExitCode() != 1 {
		os.Exit(exit.ExitCode())
	}
}
