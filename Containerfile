# The image of the server. Build it with: docker build -f Containerfile -t iggy-gateway-kafka .
# compose.yaml and the Helm chart start it. docs/INSTALL.md says what to set for your own containers.

FROM docker.io/library/debian:bookworm-slim AS build
WORKDIR /source
COPY --from=docker.io/mambaorg/micromamba:2 /bin/micromamba /usr/local/bin/
COPY tools tools
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates && tools/toolchain && tools/setup build
COPY CMakeLists.txt CMakePresets.json ./
COPY cmake cmake
COPY src src
COPY bench bench
# The names of functions stay, for the backtrace after a crash.
RUN tools/build release iggy-gateway-kafka \
    && strip --strip-debug build/release/iggy-gateway-kafka build/release/iggy-gateway-kafka-import

FROM docker.io/library/debian:bookworm-slim
# Group 0 can write /data, because a user id that the image does not know runs in that group.
RUN apt-get update \
    && apt-get install -y --no-install-recommends ca-certificates \
        libargon2-1 libdeflate0 libcurl4 libjansson4 libjose0 liblz4-1 libmicrohttpd12 librdkafka1 \
        libsnappy1v5 libsqlite3-0 libssl3 libstdc++6 libuv1 libxxhash0 libzstd1 \
    && rm -rf /var/lib/apt/lists/* \
    && useradd --system --uid 999 gateway \
    && install -d -o gateway -g root -m 775 /data
# Health checks that were written for Kafka's image use nc, and users' scripts use kcat.
RUN apt-get update && apt-get install -y --no-install-recommends kcat netcat-openbsd && rm -rf /var/lib/apt/lists/*
COPY --from=build /source/build/release/iggy-gateway-kafka /source/build/release/iggy-gateway-kafka-import /usr/local/bin/
# Apache's Helm chart starts the program by this path.
RUN ln -s /usr/local/bin/iggy-gateway-kafka /iggy-gateway-kafka
COPY packaging/image/entrypoint /usr/local/bin/
COPY packaging/image/with-settings /usr/local/sbin/iggy-gateway-kafka

# The paths that Compose files and Testcontainers expect of Kafka's images.
COPY packaging/image/kafka-run /etc/kafka/docker/run
COPY packaging/image/kafka-tool /etc/kafka/docker/
# A new volume gets the mode of its directory, and a service may set Kafka's user, 1000:1000.
# Testcontainers writes into /opt/kafka, and appends commands to Confluent's scripts, which skip them here.
RUN install -d -o gateway -g root -m 1777 /var/lib/kafka /var/lib/kafka/data /tmp/kraft-combined-logs /tmp/kafka-logs \
    && install -d -o gateway -g root -m 775 /opt/kafka /opt/kafka/bin /etc/confluent/docker \
    && for tool in topics consumer-groups broker-api-versions cluster metadata-quorum \
        acls configs console-consumer console-producer get-offsets server-start storage; do \
        for link in /opt/kafka/bin/kafka-$tool.sh /usr/local/bin/kafka-$tool.sh /usr/local/bin/kafka-$tool; do \
        ln -s /etc/kafka/docker/kafka-tool $link; done; done \
    && ln -s /etc/kafka/docker/kafka-tool /usr/local/bin/cub \
    && cd /etc/confluent/docker \
    && printf '#!/bin/bash\nreturn 0 2> /dev/null || exit 0\n' | tee bash-config configure > ensure \
    && chown gateway bash-config configure ensure \
    && chmod 775 bash-config configure ensure \
    && ln -s /etc/kafka/docker/run run \
    && ln -s /etc/kafka/docker/run launch
# Health checks for Kafka's image use `&>`. dash would run such a check in the background, and always succeed.
# Some name a tool by its path in Confluent's image, /usr/bin.
# /bin is read-only only where a test imitates this stage with the programs of its host.
RUN [ ! -w /bin ] || { ln -sf bash /bin/sh; cp -P /usr/local/bin/kafka-* /usr/bin; }

# A label cannot read CMakeLists.txt, so test_conventions.py and tools/release compare the two versions.
LABEL org.opencontainers.image.title="iggy-gateway-kafka" \
    org.opencontainers.image.description="A Kafka-compatible broker that stores records on the local disk or in Apache Iggy" \
    org.opencontainers.image.version="0.8.0" \
    org.opencontainers.image.licenses="Apache-2.0"

# Kubernetes needs a number to check runAsNonRoot.
USER 999
VOLUME /data
ENV IGGY_KAFKA_DATA_DIR=/data \
    IGGY_KAFKA_BIND_ADDR=0.0.0.0:9093 \
    IGGY_KAFKA_ADVERTISED_HOST=localhost \
    IGGY_KAFKA_HTTP_ADDR=0.0.0.0:9096
EXPOSE 9093 9096
HEALTHCHECK --interval=10s --timeout=5s --start-period=60s CMD ["iggy-gateway-kafka", "--check-ready"]
ENTRYPOINT ["entrypoint"]
