services:
  db:
    image: ../images/postgres.tar
    command: postgres -D /var/lib/postgresql/data
    restart: unless-stopped
    user: postgres
    stop_signal: SIGINT
    volumes: ["db:/var/lib/postgresql/data"]
  cache:
    image: ../images/redis.tar
    command: redis-server --protected-mode no --hz 1 --save ""
    restart: unless-stopped
  api:
    image: ../images/planted.tar
    command: planted cache api
    restart: unless-stopped
    environment: { BUG: "${BUG:-}" }
    depends_on: [db, cache]
    ports: ["8080:8080"]
volumes:
  db:
