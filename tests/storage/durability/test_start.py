"""A start does not depend on the size of the log: after a kill -9 the server reads only the end of each partition."""

import re
from pathlib import Path

import pytest

from tests.storage.durability.load import PATIENCE_S, create, fetch
from tests.support.deployment import deployment
from tests.support.kwire import Conn, batch, perr, produce
from tests.support.server import crash
from tests.support.wait import wait_until

MIB = 1 << 20
LOG_BYTES = 256 * MIB
VALUE_BYTES = 1_000_000
TAIL_BYTES = 18 * MIB  # of a partition: the index is written every 16 MiB (src/store/partition.c)
REST_BYTES = 4 * MIB  # program, libraries and catalog
SAVE_BYTES = 64 * MIB  # PRODUCERS_SYNCED_BYTES of src/backend/embedded/producers.h
IN_FLIGHT = 8


def fill(bootstrap, topic, partitions):
    """acks=1, about 1 MB a batch, several requests in flight. Returns partition -> end offset."""
    data = batch([(None, b"x" * VALUE_BYTES)])
    conn = Conn(bootstrap, timeout=PATIENCE_S)
    ends = [0] * partitions

    def note():
        part = conn.recv()["topics"][0]["parts"][0]
        assert part["err"] == 0 and part["base"] == ends[part["p"]], part
        ends[part["p"]] += 1

    count = LOG_BYTES // len(data) + 1
    for number in range(count):
        part = {"p": number % partitions, "rec": data}
        conn.send("Produce", 7, {"acks": 1, "timeout": PATIENCE_S * 1000, "topics": [{"name": topic, "parts": [part]}]})
        if number >= IN_FLIGHT:
            note()
    for _ in range(IN_FLIGHT):
        note()
    conn.close()
    assert sum(ends) == count
    return ends


def bytes_read(server):
    """From files and sockets, since it was started."""
    with open(f"/proc/{server.pid}/io", encoding="ascii") as file:
        return int(re.search(r"rchar: (\d+)", file.read())[1])


@pytest.mark.parametrize("partitions", [1, 4])
def test_a_start_after_kill_9_reads_only_the_end_of_each_partition(partitions):
    with deployment("embedded") as server:
        create(server.bootstrap, "big", partitions)
        ends = fill(server.bootstrap, "big", partitions)
        server.kill()
        server.start(seconds=PATIENCE_S)
        read = bytes_read(server)
        assert read < partitions * TAIL_BYTES + REST_BYTES, f"{read / MIB:.0f} MiB of {LOG_BYTES / MIB:.0f} MiB were read"

        conn = Conn(server.bootstrap, timeout=PATIENCE_S)
        for partition, end in enumerate(ends):
            first, last = fetch(conn, "big", partition, 0), fetch(conn, "big", partition, end - 1)
            assert (first["err"], last["err"], last["hw"]) == (0, 0, end)
            assert first["rec"] and last["rec"]


@pytest.mark.repeated("tsan")
def test_synced_appends_save_the_producer_states_without_waiting_for_the_upkeep():
    with deployment("embedded") as server:
        create(server.bootstrap, "big", 1)
        with Conn(server.bootstrap, timeout=PATIENCE_S) as conn:
            first = [("big", 0, batch(pid=conn.rq("InitProducerId", 1, {})["pid"], epoch=0, seq=0))]
            assert perr(produce(conn, first, timeout=PATIENCE_S * 1000))["base"] == 0

            large = [("big", 0, batch([(None, bytes(VALUE_BYTES))]))]
            for _ in range(SAVE_BYTES // VALUE_BYTES + 1):
                assert perr(produce(conn, large, timeout=PATIENCE_S * 1000))["err"] == 0

        # The next upkeep is a minute after the start.
        wait_until(lambda: any(int(one.stem) for one in Path(server.data).rglob("*.producers")), "a save", 40)
        crash(server)

        with Conn(server.bootstrap, timeout=PATIENCE_S) as conn:
            assert perr(produce(conn, first, timeout=PATIENCE_S * 1000))["base"] == 0
        assert bytes_read(server) < SAVE_BYTES
