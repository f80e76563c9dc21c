"""A passing refusal of Iggy reaches Kafka clients as an error that they retry (F-4, F-5, and "Errors" in IGGY.md)."""

import concurrent.futures
import contextlib
import itertools
import socket
import struct
import time
from collections.abc import Iterator

import pytest

from tests.bridge.load import create
from tests.support import clients
from tests.support.application import read_log
from tests.support.asks import commit, commits, connect, try_commit, write
from tests.support.bridge import GENERATIONS, Bridge
from tests.support.deployment import deployment
from tests.support.faults import BY_CODE, REGISTER, _reply
from tests.support.kwire import Conn, batch, fetch, list_offset, mktopic, perr, produce
from tests.support.records import Record
from tests.support.relay import Relay, _frames
from tests.support.server import page, ready
from tests.support.wait import wait_until

pytestmark = [pytest.mark.build("asan"), pytest.mark.spread]

# The operation of a request, and its command if the operation does not name one.
LOGIN = {(REGISTER, 0), (BY_CODE, 15)}
SEND = {(160, 0)}
READ = {(BY_CODE, 100), (BY_CODE, 106), (BY_CODE, 109)}
CREATE_GROUP = {(139, 0)}

INVALID_CREDENTIALS, REQUEST_TOO_OLD, CANNOT_READ_MESSAGE, INVALID_BATCH_CHECKSUM, UNLISTED = 42, 85, 4011, 4039, 99999
NO_LEADER, NOT_LEADER, TIMED_OUT, LOADING, NOT_COORDINATOR, STORAGE_ERROR = 5, 6, 7, 14, 16, 56
UNKNOWN_SERVER_ERROR = -1
METADATA_FRESH_SECONDS = 0.1  # after that, Metadata needs a lookup

VALUES = [b"%02d" % number * 50_000 for number in range(12)]  # several batches, with each client that cuts them
RECORDS = [Record(0, b"k", value) for value in VALUES]

# These give up within the 2 s until the gateway's next login, or need the list of all topics to connect (D4-7).
IMPATIENT = ("sarama", "segmentio", "kafkajs", "platformatic", "confluent-kafka-javascript")


class Refusing(Relay):
    """Answers some requests with an error of Iggy, and does not forward them."""

    def __init__(self, address: str) -> None:
        self.refuse(set(), 0)
        super().__init__([address], _frames, self._filter)

    def refuse(self, kinds: set[tuple[int, int]], code: int, count: int = 1_000_000) -> None:
        self.kinds, self.code, self.left = kinds, code, count

    def _filter(self, source: socket.socket) -> Iterator[bytes]:
        for frame in _frames(source):
            command = struct.unpack_from("<I", frame, 196)[0] if frame[176] == BY_CODE else 0
            if self.left > 0 and (frame[176], command) in self.kinds:
                self.left -= 1
                source.sendall(_reply(frame, struct.unpack_from("<Q", frame, 168)[0], self.code))
            else:
                yield frame


def refusing(generation: str) -> Bridge:
    return deployment(generation, between=Refusing, HTTP_ADDR="127.0.0.1:0")


def topic_error(conn: Conn, topic: str) -> int:
    return conn.rq("Metadata", 12, {"topics": [{"name": topic}]})["topics"][0]["err"]


@contextlib.contextmanager
def password_refused(bridge: Bridge) -> Iterator[None]:
    """The gateway loses its sessions, and gets no new one."""
    bridge.proxy.refuse(LOGIN, INVALID_CREDENTIALS)
    bridge.proxy.cut(silent=False)
    bridge.proxy.mend()
    with connect(bridge) as conn:
        wait_until(lambda: topic_error(conn, "new") and "refused" in ready(bridge.gateway.http_address)[1])

    yield
    bridge.proxy.left = 0


# ---- single requests ----


@pytest.mark.parametrize("generation", GENERATIONS)
def test_a_refused_write_gets_a_retriable_error(generation):
    with refusing(generation) as bridge, connect(bridge) as conn:
        create(bridge.bootstrap, "t", 1)

        for code, expected in (REQUEST_TOO_OLD, TIMED_OUT), (INVALID_BATCH_CHECKSUM, NOT_LEADER):
            bridge.proxy.refuse(SEND, code, 1)
            assert perr(produce(conn, [("t", 0, batch())]))["err"] == expected

        bridge.gateway.wait_for_line("InvalidBatchChecksum")
        assert write(conn, "t", [b"v"]) == 0


def test_a_first_commit_gets_a_retriable_error_if_its_group_is_not_created():
    with refusing("0.12") as bridge, connect(bridge) as conn:
        create(bridge.bootstrap, "t", 1)
        wait_until(lambda: try_commit(conn, "other", "t", 0)["err"] == 0)

        for code, expected in (REQUEST_TOO_OLD, LOADING), (UNLISTED, NOT_COORDINATOR):
            bridge.proxy.refuse(CREATE_GROUP, code, 1)
            assert try_commit(conn, "g", "t", 1)["err"] == expected

        commit(conn, "g", "t", 2)
        assert commits(conn, "g") == {("t", 0): 2}


