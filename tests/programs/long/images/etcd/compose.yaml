# Three etcd servers keep every acknowledged write. The project is laid out as an Antithesis harness.
x-etcd: &etcd
  image: etcd
  read_only: true
  volumes: [/etcd-data]
  healthcheck: { test: [CMD, etcdctl, endpoint, health] }
  environment:
    ETCD_DATA_DIR: /etcd-data
    ETCD_LISTEN_PEER_URLS: http://0.0.0.0:2380
    ETCD_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
    ETCD_INITIAL_CLUSTER: etcd0=http://etcd0:2380,etcd1=http://etcd1:2380,etcd2=http://etcd2:2380

services:
  etcd0:
    <<: *etcd
    command: >
      etcd --name etcd0 --initial-advertise-peer-urls http://etcd0:2380
      --advertise-client-urls http://etcd0:2379
  etcd1:
    <<: *etcd
    command: >
      etcd --name etcd1 --initial-advertise-peer-urls http://etcd1:2380
      --advertise-client-urls http://etcd1:2379
  etcd2:
    <<: *etcd
    command: >
      etcd --name etcd2 --initial-advertise-peer-urls http://etcd2:2380
      --advertise-client-urls http://etcd2:2379
  client:
    image: etcdctl
    command: /opt/antithesis/test/v1/helper_start
    working_dir: /state
    volumes: ["./templates:/opt/antithesis/test/v1:ro", /state]
    environment:
      ETCDCTL_ENDPOINTS: etcd0:2379,etcd1:2379,etcd2:2379
      ETCDCTL_COMMAND_TIMEOUT: 2s
    depends_on:
      etcd0: { condition: service_healthy }
      etcd1: { condition: service_healthy }
      etcd2: { condition: service_healthy }
