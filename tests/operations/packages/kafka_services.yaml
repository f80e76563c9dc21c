# The shapes of 20 public single-broker services for apache/kafka and apache/kafka-native, in Compose's format.
# They are the first results of a code search, without clusters, stubs and the fixtures of other programs' tests.
# Ten more, named confluent-*, are for confluentinc/cp-kafka: the last ten such single brokers among the first
# hundred repositories with a docker-compose.kafka.yml. None of those has an init step.
# Names and values are ours. A service that needs more than the image's name has `advice`, which its log must
# contain, and `change`, which follows that advice.

parts:
  - &node
    KAFKA_NODE_ID: 1
    KAFKA_PROCESS_ROLES: broker,controller
    KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
    KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kafka:9093
    KAFKA_LISTENERS: PLAINTEXT://:9092,CONTROLLER://:9093
    KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://localhost:9092
  - &map
    KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT
  - &one-replica
    KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
    KAFKA_TRANSACTION_STATE_LOG_MIN_ISR: 1
    KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR: 1
  - &no-delay
    KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS: 0
  - &two-listeners
    <<: *node
    KAFKA_LISTENERS: OUTER://:9092,INNER://:29092,CONTROLLER://:9093
    KAFKA_ADVERTISED_LISTENERS: OUTER://localhost:9092,INNER://kafka:29092
    KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: OUTER:PLAINTEXT,INNER:PLAINTEXT,CONTROLLER:PLAINTEXT
    KAFKA_INTER_BROKER_LISTENER_NAME: INNER
  - &containers-on-9092
    <<: *node
    KAFKA_LISTENERS: PLAINTEXT://:9092,CONTROLLER://:9093,OUTER://:9094
    KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka:9092,OUTER://localhost:9094
    KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: OUTER:PLAINTEXT,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT
    KAFKA_INTER_BROKER_LISTENER_NAME: PLAINTEXT
  - &controller-first
    <<: *two-listeners
    KAFKA_LISTENERS: CONTROLLER://localhost:9091,OUTER://0.0.0.0:9092,INNER://0.0.0.0:9093
    KAFKA_ADVERTISED_LISTENERS: OUTER://localhost:9092,INNER://kafka:9093
    KAFKA_CONTROLLER_QUORUM_VOTERS: 1@localhost:9091
    KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
  - &zookeeper
    KAFKA_BROKER_ID: 1
    KAFKA_ZOOKEEPER_CONNECT: zookeeper:2181
    KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
  - &advertised-only
    <<: *zookeeper
    KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka:29092,OUTER://localhost:9092
    KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: OUTER:PLAINTEXT,PLAINTEXT:PLAINTEXT
  - &jmx
    KAFKA_JMX_HOSTNAME: localhost
    KAFKA_JMX_PORT: 9999
  - &volume ["records:/var/lib/kafka/data"]

cases:
  cluster-id-in-words:
    kafka:
      environment:
        <<: [*node, *map, *one-replica]
        KAFKA_PROCESS_ROLES: controller,broker
        KAFKA_CONTROLLER_QUORUM_VOTERS: 1@localhost:9093
        CLUSTER_ID: the-cluster-of-our-shop-01

  # On Linux, Kafka needs this directory to belong to its user, 1000.
  bind-mount:
    kafka:
      environment:
        <<: [*one-replica, *no-delay, *node]
        KAFKA_LISTENERS: FOR_CONTAINERS://0.0.0.0:9092,CONTROLLER://shop_kafka:9093,FOR_HOSTS://0.0.0.0:9094
        KAFKA_ADVERTISED_LISTENERS: FOR_CONTAINERS://shop_kafka:9092,FOR_HOSTS://127.0.0.2:9094
        KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: FOR_CONTAINERS:PLAINTEXT,FOR_HOSTS:PLAINTEXT,CONTROLLER:PLAINTEXT
        KAFKA_INTER_BROKER_LISTENER_NAME: FOR_CONTAINERS
        KAFKA_NUM_PARTITIONS: 3
        KAFKA_LOG_DIRS: /var/lib/kafka/data
      volumes: ["./records:/var/lib/kafka/data"]
    advice: set the container's user to 1000:1000
    change: {user: "1000:1000"}

  no-automatic-topics:
    kafka:
      environment:
        <<: [*two-listeners, *one-replica, *no-delay]
        CLUSTER_ID: c2hvcC1jbHVz--VyLTAwMQ
        KAFKA_NUM_PARTITIONS: 3
        KAFKA_AUTO_CREATE_TOPICS_ENABLE: "false"

  volume-without-log-dirs:
    kafka:
      environment: {<<: [*node, *map, *one-replica, *no-delay]}
      volumes: *volume

  host-on-second-port:
    kafka:
      environment: {<<: [*containers-on-9092, *one-replica]}

  tuned:
    kafka:
      environment:
        <<: [*containers-on-9092, *one-replica]
        CLUSTER_ID: c2hvcC1jbHVzdGVyLTAwMQ
        KAFKA_AUTO_CREATE_TOPICS_ENABLE: "false"
        KAFKA_COMPRESSION_TYPE: producer
        KAFKA_DEFAULT_REPLICATION_FACTOR: 1
        KAFKA_LOG_RETENTION_HOURS: 168
        KAFKA_MIN_INSYNC_REPLICAS: 1
        KAFKA_NUM_IO_THREADS: 6
        KAFKA_NUM_NETWORK_THREADS: 4
        KAFKA_NUM_PARTITIONS: 6
        KAFKA_NUM_REPLICA_FETCHERS: 2
        KAFKA_SOCKET_RECEIVE_BUFFER_BYTES: 500000
        KAFKA_SOCKET_SEND_BUFFER_BYTES: 500000
      volumes: *volume
      healthcheck:
        test: [CMD-SHELL, "/opt/kafka/bin/kafka-broker-api-versions.sh --bootstrap-server localhost:9092 > /dev/null || exit 1"]

  # A StatefulSet and a Job in the original.
  init-job:
    kafka:
      environment:
        <<: [*node, *map, *one-replica, *no-delay]
        KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka:9092
        KAFKA_CLUSTER_ID: c2hvcC1jbHVzdGVyLTAwMQ
        KAFKA_HEAP_OPTS: -Xms256m -Xmx768m
        KAFKA_LOG_DIRS: /var/lib/kafka/data
      volumes: *volume
      healthcheck:
        test: [CMD, /opt/kafka/bin/kafka-broker-api-versions.sh, --bootstrap-server, "localhost:9092"]
    init:
      entrypoint: [/opt/kafka/bin/kafka-topics.sh]
      command: [--bootstrap-server, "kafka:9092", --create, --if-not-exists, --topic, orders, --partitions, "1", --replication-factor, "1"]

  controller-on-loopback:
    kafka:
      environment:
        <<: [*node, *map, *no-delay]
        KAFKA_LISTENERS: PLAINTEXT://:9092,CONTROLLER://localhost:9093
        KAFKA_CONTROLLER_QUORUM_VOTERS: 1@localhost:9093

  only-for-containers:
    kafka:
      environment:
        <<: *controller-first
        KAFKA_ADVERTISED_LISTENERS: OUTER://kafka:9092,INNER://kafka:9093
        KAFKA_AUTO_CREATE_TOPICS_ENABLE: "false"
      volumes: *volume

  # The original shows only its command and its listeners.
  address-from-a-shell:
    kafka:
      command:
        - /bin/sh
        - -c
        - KAFKA_ADVERTISED_LISTENERS=OUTER://localhost:$$KAFKA_PORT,INNER://kafka:29092 exec /etc/kafka/docker/run
      environment:
        <<: *two-listeners
        KAFKA_PORT: 9092
        KAFKA_LISTENERS: OUTER://kafka:9092,CONTROLLER://kafka:9093,INNER://kafka:29092
        KAFKA_ADVERTISED_LISTENERS: null

  no-variables:
    kafka: {}
    advice: set the container's command to /etc/kafka/docker/run
    change: {command: [/etc/kafka/docker/run]}

  # The original's init service has Confluent's image, which stays.
  another-host-name:
    kafka:
      environment:
        <<: *controller-first
        KAFKA_ADVERTISED_LISTENERS: OUTER://localhost:9092,INNER://broker:9093

  controller-first:
    kafka:
      environment: *controller-first

  no-protocol-map:
    kafka:
      environment:
        <<: *node
        KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka:9092
        KAFKA_AUTO_CREATE_TOPICS_ENABLE: "true"
        KAFKA_LOG_DIRS: /var/lib/kafka/data
        KAFKA_NUM_PARTITIONS: 3
      volumes: *volume

  root-and-netcat:
    kafka:
      user: root
      environment:
        <<: *containers-on-9092
        CLUSTER_ID: the-cluster-of-our-shop-02
        KAFKA_NODE_ID: 0
        KAFKA_CONTROLLER_QUORUM_VOTERS: 0@kafka:9093
        KAFKA_AUTO_CREATE_TOPICS_ENABLE: "true"
        KAFKA_LOG_RETENTION_HOURS: 168
      volumes: ["records:/tmp/kafka-logs"]
      healthcheck:
        test: [CMD-SHELL, nc -z localhost 9092]

  ip-address:
    kafka:
      environment:
        <<: [*node, *one-replica, *no-delay]
        KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://127.0.0.1:9092
      healthcheck:
        test: [CMD, /opt/kafka/bin/kafka-broker-api-versions.sh, --bootstrap-server, "127.0.0.1:9092"]

  volume-at-log-dirs:
    kafka:
      environment:
        <<: [*two-listeners, *one-replica, *no-delay]
        CLUSTER_ID: c2hvcC1jbHVzdGVyLTAwMQ
        KAFKA_HEAP_OPTS: -Xms256m -Xmx256m
        KAFKA_LOG_DIRS: /var/lib/kafka/data
        KAFKA_NUM_PARTITIONS: 3
      volumes: *volume
      healthcheck:
        test: [CMD-SHELL, "/opt/kafka/bin/kafka-broker-api-versions.sh --bootstrap-server localhost:9092 > /dev/null"]

  node-id-and-broker-id:
    kafka:
      environment:
        <<: [*node, *one-replica]
        KAFKA_BROKER_ID: 1
        KAFKA_LISTENERS: PLAINTEXT://0.0.0.0:9092,CONTROLLER://0.0.0.0:9093

  six-partitions:
    kafka:
      environment:
        <<: *two-listeners
        KAFKA_NUM_PARTITIONS: 6
        KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1

  every-address:
    kafka:
      environment:
        <<: [*node, *map]
        KAFKA_LISTENERS: PLAINTEXT://0.0.0.0:9092,CONTROLLER://0.0.0.0:9093
      volumes: *volume

  # Confluent's image. The ZooKeeper services keep their image, and are left out here.
  confluent-jmx-and-volume:
    kafka:
      environment:
        <<: [*advertised-only, *one-replica, *no-delay, *jmx]
        KAFKA_AUTO_CREATE_TOPICS_ENABLE: "true"
        KAFKA_DELETE_TOPIC_ENABLE: "true"
      volumes: *volume

  confluent-netcat:
    kafka:
      environment:
        <<: *advertised-only
        KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka:9092,OUTER://localhost:9093
        KAFKA_INTER_BROKER_LISTENER_NAME: PLAINTEXT
      healthcheck:
        test: [CMD, nc, -z, localhost, "9092"]

  confluent-one-listener:
    kafka:
      environment:
        <<: *zookeeper
        KAFKA_LISTENERS: PLAINTEXT://0.0.0.0:9092
        KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka:9092

  confluent-kraft:
    kafka:
      environment:
        <<: [*two-listeners, *one-replica, *no-delay]
        CLUSTER_ID: c2hvcC1jbHVzdGVyLTAwMk
        KAFKA_LISTENERS: INNER://kafka:29092,OUTER://0.0.0.0:9092,CONTROLLER://kafka:9093
        KAFKA_ADVERTISED_LISTENERS: INNER://kafka:29092,OUTER://127.0.0.2:9092
        KAFKA_AUTO_CREATE_TOPICS_ENABLE: "true"
        KAFKA_DEFAULT_REPLICATION_FACTOR: 1
        KAFKA_NUM_PARTITIONS: 3
      volumes: *volume

  confluent-tuned:
    kafka:
      environment:
        <<: [*advertised-only, *one-replica, *no-delay, *jmx]
        KAFKA_COMPRESSION_TYPE: gzip
        KAFKA_DEFAULT_REPLICATION_FACTOR: 1
        KAFKA_LOG_RETENTION_CHECK_INTERVAL_MS: 300000
        KAFKA_LOG_RETENTION_HOURS: 24
        KAFKA_LOG_SEGMENT_BYTES: 1073741824
        KAFKA_MESSAGE_MAX_BYTES: 1048576
        KAFKA_NUM_PARTITIONS: 4
        KAFKA_REPLICA_FETCH_MAX_BYTES: 1048576
        KAFKA_SOCKET_REQUEST_MAX_BYTES: 1048576
      volumes: *volume
      healthcheck:
        test: [CMD-SHELL, "kafka-topics --list --bootstrap-server localhost:9092 > /dev/null 2>&1"]

  confluent-host-first:
    kafka:
      environment:
        <<: *zookeeper
        KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://localhost:9092,INNER://kafka:29092
        KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,INNER:PLAINTEXT
        KAFKA_INTER_BROKER_LISTENER_NAME: INNER
        KAFKA_AUTO_CREATE_TOPICS_ENABLE: "true"

  confluent-host-on-9093:
    kafka:
      environment:
        <<: [*advertised-only, *one-replica]
        KAFKA_LISTENERS: PLAINTEXT://0.0.0.0:9092,OUTER://0.0.0.0:9093
        KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka:9092,OUTER://localhost:9093
        KAFKA_INTER_BROKER_LISTENER_NAME: PLAINTEXT
        KAFKA_AUTO_CREATE_TOPICS_ENABLE: "true"
      volumes: *volume

  confluent-no-broker-id:
    kafka:
      environment:
        <<: *zookeeper
        KAFKA_BROKER_ID: null
        KAFKA_LISTENERS: INNER://:9092,OUTER://:19092
        KAFKA_ADVERTISED_LISTENERS: INNER://kafka:9092,OUTER://localhost:19092
        KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: OUTER:PLAINTEXT,INNER:PLAINTEXT
        KAFKA_INTER_BROKER_LISTENER_NAME: INNER

  confluent-jmx:
    kafka:
      environment:
        <<: [*advertised-only, *one-replica, *no-delay, *jmx]
        KAFKA_AUTO_CREATE_TOPICS_ENABLE: "true"

  confluent-localhost-twice:
    kafka:
      environment:
        <<: *advertised-only
        KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://localhost:9092,OUTER://localhost:29092
        KAFKA_INTER_BROKER_LISTENER_NAME: PLAINTEXT
        KAFKA_AUTO_CREATE_TOPICS_ENABLE: "true"
        KAFKA_DELETE_TOPIC_ENABLE: "true"
        KAFKA_LOG_RETENTION_BYTES: 1073741824
        KAFKA_LOG_RETENTION_HOURS: 168
      volumes: *volume
