// An HTTPS server and a long-lived client, both from Go's net/http. With the argument "server",
// the program is the server.
package main

import (
	"context"
	"crypto/ed25519"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"log"
	"math/big"
	"net/http"
	"net/http/httptrace"
	"os"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/antithesishq/antithesis-sdk-go/assert"

	"squall.example/bugs/harness"
)

// identity derives a self-signed certificate from a constant, so both sides have the same one.
func identity() tls.Certificate {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	subject := x509.Certificate{SerialNumber: big.NewInt(1), DNSNames: []string{"server"}}
	subject.NotAfter = time.Unix(1<<32, 0)
	encoded := harness.Must(x509.CreateCertificate(nil, &subject, &subject, key.Public(), key))
	leaf := harness.Must(x509.ParseCertificate(encoded))
	return tls.Certificate{Certificate: [][]byte{encoded}, PrivateKey: key, Leaf: leaf}
}

func runServer() {
	server := http.Server{TLSConfig: &tls.Config{Certificates: []tls.Certificate{identity()}}}
	server.Handler = http.HandlerFunc(func(response http.ResponseWriter, request *http.Request) {
		fmt.Fprint(response, request.URL.RawQuery)
	})
	log.Fatal(server.ListenAndServeTLS("", ""))
}

func newClient() *http.Client {
	roots := x509.NewCertPool()
	roots.AddCert(identity().Leaf)
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.TLSClientConfig = &tls.Config{RootCAs: roots}
	transport.Protocols = new(http.Protocols)
	transport.Protocols.SetHTTP1(!harness.Bool("HTTP2"))
	transport.Protocols.SetHTTP2(harness.Bool("HTTP2"))
	ping := harness.Duration("PING_AFTER")
	transport.HTTP2 = &http.HTTP2Config{SendPingTimeout: ping, PingTimeout: ping}
	return &http.Client{Transport: transport, Timeout: harness.Duration("TIMEOUT")}
}

func echo(client *http.Client, token string) error {
	var isReused atomic.Bool
	ctx := httptrace.WithClientTrace(context.Background(), &httptrace.ClientTrace{
		GotConn: func(conn httptrace.GotConnInfo) { isReused.Store(conn.Reused) },
	})
	request := harness.Must(http.NewRequestWithContext(ctx, "GET", "https://server/?"+token, nil))
	response, err := client.Do(request)
	if err != nil {
		log.Printf("request failed (reused connection: %t): %v", isReused.Load(), err)
		return err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err == nil {
		assert.Always(string(body) == token, "a response belongs to its request",
			harness.Details{"sent": token, "received": string(body)})
	}
	return err
}

func main() {
	if len(os.Args) > 1 && os.Args[1] == "server" {
		runServer()
	}
	client := newClient()
	harness.ServeLines(func(request harness.Request) (any, error) {
		if err := echo(client, strconv.FormatInt(request.ID, 10)); err != nil {
			return nil, harness.NoEffect{Cause: err}
		}
		return nil, nil
	})
}
