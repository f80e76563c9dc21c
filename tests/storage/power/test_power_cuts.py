"""Power cuts at random moments under load: everything that was acknowledged is there afterwards, unchanged, and no consumer skips it.

A cut is a kill -9. The next start gets a folder that disk.py makes from what the server had synced.

--seed repeats the choices of a run, though not its timing.
"""

import itertools
import os
import random
import shutil
import subprocess
import time
from contextlib import closing
from pathlib import Path

import pytest
from confluent_kafka import Producer as StockProducer

from tests.storage.campaign.disk import LIBRARY, Disk
from tests.storage.durability.load import PATIENCE_S, Acknowledged, Producer, TopicMaker, compare, create, stored
from tests.storage.durability.test_offsets import PARTITIONS as COMMITTED_PARTITIONS
from tests.storage.durability.test_offsets import TOPIC as COMMITTED_TOPIC
from tests.storage.durability.test_offsets import Committer, fetch_all
from tests.storage.power.readers import HABITS, Groups, Java, Librdkafka
from tests.support import effort
from tests.support.builds import binary
from tests.support.deployment import deployment
from tests.support.kwire import Conn, batch
from tests.support.wait import wait_until

SEED = effort.seed()
PARTITIONS = [(f"load-{topic}", partition) for topic in range(2) for partition in range(3)]
GROUPS = 2
CUTS = 8  # of one server; then a new one starts with an empty folder, so that the records stay few


class Machine:
    """A server on a disk that can lose its power. `acknowledged` and `committers` know what must survive."""

    def __init__(self, preload, folder, seed, **settings):
        self.preload, self.folder, self.random = preload, str(folder), random.Random(seed)
        self.server = deployment("embedded", self.folder, data=os.path.join(self.folder, "data-0"), SEGMENT_BYTES="1MiB", **settings)
        os.mkdir(self.server.data)
        self.acknowledged, self.committers, self.boots = Acknowledged(), [], 0

    def boot(self, disk=None):
        self.boots += 1
        boot_id = Path(self.folder, "boot-id")
        boot_id.write_text(f"boot {self.boots}\n")
        self.disk = disk or Disk(self.server.data, Path(self.folder, f"disk-{self.boots}"))
        self.server.start(self.preload(LIBRARY, **self.disk.environment, CAMPAIGN_BOOT_ID=boot_id), seconds=60)

    def create_topics(self):
        for topic, partitions in (("load-0", 3), ("load-1", 3), (COMMITTED_TOPIC, COMMITTED_PARTITIONS)):
            create(self.server.bootstrap, topic, partitions)

    def under_load(self, seconds, end):
        """Clients produce, commit, create and delete topics. So many seconds after the first acknowledged batch, end() stops the server."""
        bootstrap, seed = self.server.bootstrap, self.random.randrange(1 << 30)
        last = {committer.group: committer.number for committer in self.committers}
        self.committers = [Committer(bootstrap, group, last.get(group, 0), seed) for group in (f"group-{number}" for number in range(GROUPS))]
        threads = [Producer(bootstrap, PARTITIONS, self.acknowledged, seed + number) for number in range(2)]
        threads += [TopicMaker(bootstrap, self.acknowledged, seed), *self.committers]
        for thread in threads:
            thread.start()
        before = self.acknowledged.count()
        wait_until(lambda: self.acknowledged.count() > before, "no batch is acknowledged", PATIENCE_S, pause=0.005)
        time.sleep(seconds)
        end()
        for thread in threads:
            thread.stopping = True
            thread.join()

    def cut_power(self, chance=None):
        """The data folder is replaced by one that the disk may have after the cut."""
        old, new = self.server.data, os.path.join(self.folder, f"data-{self.boots}")
        self.disk.write_after_power_cut(new, chance or self.random)
        self.server.data = new
        shutil.rmtree(old)
        shutil.rmtree(self.disk.records)

    def complaints(self):
        """What was acknowledged and is not there."""
        _, found = compare(self.server.bootstrap, self.acknowledged)
        for committer in self.committers:
            offsets = fetch_all(self.server.bootstrap, committer.group)
            for partition, confirmed in committer.confirmed.items():
                offset, metadata = offsets.get(partition, (-1, ""))
                if not confirmed <= offset <= committer.sent[partition] or metadata != f"{committer.group} {offset}":
                    found.append(f"{committer.group} has offset {offset} ({metadata}) of partition {partition}, {confirmed} was confirmed")
        return found


