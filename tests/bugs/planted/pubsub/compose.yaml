services:
  store:
    image: ../images/redis.tar
    command: redis-server --protected-mode no --hz 1 --save "" --appendonly yes --appendfsync always
    restart: unless-stopped
    volumes: ["store:/data"]
  nats:
    image: ../images/nats.tar
    command: nats-server
    restart: unless-stopped
  worker:
    image: ../images/planted.tar
    command: planted pubsub worker
    restart: unless-stopped
    environment: { BUG: "${BUG:-}" }
    depends_on: [store, nats]
  api:
    image: ../images/planted.tar
    command: planted pubsub api
    restart: unless-stopped
    environment: { BUG: "${BUG:-}" }
    depends_on: [store, nats]
    ports: ["8080:8080"]
volumes:
  store:
