"""What consumers cost the Iggy server, in bytes and requests that a proxy counts."""

import contextlib
import time

import pytest

from tests.bridge.kinds import APACHE, ONE_NODE
from tests.support.asks import write
from tests.support.bridge import gateway
from tests.support.deployment import deployment
from tests.support.faults import Faults
from tests.support.kwire import Conn, batch, batches, fetch_body, mktopic, perr, pparts, produce
from tests.support.permissions import Root
from tests.support.wait import wait_until
from tests.support.wire import to_partition

pytestmark = pytest.mark.build("asan")

MIB = 1 << 20
LONG_WAIT_MS = 60_000
ATTEMPTS = 5


@pytest.fixture(scope="module", name="bridge", params=ONE_NODE)
def start_bridge(request):
    with deployment(request.param, between=Faults, THREADS=2) as bridge:
        bridge.kind = request.param
        yield bridge


@pytest.fixture(name="connect")
def connections(bridge):
    with contextlib.ExitStack() as stack:
        yield lambda: stack.enter_context(contextlib.closing(Conn(bridge.bootstrap, timeout=50)))


@pytest.fixture(name="other_gateway")
def connection_to_another_gateway(bridge):
    with gateway(bridge.server.iggy_address, **bridge.settings) as other, Conn(other.bootstrap, timeout=50) as conn:
        yield conn


def assert_at_most(limit, measure, what):
    """A busy machine can delay a consumer until the gateway must read a page again. So one attempt within
    the limit is enough. A gateway that shares nothing has none."""
    found = []
    for _ in range(ATTEMPTS):
        found.append(round(measure(), 2))
        if found[-1] <= limit:
            print(f"{what}: {found}")
            return
    pytest.fail(f"{what}: {found}, and the limit is {limit}")


def ask(conn, topics, offset, wait_ms):
    parts = [(topic, 0, offset, {"max": MIB}) for topic in topics]
    conn.send("Fetch", 11, fetch_body(11, parts, wait=wait_ms, max=50 * MIB))


def values_in(answer):
    assert answer["err"] == 0, answer
    return [record.val for one in batches(answer["rec"]) for record in one["recs"]]


def read(conn, topic, offset, count):
    """The values of so many records."""
    values = []
    while len(values) < count:
        ask(conn, [topic], offset + len(values), LONG_WAIT_MS)
        values += values_in(perr(conn.recv()))
    return values


def bytes_for(bridge, action, *arguments):
    before = bridge.proxy.reply_bytes
    action(*arguments)
    return bridge.proxy.reply_bytes - before


# ---- bytes ----


def test_iggy_sends_the_newest_records_once_for_50_groups(bridge, connect, other_gateway):
    """A second gateway writes, because the first would not read its own writes."""
    writer, groups = other_gateway, [connect() for _ in range(50)]
    values = [bytes([n]) * 10_000 for n in range(10)]
    assert mktopic(writer, "newest") == 0
    end = 0

    def follow(conns, batches_count):
        nonlocal end
        for _ in range(batches_count):
            for conn in conns:
                ask(conn, ["newest"], end, LONG_WAIT_MS)
            assert write(writer, "newest", values) == end

            for conn, got in [(conn, values_in(perr(conn.recv()))) for conn in conns]:
                assert got + read(conn, "newest", end + len(got), len(values) - len(got)) == values
            end += len(values)

    follow(groups, 1)
    for_one = min(bytes_for(bridge, follow, groups[:1], 5) for _ in range(2))
    assert_at_most(1.5, lambda: bytes_for(bridge, follow, groups, 5) / for_one, "bytes for 50 groups to one")


def test_iggy_sends_a_megabyte_once_for_groups_that_read_it_in_turn(bridge, connect):
    writer, values = connect(), [b"%1000d" % number for number in range(1000)]
    topics = (f"in-turn-{number}" for number in range(ATTEMPTS))

    def read_all(topic, groups_count):
        for _ in range(groups_count):
            assert read(connect(), topic, 0, len(values)) == values

    def measure():
        topic = next(topics)
        assert mktopic(writer, topic) == 0
        for start in range(0, len(values), 100):
            write(writer, topic, values[start : start + 100])

        for_one = bytes_for(bridge, read_all, topic, 1)
        return 1 + bytes_for(bridge, read_all, topic, 9) / for_one

    assert_at_most(1.5, measure, "bytes for 10 groups to one")


def test_large_records_after_many_small_ones_are_not_read_again_and_again(bridge, connect):
    """Our server limits the bytes of a reply, so only Apache's shows a poll for too many messages."""
    conn, large = connect(), [b"L" * 300_000]
    count = 100 if bridge.kind == "apache" else 40
    assert mktopic(conn, "mixed") == 0
    small = batch([(None, b"s" * 100)] * 1000)
    for _ in range(50):
        assert perr(produce(conn, [("mixed", 0, small)], timeout=30_000))["err"] == 0
    for _ in range(count):
        write(conn, "mixed", large)

    before = bridge.proxy.reply_bytes
    assert read(conn, "mixed", 50_000, count) == large * count
    ratio = (bridge.proxy.reply_bytes - before) / (count * len(large[0]))
    print(f"bytes from Iggy to bytes delivered: {ratio:.2f}")
    assert ratio <= 2


# ---- requests ----


def idle(conns, topics, wait_ms):
    for conn in conns:
        ask(conn, topics, 0, wait_ms)
    for conn in conns:
        assert {(part["err"], part["rec"]) for part in pparts(conn.recv()).values()} == {(0, b"")}


def requests_a_second(bridge, conns, topics):
    """A slow machine makes the time longer, and so the figure smaller. The time is at least a second, so
    it includes requests that are made once a second."""
    began, before = time.monotonic(), bridge.proxy.commands.total()
    for _ in range(2):
        idle(conns, topics, 500)
    return (bridge.proxy.commands.total() - before) / (time.monotonic() - began)


def assert_all_get_a_new_record(bridge, conns, topics):
    """The record does not pass the gateway. Only the record ends the wait before its time."""
    for conn in conns:
        ask(conn, topics, 0, LONG_WAIT_MS)
    if bridge.kind == "apache":
        iggy = Root(bridge.server.iggy_address).client
        iggy.send_messages("kafka", topics[-1], to_partition(0), [(1, time.time_ns() // 1000, b"new", b"")])
    else:
        write(Conn(bridge.server.bootstrap, timeout=60), topics[-1], [b"new"])

    for conn in conns:
        found = {topic: values_in(part) for (topic, _), part in pparts(conn.recv()).items() if part["rec"]}
        assert found == {topics[-1]: [b"new"]}


def create(conn, topics):
    wanted = [{"name": topic, "n": 1, "rf": -1} for topic in topics]
    answer = conn.rq("CreateTopics", 5, {"topics": wanted, "timeout": 120_000}, t=150)
    assert {topic["err"] for topic in answer["topics"]} == {0}, answer

    def are_ready():
        ask(conn, topics, 0, 0)
        return not any(part["err"] for part in pparts(conn.recv()).values())

    wait_until(are_ready)


def test_many_idle_consumers_of_a_topic_share_their_requests(bridge, connect):
    conns, topics = [connect() for _ in range(500)], ["idle"]
    create(conns[0], topics)
    idle(conns, topics, 100)

    assert_at_most(50, lambda: requests_a_second(bridge, conns, topics), "requests a second")
    assert_all_get_a_new_record(bridge, conns, topics)


@pytest.mark.parametrize("bridge", ["0.11", APACHE[0]], indirect=True)  # test_idle.py has 0.12
def test_an_idle_consumer_of_many_topics_needs_few_requests(bridge, connect):
    count = 500 if bridge.kind == "apache" else 100
    conns, topics = [connect()], [f"idle-{number}" for number in range(count)]
    create(conns[0], topics)
    idle(conns, topics, 100)

    assert_at_most(100, lambda: requests_a_second(bridge, conns, topics), "requests a second")
    assert_all_get_a_new_record(bridge, conns, topics)
