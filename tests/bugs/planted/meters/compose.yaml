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
  worker:
    image: ../images/planted.tar
    command: planted meters worker
    restart: unless-stopped
    environment: { BUG: "${BUG:-}" }
    depends_on: [db, store]
  api:
    image: ../images/planted.tar
    command: planted meters api
    restart: unless-stopped
    environment: { BUG: "${BUG:-}" }
    depends_on: [db, store]
    ports: ["8080:8080"]
volumes:
  db:
  store:
