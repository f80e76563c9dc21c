"""Answers of a single Iggy node that prove no end: missing sections, counters of a replay, and the counters (0, 0)."""

import pytest

from tests.support.asks import EARLIEST, LATEST, connect, offset_at, write
from tests.support.fetch_rules import spans
from tests.support.fetchers import Fetcher
from tests.support.kwire import batch, fetch, list_offset, mktopic, perr, produce
from tests.support.wait import wait_until

NODES = ["node", pytest.param("apache", marks=[pytest.mark.apache, pytest.mark.protocol_0_12])]
OUT_OF_RANGE, NOT_LEADER = 1, 6
BATCH_BYTES_MAX = 1 << 16  # the bridge joins small batches (D2-44)


def write_each(conn, partitions, value):
    answer = produce(conn, [("t", p, batch([(None, value)])) for p in partitions], timeout=30000)
    assert not any(part["err"] for part in answer["topics"][0]["parts"]), answer


def check_one_fetch_serves_all(conn, count):
    """Fetcher checks that each partition shows its record, or that the response is full."""
    parts = Fetcher(conn, "t", dict.fromkeys(range(count), 0), BATCH_BYTES_MAX).fetch([1] * count)
    assert [(part["err"], bool(part["rec"])) for part in parts] == [(0, True)] * count


@pytest.mark.parametrize("kind", NODES)
def test_a_fetch_has_the_records_of_more_partitions_than_iggy_reads_at_once(deploy, tmp_path, kind):
    """D2-47, D2-48. The reading gateway last saw all partitions empty."""
    count = 150
    writer, reader = deploy(kind, tmp_path, gateways=2).brokers
    with connect(writer) as writes, connect(reader) as reads:
        assert mktopic(writes, "t", count) == 0
        fetcher = Fetcher(reads, "t", dict.fromkeys(range(count), 0))
        wait_until(lambda: not any(part["err"] for part in fetcher.fetch()), "the new topic is served")

        write_each(writes, range(count), b"order")
        check_one_fetch_serves_all(reads, count)


@pytest.mark.parametrize("kind", NODES)
def test_a_large_backlog_displaces_no_partition_from_a_small_response(deploy, tmp_path, kind):
    """D2-47. Iggy gives the single records a share of 344 bytes, and sends the first of them alone."""
    count = 8
    with connect(deploy(kind, tmp_path).gateway) as conn:
        assert mktopic(conn, "t", count) == 0
        write_each(conn, range(count - 1), bytes(2000))
        write(conn, "t", [b"order"] * 5000, count - 1)
        check_one_fetch_serves_all(conn, count)


@pytest.mark.parametrize("kind", NODES)
def test_start_and_end_are_1_after_the_only_record_has_expired(deploy, tmp_path, kind):
    """D3-8. Iggy deletes only full segments."""
    is_real = kind == "apache"
    bridge = deploy(kind, tmp_path, server_settings={"cleaner": "200 ms"} if is_real else None)
    settings = {"segment.bytes": "1048576", "retention.ms": "1000", "max.message.bytes": "2000000"} if is_real else {}
    with connect(bridge.gateway) as conn:
        assert mktopic(conn, "t", 1, settings) == 0
        write(conn, "t", [bytes(1_200_000) if is_real else b"order"])
        if not is_real:
            bridge.cluster.expire("t")
        wait_until(lambda: list_offset(conn, "t", 0, EARLIEST)["off"] == 1, "the expiry")

    bridge.gateway.stop()
    with connect(bridge.gateway.start()) as conn:
        assert offset_at(conn, "t", LATEST) == 1
        assert perr(fetch(conn, [("t", 0, 1)], wait=0))["err"] == 0
        assert perr(fetch(conn, [("t", 0, 0)], wait=0))["err"] == OUT_OF_RANGE
        assert write(conn, "t", [b"next"]) == 1


def test_a_partition_that_does_not_answer_holds_back_no_other(deploy, tmp_path):
    """D2-29. Iggy answers a read of both only at its deadline of 10 s, which the client does not wait for."""
    bridge = deploy("node", tmp_path)
    with connect(bridge.gateway) as conn:
        assert mktopic(conn, "t", 2) == 0
        write_each(conn, range(2), b"order")
        bridge.cluster.stall("t", 0)

        def served():
            parts = fetch(conn, [("t", 0, 0), ("t", 1, 0)], t=9)["topics"][0]["parts"]
            return [(part["err"], spans(part["rec"] or b"")) for part in parts]

        assert served() == [(NOT_LEADER, []), (0, [(0, 1)])]
        bridge.cluster.stall("t", 0, on=False)
        wait_until(lambda: served() == [(0, [(0, 1)])] * 2, "both partitions are served")


def test_a_partition_that_does_not_answer_hides_no_record_from_a_waiting_fetch(deploy, tmp_path):
    """D2-29. The hanging read would hold Iggy's response for 35 s, and the reading gateway knows neither write."""
    bridge = deploy("node", tmp_path, gateways=2)
    with connect(bridge.brokers[0]) as writes, connect(bridge.brokers[1]) as reads:
        assert mktopic(writes, "t", 2) == 0
        wanted = [("t", 0, 0), ("t", 1, 0)]

        def parts(wait_ms):
            return fetch(reads, wanted, wait=wait_ms)["topics"][0]["parts"]

        wait_until(lambda: not any(part["err"] for part in parts(100)), "a wait at Iggy")
        bridge.cluster.stall("t", 0)
        for partition in range(2):
            write(writes, "t", [b"order"], partition)
        wait_until(lambda: parts(500)[1]["rec"], "the record of the other partition", 20)


def test_a_gateway_that_starts_during_a_replay_shows_no_lower_end(deploy, tmp_path):
    """D2-64. Its metadata are from the replay, and the response has room for only one partition."""
    count, end, low_end = 3, 6, 2
    bridge = deploy("node", tmp_path)
    with connect(bridge.gateway) as conn:
        assert mktopic(conn, "t", count) == 0
        for _ in range(end):
            write_each(conn, range(count), bytes(1000))

    bridge.gateway.stop()
    with bridge.cluster.restart():
        bridge.cluster.replay("t", end=low_end)

    with connect(bridge.gateway.start()) as conn:

        def watermarks():
            parts = fetch(conn, [("t", p, 0) for p in range(count)], max=1000)["topics"][0]["parts"]
            return {part["hw"] for part in parts if not part["err"]}

        assert watermarks() == set()
        bridge.cluster.end_replay("t")
        assert wait_until(watermarks, "the partitions are served") == {end}
