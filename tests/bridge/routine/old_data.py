"""The records of mixed sizes with which partitions of a history begin."""

import itertools
import random

from tests.support.application import PATIENCE
from tests.support.kwire import Conn, batch, pparts, produce
from tests.support.wait import wait_until

SIZES_BYTES = [20] * 2000 + [10_000] * 100 + [300_000] * 3
BATCH_RECORDS = 360
RECORDS = len(SIZES_BYTES)
ENDS = dict.fromkeys(range(4), RECORDS)  # by partition; the others begin empty
NO_LEADER = (3, 5, 6)  # nothing was stored


def _batches():
    chance = random.Random(0)
    records = [(None, chance.randbytes(size)) for size in chance.sample(SIZES_BYTES, RECORDS)]
    return [batch(records[first : first + BATCH_RECORDS]) for first in range(0, RECORDS, BATCH_RECORDS)]


def _store(conns, topic, data):
    missing, brokers = set(ENDS), itertools.cycle(conns)

    def is_stored():
        response = produce(next(brokers), [(topic, partition, data) for partition in missing], timeout=60_000)
        for (_, partition), part in pparts(response).items():
            assert part["err"] in (0, *NO_LEADER), part
            if not part["err"]:
                missing.remove(partition)
        return not missing

    wait_until(is_stored, lambda: f"leaders of the partitions {missing} of {topic}", PATIENCE)


def _commit(conn, group, topic):
    conn.rq("FindCoordinator", 3, {"key": group})  # Kafka creates its topic of offsets only now
    parts = [{"p": partition, "off": end} for partition, end in ENDS.items()]
    response = conn.rq("OffsetCommit", 7, {"group": group, "topics": [{"name": topic, "parts": parts}]})
    return not any(part["err"] for part in pparts(response).values())


def create_topic(bootstrap, topic, partitions, group):
    """Fills the partitions up to ENDS, and commits those offsets for the group."""
    conns = [Conn(address, timeout=PATIENCE) for address in bootstrap.split(",")]
    creation = {"topics": [{"name": topic, "n": partitions, "rf": -1}], "timeout": 60_000}
    assert conns[0].rq("CreateTopics", 4, creation)["topics"][0]["err"] == 0

    for data in _batches():
        _store(conns, topic, data)

    wait_until(lambda: any(_commit(conn, group, topic) for conn in conns), group, PATIENCE)
    for conn in conns:
        conn.close()
