package main

import "context"

const bookingPanics = "booking-panics"

// serveSeats books each seat once. Its data stays right even with the bug.
func serveSeats() {
	db := openPostgres("seats (id bigserial primary key, free boolean default true)")
	route("POST /seats", 201, db.createHandler("seats"))
	route("GET /seats/{id}", 200, db.readHandler("seats", "*"))
	route("POST /seats/{id}/book", 200, func(ctx context.Context, in request) (any, error) {
		seat, err := db.find(ctx, "seats", in)
		if err != nil {
			return nil, err
		}
		if !seat["free"].(bool) {
			return nil, errConflict
		}
		seat, err = db.updateIf(ctx, "update seats set free = false where id = $1 and free returning *", in.rowID())
		if err == errConflict && bug == bookingPanics {
			panic("a free seat could not be booked")
		}
		return seat, err
	})
	listen()
}
