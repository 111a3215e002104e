package main

import (
	"context"
	"net"
	"os"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

type ledger struct {
	sync.Mutex
	balance int64
	tokens  map[string]bool
}

func (l *ledger) handle(
	_ any, ctx context.Context, decode func(any) error, _ grpc.UnaryServerInterceptor,
) (any, error) {
	var amount wrapperspb.Int64Value
	if err := decode(&amount); err != nil {
		return nil, err
	}
	l.Lock()
	defer l.Unlock()
	switch method, _ := grpc.Method(ctx); method {
	case "/ledger.Ledger/Deposit":
		token := metadata.ValueFromIncomingContext(ctx, "token")
		if len(token) != 1 {
			return nil, status.Error(codes.InvalidArgument, "a deposit needs one token")
		}
		if !l.tokens[token[0]] {
			l.tokens[token[0]] = true
			l.balance += amount.Value
		}
	case "/ledger.Ledger/Compact":
		if os.Getenv("FORGETS_TOKENS") == "true" {
			clear(l.tokens)
		}
	}
	return wrapperspb.Int64(l.balance), nil
}

// serveLedger describes the service by hand, with well-known types, so that it needs no protoc.
func serveLedger() error {
	state := ledger{tokens: map[string]bool{}}
	service := grpc.ServiceDesc{ServiceName: "ledger.Ledger"}
	for _, name := range []string{"Deposit", "Balance", "Compact"} {
		method := grpc.MethodDesc{MethodName: name, Handler: state.handle}
		service.Methods = append(service.Methods, method)
	}
	server := grpc.NewServer()
	server.RegisterService(&service, nil)
	listener, err := net.Listen("tcp", ":9000")
	if err != nil {
		return err
	}
	return server.Serve(listener)
}
