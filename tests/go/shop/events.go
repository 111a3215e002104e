package main

import (
	"context"
	"errors"
	"log"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"google.golang.org/protobuf/encoding/protojson"

	"squall.example/services/shop/pb"
)

const ordersPlaced = "orders.placed"

// events carries new orders from the order service to the catalog, at least once.
type events struct {
	client jetstream.JetStream
}

func openEvents() events {
	// By default, the client gives up after 60 attempts, and needs minutes to notice a silent server.
	connection, err := nats.Connect("nats:4222",
		nats.RetryOnFailedConnect(true), nats.MaxReconnects(-1), nats.PingInterval(10*time.Second))
	if err != nil {
		log.Fatal(err)
	}
	client, err := jetstream.New(connection)
	if err != nil {
		log.Fatal(err)
	}
	return events{client}
}

// publish returns when the stream has stored the order.
func (e events) publish(ctx context.Context, order *pb.Order) error {
	payload, err := protojson.Marshal(order)
	if err != nil {
		return err
	}
	_, err = e.client.Publish(ctx, ordersPlaced, payload)
	return err
}

// consume never returns. An order is delivered again until handle has succeeded.
func (e events) consume(handle func(context.Context, *pb.Order) error) {
	for {
		var messages jetstream.MessagesContext
		retry("subscribe", func(ctx context.Context) (err error) {
			messages, err = e.subscribe(ctx)
			return err
		})
		for {
			message, err := messages.Next()
			if err != nil {
				log.Printf("the subscription has ended: %v", err)
				break
			}
			if err := deliver(message, handle); err != nil {
				log.Printf("cannot handle %s: %v", message.Data(), err)
			}
		}
		messages.Stop()
	}
}

func (e events) subscribe(ctx context.Context) (jetstream.MessagesContext, error) {
	stream, err := e.client.CreateStream(ctx, jetstream.StreamConfig{
		Name: "orders", Subjects: []string{ordersPlaced}, Retention: jetstream.WorkQueuePolicy,
	})
	if err != nil {
		return nil, err
	}
	consumer, err := stream.CreateOrUpdateConsumer(ctx, jetstream.ConsumerConfig{
		Durable: "catalog", AckWait: 2 * timeout,
	})
	if err != nil {
		return nil, err
	}
	return consumer.Messages()
}

func deliver(message jetstream.Msg, handle func(context.Context, *pb.Order) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	var order pb.Order
	if err := protojson.Unmarshal(message.Data(), &order); err != nil {
		return errors.Join(err, message.Term())
	}
	if err := handle(ctx, &order); err != nil {
		return err
	}
	return message.Ack()
}
