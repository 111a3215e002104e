// Shop is the three services of a small shop. The variable BUG selects a bug; see README.md.
package main

import (
	"context"
	"log"
	"os"
	"slices"
	"time"
)

//go:generate protoc --go_out=paths=source_relative:. --go-grpc_out=paths=source_relative:. pb/shop.proto

const (
	race             = "race"
	dualWrite        = "dual-write"
	notIdempotent    = "not-idempotent"
	staleCache       = "stale-cache"
	lostRegistration = "lost-registration"
)

// timeout limits each request, and each attempt at background work.
const timeout = 5 * time.Second

var bug = os.Getenv("BUG")

func main() {
	log.SetFlags(0)
	bugs := []string{race, dualWrite, notIdempotent, staleCache, lostRegistration}
	if bug != "" && !slices.Contains(bugs, bug) {
		log.Fatalf("BUG is %q; expected one of %q", bug, bugs)
	}
	services := map[string]func() error{"api": serveAPI, "catalog": serveCatalog, "orders": serveOrders}
	if len(os.Args) != 2 || services[os.Args[1]] == nil {
		log.Fatal("usage: shop api|catalog|orders")
	}
	log.Fatal(services[os.Args[1]]())
}

// retry calls attempt until it succeeds.
func retry(what string, attempt func(context.Context) error) {
	for {
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		err := attempt(ctx)
		cancel()
		if err == nil {
			return
		}
		log.Printf("cannot %s: %v", what, err)
		time.Sleep(2 * time.Second)
	}
}
