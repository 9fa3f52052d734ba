# Run in the repository's root directory: docker build --file deploy/docker/Dockerfile --tag pushrail:0.3.0 .
FROM rust:1.95-bookworm AS build
SHELL ["/bin/bash", "-euo", "pipefail", "-c"]
WORKDIR /source
COPY . .
RUN --mount=type=cache,target=/usr/local/cargo/registry --mount=type=cache,target=/source/target \
    . deploy/build-tools.sh && need_build_tools \
    && cargo build --release --locked --bin pushrail \
    && strip -o /pushrail target/release/pushrail

FROM debian:bookworm-slim
# Health checks need curl, and backups to S3 need ca-certificates.
RUN apt-get update && apt-get install --yes --no-install-recommends ca-certificates curl \
    && rm -rf /var/lib/apt/lists/* \
    && groupadd --gid 7400 pushrail \
    && useradd --uid 7400 --gid 7400 --home-dir /var/lib/pushrail --shell /usr/sbin/nologin pushrail \
    && install -d -m 700 -o 7400 -g 7400 /var/lib/pushrail && install -d /etc/pushrail/secrets
COPY --from=build /pushrail /usr/bin/pushrail
COPY --chmod=644 deploy/debian/node.toml /etc/pushrail/node.toml
ENV PUSHRAIL_CONFIG=/etc/pushrail/node.toml
USER 7400:7400
VOLUME /var/lib/pushrail
EXPOSE 7400 7401 7402
ENTRYPOINT ["pushrail"]
CMD ["serve"]