def test_a_fetch_of_a_corrupt_batch_gets_a_storage_error():
    with refusing("0.12") as bridge, connect(bridge) as conn:
        create(bridge.bootstrap, "t", 1)
        write(conn, "t", [b"v"])
        bridge.gateway.stop()  # it has the record in memory
        bridge.gateway.start()
        bridge.proxy.refuse(READ, CANNOT_READ_MESSAGE)

        with connect(bridge) as reader:
            errors = [perr(fetch(reader, [("t", 0, 0)], version, wait=10))["err"] for version in (5, 6)]
        assert errors == [STORAGE_ERROR] * 2


@pytest.mark.parametrize("generation", GENERATIONS)
def test_a_refused_password_is_an_outage_for_clients(generation):
    with refusing(generation) as bridge, connect(bridge) as conn:
        create(bridge.bootstrap, "t", 1)
        wait_until(lambda: try_commit(conn, "g", "t", 0)["err"] == 0)
        wait_until(lambda: topic_error(conn, "t") == 0)

        with password_refused(bridge):
            assert perr(produce(conn, [("t", 0, batch())]))["err"] == NOT_LEADER
            assert perr(fetch(conn, [("new", 0, 0)], wait=10))["err"] == NOT_LEADER
            assert list_offset(conn, "new", 0, -1)["err"] == NOT_LEADER
            assert topic_error(conn, "new") == NO_LEADER
            assert try_commit(conn, "g", "t", 1)["err"] == LOADING
            assert conn.rq("OffsetFetch", 7, {"group": "g", "topics": None})["err"] == LOADING
            assert mktopic(conn, "new") == UNKNOWN_SERVER_ERROR

            time.sleep(METADATA_FRESH_SECONDS)
            assert topic_error(conn, "t") == 0

        wait_until(lambda: try_commit(conn, "g", "t", 2)["err"] == 0)
        assert not bridge.gateway.lines("for good")


# ---- stock producers ----


def libraries(in_all: tuple[str, ...], left_out: tuple[str, ...]) -> list[object]:
    later = [pytest.mark.release, pytest.mark.needs("node_confluent")]
    return [
        pytest.param(name, marks=[] if name in in_all else later) for name in clients.DRIVERS if not name.startswith(left_out)
    ]


def errors_count(bridge: Bridge) -> float:
    lines = page(bridge.gateway.http_address, "/metrics")[1].splitlines()
    return sum(float(line.split()[-1]) for line in lines if "response_errors_total{" in line)


def check_stored(bridge: Bridge, topic: str, is_idempotent: bool) -> None:
    """Without idempotence, a batch in flight can pass one that is retried, as on Kafka."""
    values = [value for _, value in read_log(bridge.bootstrap, topic, 0, len(VALUES))]
    numbers = [VALUES.index(value) for value in values]
    assert (numbers if is_idempotent else sorted(numbers)) == list(range(len(VALUES)))


# rskafka does not retry REQUEST_TIMED_OUT.
@pytest.mark.parametrize("library", libraries(("aiokafka", "kafkajs"), left_out=("rust-rskafka",)))
def test_a_producer_continues_after_a_refused_write(library, tmp_path):
    with refusing("0.12") as bridge, contextlib.closing(clients.start(library, bridge.bootstrap, tmp_path)) as driver:
        for code, is_idempotent in itertools.product((REQUEST_TOO_OLD, INVALID_BATCH_CHECKSUM), {False, "idempotent" in driver.can}):
            topic = f"t-{code}-{is_idempotent}"
            create(bridge.bootstrap, topic, 1)
            bridge.proxy.refuse(SEND, code, 1)

            driver.produce(topic, RECORDS, idempotent=is_idempotent)
            assert bridge.proxy.left == 0
            check_stored(bridge, topic, is_idempotent)


# Debian's librdkafka depends on the code in Metadata (D4-18).
@pytest.mark.parametrize("library", libraries(("franz-go", "librdkafka-debian"), left_out=IMPATIENT))
def test_a_producer_outlasts_a_refused_password(library, tmp_path):
    with (
        refusing("0.12") as bridge,
        concurrent.futures.ThreadPoolExecutor(1) as pool,
        contextlib.closing(clients.start(library, bridge.bootstrap, tmp_path)) as driver,
    ):
        is_idempotent = "idempotent" in driver.can
        create(bridge.bootstrap, "t", 1)

        with password_refused(bridge):
            before = errors_count(bridge)
            produced = pool.submit(driver.produce, "t", RECORDS, idempotent=is_idempotent)
            wait_until(lambda: produced.done() or errors_count(bridge) > before)

        produced.result()
        check_stored(bridge, "t", is_idempotent)
