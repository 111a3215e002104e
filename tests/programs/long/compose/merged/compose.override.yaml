services:
  db:
    healthcheck: { timeout: 7s }
    networks:
      lan: { aliases: [writer] }
  api:
    environment: [OVERRIDDEN=override]
    volumes: ["./team/conf:/etc/base:ro"]
  cache:
    image: valkey
    entrypoint: three
    user: !reset null
    environment: { REMOVED: !reset null }
    volumes: !override [data:/var/data]
  added:
    image: alpine
