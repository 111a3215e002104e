services:
  store:
    image: ../images/redis.tar
    command: redis-server --protected-mode no --hz 1 --save "" --appendonly yes --appendfsync always
    restart: unless-stopped
    volumes: ["store:/data"]
  api:
    image: ../images/planted.tar
    command: planted pool api
    restart: unless-stopped
    environment: { BUG: "${BUG:-}" }
    depends_on: [store]
    ports: ["8080:8080"]
volumes:
  store:
