package main

import (
	"context"
	"log"

	"github.com/nats-io/nats.go"
)

const reconnectsExhausted = "reconnects-exhausted"

func openPubSub() *nats.Conn {
	if bug == reconnectsExhausted {
		// By default, the client closes for good after 60 attempts, 2 s apart.
		return openNATS()
	}
	return openNATS(nats.MaxReconnects(-1))
}

// servePubSub passes orders to a worker through core NATS.
func servePubSub() {
	connection := openPubSub()
	openOrders().serve(func(_ context.Context, id string) error {
		return connection.Publish("orders", []byte(id))
	})
}

func subscribeToOrders() {
	store := openOrders()
	_, err := openPubSub().Subscribe("orders", func(message *nats.Msg) {
		store.finish(string(message.Data))
	})
	if err != nil {
		log.Fatal(err)
	}
}
