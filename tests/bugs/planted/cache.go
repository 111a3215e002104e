package main

import (
	"context"
	"crypto/rand"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/redis/go-redis/v9"
)

const invalidationLost = "invalidation-lost"

// cachedItems keeps items in PostgreSQL, and caches their prices in Redis.
//
// An edit deletes the entry while it has the row locked. A reader puts a lease into the entry, waits
// for that lock, and fills the entry only if the lease is still there. So no old price is cached.
type cachedItems struct {
	db    database
	cache *redis.Client
}

func serveCache() {
	db := openPostgres("items (id bigserial primary key, price int)")
	options := redisOptions("cache")
	// A delayed duplicate of a command could restore a deleted lease.
	options.MaxRetries = -1
	items := cachedItems{db: db, cache: redis.NewClient(options)}
	route("POST /items", 201, func(ctx context.Context, in request) (any, error) {
		return db.row(ctx, "insert into items (price) values ($1) returning *", in.Price)
	})
	route("PUT /items/{id}", 200, items.edit)
	route("GET /items/{id}", 200, items.read)
	listen()
}

func (items cachedItems) edit(ctx context.Context, in request) (any, error) {
	const update = "update items set price = $2 where id = $1 returning *"
	key := fmt.Sprint("item:", in.rowID())
	if bug == invalidationLost {
		item, err := items.db.row(ctx, update, in.rowID(), in.Price)
		items.cache.Del(ctx, key)
		return item, err
	}
	err := pgx.BeginFunc(ctx, items.db, func(tx pgx.Tx) error {
		result, err := tx.Exec(ctx, update, in.rowID(), in.Price)
		if err != nil {
			return err
		}
		if result.RowsAffected() == 0 {
			return errNotFound
		}
		return items.cache.Del(ctx, key).Err()
	})
	return object{"id": in.rowID(), "price": in.Price}, err
}

func (items cachedItems) read(ctx context.Context, in request) (any, error) {
	const fill = `
		if redis.call('HGET', KEYS[1], 'lease') == ARGV[1] then
			redis.call('HSET', KEYS[1], 'price', ARGV[2])
		end
		return 1`
	key := fmt.Sprint("item:", in.rowID())
	price, err := items.cache.HGet(ctx, key, "price").Int()
	if err == nil {
		return object{"id": in.rowID(), "price": price}, nil
	}
	lease := rand.Text()
	hasLease := false
	if err == redis.Nil {
		hasLease = items.cache.HSet(ctx, key, "lease", lease).Err() == nil
	}
	item, err := items.db.row(ctx, "select * from items where id = $1 for share", in.rowID())
	if err == nil && hasLease {
		items.cache.Eval(ctx, fill, []string{key}, lease, item["price"])
	}
	return item, err
}
