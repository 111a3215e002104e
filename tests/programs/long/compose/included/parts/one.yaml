services:
  migrate:
    image: one
    command: migrate $INNER
    volumes: ["./schema.sql:/schema.sql"]
