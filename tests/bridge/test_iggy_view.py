"""What Apache's SDK sees of Kafka records, on both backends (docs/reference/IGGY_CLIENTS.md)."""

import contextlib
import re
import shutil
import subprocess

import pytest

from tests import ROOT
from tests.bridge.kinds import APACHE
from tests.bridge.stored_settings import Admin
from tests.support.asks import commit, connect, done, write
from tests.support.bridge import GENERATIONS
from tests.support.deployment import deployment
from tests.support.kwire import NOW, batch, fetch_all, mktopic, perr, produce
from tests.support.metrics import metrics
from tests.support.peers import installed
from tests.support.sdk import SDKS, Client, message, offsets, payloads, sdk_for
from tests.support.server import ROOT_PASSWORD, ROOT_USER
from tests.support.wait import wait_until

VALUE = b'{"order": 17}'
UNSORTED = [(b"ce_type", b"paid"), (b"ce_id", b"7")]
MANY = [(b"%03d" % number, b"v" * 255) for number in range(400, 0, -1)]
ENVELOPED = [  # key and headers, for each cause
    (b"", []),
    (b"k" * 256, []),
    *((None, [(b"a", value)]) for value in (None, b"", b"v" * 256)),
    *((None, [*UNSORTED, (name, b"v")]) for name in (b"ce_type", b"n" * 248, b"\xff")),
    (None, MANY),
]


@contextlib.contextmanager
def logged_in(servers, kind="0.11"):
    with contextlib.closing(Client(sdk_for(kind), servers.iggy_server.iggy_address)) as iggy:
        iggy.login(user=ROOT_USER, password=ROOT_PASSWORD)
        yield iggy


def poll(iggy, topic, partition=0, offset=0, stream="kafka"):
    return iggy.poll(stream=stream, topic=topic, partition=partition, consumer="c", how="offset", value=offset, count=1000)


def ids(messages):
    """The different ids other than 0."""
    return {int(one["id"]) for one in messages} - {0}


def create_with(conn, topic, records):
    assert mktopic(conn, topic) == 0
    done(perr(produce(conn, [(topic, 0, batch(records))], timeout=30_000)))
    assert [(one.key, one.val, one.hdrs) for one in fetch_all(conn, topic, t=60)] == records


@pytest.fixture(scope="module", params=["embedded", *GENERATIONS, APACHE[0]])
def kind(request):
    return request.param


@pytest.fixture(scope="module")
def servers(kind):
    with deployment(kind, iggy=True, HTTP_ADDR="127.0.0.1:0") as started:
        yield started


@pytest.fixture
def iggy(servers, kind):
    with logged_in(servers, kind) as client:
        yield client


def test_equal_records_have_different_ids_that_a_restart_does_not_change(servers, kind):
    places = [("left", 0), ("left", 1), ("right", 0)]
    assert not any(mktopic(connect(servers), topic, 2) for topic in ("left", "right"))

    def write_and_poll():
        for topic, partition in places:
            for codec in None, "gzip":  # the bridge converts these on different threads
                write(connect(servers), topic, [VALUE] * 5, partition, codec=codec)
        with logged_in(servers, kind) as iggy:
            assert poll(iggy, "left", offset=3) == poll(iggy, "left")[3:]
            return [one for place in places for one in poll(iggy, *place)]

    before = write_and_poll()
    servers.brokers[0].kill()
    servers.brokers[0].start()
    after = write_and_poll()

    assert len(ids(after)) == len(after) == 60
    assert [one for one in after if one["offset"] < 10] == before


def test_a_message_of_an_iggy_client_keeps_its_id(servers, iggy):
    create_with(connect(servers), "mixed", [(None, VALUE, [])])
    iggy.send(stream="kafka", topic="mixed", to={"partition": 0}, messages=[message(VALUE, id=7)])
    assert poll(iggy, "mixed")[1]["id"] == "7"


def test_unsorted_headers_leave_the_value_as_the_payload(servers, iggy):
    records = [(b"17", VALUE, headers) for headers in (UNSORTED, MANY[:100])]
    create_with(connect(servers), "unsorted", records)

    found = poll(iggy, "unsorted")
    assert payloads(found) == [VALUE] * len(records)
    for one, (key, _, headers) in zip(found, records, strict=True):
        expected = {b"kafka.h." + name: value for name, value in headers} | {b"kafka.key": key, b"kafka.v": b"\1"}
        assert {name.encode(): bytes.fromhex(value) for _, name, _, value in one["headers"]} == expected


