"""Several gateways in front of one Iggy server."""

from concurrent.futures import ThreadPoolExecutor

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient

from tests.bridge.kinds import ALL
from tests.support.bridge import gateway, iggy_server
from tests.support.deployment import deployment
from tests.support.kwire import Conn
from tests.support.server import ROOT_PASSWORD, ROOT_USER, Server

pytestmark = [pytest.mark.main("0.12"), pytest.mark.build("asan")]

TOPIC = "shared"
ROUNDS, RECORDS = 3, 50
SECONDS = 30


def producer_id(bootstrap):
    conn = Conn(bootstrap, timeout=SECONDS)
    answer = conn.rq("InitProducerId", 1, {})
    conn.close()
    assert answer["err"] == 0, answer
    return answer["pid"]


def cluster_id(bootstrap):
    return AdminClient({"bootstrap.servers": bootstrap, "log_level": 0}).list_topics(timeout=SECONDS).cluster_id


@pytest.mark.parametrize("generation", ALL)
def test_gateways_that_start_at_once_show_the_same_cluster_id(generation, tmp_path):
    with iggy_server(generation, tmp_path) as server:
        gateways = [gateway(server.iggy_address, IGGY_USERNAME=ROOT_USER, IGGY_PASSWORD=ROOT_PASSWORD) for _ in range(3)]
        with ThreadPoolExecutor() as pool:
            list(pool.map(Server.start, gateways))
        ids = {cluster_id(one.bootstrap) for one in gateways}
        assert len(ids) == 1
        for one in gateways:
            assert "the cluster id cannot be kept" not in one.log()
            assert one.stop() == 0
        with gateways[0].start() as again:
            assert {cluster_id(again.bootstrap)} == ids


def test_gateways_with_the_same_instance_id_share_no_producer_id_and_store_each_record_once():
    """An Iggy server drops a batch whose producer id and sequence it has seen. Both gateways start again after each round."""
    with deployment("0.12") as bridge, gateway(bridge.server.iggy_address, **bridge.settings) as other:
        ids, sent, failures = [], [], []
        for number in range(ROUNDS):
            for name, one in (("first", bridge.gateway), ("other", other)):
                ids.append(producer_id(one.bootstrap))
                producer = Producer({"bootstrap.servers": one.bootstrap, "enable.idempotence": True})
                values = [f"{name} {number} {index}" for index in range(RECORDS)]
                for value in values:
                    producer.produce(TOPIC, value, partition=0, on_delivery=lambda error, _: error and failures.append(error))
                assert producer.flush(SECONDS) == 0 and not failures, failures
                sent += values
                assert one.stop() == 0
                one.start()
        assert len(set(ids)) == len(ids)
        consumer = Consumer({"bootstrap.servers": other.bootstrap, "group.id": "g"})
        consumer.assign([TopicPartition(TOPIC, 0, 0)])
        assert [consumer.poll(SECONDS).value().decode() for _ in sent] == sent
        assert consumer.get_watermark_offsets(TopicPartition(TOPIC, 0), SECONDS) == (0, len(sent))
        consumer.close()
