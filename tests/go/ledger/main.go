// Ledger is a gRPC service, and a client with one function for each of its operations. squall.go is
// the helper that `squall new --client go` writes.
package main

import (
	"context"
	"log"
	"os"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

type client struct{ *grpc.ClientConn }

func (c client) call(ctx context.Context, method string, amount int64) (any, error) {
	ctx, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
	defer cancel()
	var balance wrapperspb.Int64Value
	err := c.Invoke(ctx, "/ledger.Ledger/"+method, wrapperspb.Int64(amount), &balance)
	// After UNAVAILABLE or DEADLINE_EXCEEDED, the call may still have taken effect.
	if status.Code(err) == codes.InvalidArgument {
		return nil, Failed(err)
	}
	return balance.Value, err
}

func (c client) deposit(args Args) (any, error) {
	ctx := metadata.AppendToOutgoingContext(context.Background(), "token", string(args["token"]))
	return c.call(ctx, "Deposit", Arg[int64](args, "value"))
}

func (c client) balance(Args) (any, error) { return c.call(context.Background(), "Balance", 0) }

func (c client) compact(Args) (any, error) { return c.call(context.Background(), "Compact", 0) }

func main() {
	if os.Args[1] == "serve" {
		log.Fatal(serveLedger())
	}
	conn, err := grpc.NewClient(os.Args[1], grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		log.Fatal(err)
	}
	c := client{conn}
	Serve(map[string]Operation{"deposit": c.deposit, "balance": c.balance, "compact": c.compact})
}
