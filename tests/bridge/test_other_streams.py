"""The log names the Iggy streams that Kafka clients do not see, and no client learns of them."""

import contextlib
import struct

import pytest

from tests.bridge.kinds import APACHE
from tests.clients.test_documents import Reader
from tests.operations.console.api_client import HTTP, Api, Clients
from tests.support.bridge import gateway, iggy_server
from tests.support.deployment import deployment
from tests.support.direct import CREATE_TOPIC
from tests.support.kwire import Conn, mktopic
from tests.support.manual import commands_under, quoted_under, recipe
from tests.support.metrics import metrics
from tests.support.permissions import MANAGE_TOPICS, PASSWORD, Root, error, permissions
from tests.support.server import ROOT_PASSWORD, ROOT_USER
from tests.support.wire import ident, name, to_partition

pytestmark = pytest.mark.build("asan")

CREATE_STREAM = 128
UNKNOWN_TOPIC = 3
LOGIN = {"IGGY_USERNAME": ROOT_USER, "IGGY_PASSWORD": ROOT_PASSWORD}
EXISTING = {"sales": "receipts", "shipping": "parcels"}
SERVED = "Kafka clients see the topics of this Iggy stream"
MISSING = "a client asks for a missing topic, but another Iggy stream has one"
CREATED = "a client has created an empty topic, but another Iggy stream has one"
KINDS = ["any", pytest.param("0.11", marks=pytest.mark.release), APACHE[0]]


def fill(server):
    """An Iggy client writes one message to each of EXISTING."""
    root = Root(server.iggy_address)
    for stream, topic in EXISTING.items():
        root.client.call(CREATE_STREAM, name(stream))
        root.client.call(CREATE_TOPIC, ident(stream) + struct.pack("<I", 1) + name(topic))
        root.client.send_messages(stream, topic, to_partition(0), [(1, 1000, f"in {stream}".encode(), b"")])
    return root


def ask(broker, *topics, creates=False):
    with contextlib.closing(Conn(broker.bootstrap)) as conn:
        return conn.rq("Metadata", 8, {"topics": [{"name": topic} for topic in topics], "auto": creates})


def check_hints(broker):
    """Returns the line about the missing topic."""
    response = ask(broker, "receipts")
    assert error(response) == UNKNOWN_TOPIC and "sales" not in repr(response)
    line = broker.wait_for_line(MISSING)
    assert 'topic="receipts" stream="kafka" other_stream="sales"' in line and "IGGY_KAFKA_IGGY_STREAM" in line

    for number in range(50):
        ask(broker, "receipts", f"nowhere-{number}")
    assert error(ask(broker, "parcels", "new", creates=True)) == 0
    assert 'topic="parcels" stream="kafka" other_stream="shipping"' in broker.wait_for_line(CREATED)

    with contextlib.closing(Conn(broker.bootstrap)) as conn:
        assert mktopic(conn, "receipts") == 0
    assert 'topic="receipts"' in broker.wait_for_line(CREATED, 2)
    return line


@pytest.mark.parametrize("kind", KINDS)
def test_a_gateway_names_the_stream_of_a_missing_topic_with_few_requests(kind, tmp_path):
    with iggy_server(kind, tmp_path) as iggy:
        fill(iggy)
        with gateway(iggy.iggy_address, AUTO_CREATE_TOPICS="true", **LOGIN, **HTTP) as broker:
            (start,) = broker.lines(SERVED)
            assert 'stream="kafka" other_streams_count=2 other_streams="sales,shipping"' in start
            assert "IGGY_KAFKA_TOPIC_MAP_PATH" in check_hints(broker)
            assert "nowhere" not in broker.log() and '"new"' not in "".join(broker.lines(CREATED))

            # Each scan allows the next one after 5 s, so a slow machine can have several.
            requests = metrics(broker)["iggy_request_duration_seconds_count"]
            assert 1 <= requests[(("command", "get_streams"),)] < 25
            assert len(broker.lines(MISSING)) < 4


