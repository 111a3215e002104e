name: shop
x-common: &common
  restart: unless-stopped
  stop_grace_period: 1m30s
  cap_add: [NET_ADMIN]
services:
  proxy:
    image: nginx:1.27-alpine
    ports: ["127.0.0.1:8000:80"]
    volumes:
      - ./conf:/etc/nginx/conf.d:ro
    depends_on: [orders]
  orders:
    <<: *common
    restart: on-failure
    build: ./orders
    command: /app/orders --config "/etc/orders/main conf" --level ${LEVEL:-${FALLBACK:-info}}
    user: "1000"
    deploy: { replicas: "${REPLICAS}" }
    env_file: [orders.env, { path: absent.env, required: false }]
    environment:
      - CACHE=redis://shop.cache:6379/0
      - PRICE=$$5
      - OVERRIDDEN=inline
    volumes:
      - { type: bind, source: ./conf, target: /etc/orders }
    healthcheck:
      test: curl -fsS http://localhost:8080/health || exit 1
      interval: 10s
      timeout: 5s
      retries: 4
    depends_on:
      shop.cache: { condition: service_healthy }
      migrate: { condition: service_completed_successfully }
  shop.cache:
    <<: *common
    image: docker.io/library/redis:7
    command: [--appendonly, yes]
    volumes: [cache:/data]
    healthcheck: { test: [CMD, redis-cli, ping] }
  migrate:
    image: python:3.12
    command: python -c pass
    environment: { CACHE_HOST: shop.cache, RETRIES: 010, DEBUG: true }
  debug:
    image: busybox
    profiles: [debug]
volumes:
  cache:
