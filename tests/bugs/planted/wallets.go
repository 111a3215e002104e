package main

import "context"

const depositLost = "deposit-lost"

func serveWallets() {
	db := openPostgres("wallets (id bigserial primary key, balance bigint default 0)")
	route("POST /wallets", 201, db.createHandler("wallets"))
	route("GET /wallets/{id}", 200, db.readHandler("wallets", "*"))
	route("POST /wallets/{id}/deposits", 200, func(ctx context.Context, in request) (any, error) {
		if bug != depositLost {
			return db.row(ctx, "update wallets set balance = balance + $2 where id = $1 returning *", in.rowID(), in.Amount)
		}
		wallet, err := db.find(ctx, "wallets", in)
		if err != nil {
			return nil, err
		}
		balance := wallet["balance"].(int64) + int64(in.Amount)
		return db.row(ctx, "update wallets set balance = $2 where id = $1 returning *", in.rowID(), balance)
	})
	listen()
}
