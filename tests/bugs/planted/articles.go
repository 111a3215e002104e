package main

import (
	"context"
	"log"
)

const indexNotRepaired = "index-not-repaired"

// serveArticles keeps articles in PostgreSQL, and a search index in Redis.
func serveArticles() {
	db := openPostgres("articles (id bigserial primary key, name text, indexed boolean default false)")
	store := openRedis("store")
	index := func(ctx context.Context, article object) error {
		if err := store.HSet(ctx, "search", article["id"], article["name"]).Err(); err != nil {
			return err
		}
		if bug == indexNotRepaired {
			return nil
		}
		return db.exec(ctx, "update articles set indexed = true where id = $1", article["id"])
	}
	route("POST /articles", 201, func(ctx context.Context, in request) (any, error) {
		article, err := db.row(ctx, "insert into articles (name) values ($1) returning id, name", in.Name)
		if err != nil {
			return nil, err
		}
		if err := index(ctx, article); err != nil {
			log.Print(err)
		}
		return article, nil
	})
	route("GET /articles/{id}", 200, db.readHandler("articles", "id, name"))
	route("GET /search", 200, func(ctx context.Context, _ request) (any, error) {
		return store.HVals(ctx, "search").Result()
	})
	if bug != indexNotRepaired {
		poll(func(ctx context.Context) error {
			articles, err := db.rows(ctx, "select id, name from articles where not indexed")
			if err != nil {
				return err
			}
			for _, article := range articles {
				if err := index(ctx, article); err != nil {
					return err
				}
			}
			return nil
		})
	}
	listen()
}