def test_the_embedded_log_names_the_stream_of_a_missing_topic(tmp_path):
    with deployment("embedded", tmp_path, iggy=True, AUTO_CREATE_TOPICS="true") as broker:
        fill(broker)
        assert not broker.lines(SERVED)
        assert "topic map" not in check_hints(broker)

    with deployment("embedded", tmp_path, IGGY_STREAM="sales", **HTTP) as broker:
        assert 'stream="sales" other_streams_count=2 other_streams="kafka,shipping"' in broker.lines(SERVED)[0]
        assert [message.value() for message in Clients(broker).read("receipts")] == [b"in sales"]
        assert Api(broker).get("topic", name="receipts")["stream"] == "sales"


def test_the_console_shows_a_mapped_stream_only_to_users_who_may_read_it(tmp_path):
    topics = tmp_path / "topics.toml"
    topics.write_text('default_stream = "kafka"\n[topics.till]\nstream = "sales"\ntopic = "receipts"\n')
    with iggy_server("any", tmp_path) as iggy:
        root = fill(iggy)
        root.create("reader", root.rights_on("receipts", (0, 0, 1, 0), "sales"))
        root.create("admin", permissions(everywhere=True))

        with gateway(iggy.iggy_address, TOPIC_MAP_PATH=topics, SASL_ENABLED="true", **LOGIN, **HTTP) as broker:
            assert 'mapped_streams="sales" other_streams_count=1 other_streams="shipping"' in broker.lines(SERVED)[0]
            for user, place in ("admin", ("sales", "receipts")), ("reader", (None, None)):
                api = Api(broker, f"{user}:{PASSWORD}")
                topic = api.get("topic", name="till")
                assert (topic["stream"], topic["iggy_topic"]) == place
                assert [row["stream"] for row in api.items("topics", search="till")] == [place[0]]

            status, refusal = Api(broker, f"admin:{PASSWORD}").ask("topic", name="receipts")
            assert status == 404 and "sales" not in repr(refusal)
            assert 'other_stream="sales" kafka_name="till"' in broker.wait_for_line("has given another name")


def test_a_gateway_that_may_not_list_streams_says_so_instead_of_counting_none(tmp_path):
    with iggy_server("0.11", tmp_path) as iggy:
        root = fill(iggy)
        own = struct.pack("<I", 1) + b"\1" * 6 + b"\0\0"  # all permissions on the first stream, kafka
        root.create("narrow", MANAGE_TOPICS[:-1] + b"\1" + own)

        with gateway(iggy.iggy_address, IGGY_USERNAME="narrow", IGGY_PASSWORD=PASSWORD, CLUSTER_ID="one") as broker:
            (start,) = broker.lines(SERVED)
            assert "lacks read_streams" in start and "other_streams_count" not in start
            assert error(ask(broker, "receipts")) == UNKNOWN_TOPIC


@pytest.mark.parametrize("kind", [KINDS[0], APACHE[0]])
def test_the_quick_start_reads_the_messages_of_two_streams(kind, tmp_path, tmp_path_factory):
    page, heading = "docs/BRIDGE.md", "Your existing topics"
    (serve,), (consume,) = commands_under(page, heading), quoted_under(page, heading, "iggy-gateway-kafka")
    serve = serve.replace("PASSWORD=iggy", f"PASSWORD={ROOT_PASSWORD}")

    reader = Reader(tmp_path)
    (tmp_path / "existing.toml").write_text(recipe("existing.toml", page)[0])
    with iggy_server(kind, tmp_path_factory.mktemp("iggy")) as iggy, contextlib.ExitStack() as stack:
        stack.callback(reader.end)
        fill(iggy)
        reader.ports["8090"] = iggy.iggy_address.rpartition(":")[2]

        for option, streams in (None, EXISTING), ("--iggy-stream sales", ["sales"]):
            reader.do(serve.replace("--topic-map-path existing.toml", option) if option else serve)
            for stream in streams:
                printed = reader.do(f"{consume.replace('receipts', EXISTING[stream])} --max-messages 1")
                assert printed.startswith(f"in {stream}\n")
            reader.interrupt()
