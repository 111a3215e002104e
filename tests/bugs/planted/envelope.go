package main

import "context"

const claimedTwice = "card-claimed-twice"

// serveEnvelope has gift cards. It rejects a request with status 200 and a code in the body.
func serveEnvelope() {
	db := openPostgres("cards (id bigserial primary key, balance int default 0, owner text)")
	routeInEnvelope("POST /cards", db.createHandler("cards"))
	routeInEnvelope("GET /cards/{id}", db.readHandler("cards", "*"))
	// A top-up that loses a race is rejected, which is correct.
	routeInEnvelope("POST /cards/{id}/topup", func(ctx context.Context, in request) (any, error) {
		card, err := db.find(ctx, "cards", in)
		if err != nil {
			return nil, err
		}
		const update = "update cards set balance = balance + 10 where id = $1 and balance = $2 returning *"
		return db.updateIf(ctx, update, in.rowID(), card["balance"])
	})
	routeInEnvelope("POST /cards/{id}/claim", func(ctx context.Context, in request) (any, error) {
		card, err := db.find(ctx, "cards", in)
		if err != nil {
			return nil, err
		}
		if card["owner"] != nil {
			return nil, errConflict
		}
		update := "update cards set owner = $2 where id = $1 and owner is null returning *"
		if bug == claimedTwice {
			update = "update cards set owner = $2 where id = $1 returning *"
		}
		return db.updateIf(ctx, update, in.rowID(), in.Name)
	})
	listen()
}

func routeInEnvelope(pattern string, handle handler) {
	route(pattern, 200, func(ctx context.Context, in request) (any, error) {
		data, err := handle(ctx, in)
		switch err {
		case nil:
			return object{"code": 0, "msg": "ok", "data": data}, nil
		case errNotFound, errConflict:
			return object{"code": 1000 + errorStatus(err), "msg": err.Error(), "data": nil}, nil
		default:
			// The write may have taken effect, so this is no rejection.
			return nil, err
		}
	})
}
