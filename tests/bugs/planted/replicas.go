package main

import (
	"context"
	"crypto/rand"
	"os"

	etcd "go.etcd.io/etcd/client/v3"
)

const staleLocalRead = "stale-local-read"

// serveReplica keeps items in etcd, through the one member that ETCD_HOST names.
func serveReplica() {
	client := openEtcd(os.Getenv("ETCD_HOST"))
	save := func(ctx context.Context, id string, price int32) (any, error) {
		item := object{"id": id, "price": price}
		return item, putJSON(ctx, client, "items/"+id, item)
	}
	route("POST /items", 201, func(ctx context.Context, in request) (any, error) {
		return save(ctx, rand.Text(), in.Price)
	})
	route("PUT /items/{id}", 200, func(ctx context.Context, in request) (any, error) {
		if _, err := getJSON(ctx, client, "items/"+in.ID); err != nil {
			return nil, err
		}
		return save(ctx, in.ID, in.Price)
	})
	route("GET /items/{id}", 200, func(ctx context.Context, in request) (any, error) {
		if bug == staleLocalRead {
			return getJSON(ctx, client, "items/"+in.ID, etcd.WithSerializable())
		}
		return getJSON(ctx, client, "items/"+in.ID)
	})
	listen()
}
