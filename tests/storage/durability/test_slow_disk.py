"""A disk whose syncs do not return delays only the requests that need a sync."""


import pytest

from tests.storage.durability.load import PATIENCE_S
from tests.support.deployment import deployment
from tests.support.kwire import Conn, batch, fetch, mktopic, pparts, produce
from tests.support.preload import compile_library
from tests.support.server import ready
from tests.support.wait import wait_until
from tests.support.wire import Session, Topic, refusal

THREADS = 16  # for records, and as many for syncs, when THREADS=1
SYNCED, REQUESTS = 4 * THREADS, 5
VALUE = b"v" * 1_500_000  # an event loop reads at most 1 MiB at once, so a thread of the work pool reads this


@pytest.fixture
def held(tmp_path, monkeypatch):
    """While this file exists, syncs do not return. It has a byte for each of them."""
    library, path = compile_library("support/held_syncs", tmp_path), tmp_path / "held"
    monkeypatch.setenv("LD_PRELOAD", library)  # for the server, which is the only program that this test starts
    monkeypatch.setenv("HELD_SYNCS", str(path))
    yield path
    path.unlink(missing_ok=True)


def answered(answer):
    assert isinstance(answer, dict), answer
    return answer


def write_and_read(conn, partition):
    """A record with acks=1, and a Fetch of partition 0, whose record the first call makes durable."""
    (part,) = pparts(answered(produce(conn, [("plain", partition, batch([(None, VALUE)]))], acks=1))).values()
    assert (part["err"], part["base"]) == (0, 0)
    (part,) = pparts(answered(fetch(conn, [("plain", 0, 0)]))).values()
    assert len(part["rec"]) > len(VALUE)


def test_slow_syncs_and_catalog_changes_delay_no_other_producer_or_consumer(held, tmp_path):
    with deployment("embedded", tmp_path, THREADS=1) as server:
        conn = Conn(server.bootstrap, timeout=PATIENCE_S)
        mktopic(conn, "plain", 2, cfg={"max.message.bytes": "2000000"})
        mktopic(conn, "synced", SYNCED)
        write_and_read(conn, 0)

        held.touch()
        waiting = [Conn(server.bootstrap, timeout=PATIENCE_S) for _ in range(2 * SYNCED)]
        for _ in range(REQUESTS):  # the first sync of a partition blocks its next batches
            for number, other in enumerate(waiting[:SYNCED]):
                part = {"p": number, "rec": batch([(None, b"synced")])}
                other.send("Produce", 7, {"acks": -1, "timeout": 20000, "topics": [{"name": "synced", "parts": [part]}]})
        for other in waiting[SYNCED:]:
            setting = {"name": "retention.ms", "value": "100000000"}
            other.send("AlterConfigs", 0, {"res": [{"type": 2, "name": "synced", "configs": [setting]}]})
        wait_until(lambda: held.stat().st_size >= THREADS, "fewer syncs than threads began", PATIENCE_S)

        write_and_read(conn, 1)

        held.unlink()
        for other in waiting:
            while other.pend:
                answered(other.recv())


def test_a_server_that_shuts_down_is_not_ready(held, tmp_path):
    with deployment("embedded", tmp_path, HTTP_ADDR="127.0.0.1:0") as server:
        address = server.http_address
        conn = Conn(server.bootstrap, timeout=PATIENCE_S)
        mktopic(conn, "synced")
        held.touch()
        part = {"p": 0, "rec": batch([(None, b"synced")])}
        conn.send("Produce", 7, {"acks": -1, "timeout": 20000, "topics": [{"name": "synced", "parts": [part]}]})
        wait_until(lambda: held.stat().st_size >= 1, "no sync began", PATIENCE_S)
        server.process.terminate()
        wait_until(lambda: ready(address) == (503, "not ready: the server is shutting down"), "it is still ready", PATIENCE_S, pause=0.005)
        held.unlink()
        assert server.process.wait(PATIENCE_S) == 0


def test_a_retry_is_refused_and_polls_show_its_first_attempt_only_after_the_sync(held, tmp_path):
    """After the refusal, a gateway looks for the batch, which polls show only after its sync (L-45)."""
    with deployment("embedded", tmp_path, iggy=True) as server:
        first, second = Topic(Session(server.iggy_address)), Topic(Session(server.iggy_address))
        first.create(1, [(b"durability", 2, b"persisted")])
        assert first.send(0, sequence=0) == 0

        (segment,) = tmp_path.glob("**/0/*.log")
        held.touch()
        try:
            first.begin_send(0, sequence=1, count=2)
            wait_until(lambda: segment.read_bytes().count(b"IGKB") == 2, "the first attempt")

            retry = second.begin_send(0, sequence=1)
            second.begin_send(0, sequence=3)
            wait_until(lambda: segment.read_bytes().count(b"IGKB") == 3, "the batch behind the retry")
            assert second.poll(0) == [0]
            assert retry not in second.session.replies
        finally:
            held.unlink()
        assert refusal(second.session.end, retry) == 92
        assert second.poll(0)[:3] == [0, 1, 2]
