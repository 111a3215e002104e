services:
  store:
    image: ../images/redis.tar
    command: redis-server --protected-mode no --hz 1 --save "" --appendonly yes --appendfsync always
    restart: unless-stopped
    volumes: ["store:/data"]
  nats:
    image: ../images/nats.tar
    command: nats-server --jetstream --store_dir /data
    restart: unless-stopped
    volumes: ["nats:/data"]
  shipper:
    image: ../images/planted.tar
    command: planted broker shipper
    restart: unless-stopped
    environment: { BUG: "${BUG:-}" }
    depends_on: [store, nats]
  checker:
    image: ../images/planted.tar
    command: planted broker checker
    restart: unless-stopped
    environment: { BUG: "${BUG:-}" }
    depends_on: [nats]
  api:
    image: ../images/planted.tar
    command: planted broker api
    restart: unless-stopped
    environment: { BUG: "${BUG:-}" }
    depends_on: [store, nats]
    ports: ["8080:8080"]
volumes:
  store:
  nats:
