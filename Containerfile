# sim/squall/guide/containers.md lists the options that these images need at run time.
FROM rust:1.95-bookworm AS build
COPY . /squall
RUN cargo install --locked --path /squall/scenarios --root /usr/local

FROM rust:1.95-bookworm AS devcontainer
RUN apt-get update && apt-get install --yes nginx redis-server && useradd -m -s /bin/bash squall
COPY --from=golang:1.26-bookworm /usr/local/go /usr/local/go
COPY --from=build /usr/local/bin/squall /usr/local/bin/
ENV PATH=/usr/local/go/bin:$PATH

FROM debian:bookworm-slim
COPY --from=build /usr/local/bin/squall /usr/local/bin/
# A user from `--user` has no home directory.
ENV XDG_CACHE_HOME=/var/tmp
USER 1000:1000
WORKDIR /project
