"""Kills, power cuts and failing writes at random moments of compaction, beside a producer and a reader.
After each, librdkafka reads the acknowledged value of every key, and no deleted key.

--seed repeats the choices of a run, not its timing.
"""

import errno
import random
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

import pytest
from confluent_kafka import Consumer, KafkaError, TopicPartition

from tests.storage.durability.load import PATIENCE_S
from tests.storage.power.test_power_cuts import SEED, Machine
from tests.support.gated import in_packages_for
from tests.support.kwire import Closed, Conn, batch, batches, fetch, mktopic, perr, produce
from tests.support.wait import wait_until

FAULTS = {"a full disk": f"write {errno.ENOSPC} 20\n", "failed syncs": f"sync {errno.EIO} 1\n"}  # see faults.c
ENDS = ("kill", "stop", "power cut", *FAULTS)
KEYS = [b"%d" % number for number in range(3000)]
LASTING = set(KEYS[:1000])  # never deleted
SETTINGS = {"cleanup.policy": "compact", "delete.retention.ms": "0", "segment.ms": "30"}
SETTINGS |= {"min.cleanable.dirty.ratio": "0"}


def write_until_refused(conn, truth, chance):
    """Adds acknowledged updates to truth. Returns the last batch, which may be stored or not."""
    while True:
        keys = chance.sample(KEYS, chance.choice((1, 5, 20)))
        updates = {key: chance.randbytes(600) if key in LASTING or chance.random() < 0.6 else None for key in keys}
        data = batch(list(updates.items()), codec=chance.choice((None, "gzip", "zstd")))
        try:
            if perr(produce(conn, [("t", 0, data)], timeout=PATIENCE_S * 1000))["err"]:
                return updates
        except Closed:
            return updates

        truth.update(updates)
        time.sleep(0.01)  # the cleaner, with its small key map, must keep up


def read_until(conn, ending):
    """Each reading from the beginning to the end has all keys that are never deleted."""
    offset, seen = 0, set()
    while True:
        try:
            part = perr(fetch(conn, [("t", 0, offset, {"max": 100_000})]))
        except Closed:
            part = None
        if ending.is_set():
            return

        assert part and part["err"] == 0
        for one in batches(part["rec"]):
            seen |= {record.key for record in one["recs"]}
            offset = one["base"] + one["lod"] + 1

        if offset >= part["hw"]:
            assert seen >= LASTING
            offset, seen = 0, set()


def stored_state(bootstrap):
    settings = {"group.id": "unused", "enable.auto.commit": False, "enable.partition.eof": True, "check.crcs": True}
    state = dict.fromkeys(KEYS)
    with closing(Consumer(settings | {"bootstrap.servers": bootstrap, "fetch.wait.max.ms": 10})) as reader:
        reader.assign([TopicPartition("t", 0, 0)])
        while not (record := reader.poll(PATIENCE_S)).error():
            state[record.key()] = record.value()
    assert record.error().code() == KafkaError._PARTITION_EOF
    return state


def keep_tombstones(conn, ms):
    setting = {"name": "delete.retention.ms", "op": 0, "value": str(ms)}
    answer = conn.rq("IncrementalAlterConfigs", 1, {"res": [{"type": 2, "name": "t", "configs": [setting]}]})
    assert answer["res"][0]["err"] == 0


def interrupt(machine, end, faults, truth):
    """Ends the server during a pass. Returns the updates that were not acknowledged."""
    server, ending = machine.server, threading.Event()
    writer, reader, admin = (Conn(server.bootstrap, timeout=PATIENCE_S) for _ in range(3))
    with closing(writer), closing(reader), closing(admin), ThreadPoolExecutor() as pool:
        keep_tombstones(admin, 0)
        writing = pool.submit(write_until_refused, writer, truth, random.Random(machine.random.random()))
        reading = pool.submit(read_until, reader, ending)
        try:
            time.sleep(machine.random.uniform(0.5, 2))
            keep_tombstones(admin, 3_600_000)  # or the reader after the restart could miss one
            pattern = machine.random.choice(("*.new", "*.merge"))
            wait_until(lambda: any(Path(server.data, "topics/1/1/0").glob(pattern)), "no pass begins", PATIENCE_S, pause=0.005)
            if end in FAULTS:
                faults.write_text(FAULTS[end])
                time.sleep(machine.random.uniform(0, 0.5))
        finally:
            ending.set()
            status = server.stop() if end == "stop" else server.kill()

        assert status == (0 if end == "stop" else -9), server.log()[-2000:]
        faults.unlink(missing_ok=True)
        reading.result()
        return writing.result()


@pytest.mark.parametrize(
    "end",
    [
        *(pytest.param(end, marks=pytest.mark.long(2)) for end in ENDS),
        pytest.param("power cut", id="a few power cuts", marks=in_packages_for(15)),
    ],
)
def test_every_key_has_its_acknowledged_state_after(end, preload, tmp_path, seconds):
    machine, faults = Machine(preload, tmp_path, SEED, COMPACTION_MEMORY="8KiB"), tmp_path / "faults"
    server, truth = machine.server, dict.fromkeys(KEYS, b"first")
    start = machine.boot if end == "power cut" else lambda: server.start(preload("storage/power/faults", DISK_FAULTS=faults))
    start()

    with server, closing(Conn(server.bootstrap, timeout=PATIENCE_S)) as conn:
        assert mktopic(conn, "t", 1, SETTINGS) == 0
        assert perr(produce(conn, [("t", 0, batch(list(truth.items())))], timeout=PATIENCE_S * 1000))["err"] == 0

        until, rounds = time.monotonic() + seconds, 0
        while rounds == 0 or time.monotonic() < until:
            uncertain = interrupt(machine, end, faults, truth)
            if end == "power cut":
                machine.cut_power()
            start()

            found = stored_state(server.bootstrap)
            wrong = [key for key in KEYS if found[key] not in (truth[key], uncertain.get(key, truth[key]))]
            assert not wrong, f"--seed={SEED}, round {rounds}, files in {tmp_path}"
            truth, rounds = found, rounds + 1
        print(f"--seed={SEED}, {end}: {rounds} rounds")
