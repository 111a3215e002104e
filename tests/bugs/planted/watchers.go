package main

import (
	"context"
	"time"
)

const noticeStuck = "notice-stuck"

// serveWatchers sends a notice of a new book to each watcher of its shelf.
// The worker therefore has no job unless a watcher was added first.
func serveWatchers() {
	db := openPostgres(
		"shelves (id bigserial primary key)",
		"watchers (id bigserial primary key, shelf bigint)",
		"notices (id bigserial primary key, shelf bigint, state text default 'new')",
	)
	wake := poll(func(ctx context.Context) error {
		return sendNotices(ctx, db)
	})
	route("POST /shelves", 201, db.createHandler("shelves"))
	route("POST /shelves/{id}/watchers", 201, func(ctx context.Context, in request) (any, error) {
		return db.row(ctx, "insert into watchers (shelf) select id from shelves where id = $1 returning *", in.rowID())
	})
	route("POST /shelves/{id}/books", 201, func(ctx context.Context, in request) (any, error) {
		if _, err := db.find(ctx, "shelves", in); err != nil {
			return nil, err
		}
		err := db.exec(ctx, "insert into notices (shelf) select shelf from watchers where shelf = $1", in.rowID())
		wake()
		return object{}, err
	})
	for _, table := range []string{"watchers", "notices"} {
		route("GET /shelves/{id}/"+table, 200, func(ctx context.Context, in request) (any, error) {
			return db.rows(ctx, "select * from "+table+" where shelf = $1 order by id", in.rowID())
		})
	}
	listen()
}

func sendNotices(ctx context.Context, db database) error {
	query := "select id from notices where state <> 'sent'"
	if bug == noticeStuck {
		query = "select id from notices where state = 'new'"
	}
	notices, err := db.rows(ctx, query)
	if err != nil {
		return err
	}
	for _, notice := range notices {
		db.execUntilDone("update notices set state = 'sending' where id = $1 and state = 'new'", notice["id"])
		time.Sleep(10 * time.Millisecond) // The delivery's duration.
		db.execUntilDone("update notices set state = 'sent' where id = $1", notice["id"])
	}
	return nil
}
