package main

import (
	"context"
	"crypto/rand"
	"errors"
	"log"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"squall.example/services/shop/pb"
)

const ordersSchema = `
	create table if not exists orders (
		id text primary key, product_id text not null, quantity int not null,
		status text not null, total int not null default 0);
	create table if not exists outbox (position bigserial primary key, order_id text not null references orders)`

const maxQuantity = 100

type orders struct {
	pb.UnimplementedOrdersServer
	db      *pgxpool.Pool
	catalog pb.CatalogClient
	events  events
	placed  chan struct{} // Wakes the relay before its next poll.
}

func serveOrders() error {
	registry := openRegistry()
	o := &orders{
		db:      openDatabase(ordersSchema),
		catalog: pb.NewCatalogClient(registry.dial("catalog")),
		events:  openEvents(),
		placed:  make(chan struct{}, 1),
	}
	go o.relay()
	return registry.serve("orders", &pb.Orders_ServiceDesc, o)
}

func (o *orders) PlaceOrder(ctx context.Context, request *pb.Order) (*pb.Order, error) {
	if request.Quantity < 1 || request.Quantity > maxQuantity {
		return nil, status.Errorf(codes.InvalidArgument, "quantity must be from 1 to %d", maxQuantity)
	}
	if _, err := o.catalog.GetProduct(ctx, &pb.Key{Id: request.ProductId}); err != nil {
		return nil, err
	}
	order := &pb.Order{Id: rand.Text(), ProductId: request.ProductId, Quantity: request.Quantity, Status: "pending"}
	err := pgx.BeginFunc(ctx, o.db, func(tx pgx.Tx) error {
		_, err := tx.Exec(ctx, "insert into orders (id, product_id, quantity, status) values ($1, $2, $3, $4)",
			order.Id, order.ProductId, order.Quantity, order.Status)
		if err != nil || bug == dualWrite {
			return err
		}
		_, err = tx.Exec(ctx, "insert into outbox (order_id) values ($1)", order.Id)
		return err
	})
	if err != nil {
		return nil, err
	}
	if bug == dualWrite {
		// Publishes after the commit, so nothing repeats a publication that fails.
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		if err := o.events.publish(ctx, order); err != nil {
			log.Printf("cannot publish order %s: %v", order.Id, err)
		}
		return order, nil
	}
	select {
	case o.placed <- struct{}{}:
	default:
	}
	return order, nil
}

func (o *orders) GetOrder(ctx context.Context, key *pb.Key) (*pb.Order, error) {
	order := &pb.Order{Id: key.Id}
	err := o.db.QueryRow(ctx, "select product_id, quantity, status, total from orders where id = $1", key.Id).
		Scan(&order.ProductId, &order.Quantity, &order.Status, &order.Total)
	return order, orNotFound(err, "order")
}

func (o *orders) SettleOrder(ctx context.Context, order *pb.Order) (*pb.Order, error) {
	_, err := o.db.Exec(ctx, "update orders set status = $2, total = $3 where id = $1 and status = 'pending'",
		order.Id, order.Status, order.Total)
	return order, err
}

// relay publishes the outbox. Its polls find the rows whose commit was never confirmed to PlaceOrder.
func (o *orders) relay() {
	poll := time.Tick(10 * time.Second)
	for {
		retry("relay the outbox", o.drainOutbox)
		select {
		case <-o.placed:
		case <-poll:
		}
	}
}

// drainOutbox deletes each row after its publication, so a crash repeats a message but loses none.
func (o *orders) drainOutbox(ctx context.Context) error {
	const oldest = `
		select id, product_id, quantity from outbox join orders on id = order_id order by position limit 1`
	for {
		var order pb.Order
		err := o.db.QueryRow(ctx, oldest).Scan(&order.Id, &order.ProductId, &order.Quantity)
		if errors.Is(err, pgx.ErrNoRows) {
			return nil
		}
		if err != nil {
			return err
		}
		if err := o.events.publish(ctx, &order); err != nil {
			return err
		}
		if _, err := o.db.Exec(ctx, "delete from outbox where order_id = $1", order.Id); err != nil {
			return err
		}
	}
}
