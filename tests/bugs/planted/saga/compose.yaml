services:
  store:
    image: ../images/redis.tar
    command: redis-server --protected-mode no --hz 1 --save "" --appendonly yes --appendfsync always
    restart: unless-stopped
    volumes: ["store:/data"]
  checking:
    image: ../images/planted.tar
    command: planted saga account
    restart: unless-stopped
    environment: { BUG: "${BUG:-}", ACCOUNT: checking }
    depends_on: [store]
  savings:
    image: ../images/planted.tar
    command: planted saga account
    restart: unless-stopped
    environment: { BUG: "${BUG:-}", ACCOUNT: savings }
    depends_on: [store]
  api:
    image: ../images/planted.tar
    command: planted saga api
    restart: unless-stopped
    environment: { BUG: "${BUG:-}" }
    depends_on: [store, checking, savings]
    ports: ["8080:8080"]
volumes:
  store:
