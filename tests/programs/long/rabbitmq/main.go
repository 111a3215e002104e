// Command orders is an API that stores orders and publishes them to RabbitMQ, and a worker that ships them.
//
// The variable BUG is dual-write, shipped-twice or transient. If it is empty, the system is correct.
package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"net/http"
	"os"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

const (
	queue   = "orders"
	timeout = 5 * time.Second
)

var bug = os.Getenv("BUG")

func openQueue() (*amqp.Connection, *amqp.Channel, error) {
	connection, err := amqp.DialConfig("amqp://broker", amqp.Config{Dial: amqp.DefaultDial(timeout)})
	if err != nil {
		return nil, nil, err
	}
	channel, err := connection.Channel()
	if err == nil {
		_, err = channel.QueueDeclare(queue, true, false, false, false, nil)
	}
	if err != nil {
		connection.Close()
		return nil, nil, err
	}
	return connection, channel, nil
}

// An api keeps each order in a file, which has one byte for each shipment.
type api struct {
	sync.Mutex
	channel *amqp.Channel
}

// publish waits for the broker's confirmation, and then removes the order from the outbox.
func (a *api) publish(id string) error {
	if a.channel == nil || a.channel.IsClosed() {
		_, channel, err := openQueue()
		if err != nil {
			return err
		}
		if err := channel.Confirm(false); err != nil {
			return err
		}
		a.channel = channel
	}
	message := amqp.Publishing{Body: []byte(id), DeliveryMode: amqp.Persistent}
	if bug == "transient" {
		message.DeliveryMode = amqp.Transient
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	confirmation, err := a.channel.PublishWithDeferredConfirmWithContext(ctx, "", queue, false, false, message)
	if err != nil {
		return err
	}
	if isConfirmed, _ := confirmation.WaitContext(ctx); !isConfirmed {
		return errors.New("the message is not confirmed")
	}
	return os.RemoveAll("outbox/" + id)
}

func (a *api) relay() {
	a.Lock()
	defer a.Unlock()
	entries, _ := os.ReadDir("outbox")
	for _, entry := range entries {
		if err := a.publish(entry.Name()); err != nil {
			log.Print(err)
			return
		}
	}
}

func (a *api) place(*http.Request) (any, error) {
	a.Lock()
	defer a.Unlock()
	id := rand.Text()
	if bug != "dual-write" {
		if err := os.WriteFile("outbox/"+id, nil, 0o600); err != nil {
			return nil, err
		}
	}
	if err := os.WriteFile("placed/"+id, nil, 0o600); err != nil {
		return nil, err
	}
	if err := a.publish(id); err != nil {
		log.Print(err)
	}
	return map[string]string{"id": id}, nil
}

func ship(r *http.Request) (any, error) {
	flags := os.O_WRONLY
	if bug == "shipped-twice" {
		flags |= os.O_APPEND
	}
	file, err := os.OpenFile("placed/"+r.PathValue("id"), flags, 0)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return file.Write([]byte{1})
}

func readOrder(r *http.Request) (any, error) {
	shipments, err := os.ReadFile("placed/" + r.PathValue("id"))
	return map[string]bool{"shipped": len(shipments) > 0}, err
}

func countShipments(*http.Request) (any, error) {
	entries, err := os.ReadDir("placed")
	count := 0
	for _, entry := range entries {
		shipments, _ := os.ReadFile("placed/" + entry.Name())
		count += len(shipments)
	}
	return map[string]int{"count": count}, err
}

func route(pattern string, handle func(*http.Request) (any, error)) {
	http.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
		result, err := handle(r)
		if errors.Is(err, os.ErrNotExist) {
			http.NotFound(w, r)
		} else if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
		} else {
			json.NewEncoder(w).Encode(result)
		}
	})
}

func serve() error {
	if err := errors.Join(os.MkdirAll("outbox", 0o700), os.MkdirAll("placed", 0o700)); err != nil {
		return err
	}
	var orders api
	go func() {
		for range time.Tick(15 * time.Second) {
			orders.relay()
		}
	}()
	route("POST /orders", orders.place)
	route("GET /orders/{id}", readOrder)
	route("POST /shipments/{id}", ship)
	route("GET /shipments", countShipments)
	return http.ListenAndServe(":8080", nil)
}

func consume() error {
	connection, channel, err := openQueue()
	if err != nil {
		return err
	}
	defer connection.Close()
	deliveries, err := channel.Consume(queue, "", false, false, false, false, nil)
	if err != nil {
		return err
	}
	fmt.Println("ready")
	client := http.Client{Timeout: timeout}
	for delivery := range deliveries {
		// Packing takes a moment, so the shipment follows the API's response.
		time.Sleep(100 * time.Millisecond)
		response, err := client.Post("http://api:8080/shipments/"+string(delivery.Body), "", nil)
		if err != nil {
			return err
		}
		response.Body.Close()
		if response.StatusCode >= http.StatusInternalServerError {
			return errors.New(response.Status)
		}
		if err := delivery.Ack(false); err != nil {
			return err
		}
	}
	return errors.New("the channel has closed")
}

func main() {
	if os.Args[1] == "api" {
		log.Fatal(serve())
	}
	for {
		log.Print(consume())
		time.Sleep(time.Second)
	}
}
