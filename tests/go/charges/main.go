// Charges is a small shop whose retries charge twice, and the commands that test it.
package main

import (
	"log"
	"os"
	"time"

	"github.com/gomodule/redigo/redis"
)

func main() {
	log.SetFlags(0)
	commands := map[string]func() error{
		"orders":   serveOrders,
		"payments": servePayments,
		"buy":      buy,
		"audit":    audit,
	}
	if len(os.Args) != 2 || commands[os.Args[1]] == nil {
		log.Fatal("usage: shop orders|payments|buy|audit")
	}
	if err := commands[os.Args[1]](); err != nil {
		log.Fatal(err)
	}
}

func newRedisPool() *redis.Pool {
	return &redis.Pool{MaxIdle: 4, Dial: func() (redis.Conn, error) {
		return redis.Dial("tcp", os.Getenv("REDIS"),
			redis.DialConnectTimeout(time.Second), redis.DialReadTimeout(time.Second))
	}}
}