def power_cuts(preload, folder, seed, count, until=float("inf"), **settings):
    """Cuts the power of one server at most so many times. Returns (cuts, complaints) after the first complaints, or at the end."""
    machine = Machine(preload, folder, seed, **settings)
    machine.boot()
    machine.create_topics()
    for number in range(1, count + 1):
        before = machine.acknowledged.count()
        machine.under_load(machine.random.uniform(0, 1.2), machine.server.kill)
        machine.cut_power()
        try:
            machine.boot()
            complaints = machine.complaints()
        except (RuntimeError, AssertionError) as error:  # it does not start, or a partition can't be read
            complaints = [str(error)]
        print(f"seed {seed}, cut {number}: {machine.acknowledged.count() - before} batches acknowledged before it, {len(complaints)} complaints")
        if complaints or time.monotonic() > until:
            break
    machine.server.kill()
    return number, complaints


@pytest.mark.long(8, short=10)
def test_every_acknowledged_record_survives_power_cuts(preload, tmp_path, seconds):
    until, seed, cuts = time.monotonic() + seconds, SEED, 0
    while cuts == 0 or time.monotonic() < until:
        folder = tmp_path / str(seed)
        folder.mkdir()
        done, complaints = power_cuts(preload, folder, seed, CUTS, until)
        assert not complaints, f"--seed={seed}, cut {done}, files in {folder}: {complaints[:5]}"
        shutil.rmtree(folder)
        cuts, seed = cuts + done, seed + 1


class OnlyWhatWasSynced(random.Random):
    def choice(self, outcomes):
        return outcomes[0]


def cuts_with_consumers(machine, groups, count):
    """The first cut loses all that it can. Some later cuts come before the consumers have noticed the previous one."""
    groups.resume()
    assert not groups.complaints()
    for number in range(1, count + 1):
        groups.stop("restarts")
        machine.under_load(machine.random.uniform(0, 0.1), machine.server.kill)
        machine.cut_power(OnlyWhatWasSynced() if number == 1 else None)
        machine.boot()
        groups.resume()

        complaints = machine.complaints()
        if number in (1, count) or machine.random.random() < 0.75:
            complaints += groups.complaints()
        print(f"cut {number}: commits of {machine.server.log().count('moved back')} partitions moved back", flush=True)
        assert not complaints, f"cut {number}, files in {machine.folder}: {complaints}"


@pytest.mark.long(8, short=0)
@pytest.mark.needs("kafka")
def test_no_group_skips_an_acknowledged_record(preload, tmp_path, seconds):
    until = time.monotonic() + seconds
    with closing(Java()) as java:
        for seed, done in enumerate(itertools.count(0, CUTS), SEED):
            print(f"--seed={seed}, after {done} cuts")
            folder = tmp_path / str(seed)
            folder.mkdir()
            machine = Machine(preload, folder, seed, GROUP_INITIAL_REBALANCE_DELAY_MS=0)
            machine.boot()

            with machine.server:
                machine.create_topics()
                groups = Groups([java, Librdkafka()], machine.server.bootstrap, seed)
                try:
                    cuts_with_consumers(machine, groups, effort.size(3, CUTS))
                finally:
                    groups.stop(*HABITS)
                    machine.server.kill()
            shutil.rmtree(folder)
            if time.monotonic() >= until:
                break


