package main

import (
	"context"
	"log"
	"time"

	"github.com/redis/go-redis/v9"
)

const groupNotRecreated = "group-not-recreated"

// serveStreams passes orders to a worker through a stream in a Redis without persistence.
func serveStreams() {
	queue := openRedis("queue")
	openOrders().serve(func(ctx context.Context, id string) error {
		return queue.XAdd(ctx, &redis.XAddArgs{Stream: "orders", Values: object{"id": id}}).Err()
	})
}

func readOrders() {
	store := openOrders()
	queue := openRedis("queue")
	create := func(ctx context.Context) error {
		return createGroup(ctx, queue, "orders")
	}
	retry(create)
	for {
		messages, err := readGroup(queue, "orders", ">")
		if err != nil {
			log.Print(err)
			time.Sleep(2 * time.Second)
			if bug != groupNotRecreated {
				retry(create)
			}
		}
		for _, message := range messages {
			store.finish(message.Values["id"].(string))
			attempt(func(ctx context.Context) error {
				return queue.XAck(ctx, "orders", "workers", message.ID).Err()
			})
		}
	}
}
