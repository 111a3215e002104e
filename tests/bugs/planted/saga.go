package main

import (
	"context"
	"crypto/rand"
	"os"

	"github.com/redis/go-redis/v9"
)

const creditErrorIgnored = "credit-error-ignored"

const (
	openingBalance = 1000
	transferAmount = 10
)

// serveSaga moves money from the service checking to the service savings.
// A transfer stays in a journal, and is repeated, until both have applied it.
func serveSaga() {
	store := openRedis("store")
	complete := func(ctx context.Context, id string) error {
		if _, err := call(ctx, "POST", "checking", "/debits/"+id); err != nil {
			return err
		}
		_, err := call(ctx, "POST", "savings", "/credits/"+id)
		if err != nil && bug != creditErrorIgnored {
			return err
		}
		return store.SRem(ctx, "journal", id).Err()
	}
	route("POST /transfers", 200, func(ctx context.Context, _ request) (any, error) {
		id := rand.Text()
		if err := store.SAdd(ctx, "journal", id).Err(); err != nil {
			return nil, err
		}
		return object{}, complete(ctx, id)
	})
	// A saga has no isolation, so no single read promises both balances.
	for _, account := range []string{"checking", "savings"} {
		route("GET /"+account, 200, func(ctx context.Context, _ request) (any, error) {
			return call(ctx, "GET", account, "/balance")
		})
	}
	poll(func(ctx context.Context) error {
		return forEachMember(ctx, store, "journal", complete)
	})
	listen()
}

func serveAccount() {
	const addOnce = `
		if redis.call('SADD', KEYS[2], ARGV[1]) == 1 then
			redis.call('INCRBY', KEYS[1], ARGV[2])
		end
		return 1`
	store := openRedis("store")
	account := os.Getenv("ACCOUNT")
	add := func(amount int) handler {
		return func(ctx context.Context, in request) (any, error) {
			keys := []string{account, account + ":transfers"}
			return object{}, store.Eval(ctx, addOnce, keys, in.ID, amount).Err()
		}
	}
	route("POST /debits/{id}", 200, add(-transferAmount))
	route("POST /credits/{id}", 200, add(transferAmount))
	route("GET /balance", 200, func(ctx context.Context, _ request) (any, error) {
		change, err := store.Get(ctx, account).Int()
		if err != nil && err != redis.Nil {
			return nil, err
		}
		return object{"balance": openingBalance + change}, nil
	})
	listen()
}
