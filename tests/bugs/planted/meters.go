package main

import (
	"context"
	"crypto/rand"
	"log"
	"time"

	"github.com/redis/go-redis/v9"
)

const redeliveryCounted = "redelivery-counted"

// serveMeters queues readings in a Redis stream, and a worker adds them to totals in PostgreSQL.
func serveMeters() {
	db := openPostgres("meters (id bigserial primary key, total bigint default 0)")
	store := openRedis("store")
	route("POST /meters", 201, db.createHandler("meters"))
	route("GET /meters/{id}", 200, db.readHandler("meters", "*"))
	route("POST /meters/{id}/readings", 202, func(ctx context.Context, in request) (any, error) {
		if _, err := db.find(ctx, "meters", in); err != nil {
			return nil, err
		}
		// The script keeps the client's retry from adding a second message.
		const addOnce = `
			if redis.call('SADD', 'queued', ARGV[1]) == 1 then
				redis.call('XADD', 'readings', '*', 'key', ARGV[1], 'meter', ARGV[2], 'amount', ARGV[3])
			end
			return 1`
		return object{}, store.Eval(ctx, addOnce, nil, rand.Text(), in.rowID(), in.Amount).Err()
	})
	listen()
}

func sumReadings() {
	db := openPostgres("readings (key text primary key)")
	store := openRedis("store")
	for {
		retry(func(ctx context.Context) error {
			return createGroup(ctx, store, "readings")
		})
		log.Print(consumeReadings(db, store))
		time.Sleep(2 * time.Second)
	}
}

// consumeReadings runs until a read fails.
func consumeReadings(db database, store *redis.Client) error {
	const addOnce = `with fresh as (insert into readings values ($1) on conflict do nothing returning 1)
		update meters set total = total + $3 where id = $2 and exists (select from fresh)`
	for {
		messages, err := readGroup(store, "readings", "0")
		if err == nil && len(messages) == 0 {
			messages, err = readGroup(store, "readings", ">")
		}
		if err != nil {
			return err
		}
		for _, message := range messages {
			idempotencyKey := message.Values["key"]
			if bug == redeliveryCounted {
				idempotencyKey = rand.Text()
			}
			db.execUntilDone(addOnce, idempotencyKey, message.Values["meter"], message.Values["amount"])
			attempt(func(ctx context.Context) error {
				return store.XAck(ctx, "readings", "workers", message.ID).Err()
			})
		}
	}
}
