# syntax=docker/dockerfile:1
# Run from the repository root:
# docker build --file deploy/Dockerfile --build-arg COMMIT=$(git rev-parse --short=12 HEAD) --tag pervade .
FROM rust:1.95-bookworm AS build
WORKDIR /src
COPY . .
ARG COMMIT=unknown
RUN --mount=type=cache,target=/usr/local/cargo/registry --mount=type=cache,target=/src/target \
    scripts/install-deps.sh \
    && PERVADE_COMMIT=$COMMIT cargo build --locked --package pervade-cli --profile maxperf \
    && strip --strip-all -o /pervade target/maxperf/pervade

FROM debian:bookworm-slim
RUN apt-get update && apt-get install --yes --no-install-recommends ca-certificates libstdc++6 && rm -rf /var/lib/apt/lists/* \
    && useradd --system --create-home --home-dir /var/lib/pervade pervade
COPY --from=build /pervade /usr/bin/pervade
USER pervade
WORKDIR /var/lib/pervade
ENV PERVADE_DATADIR=/var/lib/pervade/data PERVADE_GATEWAY_JOURNAL_DIR=/var/lib/pervade/gateway
VOLUME /var/lib/pervade
# Peer-to-peer (TCP and QUIC), JSON-RPC over HTTP, and JSON-RPC over WebSocket.
EXPOSE 30303/tcp 30303/udp 8545 8546
ENTRYPOINT ["pervade"]
CMD ["--help"]
