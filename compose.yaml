# docker compose up                     a Kafka server that keeps its own log, on port 9093
# docker compose --profile iggy up      also an Apache Iggy server, and a Kafka server in front of it, on port 9094
#
# Only this machine can connect, because the passwords are well known. docs/OPERATING.md says what to set for other machines.
# The server warns of its password at each start: inside a container, it cannot see where its ports are published.

services:
  kafka:
    build: &build
      context: .
      dockerfile: Containerfile
    image: iggy-gateway-kafka
    environment:
      IGGY_KAFKA_AUTO_CREATE_TOPICS: "true"
      IGGY_KAFKA_IGGY_LISTEN_ADDR: 0.0.0.0:8090
      IGGY_KAFKA_ROOT_PASSWORD: iggy
    ports:
      - 127.0.0.1:9093:9093 # Kafka clients
      - 127.0.0.1:8090:8090 # Iggy clients
    volumes:
      - log:/data
    stop_grace_period: 40s

  gateway:
    profiles: [iggy]
    build: *build
    image: iggy-gateway-kafka
    environment:
      IGGY_KAFKA_AUTO_CREATE_TOPICS: "true"
      IGGY_KAFKA_BACKEND: iggy
      IGGY_KAFKA_BIND_ADDR: 0.0.0.0:9094
      IGGY_KAFKA_IGGY_ADDR: iggy:8091
      IGGY_KAFKA_IGGY_PASSWORD: iggy
      # Otherwise a single Iggy server acknowledges records that are only in its memory.
      IGGY_KAFKA_TOPIC_DURABILITY: persisted
    depends_on:
      iggy:
        condition: service_healthy
    ports:
      - 127.0.0.1:9094:9094
    stop_grace_period: 40s

  iggy:
    profiles: [iggy]
    image: docker.io/apache/iggy:0.10.0
    environment:
      IGGY_TCP_ADDRESS: 0.0.0.0:8091
      IGGY_NODE_ADVERTISED_ADDRESS: localhost
      IGGY_ROOT_USERNAME: iggy
      IGGY_ROOT_PASSWORD: iggy
    ports:
      - 127.0.0.1:8091:8091
    volumes:
      - iggy:/app/local_data
    # The image has Iggy's command line program. Its ping needs no login.
    healthcheck:
      test: [CMD, /usr/local/bin/iggy, --tcp-server-address, "127.0.0.1:8091", ping]
      interval: 5s
      timeout: 5s
      start_period: 5m
    # The Iggy server uses io_uring and locks memory.
    cap_add: [SYS_NICE]
    security_opt: [seccomp:unconfined]
    ulimits:
      memlock: -1

volumes:
  log:
  iggy:
