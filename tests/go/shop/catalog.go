package main

import (
	"context"
	"crypto/rand"
	"errors"
	"log"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"squall.example/services/shop/pb"
)

const catalogSchema = `
	create table if not exists products (
		id text primary key, name text not null, price int not null, stock int not null);
	create table if not exists handled_orders (id text primary key, status text not null, total int not null)`

const (
	maxPrice      = 1_000_000
	selectProduct = "select id, name, price, stock from products where id = $1"
)

type catalog struct {
	pb.UnimplementedCatalogServer
	db     *pgxpool.Pool
	cache  cache
	orders pb.OrdersClient
}

func serveCatalog() error {
	registry := openRegistry()
	c := &catalog{
		db:     openDatabase(catalogSchema),
		cache:  openCache(),
		orders: pb.NewOrdersClient(registry.dial("orders")),
	}
	go openEvents().consume(c.handleOrder)
	return registry.serve("catalog", &pb.Catalog_ServiceDesc, c)
}

func (c *catalog) CreateProduct(ctx context.Context, product *pb.Product) (*pb.Product, error) {
	if err := validate(product); err != nil {
		return nil, err
	}
	product.Id = rand.Text()
	_, err := c.db.Exec(ctx, "insert into products (id, name, price, stock) values ($1, $2, $3, $4)",
		product.Id, product.Name, product.Price, product.Stock)
	return product, err
}

func (c *catalog) GetProduct(ctx context.Context, key *pb.Key) (*pb.Product, error) {
	return c.cache.get(ctx, key.Id, func() (*pb.Product, error) {
		// The lock waits for a change that has invalidated the cache, but has not committed yet.
		return scanProduct(c.db.QueryRow(ctx, selectProduct+" for share", key.Id))
	})
}

func (c *catalog) UpdateProduct(ctx context.Context, update *pb.ProductUpdate) (*pb.Product, error) {
	return c.change(ctx, update.Id, func(_ pgx.Tx, product *pb.Product) error {
		if update.Price != nil {
			product.Price = *update.Price
		}
		if update.Stock != nil {
			product.Stock = *update.Stock
		}
		return validate(product)
	})
}

// handleOrder confirms or rejects an order, and tells the order service.
func (c *catalog) handleOrder(ctx context.Context, order *pb.Order) error {
	_, err := c.change(ctx, order.ProductId, func(tx pgx.Tx, product *pb.Product) error {
		if bug == notIdempotent {
			// Takes the stock again for each delivery of the message.
			takeStock(product, order)
			return nil
		}
		return takeStockOnce(ctx, tx, product, order)
	})
	if err != nil {
		return err
	}
	_, err = c.orders.SettleOrder(ctx, order)
	return err
}

// takeStockOnce stores its decision with the new stock, and gives a repeated order the same one.
func takeStockOnce(ctx context.Context, tx pgx.Tx, product *pb.Product, order *pb.Order) error {
	err := tx.QueryRow(ctx, "select status, total from handled_orders where id = $1", order.Id).
		Scan(&order.Status, &order.Total)
	if !errors.Is(err, pgx.ErrNoRows) {
		return err
	}
	takeStock(product, order)
	_, err = tx.Exec(ctx, "insert into handled_orders (id, status, total) values ($1, $2, $3)",
		order.Id, order.Status, order.Total)
	return err
}

func takeStock(product *pb.Product, order *pb.Order) {
	if product.Stock < order.Quantity {
		order.Status = "rejected"
		return
	}
	product.Stock -= order.Quantity
	order.Status, order.Total = "confirmed", product.Price*order.Quantity
}

// change edits a product while its row is locked. It commits only if the cache has been invalidated.
func (c *catalog) change(ctx context.Context, id string, edit func(pgx.Tx, *pb.Product) error) (*pb.Product, error) {
	tx, err := c.db.Begin(ctx)
	if err != nil {
		return nil, err
	}
	defer tx.Rollback(ctx)
	product, err := scanProduct(tx.QueryRow(ctx, selectProduct+" for update", id))
	if err != nil {
		return nil, err
	}
	if err := edit(tx, product); err != nil {
		return nil, err
	}
	_, err = tx.Exec(ctx, "update products set price = $2, stock = $3 where id = $1", id, product.Price, product.Stock)
	if err != nil {
		return nil, err
	}
	if bug == staleCache {
		// Invalidates after the commit, so nothing repeats an invalidation that fails.
		if err := tx.Commit(ctx); err != nil {
			return nil, err
		}
		if err := c.cache.invalidate(ctx, id); err != nil {
			log.Printf("cannot invalidate product %s: %v", id, err)
		}
		return product, nil
	}
	if err := c.cache.invalidate(ctx, id); err != nil {
		return nil, err
	}
	return product, tx.Commit(ctx)
}

func scanProduct(row pgx.Row) (*pb.Product, error) {
	var product pb.Product
	err := row.Scan(&product.Id, &product.Name, &product.Price, &product.Stock)
	return &product, orNotFound(err, "product")
}

func validate(product *pb.Product) error {
	if product.Price < 0 || product.Price > maxPrice {
		return status.Errorf(codes.InvalidArgument, "price must be from 0 to %d", maxPrice)
	}
	if product.Stock < 0 {
		return status.Error(codes.InvalidArgument, "stock must not be negative")
	}
	return nil
}
