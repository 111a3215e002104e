// A service that panics when its fourth withdrawal overdraws the account.
package main

import (
	"log"
	"net/http"
	_ "net/http/pprof"
	"os"
	"strconv"
	"time"
)

var balance = 100

//go:noinline
func withdraw(amount int) {
	balance -= amount
	if balance < 0 {
		panic("overdrawn")
	}
	if err := os.WriteFile("balance", []byte(strconv.Itoa(balance)+"\n"), 0o644); err != nil {
		log.Fatal(err)
	}
}

func main() {
	go func() { log.Fatal(http.ListenAndServe("localhost:6060", nil)) }()
	for {
		time.Sleep(time.Second)
		withdraw(30)
	}
}
