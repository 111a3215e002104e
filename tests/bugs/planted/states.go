package main

import "context"

const shippedAndRefunded = "shipped-and-refunded"

// serveStates has orders that are paid, and then either shipped or refunded.
func serveStates() {
	predecessors := map[string]string{"paid": "new", "shipped": "paid", "refunded": "paid"}
	db := openPostgres("orders (id bigserial primary key, state text default 'new')")
	route("POST /orders", 201, db.createHandler("orders"))
	route("GET /orders/{id}", 200, db.readHandler("orders", "*"))
	route("PUT /orders/{id}/state", 200, func(ctx context.Context, in request) (any, error) {
		predecessor, isKnown := predecessors[in.State]
		if !isKnown {
			return nil, errInvalid
		}
		order, err := db.find(ctx, "orders", in)
		if err != nil {
			return nil, err
		}
		if order["state"] != predecessor {
			return nil, errConflict
		}
		if bug == shippedAndRefunded && predecessor == "paid" {
			return db.row(ctx, "update orders set state = $2 where id = $1 returning *", in.rowID(), in.State)
		}
		const update = "update orders set state = $2 where id = $1 and state = $3 returning *"
		return db.updateIf(ctx, update, in.rowID(), in.State, predecessor)
	})
	listen()
}
