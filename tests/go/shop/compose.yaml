x-shop: &shop
  build: { context: ., target: shop }
  environment: { BUG: "${BUG:-}" }
  restart: unless-stopped

services:
  nginx:
    image: nginx
    ports: ["127.0.0.1:8080:80"]
    volumes: ["./proxy.conf:/etc/nginx/conf.d/default.conf:ro"]
    depends_on: [api]
  api:
    <<: *shop
    command: api
    depends_on: [etcd, catalog, orders]
  catalog:
    <<: *shop
    command: catalog
    depends_on: [etcd, postgres, redis, nats]
  orders:
    <<: *shop
    command: orders
    depends_on: [etcd, postgres, nats]
  etcd:
    build: { context: ., target: etcd }
    command: >-
      etcd --data-dir /data/etcd --heartbeat-interval 500 --election-timeout 2500
      --listen-client-urls http://0.0.0.0:2379 --advertise-client-urls http://etcd:2379
    volumes: [/data]
  postgres:
    image: postgres:17
    environment: { POSTGRES_HOST_AUTH_METHOD: trust }
    volumes: [/var/lib/postgresql/data]
  redis:
    image: redis
    command: redis-server --protected-mode no --save "" --hz 1
  nats:
    image: nats
    command: --jetstream --store_dir /data
    volumes: [/data]