@pytest.mark.parametrize("killed_before", [False, True])
def test_the_folders_of_the_first_acknowledged_record_survive(preload, tmp_path, killed_before):
    """Without commits, which sync the data folder too. A killed server leaves folders that nobody has synced."""
    machine, data = Machine(preload, tmp_path, SEED), batch([(b"key", b"value")])
    machine.random = OnlyWhatWasSynced()

    def produce_and_kill(data, acks):
        conn = Conn(machine.server.bootstrap, timeout=120)
        body = {"acks": acks, "timeout": 120_000, "topics": [{"name": "first", "parts": [{"p": 0, "rec": data}]}]}
        part = conn.rq("Produce", 9, body)["topics"][0]["parts"][0]
        conn.close()
        machine.server.kill()
        assert part["err"] == 0
        return part["base"]

    machine.boot()
    create(machine.server.bootstrap, "first", 1)
    if killed_before:
        produce_and_kill(batch([(b"key", b"earlier")]), acks=1)
        machine.boot(Disk(machine.server.data, tmp_path / "disk", names_of=machine.disk))
    machine.acknowledged.add("first", 0, produce_and_kill(data, acks=-1), data, 1)

    machine.cut_power()
    machine.boot()
    with machine.server:
        assert not machine.complaints()


def test_a_data_folder_that_the_server_has_created_survives(preload, tmp_path):
    machine = Machine(preload, tmp_path, SEED)
    disk = Disk(machine.server.data, tmp_path / "disk")
    machine.server.data += "/new/data"
    machine.boot(disk)
    machine.server.kill()

    disk.write_after_power_cut(tmp_path / "after", OnlyWhatWasSynced())
    assert (tmp_path / "after/new/data/catalog.db").exists()


def test_a_server_that_does_not_sync_fails_this_test(preload, tmp_path):
    """Otherwise the test above would prove nothing."""
    _, complaints = power_cuts(preload, tmp_path, SEED, CUTS, FSYNC="never")
    assert complaints


@pytest.mark.main("the folder")
@pytest.mark.parametrize("start_from", ["the folder", "its backup", "its segments alone"])
def test_records_that_only_the_servers_journal_has(preload, tmp_path, start_from):
    """A stock producer, and a cut that loses all that it can. Without the files journal-* records must be missing."""
    machine = Machine(preload, tmp_path, SEED)
    machine.boot()
    create(machine.server.bootstrap, "keyed", 20)
    producer, delivered = StockProducer({"bootstrap.servers": machine.server.bootstrap}), set()

    def is_in_journal():
        for _ in range(100):
            value = os.urandom(16)
            producer.produce("keyed", value, value, on_delivery=lambda error, one: delivered.add(error or one.value()))
        assert producer.flush(120) == 0
        return any(value in path.read_bytes() for path in Path(machine.server.data).glob("journal-*"))

    wait_until(is_in_journal, "the journal is not used", PATIENCE_S, pause=0.005)
    machine.server.kill()
    machine.cut_power(OnlyWhatWasSynced())

    if start_from == "its backup":
        subprocess.run([binary(), "backup", tmp_path / "copy", f"--data-dir={machine.server.data}"], env={}, check=True)
        machine.server.data = str(tmp_path / "copy")
    if start_from == "its segments alone":
        for path in Path(machine.server.data).glob("journal-*"):
            path.unlink()

    machine.boot()
    with machine.server, closing(Conn(machine.server.bootstrap, timeout=120)) as conn:
        found = b"".join(data for partition in range(20) for _, _, data in stored(conn, "keyed", partition))
    assert all(value in found for value in delivered) == (start_from != "its segments alone")


def test_the_simulator_sees_every_write(preload, tmp_path):
    """After an orderly stop, what disk.py computes is what the files contain."""
    machine = Machine(preload, tmp_path, SEED)
    machine.boot()
    create(machine.server.bootstrap, COMMITTED_TOPIC, COMMITTED_PARTITIONS)
    for topic in ("load-0", "load-1"):
        create(machine.server.bootstrap, topic, 3)
    machine.under_load(1, machine.server.stop)
    files = [path for path in Path(machine.server.data).rglob("*") if path.is_file()]
    assert any(path.stat().st_size for path in files)
    assert not [path for path in files if machine.disk.latest(path) != path.read_bytes()]
