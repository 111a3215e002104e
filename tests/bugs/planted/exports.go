package main

import (
	"context"
	"sync"
	"time"
)

const exportNotResumed = "export-not-resumed"

// serveExports runs exports that take a minute, and report their progress.
func serveExports() {
	db := openPostgres("exports (id bigserial primary key, name text, state text default 'running', progress int default 0)")
	var started sync.Map
	start := func(export object) {
		if _, wasStarted := started.LoadOrStore(export["id"], true); !wasStarted {
			go runExport(db, export)
		}
	}
	route("POST /exports", 202, func(ctx context.Context, in request) (any, error) {
		export, err := db.row(ctx, "insert into exports (name) values ($1) returning *", in.Name)
		if err == nil {
			start(export)
		}
		return export, err
	})
	route("GET /exports/{id}", 200, db.readHandler("exports", "*"))
	if bug != exportNotResumed {
		// One scan at the start would miss an insert whose reply was lost.
		poll(func(ctx context.Context) error {
			exports, err := db.rows(ctx, "select * from exports where state = 'running'")
			for _, export := range exports {
				start(export)
			}
			return err
		})
	}
	listen()
}

func runExport(db database, export object) {
	const update = `update exports set progress = $2, state = case when $2 = 100 then 'done' else state end
		where id = $1 and progress < $2`
	for percent := export["progress"].(int32) + 10; percent <= 100; percent += 10 {
		time.Sleep(6 * time.Second)
		db.execUntilDone(update, export["id"], percent)
	}
}
