services:
  store:
    image: ../images/redis.tar
    command: redis-server --protected-mode no --hz 1 --save "" --appendonly yes --appendfsync always
    restart: unless-stopped
    volumes: ["store:/data"]
  queue:
    image: ../images/redis.tar
    command: redis-server --protected-mode no --hz 1 --save ""
    restart: unless-stopped
  worker:
    image: ../images/planted.tar
    command: planted streams worker
    restart: unless-stopped
    environment: { BUG: "${BUG:-}" }
    depends_on: [store, queue]
  api:
    image: ../images/planted.tar
    command: planted streams api
    restart: unless-stopped
    environment: { BUG: "${BUG:-}" }
    depends_on: [store, queue]
    ports: ["8080:8080"]
volumes:
  store:
