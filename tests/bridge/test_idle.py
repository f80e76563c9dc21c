"""What a gateway asks its Iggy server for while nothing happens there, and that it misses nothing."""

import contextlib
import functools
import select
import time

import pytest

from tests.bridge.kinds import APACHE
from tests.bridge.quiet import BEYOND_WAITS, create, fetch_topics
from tests.support.asks import write
from tests.support.bridge import gateway
from tests.support.deployment import deployment
from tests.support.faults import Faults
from tests.support.kwire import Conn, batch, fetch_body, mktopic, perr, produce
from tests.support.wait import wait_until

pytestmark = pytest.mark.build("asan")

PING, CHANGES, FETCH, TOPIC, TOPICS = 1, 17, 109, 300, 301  # src/iggy/commands.def
CONSUMERS, EACH = 20, 12  # topics of a consumer
NAMES = [f"topic-{number}" for number in range(CONSUMERS * EACH)]


def fetch_all(consumers, wait_ms):
    """One Fetch of each consumer at the same time: the records that came, by topic."""
    for number, consumer in enumerate(consumers):
        names = NAMES[number * EACH : (number + 1) * EACH]
        topics = [{"name": name, "parts": [{"p": 0, "off": 0, "max": 1 << 20}]} for name in names]
        consumer.send("Fetch", 11, {"replica": -1, "wait": wait_ms, "min": 1, "max": 1 << 24, "iso": 0, "topics": topics, "forget": [], "rack": ""})
    answers = [consumer.recv(60) for consumer in consumers]
    assert all(isinstance(answer, dict) for answer in answers), answers
    partitions = [(topic["name"], topic["parts"][0]) for answer in answers for topic in answer["topics"]]
    assert {partition["err"] for _, partition in partitions} <= {0}
    return {name: partition["rec"] for name, partition in partitions if partition["rec"]}


def test_consumers_without_records_cost_the_server_only_heartbeats():
    with deployment("0.12", between=Faults) as bridge:
        create(Conn(bridge.bootstrap), NAMES)
        consumers = [Conn(bridge.bootstrap) for _ in range(CONSUMERS)]
        quiet = 0  # rounds in a row that the server has not noticed
        for _ in range(300):
            before = bridge.proxy.commands.copy()
            assert fetch_all(consumers, 100) == {}
            asked = bridge.proxy.commands - before
            quiet = quiet + 1 if set(asked) <= {PING} else 0
            if quiet == 10:
                break
        assert quiet == 10, asked

        produce(Conn(bridge.server.bootstrap), [(NAMES[7], 0, batch([(b"k", b"v")]))])
        while not (found := fetch_all(consumers, 5000)):
            pass
        assert list(found) == [NAMES[7]]


@pytest.mark.parametrize("kind", ["0.11", APACHE[0]])
@pytest.mark.protocol_0_11
def test_one_listing_serves_the_consumers_of_all_loops(kind):
    """D2-95. No loop has enough topics for a listing of its own. A slow machine makes the counts smaller."""
    names, listings = NAMES[:24], 10
    with deployment(kind, between=Faults, THREADS=8) as bridge, contextlib.ExitStack() as stack:
        writer, *consumers = (stack.enter_context(contextlib.closing(Conn(bridge.bootstrap))) for _ in range(1 + len(names)))
        create(writer, names)
        commands = bridge.proxy.commands

        def fetch(name, consumer):
            consumer.send("Fetch", 11, fetch_body(11, [(name, 0, 0)], wait=60_000))

        def has_record(name, consumer):
            """A Fetch that has expired is sent again."""
            if not select.select([consumer.s], [], [], 0)[0]:
                return False
            if perr(consumer.recv(60))["rec"]:
                return True
            fetch(name, consumer)
            return False

        def has_listed(count):
            assert not any(map(has_record, names, consumers))
            return commands[TOPICS] >= count

        for name, consumer in zip(names, consumers, strict=True):
            fetch(name, consumer)

        def is_cheap():
            began, before = time.monotonic(), commands.copy()
            wait_until(lambda: has_listed(before[TOPICS] + listings), "listings")
            asked, ticks = commands - before, (time.monotonic() - began) * 10
            return asked[TOPICS] <= ticks + 2 and asked[TOPIC] < len(names)

        wait_until(is_cheap, "one listing in each tick")

        other = stack.enter_context(gateway(bridge.server.iggy_address, **bridge.settings))
        with contextlib.closing(Conn(other.bootstrap)) as conn:
            for name, consumer in zip(names, consumers, strict=True):
                write(conn, name, [b"v"])
                wait_until(functools.partial(has_record, name, consumer), f"the record of {name}")


@pytest.mark.parametrize("threads", [1, 2])
def test_quiet_topics_beyond_the_waits_cost_no_request_of_their_own(threads):
    """D2-97 with one loop, whose sessions are full. D2-98 with two, which would have room."""
    with deployment("0.12", between=Faults, THREADS=threads) as bridge, contextlib.ExitStack() as stack:
        conns = [stack.enter_context(contextlib.closing(Conn(bridge.bootstrap))) for _ in range(threads)]
        shares = [BEYOND_WAITS[number::threads] for number in range(threads)]
        create(conns[0], BEYOND_WAITS)
        commands = bridge.proxy.commands

        def fetch():
            return set().union(*(fetch_topics(conn, share) for conn, share in zip(conns, shares, strict=True)))

        def is_cheap():
            before = commands.copy()
            assert not any(fetch() for _ in range(3))
            asked = commands - before
            return asked[TOPICS] > 0 and asked[FETCH] + asked[TOPIC] < 10

        wait_until(is_cheap, "three Fetches that cost only listings")

        with contextlib.closing(Conn(bridge.server.bootstrap)) as other:
            for name in BEYOND_WAITS[0], BEYOND_WAITS[-1]:
                write(other, name, [b"v"])
        wait_until(lambda: fetch() == {BEYOND_WAITS[0], BEYOND_WAITS[-1]}, "both records")


def listed(conn):
    return {topic["name"] for topic in conn.rq("Metadata", 9, {"topics": None, "auto": False, "cops": False, "tops": False}, t=60)["topics"]}


def test_topics_are_listed_again_only_after_a_change():
    with deployment("0.12", between=Faults) as bridge:
        conn, other = Conn(bridge.bootstrap), Conn(bridge.server.bootstrap)
        mktopic(conn, "first")
        commands = bridge.proxy.commands

        def until_asked(times):
            """Lists topics until the server was asked for changes so many times more; the last list."""
            until = commands[CHANGES] + times
            while True:
                names = listed(conn)
                if commands[CHANGES] >= until:
                    return names

        assert until_asked(4) == {"first"}
        before = commands[TOPIC] + commands[TOPICS]
        assert until_asked(5) == {"first"}
        assert commands[TOPIC] + commands[TOPICS] == before
        mktopic(other, "second")  # on the server itself: the gateway is not told
        assert "second" in until_asked(1)
