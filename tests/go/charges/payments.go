package main

import (
	"context"
	"log"
	"net"

	"github.com/antithesishq/antithesis-sdk-go/assert"
	"github.com/gomodule/redigo/redis"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/structpb"
)

const chargeMethod = "/shop.Payments/Charge"

// servePayments describes the service by hand, with well-known types, so that it needs no protoc.
func servePayments() error {
	pool := newRedisPool()
	handler := func(
		_ any, _ context.Context, decode func(any) error, _ grpc.UnaryServerInterceptor,
	) (any, error) {
		var request structpb.Struct
		if err := decode(&request); err != nil {
			return nil, err
		}
		order, key := request.Fields["order"], request.Fields["key"]
		if err := charge(pool, order.GetStringValue(), key.GetStringValue()); err != nil {
			return nil, status.Error(codes.Unavailable, err.Error())
		}
		return &emptypb.Empty{}, nil
	}
	server := grpc.NewServer()
	server.RegisterService(&grpc.ServiceDesc{
		ServiceName: "shop.Payments",
		Methods:     []grpc.MethodDesc{{MethodName: "Charge", Handler: handler}},
	}, nil)
	listener, err := net.Listen("tcp", ":9000")
	if err != nil {
		return err
	}
	return server.Serve(listener)
}

// charge records one charge for each idempotency key.
func charge(pool *redis.Pool, order, key string) error {
	conn := pool.Get()
	defer conn.Close()
	if _, err := conn.Do("SADD", "charges:"+order, key); err != nil {
		return err
	}
	charges, err := redis.Int(conn.Do("SCARD", "charges:"+order))
	if err != nil {
		return err
	}
	log.Printf("charged order %s with key %s", order, key)
	details := map[string]any{"order": order, "charges": charges}
	assert.Always(charges <= 1, "no customer is charged twice", details)
	assert.Reachable("charged a customer", details)
	return nil
}
