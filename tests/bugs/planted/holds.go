package main

import "context"

const heldTwice = "seat-held-twice"

// serveHolds holds a seat for 60 s, so an acknowledged write disappears by design.
func serveHolds() {
	const columns = `id, case when expires > now() then holder end as holder,
		greatest(0, extract(epoch from expires - now()))::int as expires_in`
	db := openPostgres("seats (id bigserial primary key, holder text, expires timestamptz default 'epoch')")
	route("POST /seats", 201, db.createHandler("seats"))
	route("GET /seats/{id}", 200, db.readHandler("seats", columns))
	route("POST /seats/{id}/hold", 200, func(ctx context.Context, in request) (any, error) {
		seat, err := db.row(ctx, "select expires > now() as held from seats where id = $1", in.rowID())
		if err != nil {
			return nil, err
		}
		if seat["held"].(bool) {
			return nil, errConflict
		}
		update := "update seats set holder = $2, expires = now() + interval '60s' where id = $1"
		if bug != heldTwice {
			update += " and expires <= now()"
		}
		return db.updateIf(ctx, update+" returning id", in.rowID(), in.Name)
	})
	listen()
}
