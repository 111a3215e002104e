services:
  db:
    image: ../images/postgres.tar
    command: postgres -D /var/lib/postgresql/data
    restart: unless-stopped
    user: postgres
    stop_signal: SIGINT
    volumes: ["db:/var/lib/postgresql/data"]
  store:
    image: ../images/redis.tar
    command: redis-server --protected-mode no --hz 1 --save "" --appendonly yes --appendfsync always
    restart: unless-stopped
    volumes: ["store:/data"]
  api:
    image: ../images/planted.tar
    command: planted articles api
    restart: unless-stopped
    environment: { BUG: "${BUG:-}" }
    depends_on: [db, store]
    ports: ["8080:8080"]
volumes:
  db:
  store:
