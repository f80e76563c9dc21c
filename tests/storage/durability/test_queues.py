"""Small requests are answered while bulk work is held in the disk, and occupies all threads that it may have."""

import contextlib
import os
import struct
from pathlib import Path

import pytest

from tests.server.hostile.iggy_client import P12, Client, consumer, ident, maybe_partition
from tests.support.asks import EARLIEST, LATEST, commit, commits, connect, done, offset_at, write
from tests.support.kwire import batch, fetch, fetch_body, mktopic, perr, pparts, produce
from tests.support.preload import compile_library
from tests.support.server import Server, ready
from tests.support.wait import wait_until

pytestmark = pytest.mark.repeated("tsan")

THREADS, ADMIN_THREADS, SYNC_THREADS = 16, 4, 64  # of a kind of work, when THREADS=1
BULK_FILES = "topics/1/1/"
RECORD = batch([(None, b"x")])
LARGE = b"x" * 600_000  # a loop reads two of these, and leaves the third one to the work pool
WHOLE = {"min": 4 << 20, "wait": 0}  # otherwise the size of a response depends on the round-trip time


@pytest.fixture(scope="module")
def libraries(tmp_path_factory):
    folder = tmp_path_factory.mktemp("libraries")
    return {name: compile_library(f"support/{name}", folder) for name in ("held_syncs", "slow_disk")}


class Site:
    """A server with the topics "bulk" and "small". Its library holds calls while the file `gate` exists."""

    def __init__(self, stack, folder, library, paths):
        self.stack, self.gate, self.waiting = stack, folder / "gate", []
        self.wrapper = ["env", f"LD_PRELOAD={library}", f"HELD_SYNCS={self.gate}", f"HELD_READS={self.gate}"]
        self.wrapper += [f"HELD_PATHS={paths}", f"COLD_PATHS={paths}"]
        self.server = Server(folder, iggy=True, THREADS=1, HTTP_ADDR="127.0.0.1:0")
        stack.enter_context(self.server.start(self.wrapper))
        stack.callback(self.gate.unlink, missing_ok=True)

        self.conn = self.connect()
        assert not mktopic(self.conn, "bulk", SYNC_THREADS) and not mktopic(self.conn, "small", 3)
        for partition in range(3):
            write(self.conn, "small", [b"first"], partition)

    def connect(self):
        conn = self.stack.enter_context(connect(self.server))
        done(conn.rq("ApiVersions", 0))  # the one loop now reads it, so requests begin in the order of sending
        return conn

    def hold(self, api, version, bodies, calls):
        """Sends each request on its own connection, and waits until so many calls are held."""
        self.gate.touch()
        for body in bodies:
            self.waiting.append(self.connect())
            self.waiting[-1].send(api, version, body)
        wait_until(lambda: self.gate.stat().st_size >= calls, "the bulk work has not reached the disk")

    def release(self):
        """The held requests must succeed now."""
        self.gate.unlink()
        for conn in self.waiting:
            answer = conn.recv()
            for part in answer.get("res") or pparts(answer).values():
                done(part)

    def await_journal(self):
        def is_used():
            value = os.urandom(16)
            write(self.conn, "small", [value], 1)
            return any(value in path.read_bytes() for path in Path(self.server.data).glob("journal-*"))

        wait_until(is_used, "the journal is not used")

    def store_iggy_offset(self, topic):
        client = Client(self.server, P12)
        self.stack.callback(client.close)
        body = consumer(7) + ident("kafka") + ident(topic) + maybe_partition(0) + struct.pack("<QB", 0, 1)
        return client.ask("store_consumer_offset", body)

    def check_small_requests(self):
        assert ready(self.server.http_address) == (200, "ready")

        commit(self.conn, "bystander", "small", 1)
        assert commits(self.conn, "bystander") == {("small", 0): 1}
        assert self.store_iggy_offset("small") == b""

        packed = batch([(None, os.urandom(40_000))], codec="gzip")  # too large for a loop
        done(perr(produce(self.conn, [("small", 0, packed)], acks=1)))
        assert (offset_at(self.conn, "small", EARLIEST), offset_at(self.conn, "small", LATEST)) == (0, 2)


@pytest.fixture
def start(libraries, tmp_path):
    with contextlib.ExitStack() as stack:
        yield lambda library, paths=BULK_FILES: Site(stack, tmp_path, libraries[library], paths)


def of_bulk(*parts, **fields):
    return {"topics": [{"name": "bulk", "parts": list(parts)}], **fields}


def test_small_requests_pass_the_first_syncs_of_many_partitions(start):
    site = start("held_syncs")
    site.await_journal()  # the reader of a record with acks=1 needs a sync
    parts = [{"p": partition, "rec": RECORD} for partition in range(SYNC_THREADS)]
    site.hold("Produce", 7, [of_bulk(*parts, acks=-1, timeout=600_000)], SYNC_THREADS)

    site.check_small_requests()
    site.release()


@pytest.mark.parametrize("api", ["Fetch", "ListOffsets"])
def test_small_requests_and_cached_reads_pass_cold_reads(start, api):
    site = start("slow_disk")
    write(site.conn, "bulk", [b"old"])
    body = fetch_body(5, [("bulk", 0, 0)]) if api == "Fetch" else of_bulk({"p": 0, "ts": 1})
    site.hold(api, 5, [body] * THREADS, THREADS)
    site.check_small_requests()

    newest = [("small", partition, write(site.conn, "small", [LARGE], partition)) for partition in range(3)]
    assert [len(part["rec"]) // len(LARGE) for part in pparts(fetch(site.conn, newest, **WHOLE)).values()] == [1, 1, 1]

    assert not mktopic(site.conn, "unopened", 2)
    done(perr(fetch(site.conn, [("unopened", 0, 0)], wait=0)))
    assert offset_at(site.conn, "unopened", LATEST, partition=1) == 0
    site.release()


def test_small_requests_and_new_topics_pass_deletions_of_records(start):
    site = start("held_syncs")
    for partition in range(ADMIN_THREADS):
        write(site.conn, "bulk", [b"old"], partition)
    bodies = [of_bulk({"p": partition, "off": -1}, timeout=600_000) for partition in range(ADMIN_THREADS)]
    site.hold("DeleteRecords", 1, bodies, ADMIN_THREADS)

    site.check_small_requests()
    assert not mktopic(site.conn, "new")
    site.release()


def test_small_requests_do_not_wait_for_the_lock_of_the_catalog(start):
    site = start("held_syncs", "catalog.db")
    change = {"res": [{"type": 2, "name": "bulk", "configs": [{"name": "retention.ms", "value": "100000000"}]}]}
    site.hold("AlterConfigs", 0, [change], 1)

    site.check_small_requests()
    site.release()


def test_a_commit_that_waits_for_its_partition_delays_only_its_group_and_keeps_its_order(start):
    site = start("slow_disk")
    write(site.conn, "bulk", [b"old"])
    assert site.server.stop() == 0
    site.gate.touch()
    site.server.start(site.wrapper)
    site.conn = site.connect()

    # The background job that opens all partitions is held at the first one.
    assert site.store_iggy_offset("small") == b""
    small = [{"name": "small", "parts": [{"p": 0, "off": offset}]} for offset in (0, 1)]
    first = {"group": "late", "topics": [{"name": "bulk", "parts": [{"p": 0, "off": 1}]}, small[0]]}
    site.hold("OffsetCommit", 8, [first], 1)
    site.check_small_requests()

    site.hold("OffsetCommit", 8, [{"group": "late", "topics": [small[1]]}], 1)
    commit(site.conn, "bystander", "small", 2)
    reader = site.connect()
    reader.send("OffsetFetch", 7, {"group": "late", "topics": [{"name": "small", "parts": [0]}]})
    commit(site.conn, "bystander", "small", 2)

    site.release()
    assert perr(reader.recv())["off"] == 1
    assert commits(site.conn, "late") == {("bulk", 0): 1, ("small", 0): 1}


def test_the_work_pool_fills_a_part_that_may_have_several_megabytes(start):
    site = start("slow_disk")
    for partition in (0, 1, 2, 2, 2):
        write(site.conn, "small", [LARGE], partition)

    answer = fetch(site.conn, [("small", partition, 1) for partition in range(3)], **WHOLE)
    assert len(pparts(answer)["small", 2]["rec"]) > 3 * len(LARGE)
