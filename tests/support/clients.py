"""The drivers of real clients. Their programs are in tests/clients/matrix."""

from tests import TESTS
from tests.support.driver import Driver
from tests.support.java import kafka_classes
from tests.support.peers import HOME, need

MATRIX = TESTS / "clients/matrix"
PYTHON = f"{HOME}/py/bin/python"


def java(version, program="java"):
    log4j = f"-Dlog4j2.configurationFile={TESTS}/peers/kafka/log4j2.properties"
    options = ["-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Dkll=OFF", log4j]
    driver = f"{HOME}/java/{version}"
    classes = kafka_classes(driver) if version == "kafka" else ["-cp", f"{driver}:{HOME}/{version}/libs/*"]
    return [program, *options, *classes, "ClientDriver"]


# Slowest first: the total time is what counts.
DRIVERS = {
    "java-4.4": java("kafka"),
    "java-3.9": java("kafka39"),
    "confluent-kafka-python": [PYTHON, f"{MATRIX}/py/confluent.py"],
    "kafka-python": [PYTHON, f"{MATRIX}/py/kafka_python.py"],
    "aiokafka": [PYTHON, f"{MATRIX}/py/aiokafka_driver.py"],
    "kafkajs": ["node", f"{MATRIX}/js/kafkajs.mjs"],
    "platformatic-kafka": ["node", f"{MATRIX}/js/platformatic.mjs"],
    "confluent-kafka-javascript": ["node", f"{MATRIX}/js/confluent.mjs"],
    "librdkafka-debian": [f"{HOME}/bin/rdkafka-debian"],
    "librdkafka-current": [f"{HOME}/bin/rdkafka-current"],
    "franz-go": [f"{HOME}/bin/go-franz"],
    "sarama": [f"{HOME}/bin/go-sarama"],
    "sarama-2.1": [f"{HOME}/bin/go-sarama", "2.1.0"],
    "sarama-default": [f"{HOME}/bin/go-sarama", "default"],
    "sarama-3.6": [f"{HOME}/bin/go-sarama", "3.6.0"],
    "segmentio-kafka-go": [f"{HOME}/bin/go-segmentio"],
    "rust-rdkafka": [f"{HOME}/bin/rust-clients", "rdkafka"],
    "rust-rskafka": [f"{HOME}/bin/rust-clients", "rskafka"],
}
# These only wrap librdkafka, so ./test --all leaves them to --release.
WRAPPERS = ("confluent-kafka-javascript", "rust-rdkafka")
WITHOUT_IDEMPOTENCE = ("segmentio-kafka-go", "rust-rskafka")
# Older releases. Suites that try each library of DRIVERS leave them out.
OLD_DRIVERS = {
    "java-2.8": java("kafka28", f"{HOME}/java/java-17"),  # its SASL fails on Java 25
    "confluent-kafka-python-2.6": [f"{HOME}/confluent-py-2.6.1/bin/python", f"{MATRIX}/py/confluent.py"],
    "kafka-python-2.0": [PYTHON, f"{MATRIX}/py/old_kafka_python.py", f"{HOME}/kafka-python-2.0.2"],
}


def start(client, bootstrap, logs):
    command = (DRIVERS | OLD_DRIVERS)[client]
    if command[0] == "node":  # its command names no installed file
        need("node_confluent" if client == "confluent-kafka-javascript" else "node")
    return Driver([command[0], *command[1:], bootstrap], f"{logs}/{client}.err")
