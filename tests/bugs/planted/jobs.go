package main

import (
	"context"
	"time"
)

const jobNotReclaimed = "job-not-reclaimed"

// serveJobs has a queue in PostgreSQL. A job takes 1 s, and a claim on it lasts 10 s.
func serveJobs() {
	db := openPostgres("jobs (id bigserial primary key, name text, state text default 'queued', claimed timestamptz)")
	claimable := "state = 'queued'"
	if bug != jobNotReclaimed {
		claimable += " or (state = 'running' and claimed < now() - interval '10s')"
	}
	wake := poll(func(ctx context.Context) error {
		jobs, err := db.rows(ctx, "update jobs set state = 'running', claimed = now() where "+claimable+" returning id")
		for _, job := range jobs {
			time.AfterFunc(time.Second, func() {
				db.execUntilDone("update jobs set state = 'done' where id = $1", job["id"])
			})
		}
		return err
	})
	route("POST /jobs", 201, func(ctx context.Context, in request) (any, error) {
		defer wake()
		return db.row(ctx, "insert into jobs (name) values ($1) returning id, name, state", in.Name)
	})
	route("GET /jobs/{id}", 200, db.readHandler("jobs", "id, name, state"))
	listen()
}
