// Poller polls a server over HTTP/2. As in golang/go#30702, net/http keeps using a connection that
// a NAT has dropped, unless PING is set. See poller.toml.
package main

import (
	"log"
	"net/http"
	"os"
	"time"
)

func poll(protocols *http.Protocols) {
	transport := &http.Transport{Protocols: protocols}
	if os.Getenv("PING") == "yes" {
		transport.HTTP2 = &http.HTTP2Config{SendPingTimeout: time.Second, PingTimeout: time.Second}
	}
	client := &http.Client{Transport: transport, Timeout: time.Second}
	for last := time.Now(); time.Since(last) < 20*time.Second; time.Sleep(500 * time.Millisecond) {
		if response, err := client.Get("http://server1:8080/"); err == nil {
			response.Body.Close()
			last = time.Now()
		}
	}
	log.Fatal("the server stays unreachable")
}

func main() {
	log.SetFlags(0)
	protocols := new(http.Protocols)
	protocols.SetUnencryptedHTTP2(true)
	if os.Args[1] == "poll" {
		poll(protocols)
	}
	server := &http.Server{Addr: ":8080", Protocols: protocols}
	log.Fatal(server.ListenAndServe())
}
