"""kill -9 at random moments under load with acks=all: nothing that was acknowledged is lost, moved or changed.

--seed repeats the choices of a run, though not its timing.
"""

import random
import time

import pytest

from tests.storage.durability.load import PATIENCE_S, Acknowledged, Producer, TopicMaker, compare, create
from tests.support import effort
from tests.support.deployment import deployment
from tests.support.fetchers import checked_fetches
from tests.support.kwire import Conn
from tests.support.wait import wait_until

pytestmark = pytest.mark.main

ROUNDS = 10
SEED = effort.seed()
PARTITIONS = [(f"load-{topic}", partition) for topic in range(3) for partition in range(4)]
PRODUCERS = 4


@pytest.fixture
def server():
    # Small segments, so that kills also meet the moment when a partition begins a new one.
    with deployment("embedded", SEGMENT_BYTES="2MiB") as running:
        for topic in sorted({topic for topic, _ in PARTITIONS}):
            create(running.bootstrap, topic, 4)
        with checked_fetches(running.bootstrap, {"load-0": 4}):
            yield running


def under_load(server, acknowledged, seed, end):
    """Runs producers and a topic maker, calls end() at a random moment, which stops the server, and gives what it returned."""
    threads = [Producer(server.bootstrap, PARTITIONS, acknowledged, seed * 100 + number) for number in range(PRODUCERS)]
    threads.append(TopicMaker(server.bootstrap, acknowledged, seed))
    enough = acknowledged.count() + 50
    for thread in threads:
        thread.start()
    wait_until(lambda: acknowledged.count() >= enough, f"seed {SEED}: only {acknowledged.count()} batches are acknowledged, not {enough}", PATIENCE_S, pause=0.005)
    time.sleep(random.Random(seed).uniform(0, 0.5))
    result = end()
    for thread in threads:
        thread.stopping = True
        thread.join()
    refused = {code for thread in threads[:PRODUCERS] for code in thread.refused}
    assert not refused or end == server.stop, f"seed {SEED}: records were refused with {refused}"
    return result


@pytest.mark.costly
def test_every_acknowledged_record_survives_kill_9(server):
    print(f"seed {SEED}")
    acknowledged = Acknowledged()
    for number in range(ROUNDS):
        under_load(server, acknowledged, SEED + number, server.kill)
        server.start()
        read, complaints = compare(server.bootstrap, acknowledged)
        print(f"round {number}: {acknowledged.count()} batches acknowledged, {read} read")
        assert not complaints, f"seed {SEED} round {number}: {complaints[:10]}"


def test_sigterm_under_load_loses_nothing_and_ends_with_status_0(server):
    acknowledged = Acknowledged()
    for number in range(2):
        status = under_load(server, acknowledged, SEED + 1000 + number, server.stop)
        assert status == 0, server.log()[-2000:]
        server.start()
        _, complaints = compare(server.bootstrap, acknowledged)
        assert not complaints, complaints[:10]


def test_topic_ids_and_cluster_id_survive_kill_9(server):
    def identity():
        conn = Conn(server.bootstrap)
        metadata = conn.rq("Metadata", 12, {"topics": None})
        conn.close()
        return metadata["cluster"], {topic["name"]: topic["id"] for topic in metadata["topics"]}

    before = identity()
    assert before[0] and len(set(before[1].values())) == 3
    server.kill()
    server.start()
    assert identity() == before
