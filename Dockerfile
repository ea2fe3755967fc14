# Builds the image from source: docker build -t ottla .
# The binary links to the C library of BUILDER, so BASE must not be an older Debian release.
ARG BUILDER=rust:1.100-slim-bookworm
ARG BASE=debian:trixie-slim

FROM ${BUILDER} AS build
# `dist` takes longer to build and produces a faster broker.
ARG PROFILE=release
WORKDIR /src
COPY . .
# For `ottla --version`: --build-arg OTTLA_COMMIT=$(git rev-parse HEAD)
ARG OTTLA_COMMIT
# `skip` selects an offline build, which omits the license notices if cargo-about cannot be installed or run.
ARG CA_CERTIFICATES=install
# Cargo compares modification times, and the cache can come from another checkout: reuse only the dependencies.
RUN --mount=type=cache,target=/usr/local/cargo/registry,sharing=locked \
    --mount=type=cache,id=ottla,target=/src/target,sharing=locked \
    find crates xtask -type f -exec touch {} + \
    && cargo build --locked --profile "$PROFILE" --package ottla-server \
    && objcopy --strip-debug "target/$PROFILE/ottla" /ottla \
    && if ! cargo run --locked --package xtask -- notices /; then \
        [ "$CA_CERTIFICATES" = skip ] && echo 'warning: the image has no license notices; do not distribute it' >&2; \
    fi

FROM ${BASE}
ARG CA_CERTIFICATES=install
COPY --from=build /ottla /ottla-notices* /usr/bin/
COPY packaging/image.sh /usr/share/ottla-image.sh
RUN sh /usr/share/ottla-image.sh

# Image metadata cannot be shared between files. A test keeps it equal in Dockerfile and packaging/Containerfile.
# As in the Apache Kafka image, nodes without a CLUSTER_ID of their own belong to the same cluster.
ENV OTTLA_DEFAULTS=/usr/share/ottla/image.properties CLUSTER_ID=b3R0bGEtaW1hZ2UtaWQtMQ
USER 1000
WORKDIR /var/lib/ottla
VOLUME /var/lib/ottla /var/lib/kafka/data
EXPOSE 9092 8080 8081 8082 8088
ENTRYPOINT ["ottla-entrypoint"]
CMD ["server", "--config", "/etc/ottla/server.properties"]
