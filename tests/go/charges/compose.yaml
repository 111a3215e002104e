services:
  nginx:
    image: nginx
    ports: ["127.0.0.1:8080:80"]
    volumes: ["./proxy.conf:/etc/nginx/conf.d/default.conf:ro"]
    depends_on: [orders]
  orders:
    build: .
    command: orders
    scale: 2
    environment: [PAYMENTS=payments:9000, REDIS=redis:6379, SHOP=http://nginx, RETRY_BUG=true]
    depends_on: [payments]
  payments:
    build: .
    command: payments
    environment: [REDIS=redis:6379]
    depends_on:
      redis: { condition: service_healthy }
  redis:
    image: redis
    command: --protected-mode no --appendonly yes --appendfsync always
    volumes: [/data]
    healthcheck: { test: redis-cli ping, interval: 1s }

x-squall:
  scenario: { duration: 6s, calm: 2s }
  config:
    drivers:                         # `buy` places five orders
      - { name: buy, on: orders1, command: [/shop, buy], every: 100ms }
    final_checks:                    # every paid order has one charge
      - { name: audit, on: orders1, command: [/shop, audit] }
  faults:
    - when: { assertion: charged a customer }
      delay: 500ms
      for: 1s
      partition: { one_way: [[payments], [orders]] }
  checks:
    sometimes: [charged a customer, a charge is retried]
