"""`backup` and `verify` beside a server whose files change in every way."""

import itertools
import shutil
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from confluent_kafka import TopicPartition

from tests.operations.commands.inspection import append, commit, consumer_of, read_topics, state, succeeds
from tests.storage.durability.load import PATIENCE_S, connect
from tests.support import effort
from tests.support.deployment import deployment
from tests.support.fast_clock import fast_clock
from tests.support.kwire import mktopic
from tests.support.wait import wait_until

pytestmark = pytest.mark.repeated("asan")

ROUNDS = effort.size(2, 40)
SPEED = 30  # of the server's clock: retention runs every 2 seconds, and compaction 30 times a second
NO_TIMEOUT_MS = 2**31 - 1
RETAINED_RECORDS = 100
TOPICS = {
    "plain": {},
    "compacted": {"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0"},
    "retained": {"retention.bytes": str(RETAINED_RECORDS * 50)},
    "trimmed": {},
}


def record_at(offset):
    return b"%d" % (offset % 101), None if offset % 3 == 0 else b"%d" % offset


def keep_changing(server, acknowledged, stopping):
    with connect(server) as conn:
        for number in itertools.count():
            for topic in TOPICS:
                end = append(conn, topic, [record_at(number * 5 + i) for i in range(5)])
                acknowledged["end", topic] = end
                if commit(conn, topic, end, "m" * 4000):
                    acknowledged["commit", topic] = end

            trimmed = [{"name": "trimmed", "parts": [{"p": 0, "off": max(end - 50, 0)}]}]
            answer = conn.rq("DeleteRecords", 2, {"topics": trimmed, "timeout": NO_TIMEOUT_MS})
            if answer["topics"][0]["parts"][0]["err"] == 0:
                acknowledged["start"] = end - 50

            topic = {"name": f"brief-{number}", "n": 1, "rf": 1, "configs": [{"name": "segment.ms", "value": "1"}]}
            if conn.rq("CreateTopics", 4, {"topics": [topic], "timeout": NO_TIMEOUT_MS})["topics"][0]["err"] == 0:
                for offset in range(3):
                    append(conn, topic["name"], [record_at(offset)])
                acknowledged["end", topic["name"]] = 3
            conn.rq("DeleteTopics", 3, {"names": [f"brief-{number - 2}"], "timeout": NO_TIMEOUT_MS})
            if stopping.is_set():
                return


def check_copy(copy, due):
    succeeds(copy, "verify")
    with deployment("embedded", data=str(copy)) as server, consumer_of(server) as consumer:
        brief = [name for name in consumer.list_topics(timeout=PATIENCE_S).topics if name.startswith("brief")]
        for topic, (found, end) in read_topics(consumer, [*TOPICS, *brief]).items():
            assert end >= due.get(("end", topic), 0)
            assert all(record == record_at(offset) for offset, record in found.items())

            if topic == "compacted":
                assert state(found.values()) == state(map(record_at, range(end)))
            else:
                kept = {"retained": RETAINED_RECORDS, "trimmed": 50}.get(topic, end)
                assert set(found) >= set(range(max(end - kept, 0), end))
            if topic == "trimmed":
                assert min(found) >= due.get("start", 0)
            if ("commit", topic) in due:
                (committed,) = consumer.committed([TopicPartition(topic, 0)], PATIENCE_S)
                assert due["commit", topic] <= committed.offset <= end
        assert " error " not in server.log() and "moved back" not in server.log()


def test_a_backup_under_load_has_all_that_was_acknowledged(tmp_path, monkeypatch):
    # Only the source removes tombstones: the reader of a copy must not miss one.
    timeouts = {f"{name}_TIMEOUT_SECS": 86400 for name in ("IDLE", "READ", "WRITE")}
    with deployment("embedded", TOPIC_DEFAULTS="delete.retention.ms=0", **timeouts) as server, connect(server) as conn:
        for topic, settings in TOPICS.items():
            assert mktopic(conn, topic, 1, settings | {"segment.ms": "30000" if topic == "plain" else "1000"}) == 0
        conn.close()
        server.stop()
        with monkeypatch.context() as patch:
            fast_clock(tmp_path, SPEED, patch)
            server.start()

        def has_retained_and_compacted():
            succeeds(server.data, "verify")
            topics = Path(server.data, "topics/1")
            is_retained = "start" in acknowledged and not (topics / f"3/0/{0:020}.log").exists()
            return load.done() or (is_retained and any(topics.glob("2/0/*.clean")))

        acknowledged, stopping = {}, threading.Event()
        with ThreadPoolExecutor() as pool:
            load = pool.submit(keep_changing, server, acknowledged, stopping)
            try:
                wait_until(has_retained_and_compacted, "retention or compaction does not run", PATIENCE_S, pause=0.005)
                for _ in range(ROUNDS):
                    due = acknowledged.copy()
                    succeeds(server.data, "backup", tmp_path / "copy")
                    succeeds(server.data, "verify")
                    check_copy(tmp_path / "copy", due)
                    shutil.rmtree(tmp_path / "copy")
            finally:
                stopping.set()
            load.result()
        server.kill()
