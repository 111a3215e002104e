package main

import (
	"errors"
	"fmt"
	"log"
	"math/rand/v2"
	"net/http"
	"os"
	"time"

	"github.com/gomodule/redigo/redis"
)

// buy is the driver. Faults may make the shop unavailable, but it must never reject an order.
func buy() error {
	client := http.Client{Timeout: 2 * time.Second}
	for range 5 {
		order := fmt.Sprintf("%08x", rand.Uint32())
		response, err := client.Post(os.Getenv("SHOP")+"/orders/"+order, "", nil)
		if err != nil {
			log.Printf("order %s: %v", order, err)
			continue
		}
		response.Body.Close()
		log.Printf("order %s: %s", order, response.Status)
		if response.StatusCode >= 400 && response.StatusCode < 500 {
			return fmt.Errorf("order %s was rejected", order)
		}
	}
	return nil
}

// audit is the final check: every paid order has exactly one charge.
func audit() error {
	conn := newRedisPool().Get()
	defer conn.Close()
	orders, err := redis.Strings(conn.Do("SMEMBERS", "paid"))
	if err != nil {
		return err
	}
	if len(orders) == 0 {
		return errors.New("no order was paid")
	}
	for _, order := range orders {
		charges, err := redis.Int(conn.Do("SCARD", "charges:"+order))
		if err != nil {
			return err
		}
		if charges != 1 {
			return fmt.Errorf("order %s is paid and has %d charges", order, charges)
		}
	}
	log.Printf("%d paid orders have one charge each", len(orders))
	return nil
}
