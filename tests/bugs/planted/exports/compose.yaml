services:
  db:
    image: ../images/postgres.tar
    command: postgres -D /var/lib/postgresql/data
    restart: unless-stopped
    user: postgres
    stop_signal: SIGINT
    volumes: ["db:/var/lib/postgresql/data"]
  api:
    image: ../images/planted.tar
    command: planted exports api
    restart: unless-stopped
    environment: { BUG: "${BUG:-}" }
    depends_on: [db]
    ports: ["8080:8080"]
volumes:
  db:
