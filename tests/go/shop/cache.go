package main

import (
	"context"
	"log"
	"time"

	"github.com/redis/go-redis/v9"
	"google.golang.org/protobuf/encoding/protojson"

	"squall.example/services/shop/pb"
)

const cacheTTL = 24 * time.Hour

// cache keeps products in Redis. Redis must not save them, or a restart could undo an invalidation.
type cache struct {
	// A fill holds its connection while it waits for a row lock, whose owner needs one to invalidate.
	// With a single pool, a burst of fills would deadlock.
	reads, invalidations *redis.Client
}

func openCache() cache {
	open := func() *redis.Client {
		return redis.NewClient(&redis.Options{Addr: "redis:6379", ContextTimeoutEnabled: true})
	}
	return cache{reads: open(), invalidations: open()}
}

// get returns the cached product, or else that of load.
func (c cache) get(ctx context.Context, id string, load func() (*pb.Product, error)) (*pb.Product, error) {
	// If Redis is silent, half of the request's time is left for the database.
	ctx, cancel := context.WithTimeout(ctx, timeout/2)
	defer cancel()
	key := "product:" + id
	if entry, _ := c.reads.Get(ctx, key).Bytes(); len(entry) > 0 {
		var product pb.Product
		return &product, protojson.Unmarshal(entry, &product)
	}
	var product *pb.Product
	var loadErr error
	// WATCH discards the fill if the product is invalidated while it is being loaded.
	err := c.reads.Watch(ctx, func(tx *redis.Tx) error {
		if product, loadErr = load(); loadErr != nil {
			return nil
		}
		_, err := tx.TxPipelined(ctx, func(pipe redis.Pipeliner) error {
			return pipe.Set(ctx, key, protojson.Format(product), cacheTTL).Err()
		})
		return err
	}, key)
	if err != nil {
		log.Printf("cannot cache product %s: %v", id, err)
		return load()
	}
	return product, loadErr
}

// invalidate stores an empty entry, because WATCH would not notice the deletion of a missing key.
func (c cache) invalidate(ctx context.Context, id string) error {
	return c.invalidations.Set(ctx, "product:"+id, "", cacheTTL).Err()
}
