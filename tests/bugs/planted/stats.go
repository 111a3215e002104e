package main

import (
	"context"
	"sync"
	"time"
)

const countLost = "count-lost"

// serveStats reports a stored count of tasks, beside figures of this process that depend on timing.
func serveStats() {
	db := openPostgres("tasks (id bigserial primary key, name text)", "totals (tasks) as select 0")
	started := time.Now()
	var (
		mutex   sync.Mutex
		writes  int
		slowest time.Duration
	)
	route("POST /tasks", 201, func(ctx context.Context, in request) (any, error) {
		received := time.Now()
		added, err := addTask(ctx, db, in.Name)
		if err != nil {
			return nil, err
		}
		mutex.Lock()
		defer mutex.Unlock()
		writes++
		slowest = max(slowest, time.Since(received))
		return added, nil
	})
	route("GET /tasks/{id}", 200, db.readHandler("tasks", "*"))
	route("GET /stats", 200, func(ctx context.Context, _ request) (any, error) {
		stats, err := db.row(ctx, "select tasks from totals")
		if err != nil {
			return nil, err
		}
		mutex.Lock()
		defer mutex.Unlock()
		stats["uptime_s"] = int(time.Since(started).Seconds())
		stats["writes_since_start"] = writes
		stats["slowest_ms"] = slowest.Milliseconds()
		return stats, nil
	})
	listen()
}

func addTask(ctx context.Context, db database, name string) (object, error) {
	const insert = "insert into tasks (name) values ($1) returning *"
	if bug != countLost {
		return db.row(ctx, "with counted as (update totals set tasks = tasks + 1) "+insert, name)
	}
	totals, err := db.row(ctx, "select tasks from totals")
	if err != nil {
		return nil, err
	}
	return db.row(ctx, "with counted as (update totals set tasks = $2 + 1) "+insert, name, totals["tasks"])
}
