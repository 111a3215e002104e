package main

import (
	"context"
	"encoding/json"
	"log"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/nats-io/nats.go"
	"github.com/redis/go-redis/v9"
	etcd "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
)

// openRedis returns a client that repeats commands after errors, so they must be idempotent.
func openRedis(host string) *redis.Client {
	return redis.NewClient(redisOptions(host))
}

func redisOptions(host string) *redis.Options {
	return &redis.Options{Addr: host + ":6379", ReadTimeout: 2 * time.Second, DisableIdentity: true}
}

func forEachMember(ctx context.Context, client *redis.Client, set string, visit func(context.Context, string) error) error {
	members, err := client.SMembers(ctx, set).Result()
	if err != nil {
		return err
	}
	for _, member := range members {
		if err := visit(ctx, member); err != nil {
			return err
		}
	}
	return nil
}

func createGroup(ctx context.Context, client *redis.Client, stream string) error {
	err := client.XGroupCreateMkStream(ctx, stream, "workers", "0").Err()
	if redis.HasErrorPrefix(err, "BUSYGROUP") {
		return nil
	}
	return err
}

// readGroup waits for new messages if start is ">", and returns the unacknowledged ones if it is "0".
func readGroup(client *redis.Client, stream, start string) ([]redis.XMessage, error) {
	// The client derives its read timeout from Block.
	streams, err := client.XReadGroup(context.Background(), &redis.XReadGroupArgs{
		Group:    "workers",
		Consumer: "worker",
		Streams:  []string{stream, start},
		Block:    10 * time.Second,
	}).Result()
	if err == redis.Nil {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return streams[0].Messages, nil
}

func openNATS(options ...nats.Option) *nats.Conn {
	options = append(options, nats.PingInterval(10*time.Second))
	var connection *nats.Conn
	retry(func(context.Context) (err error) {
		connection, err = nats.Connect("nats:4222", options...)
		return err
	})
	return connection
}

func openEtcd(host string) *etcd.Client {
	// By default, gRPC waits up to two minutes before it reconnects.
	reconnect := grpc.ConnectParams{Backoff: backoff.DefaultConfig, MinConnectTimeout: timeout}
	reconnect.Backoff.MaxDelay = timeout
	client, err := etcd.New(etcd.Config{
		Endpoints:            []string{host + ":2379"},
		DialKeepAliveTime:    10 * time.Second,
		DialKeepAliveTimeout: 3 * time.Second,
		DialOptions:          []grpc.DialOption{grpc.WithConnectParams(reconnect)},
		Logger:               zap.NewNop(),
	})
	if err != nil {
		log.Fatal(err)
	}
	return client
}

func putJSON(ctx context.Context, client *etcd.Client, key string, value object) error {
	text, err := json.Marshal(value)
	if err != nil {
		return err
	}
	_, err = client.Put(ctx, key, string(text))
	return err
}

func getJSON(ctx context.Context, client *etcd.Client, key string, options ...etcd.OpOption) (json.RawMessage, error) {
	found, err := client.Get(ctx, key, options...)
	if err != nil {
		return nil, err
	}
	if len(found.Kvs) == 0 {
		return nil, errNotFound
	}
	return found.Kvs[0].Value, nil
}

type database struct {
	*pgxpool.Pool
}

// openPostgres creates the tables that are missing. Each is given as "NAME (COLUMNS)".
func openPostgres(tables ...string) database {
	config, err := pgxpool.ParseConfig("postgres://postgres@db/postgres?sslmode=disable&connect_timeout=3")
	if err != nil {
		log.Fatal(err)
	}
	config.MaxConns = 4
	config.PingTimeout = time.Second
	pool, err := pgxpool.NewWithConfig(context.Background(), config)
	if err != nil {
		log.Fatal(err)
	}
	db := database{pool}
	for _, table := range tables {
		db.execUntilDone("create table if not exists " + table)
	}
	return db
}

func (db database) exec(ctx context.Context, sql string, args ...any) error {
	_, err := db.Exec(ctx, sql, args...)
	return err
}

// execUntilDone repeats an idempotent statement until it succeeds.
func (db database) execUntilDone(sql string, args ...any) {
	retry(func(ctx context.Context) error {
		return db.exec(ctx, sql, args...)
	})
}

func (db database) rows(ctx context.Context, sql string, args ...any) ([]object, error) {
	rows, err := db.Query(ctx, sql, args...)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, pgx.RowToMap)
}

func (db database) row(ctx context.Context, sql string, args ...any) (object, error) {
	rows, err := db.rows(ctx, sql, args...)
	if err != nil {
		return nil, err
	}
	if len(rows) == 0 {
		return nil, errNotFound
	}
	return rows[0], nil
}

// updateIf runs a conditional update, and returns errConflict if that returns no row.
func (db database) updateIf(ctx context.Context, sql string, args ...any) (object, error) {
	row, err := db.row(ctx, sql, args...)
	if err == errNotFound {
		return nil, errConflict
	}
	return row, err
}

func (db database) find(ctx context.Context, table string, in request) (object, error) {
	return db.row(ctx, "select * from "+table+" where id = $1", in.rowID())
}

func (db database) createHandler(table string) handler {
	return func(ctx context.Context, _ request) (any, error) {
		return db.row(ctx, "insert into "+table+" default values returning id")
	}
}

func (db database) readHandler(table, columns string) handler {
	return func(ctx context.Context, in request) (any, error) {
		return db.row(ctx, "select "+columns+" from "+table+" where id = $1", in.rowID())
	}
}
