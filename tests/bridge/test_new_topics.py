"""What new topics are like on the Iggy server: as the Kafka client wants them, otherwise as the gateway's settings say (D6-5, D6-11)."""

import confluent_kafka
import pytest
from confluent_kafka.admin import AdminClient, ConfigResource, NewTopic, ResourceType

from tests.bridge.kinds import ALL
from tests.support.apache import Apache
from tests.support.asks import setting
from tests.support.deployment import deployment
from tests.support.kwire import Conn
from tests.support.wire import Client

pytestmark = [pytest.mark.main("0.12"), pytest.mark.build("asan")]

SECONDS = 60


@pytest.fixture(scope="module", params=ALL)
def bridge(request):
    with deployment(request.param, TOPIC_RETENTION_MS=3600000, TOPIC_RETENTION_BYTES=5000000000, TOPIC_DURABILITY="replicated") as running:
        yield running


def admin(bootstrap):
    return AdminClient({"bootstrap.servers": bootstrap, "log_level": 0})


def create(bridge, topic):
    client = admin(bridge.bootstrap)
    client.create_topics([topic], request_timeout=SECONDS)[topic.topic].result()


def settings(bootstrap, topic):
    """{name: value} of what was set for the topic."""
    resource = ConfigResource(ResourceType.TOPIC, topic)
    client = admin(bootstrap)
    shown = client.describe_configs([resource], request_timeout=SECONDS)[resource].result()
    return {name: entry.value for name, entry in shown.items() if not entry.is_default}


def test_a_topic_that_was_created_automatically_has_the_settings_of_the_gateway(bridge):
    producer = confluent_kafka.Producer({"bootstrap.servers": bridge.bootstrap, "log_level": 0})
    producer.produce("automatic", b"x")
    assert producer.flush(SECONDS) == 0
    expected = {"retention.ms": "3600000", "retention.bytes": "5000000000"}
    assert settings(bridge.bootstrap, "automatic") == expected
    if isinstance(bridge.server, Apache):
        with Client(bridge.server.iggy_address) as iggy:
            found = iggy.topic("kafka", "automatic")
        assert (found["expiry"], found["max"]) == (3_600_000_000, 5_000_000_000)
    else:
        assert expected.items() <= settings(bridge.server.bootstrap, "automatic").items()  # on the Iggy server itself


def test_the_client_decides_about_retention_and_durability(bridge):
    create(bridge, NewTopic("own", 2, 1, config={"retention.ms": "-1", "flush.messages": "1"}))
    assert settings(bridge.bootstrap, "own") == {"retention.ms": "-1", "flush.messages": "1"}
    assert setting(Conn(bridge.bootstrap, timeout=SECONDS), "own", "retention.bytes") == "5000000000"


def test_the_iggy_server_decides_about_the_replication_factor(bridge):
    with pytest.raises(confluent_kafka.KafkaException) as refused:
        create(bridge, NewTopic("four", 1, 4))
    assert refused.value.args[0].code() == confluent_kafka.KafkaError.INVALID_REPLICATION_FACTOR
    create(bridge, NewTopic("default", 1, -1))
    partition = admin(bridge.bootstrap).list_topics("default", SECONDS).topics["default"].partitions[0]
    copies = len(bridge.server.nodes) if isinstance(bridge.server, Apache) else 1
    assert partition.replicas == partition.isrs == [partition.leader] * copies


def test_any_replication_factor_can_be_accepted():
    with deployment("0.12", ACCEPT_ANY_REPLICATION="true") as accepting:
        create(accepting, NewTopic("three", 1, 3))
        assert len(admin(accepting.bootstrap).list_topics("three", SECONDS).topics["three"].partitions[0].replicas) == 3
