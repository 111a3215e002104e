services:
  db:
    image: postgres
    healthcheck: { test: pg_isready, timeout: 3s }
    networks:
      lan: { ipv4_address: 172.20.0.5, aliases: [primary] }
  api:
    extends: { file: base/services.yaml, service: web }
    environment: { LEVEL: api }
    volumes: ["./conf:/etc/own:ro"]
    depends_on:
      db: { condition: service_healthy }
  worker:
    extends: api
    command: !reset null
    healthcheck: { test: [CMD, check, worker] }
    depends_on: [db, api]
  cache:
    image: redis
    entrypoint: [one, two]
    user: redis
    environment: { KEPT: 1, REMOVED: 1 }
    volumes: [data:/data, ./conf:/conf:ro]
networks:
  lan:
    ipam: { config: [{ subnet: 172.20.0.0/24 }] }
volumes:
  data:
---
services:
  db: { user: postgres }
