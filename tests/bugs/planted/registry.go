package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log"
	"net"
	"sync/atomic"
	"time"

	etcd "go.etcd.io/etcd/client/v3"
)

const (
	leaseNotRenewed = "lease-not-renewed"
	watchCompacted  = "watch-compacted"
)

// serveRegistry accepts an order if a backend approves it. Backends register their addresses in etcd.
func serveRegistry() {
	client := openEtcd("etcd")
	backends := &resolver{client: client}
	retry(backends.load)
	go backends.follow()
	route("POST /orders", 201, func(ctx context.Context, in request) (any, error) {
		address := backends.newest.Load()
		if address == nil {
			return nil, errors.New("no backend is registered")
		}
		if _, err := call(ctx, "GET", *address, "/approval"); err != nil {
			return nil, err
		}
		id := rand.Text()
		order := object{"id": id, "name": in.Name, "status": "done"}
		return order, putJSON(ctx, client, "orders/"+id, order)
	})
	route("GET /orders/{id}", 200, func(ctx context.Context, in request) (any, error) {
		return getJSON(ctx, client, "orders/"+in.ID)
	})
	listen()
}

// A resolver keeps the address of the backend that has registered last.
type resolver struct {
	client   *etcd.Client
	revision int64
	newest   atomic.Pointer[string]
}

func (r *resolver) load(ctx context.Context) error {
	found, err := r.client.Get(ctx, "backends/", etcd.WithLastCreate()...)
	if err != nil {
		return err
	}
	r.revision = found.Header.Revision
	if len(found.Kvs) == 0 {
		r.newest.Store(nil)
		return nil
	}
	address := string(found.Kvs[0].Value)
	r.newest.Store(&address)
	return nil
}

func (r *resolver) follow() {
	for {
		if bug == watchCompacted {
			r.watch(context.Background())
			time.Sleep(2 * time.Second)
			continue
		}
		// If etcd has lost its data, a watch waits for a future revision without an error.
		ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
		r.watch(ctx)
		cancel()
		retry(r.load)
	}
}

func (r *resolver) watch(ctx context.Context) {
	for change := range r.client.Watch(ctx, "backends/", etcd.WithPrefix(), etcd.WithRev(r.revision+1)) {
		if err := change.Err(); err != nil {
			log.Print(err)
			return
		}
		retry(r.load)
	}
}

func serveBackend() {
	client := openEtcd("etcd")
	go stayRegistered(client)
	// These writes stand for etcd's other users, which advance its revision.
	poll(func(ctx context.Context) error {
		return putJSON(ctx, client, "other", object{"time": time.Now()})
	})
	route("GET /approval", 200, func(context.Context, request) (any, error) {
		return object{"approved": true}, nil
	})
	listen()
}

func stayRegistered(client *etcd.Client) {
	const leaseSeconds = 60
	for {
		var renewals <-chan *etcd.LeaseKeepAliveResponse
		retry(func(ctx context.Context) error {
			lease, err := client.Grant(ctx, leaseSeconds)
			if err != nil {
				return err
			}
			key := fmt.Sprint("backends/", lease.ID)
			if _, err := client.Put(ctx, key, findOwnAddress(), etcd.WithLease(lease.ID)); err != nil {
				return err
			}
			renewals, err = client.KeepAlive(context.Background(), lease.ID)
			return err
		})
		for range renewals {
		}
		log.Print("the lease has ended")
		if bug == leaseNotRenewed {
			return
		}
	}
}

func findOwnAddress() string {
	addresses, err := net.InterfaceAddrs()
	if err != nil {
		log.Fatal(err)
	}
	for _, address := range addresses {
		ip := address.(*net.IPNet).IP
		if !ip.IsLoopback() && ip.To4() != nil {
			return ip.String()
		}
	}
	panic("the host has no IPv4 address")
}
