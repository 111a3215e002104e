FROM debian:bookworm-slim AS etcd
RUN apt-get update && apt-get install --yes --no-install-recommends etcd-server

# First run: CGO_ENABLED=0 go build -o bin/shop .
FROM scratch AS shop
COPY bin/shop /shop
USER 65532:65532
ENTRYPOINT ["/shop"]
