// Command planted runs one service of a small system: `planted SYSTEM SERVICE`.
//
// The variable BUG names one of that system's bugs in bugs.toml. If it is empty, the system is correct.
package main

import (
	"context"
	"log"
	"os"
	"slices"
	"time"
)

// timeout limits each request, and each attempt at background work.
const timeout = 5 * time.Second

var bug = os.Getenv("BUG")

// services maps a service's name to the function that runs or starts it.
type services map[string]func()

type system struct {
	services services
	bugs     []string
}

var systems = map[string]system{
	"articles": {services{"api": serveArticles}, []string{indexNotRepaired}},
	"broker": {
		services{"api": serveBroker, "checker": checkOrders, "shipper": shipOrders},
		[]string{notResubscribed, earlyAck, shippedTwice, dualWrite},
	},
	"cache":    {services{"api": serveCache}, []string{invalidationLost}},
	"envelope": {services{"api": serveEnvelope}, []string{claimedTwice}},
	"exports":  {services{"api": serveExports}, []string{exportNotResumed}},
	"holds":    {services{"api": serveHolds}, []string{heldTwice}},
	"jobs":     {services{"api": serveJobs}, []string{jobNotReclaimed}},
	"meters":   {services{"api": serveMeters, "worker": sumReadings}, []string{redeliveryCounted}},
	"pool":     {services{"api": servePool}, []string{brokenConnectionReused}},
	"pubsub":   {services{"api": servePubSub, "worker": subscribeToOrders}, []string{reconnectsExhausted}},
	"registry": {
		services{"api": serveRegistry, "backend": serveBackend},
		[]string{leaseNotRenewed, watchCompacted},
	},
	"replicas": {services{"api": serveReplica}, []string{staleLocalRead}},
	"saga":     {services{"api": serveSaga, "account": serveAccount}, []string{creditErrorIgnored}},
	"seats":    {services{"api": serveSeats}, []string{bookingPanics}},
	"states":   {services{"api": serveStates}, []string{shippedAndRefunded}},
	"stats":    {services{"api": serveStats}, []string{countLost}},
	"streams":  {services{"api": serveStreams, "worker": readOrders}, []string{groupNotRecreated}},
	"wallets":  {services{"api": serveWallets}, []string{depositLost}},
	"watchers": {services{"api": serveWatchers}, []string{noticeStuck}},
}

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: planted SYSTEM SERVICE")
	}
	name, service := os.Args[1], os.Args[2]
	selected := systems[name]
	run, exists := selected.services[service]
	if !exists {
		log.Fatalf("there is no system %q with the service %q", name, service)
	}
	if bug != "" && !slices.Contains(selected.bugs, bug) {
		log.Fatalf("BUG is %q, but the bugs of %s are %q", bug, name, selected.bugs)
	}
	run()
	// Unlike an empty select, sleeping is no deadlock once all other goroutines have ended.
	for {
		time.Sleep(time.Hour)
	}
}

type task func(ctx context.Context) error

// attempt runs a task once, logs its error, and reports whether it succeeded.
func attempt(work task) bool {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	err := work(ctx)
	if err != nil {
		log.Print(err)
	}
	return err == nil
}

func retry(work task) {
	for !attempt(work) {
		time.Sleep(2 * time.Second)
	}
}

// poll runs a task in the background: now, every 10 s, and after each call of wake.
func poll(work task) (wake func()) {
	wakeups := make(chan struct{}, 1)
	go func() {
		for {
			retry(work)
			select {
			case <-wakeups:
			case <-time.After(10 * time.Second):
			}
		}
	}()
	return func() {
		select {
		case wakeups <- struct{}{}:
		default:
		}
	}
}
