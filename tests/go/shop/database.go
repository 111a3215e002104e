package main

import (
	"context"
	"errors"
	"log"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// The last parameter releases the locks of a service that vanishes during a transaction.
const databaseURL = "postgres://postgres@postgres/postgres" +
	"?sslmode=disable&connect_timeout=5&idle_in_transaction_session_timeout=10s"

// openDatabase waits for PostgreSQL, and creates the tables that only this service uses.
func openDatabase(schema string) *pgxpool.Pool {
	config, err := pgxpool.ParseConfig(databaseURL)
	if err != nil {
		log.Fatal(err)
	}
	config.PingTimeout = timeout / 5
	db, err := pgxpool.NewWithConfig(context.Background(), config)
	if err != nil {
		log.Fatal(err)
	}
	retry("create the tables", func(ctx context.Context) error {
		_, err := db.Exec(ctx, schema)
		return err
	})
	return db
}

// orNotFound turns a missing row into the status NOT_FOUND.
func orNotFound(err error, kind string) error {
	if errors.Is(err, pgx.ErrNoRows) {
		return status.Errorf(codes.NotFound, "there is no such %s", kind)
	}
	return err
}