def test_the_metric_counts_each_cause_of_an_envelope(servers, iggy):
    before = metrics(servers.brokers[0])["envelopes_total"][()]
    create_with(connect(servers), "causes", [(key, VALUE, headers) for key, headers in [*ENVELOPED, (None, UNSORTED)]])

    enveloped = [one for one in poll(iggy, "causes") if ["string", "kafka.envelope", "raw", "01"] in one["headers"]]
    assert offsets(enveloped) == list(range(len(ENVELOPED)))
    assert metrics(servers.brokers[0])["envelopes_total"][()] - before == len(ids(enveloped)) == len(ENVELOPED)


@pytest.mark.protocol_0_11  # the example is for the Python SDK
def test_the_example_of_the_manual_prints_key_value_and_headers(servers, kind):
    code, printed = re.findall(r"```\w+\n(.*?)```", (ROOT / "docs/reference/IGGY_CLIENTS.md").read_text(), re.S)
    create_with(connect(servers), "orders", [(b"17", VALUE, UNSORTED), (b"17", None, [])])

    # The SDK's threads are still running when the interpreter ends, so the process ends as the driver does.
    command = [SDKS[sdk_for(kind)][0], "-c", code + "import os; os._exit(0)"]
    login = servers.iggy_server.iggy_address, ROOT_USER, ROOT_PASSWORD
    assert subprocess.check_output([*installed(command), *login], text=True, timeout=60) == printed


@pytest.mark.parametrize("server", ["0.11", APACHE[0]])
@pytest.mark.protocol_0_11
def test_batches_that_two_gateways_store_with_the_same_sequence_have_their_own_ids(server):
    with deployment(server, gateways=0, CLUSTER="off") as gateways, logged_in(gateways) as iggy:
        first, second = (connect(gateways.add(node).start()) for node in (1, 2))
        assert mktopic(first, "retried") == 0
        producer = first.rq("InitProducerId", 1, {})["pid"]

        for conn, value in (first, VALUE), (second, VALUE * 2):  # equal records would be stored once
            write(conn, "retried", [value] * 3, pid=producer, epoch=0, seq=0)
        assert len(ids(poll(iggy, "retried"))) == 6


def test_the_messages_of_the_gateways_own_topics_have_ids():
    with deployment("0.11", gateways=1) as gateways, logged_in(gateways) as iggy:
        admin = Admin(gateways[1])
        admin.create("tuned", {"max.message.bytes": "1000"})
        commit(admin.conn, "readers", "tuned", 0)

        found = wait_until(lambda: iggy.topic(stream="kafka", topic="__kafka_offsets") and poll(iggy, "__kafka_offsets"))
        for topic in "cluster_id", "topic_settings", "cluster_log":
            found += wait_until(lambda topic=topic: poll(iggy, topic, stream="kafka.meta"))
        assert len(ids(found)) == len(found)


def test_an_offset_that_the_embedded_log_reuses_gets_a_new_id(tmp_path):
    """The first record is lost in a crash, the second with its partition, and the third with its topic."""
    found = []

    def write_first(age_ms):
        assert write(connect(server), "reused", [VALUE], 1, ts=NOW - age_ms) == 0
        found.extend(poll(iggy, "reused", 1))

    with deployment("embedded", iggy=True) as server:
        assert mktopic(connect(server), "reused", 2) == 0
        server.pause()
        shutil.copytree(server.data, tmp_path / "saved", ignore=shutil.ignore_patterns("*.sock"))
        server.resume()
        with logged_in(server) as iggy:
            write_first(0)

        server.kill()
        shutil.rmtree(server.data)
        shutil.move(tmp_path / "saved", server.data)
        with logged_in(server.start()) as iggy:
            write_first(0)

            iggy.drop_partitions(stream="kafka", topic="reused", count=1)
            iggy.add_partitions(stream="kafka", topic="reused", count=1)
            write_first(1)

            iggy.delete_topic(stream="kafka", topic="reused")
            iggy.create_topic(stream="kafka", topic="reused", partitions=2)
            write_first(1)

    assert len(ids(found)) == 4


def test_compaction_does_not_change_an_id():
    with deployment("embedded", iggy=True) as server, logged_in(server) as iggy:
        admin = Admin(server)
        create_with(admin.conn, "table", [(key, VALUE, []) for key in (b"a", b"b", b"a")])
        before = poll(iggy, "table")

        assert admin.alter("table", {"cleanup.policy": "compact", "max.compaction.lag.ms": "1"}) == 0
        wait_until(lambda: offsets(poll(iggy, "table")) == [1, 2])
        assert len(ids(before)) == 3 and ids(poll(iggy, "table")) == ids(before[1:])
