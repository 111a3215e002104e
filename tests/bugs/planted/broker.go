package main

import (
	"context"
	"crypto/rand"
	"log"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/redis/go-redis/v9"
)

const (
	notResubscribed = "not-resubscribed"
	earlyAck        = "early-ack"
	shippedTwice    = "shipped-twice"
	dualWrite       = "dual-write"
)

// serveBroker passes orders through JetStream: in "placed" to the checker, and in "checked" to the shipper.
func serveBroker() {
	store := openOrders()
	publish := openPublisher("placed")
	route("GET /sales", 200, func(ctx context.Context, _ request) (any, error) {
		sold, err := store.Get(ctx, "sold").Int()
		if err != nil && err != redis.Nil {
			return nil, err
		}
		return object{"sold": sold}, nil
	})
	store.serve(func(ctx context.Context, id string) error {
		if err := publish(ctx, id); err != nil {
			return err
		}
		return store.SRem(ctx, "outbox", id).Err()
	})
}

func checkOrders() {
	publish := openPublisher("checked")
	consume("placed", func(ctx context.Context, message jetstream.Msg) error {
		if bug == earlyAck {
			message.Ack()
		}
		time.Sleep(100 * time.Millisecond) // The check's duration.
		return publish(ctx, string(message.Data()))
	})
}

func shipOrders() {
	const ship = `
		if redis.call('SADD', 'shipments', ARGV[1]) == 1 then
			redis.call('HSET', KEYS[1], 'status', 'shipped')
			redis.call('INCR', 'sold')
		end
		return 1`
	store := openOrders()
	consume("checked", func(ctx context.Context, message jetstream.Msg) error {
		id := string(message.Data())
		idempotencyKey := id
		if bug == shippedTwice {
			idempotencyKey = rand.Text()
		}
		return store.Eval(ctx, ship, []string{"order:" + id}, idempotencyKey).Err()
	})
}

func openPublisher(subject string) orderHandler {
	client, err := jetstream.New(openNATS(nats.MaxReconnects(-1)))
	if err != nil {
		log.Fatal(err)
	}
	return func(ctx context.Context, id string) error {
		ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
		defer cancel()
		_, err := client.Publish(ctx, subject, []byte(id), jetstream.WithMsgID(id))
		return err
	}
}

type messageHandler func(ctx context.Context, message jetstream.Msg) error

// consume reconnects by itself, so that it can declare its stream on each connection.
func consume(subject string, handle messageHandler) {
	isSubscribed := false
	for {
		closed := make(chan struct{})
		connection := openNATS(nats.NoReconnect(), nats.ClosedHandler(func(*nats.Conn) {
			close(closed)
		}))
		if !isSubscribed {
			isSubscribed = attempt(func(ctx context.Context) error {
				return subscribe(ctx, connection, subject, handle)
			})
		}
		if !isSubscribed {
			connection.Close()
		}
		<-closed
		if bug != notResubscribed {
			isSubscribed = false
		}
		time.Sleep(time.Second)
	}
}

// subscribe acknowledges each message that was handled without an error.
func subscribe(ctx context.Context, connection *nats.Conn, subject string, handle messageHandler) error {
	client, err := jetstream.New(connection)
	if err != nil {
		return err
	}
	stream, err := client.CreateStream(ctx, jetstream.StreamConfig{Name: subject})
	if err != nil {
		return err
	}
	config := jetstream.ConsumerConfig{Durable: "workers", AckWait: 10 * time.Second}
	consumer, err := stream.CreateOrUpdateConsumer(ctx, config)
	if err != nil {
		return err
	}
	_, err = consumer.Consume(func(message jetstream.Msg) {
		isHandled := attempt(func(ctx context.Context) error {
			return handle(ctx, message)
		})
		if isHandled {
			message.Ack()
		}
	})
	return err
}
