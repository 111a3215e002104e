services:
  etcd1:
    image: ../images/etcd.tar
    command: >-
      etcd --name etcd1 --data-dir /data/etcd --heartbeat-interval 500 --election-timeout 2500
      --listen-client-urls http://0.0.0.0:2379 --advertise-client-urls http://etcd1:2379
      --listen-peer-urls http://0.0.0.0:2380 --initial-advertise-peer-urls http://etcd1:2380
      --initial-cluster etcd1=http://etcd1:2380,etcd2=http://etcd2:2380,etcd3=http://etcd3:2380
    restart: unless-stopped
    volumes: ["etcd1:/data"]
  etcd2:
    image: ../images/etcd.tar
    command: >-
      etcd --name etcd2 --data-dir /data/etcd --heartbeat-interval 500 --election-timeout 2500
      --listen-client-urls http://0.0.0.0:2379 --advertise-client-urls http://etcd2:2379
      --listen-peer-urls http://0.0.0.0:2380 --initial-advertise-peer-urls http://etcd2:2380
      --initial-cluster etcd1=http://etcd1:2380,etcd2=http://etcd2:2380,etcd3=http://etcd3:2380
    restart: unless-stopped
    volumes: ["etcd2:/data"]
  etcd3:
    image: ../images/etcd.tar
    command: >-
      etcd --name etcd3 --data-dir /data/etcd --heartbeat-interval 500 --election-timeout 2500
      --listen-client-urls http://0.0.0.0:2379 --advertise-client-urls http://etcd3:2379
      --listen-peer-urls http://0.0.0.0:2380 --initial-advertise-peer-urls http://etcd3:2380
      --initial-cluster etcd1=http://etcd1:2380,etcd2=http://etcd2:2380,etcd3=http://etcd3:2380
    restart: unless-stopped
    volumes: ["etcd3:/data"]
  api1:
    image: ../images/planted.tar
    command: planted replicas api
    restart: unless-stopped
    environment: { BUG: "${BUG:-}", ETCD_HOST: etcd1 }
    depends_on: [etcd1]
    # If all three published a port, `--api` would have to name one of them.
    ports: ["8080:8080"]
  api2:
    image: ../images/planted.tar
    command: planted replicas api
    restart: unless-stopped
    environment: { BUG: "${BUG:-}", ETCD_HOST: etcd2 }
    depends_on: [etcd2]
  api3:
    image: ../images/planted.tar
    command: planted replicas api
    restart: unless-stopped
    environment: { BUG: "${BUG:-}", ETCD_HOST: etcd3 }
    depends_on: [etcd3]
volumes:
  etcd1:
  etcd2:
  etcd3:
