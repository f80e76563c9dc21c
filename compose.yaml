# docker compose up                     a Kafka broker with the embedded log, on port 9093
# docker compose --profile iggy up      also an Apache Iggy server, and a gateway to it, on port 9094
# docker compose --profile cluster up   also three Iggy nodes, and two gateways that are one Kafka cluster, on ports 9095 and 9097
#
# Both profiles use Iggy 0.10.0.
#
# Those ports are for clients on this machine. Other containers use the listener "internal": kafka:19093 or gateway:19093,
# and gateway-1:19093 or gateway-2:19093 on the network "cluster".
#
# The console is at http://localhost:9096. Log in as iggy with the password iggy.
# That of the profile iggy is on port 9196, and those of the profile cluster are on 9296 and 9396, with the same user.
#
# Only this machine can connect, because the passwords are well known. docs/OPERATING.md says what to set for other machines.
# The server warns of its password at each start, because it cannot see where its ports are published.
# TLS and SASL in an override apply to both Kafka listeners.

services:
  kafka:
    # Only this service names its image: parallel builds of one tag can fail.
    image: iggy-gateway-kafka
    build: &build
      context: .
      dockerfile: Containerfile
    environment:
      IGGY_KAFKA_AUTO_CREATE_TOPICS: "true"
      IGGY_KAFKA_IGGY_LISTEN_ADDR: 0.0.0.0:8090
      IGGY_KAFKA_INTERNAL_LISTENER: kafka:19093
      IGGY_KAFKA_ROOT_PASSWORD: iggy
    ports:
      - 127.0.0.1:9093:9093 # Kafka clients
      - 127.0.0.1:8090:8090 # Iggy clients
      - 127.0.0.1:9096:9096 # the console
    volumes:
      - log:/data
    stop_grace_period: 40s

  gateway:
    profiles: [iggy]
    build: *build
    environment:
      # Connect, Debezium and Streams need compacted topics. Iggy keeps all their records.
      IGGY_KAFKA_ACCEPT_COMPACT: "true"
      # Connect asks for three replicas of its topics, and there is one node.
      # Its distributed workers also need IGGY_KAFKA_CLUSTER: "on".
      IGGY_KAFKA_ACCEPT_ANY_REPLICATION: "true"
      IGGY_KAFKA_AUTO_CREATE_TOPICS: "true"
      IGGY_KAFKA_BACKEND: iggy
      IGGY_KAFKA_BIND_ADDR: 0.0.0.0:9094
      IGGY_KAFKA_INTERNAL_LISTENER: gateway:19093
      IGGY_KAFKA_IGGY_ADDR: iggy:8091
      IGGY_KAFKA_IGGY_PASSWORD: iggy
      # Otherwise a power failure can lose acknowledged records.
      IGGY_KAFKA_TOPIC_DURABILITY: persisted
    depends_on:
      iggy:
        condition: service_healthy
    ports:
      - 127.0.0.1:9094:9094
      - 127.0.0.1:9196:9096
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
      # Iggy keeps files open for each partition, and Docker's default can be as low as 1,024.
      nofile: 524288

  gateway-1: &gateway-1
    profiles: [cluster]
    build: *build
    environment: &cluster-settings
      # Connect, Debezium and Streams need compacted topics. Iggy keeps all their records.
      IGGY_KAFKA_ACCEPT_COMPACT: "true"
      IGGY_KAFKA_AUTO_CREATE_TOPICS: "true"
      IGGY_KAFKA_BACKEND: iggy
      IGGY_KAFKA_BIND_ADDR: 0.0.0.0:9095
      IGGY_KAFKA_INTERNAL_LISTENER: gateway-1:19093
      IGGY_KAFKA_CLUSTER: "on"
      IGGY_KAFKA_IGGY_ADDR: 172.30.90.10:8090,172.30.90.11:8090,172.30.90.12:8090
      IGGY_KAFKA_IGGY_PASSWORD: iggy
      IGGY_KAFKA_NODE_ID: "1"
      # The three nodes share one machine, and lose their memory together.
      IGGY_KAFKA_TOPIC_DURABILITY: persisted
    depends_on:
      iggy-0: {condition: service_healthy}
      iggy-1: {condition: service_healthy}
      iggy-2: {condition: service_healthy}
    # A gateway waits one minute for Iggy's first election, and then ends.
    restart: on-failure
    networks: [cluster]
    ports:
      - 127.0.0.1:9095:9095
      - 127.0.0.1:9296:9096
    stop_grace_period: 40s

  gateway-2:
    <<: *gateway-1
    environment:
      <<: *cluster-settings
      IGGY_KAFKA_BIND_ADDR: 0.0.0.0:9097
      IGGY_KAFKA_INTERNAL_LISTENER: gateway-2:19093
      IGGY_KAFKA_NODE_ID: "2"
    ports:
      - 127.0.0.1:9097:9097
      - 127.0.0.1:9396:9096

  iggy-0: &iggy-0
    profiles: [cluster]
    image: docker.io/apache/iggy:0.10.0
    stop_grace_period: 40s # later builds hand over their primaries for up to 15 s
    environment:
      IGGY_TCP_ADDRESS: 0.0.0.0:8090
      IGGY_HTTP_ENABLED: "false"
      IGGY_QUIC_ENABLED: "false"
      IGGY_WEBSOCKET_ENABLED: "false"
      IGGY_ROOT_USERNAME: iggy
      IGGY_ROOT_PASSWORD: iggy
      # Otherwise each of the three nodes takes and pins all cores of the machine.
      IGGY_SHARDING_CPU_ALLOCATION: "2"
      IGGY_SHARDING_PIN_CORES: "false"
      IGGY_CLUSTER_ENABLED: "true"
      IGGY_CLUSTER_AUTH_ENABLED: "true"
      IGGY_CLUSTER_AUTH_SHARED_SECRET: an-example-of-at-least-thirty-two-bytes
      # Iggy's list of nodes takes IP addresses, not host names.
      IGGY_CLUSTER_NODES_0_NAME: iggy-0
      IGGY_CLUSTER_NODES_0_REPLICA_ID: "0"
      IGGY_CLUSTER_NODES_0_IP: 172.30.90.10
      IGGY_CLUSTER_NODES_0_PORTS_TCP: "8090"
      IGGY_CLUSTER_NODES_0_PORTS_TCP_REPLICA: "9090"
      IGGY_CLUSTER_NODES_1_NAME: iggy-1
      IGGY_CLUSTER_NODES_1_REPLICA_ID: "1"
      IGGY_CLUSTER_NODES_1_IP: 172.30.90.11
      IGGY_CLUSTER_NODES_1_PORTS_TCP: "8090"
      IGGY_CLUSTER_NODES_1_PORTS_TCP_REPLICA: "9090"
      IGGY_CLUSTER_NODES_2_NAME: iggy-2
      IGGY_CLUSTER_NODES_2_REPLICA_ID: "2"
      IGGY_CLUSTER_NODES_2_IP: 172.30.90.12
      IGGY_CLUSTER_NODES_2_PORTS_TCP: "8090"
      IGGY_CLUSTER_NODES_2_PORTS_TCP_REPLICA: "9090"
    command: [--replica-id=0]
    healthcheck: &iggy-0-check
      test: [CMD, /usr/local/bin/iggy, --tcp-server-address, "172.30.90.10:8090", ping]
      interval: 5s
      timeout: 5s
      start_period: 5m
    networks:
      cluster:
        ipv4_address: 172.30.90.10
    volumes:
      - iggy-0:/app/local_data
    cap_add: [SYS_NICE]
    security_opt: [seccomp:unconfined]
    ulimits:
      memlock: -1
      nofile: 524288

  iggy-1:
    <<: *iggy-0
    command: [--replica-id=1]
    healthcheck:
      <<: *iggy-0-check
      test: [CMD, /usr/local/bin/iggy, --tcp-server-address, "172.30.90.11:8090", ping]
    depends_on:
      iggy-0: {condition: service_healthy}
    networks:
      cluster:
        ipv4_address: 172.30.90.11
    volumes:
      - iggy-1:/app/local_data

  iggy-2:
    <<: *iggy-0
    command: [--replica-id=2]
    healthcheck:
      <<: *iggy-0-check
      test: [CMD, /usr/local/bin/iggy, --tcp-server-address, "172.30.90.12:8090", ping]
    depends_on:
      iggy-0: {condition: service_healthy}
    networks:
      cluster:
        ipv4_address: 172.30.90.12
    volumes:
      - iggy-2:/app/local_data

networks:
  cluster:
    ipam:
      config:
        - subnet: 172.30.90.0/24

volumes:
  log:
  iggy:
  iggy-0:
  iggy-1:
  iggy-2:
