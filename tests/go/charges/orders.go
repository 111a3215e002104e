package main

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"os"
	"time"

	"github.com/antithesishq/antithesis-sdk-go/assert"
	"github.com/gomodule/redigo/redis"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/structpb"
)

const (
	chargeAttempts = 3
	chargeTimeout  = 300 * time.Millisecond
)

func serveOrders() error {
	payments, err := grpc.NewClient("passthrough:///"+os.Getenv("PAYMENTS"),
		grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return err
	}
	pool := newRedisPool()
	http.HandleFunc("GET /health", func(http.ResponseWriter, *http.Request) {})
	http.HandleFunc("POST /orders/{id}", func(w http.ResponseWriter, r *http.Request) {
		order := r.PathValue("id")
		err := chargeWithRetries(r.Context(), payments, order)
		if err == nil {
			conn := pool.Get()
			defer conn.Close()
			_, err = conn.Do("SADD", "paid", order)
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		}
	})
	http.HandleFunc("GET /orders/{id}", func(w http.ResponseWriter, r *http.Request) {
		conn := pool.Get()
		defer conn.Close()
		if paid, err := redis.Bool(conn.Do("SISMEMBER", "paid", r.PathValue("id"))); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		} else if !paid {
			http.NotFound(w, r)
		} else {
			fmt.Fprintln(w, "paid")
		}
	})
	return http.ListenAndServe(":8080", nil)
}

func chargeWithRetries(ctx context.Context, payments *grpc.ClientConn, order string) (err error) {
	for attempt := 1; attempt <= chargeAttempts; attempt++ {
		assert.Sometimes(attempt > 1, "a charge is retried", nil)
		request := &structpb.Struct{Fields: map[string]*structpb.Value{
			"order": structpb.NewStringValue(order),
			"key":   structpb.NewStringValue(idempotencyKey(order, attempt)),
		}}
		attemptCtx, cancel := context.WithTimeout(ctx, chargeTimeout)
		err = payments.Invoke(attemptCtx, chargeMethod, request, &emptypb.Empty{})
		cancel()
		if err == nil {
			return nil
		}
		log.Printf("order %s, attempt %d: %v", order, attempt, err)
	}
	return err
}

// idempotencyKey must be the same for all attempts: one that timed out may have succeeded.
func idempotencyKey(order string, attempt int) string {
	if os.Getenv("RETRY_BUG") == "true" {
		return fmt.Sprintf("%s-%d", order, attempt)
	}
	return order
}
