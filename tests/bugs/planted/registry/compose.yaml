services:
  etcd:
    image: ../images/etcd.tar
    command: >-
      etcd --name etcd --data-dir /data/etcd --heartbeat-interval 500 --election-timeout 2500
      --listen-client-urls http://0.0.0.0:2379 --advertise-client-urls http://etcd:2379
      --auto-compaction-retention 1m
    restart: unless-stopped
    volumes: ["etcd:/data"]
  backend:
    image: ../images/planted.tar
    command: planted registry backend
    restart: unless-stopped
    environment: { BUG: "${BUG:-}" }
    depends_on: [etcd]
  api:
    image: ../images/planted.tar
    command: planted registry api
    restart: unless-stopped
    environment: { BUG: "${BUG:-}" }
    depends_on: [etcd, backend]
    ports: ["8080:8080"]
volumes:
  etcd:
