package main

import (
	"context"
	"crypto/rand"
	"log"

	"github.com/redis/go-redis/v9"
)

// An orderStore keeps the orders of the systems broker, pubsub and streams, and an outbox of their ids.
type orderStore struct {
	*redis.Client
}

type orderHandler func(ctx context.Context, id string) error

func openOrders() orderStore {
	return orderStore{openRedis("store")}
}

// serve accepts orders, and publishes each until it is removed from the outbox.
func (store orderStore) serve(publish orderHandler) {
	route("POST /orders", 201, func(ctx context.Context, in request) (any, error) {
		id := rand.Text()
		if err := store.add(ctx, id, in.Name); err != nil {
			return nil, err
		}
		if err := publish(ctx, id); err != nil {
			log.Print(err)
		}
		return object{"id": id, "name": in.Name, "status": "pending"}, nil
	})
	route("GET /orders/{id}", 200, func(ctx context.Context, in request) (any, error) {
		order, err := store.HGetAll(ctx, "order:"+in.ID).Result()
		if err == nil && len(order) == 0 {
			return nil, errNotFound
		}
		return order, err
	})
	poll(func(ctx context.Context) error {
		return forEachMember(ctx, store.Client, "outbox", publish)
	})
	listen()
}

func (store orderStore) add(ctx context.Context, id, name string) error {
	_, err := store.TxPipelined(ctx, func(tx redis.Pipeliner) error {
		tx.HSet(ctx, "order:"+id, "id", id, "name", name)
		tx.HSetNX(ctx, "order:"+id, "status", "pending")
		if bug != dualWrite {
			tx.SAdd(ctx, "outbox", id)
		}
		return nil
	})
	return err
}

// finish only logs an error, since the order then stays in the outbox.
func (store orderStore) finish(id string) {
	attempt(func(ctx context.Context) error {
		if err := store.HSet(ctx, "order:"+id, "status", "done").Err(); err != nil {
			return err
		}
		return store.SRem(ctx, "outbox", id).Err()
	})
}
