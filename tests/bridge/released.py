"""Earlier releases of the gateway: a sample of what they store in Iggy, and recordings of that.

Run as a program, this file makes the recording of a release (README.md).
"""

import json
import sys
import tarfile
import tempfile

from tests import ROOT
from tests.bridge.stored_settings import BROKER, Admin
from tests.support.asks import EARLIEST, LATEST, cluster_id, commit, commits, offset_at, setting, write
from tests.support.bridge import GENERATIONS
from tests.support.deployment import deployment
from tests.support.kwire import Conn, batch, fetch_all, mktopic, perr, produce, topic_id
from tests.support.permissions import error

CLUSTER_RELEASES = ("2d23a3d", "8c11f9c", "0.4.0", "0.5.0", "0.6.0", "0.7.0", "0.8.0")  # with a cluster log and a settings log
RECORDING = ROOT / "tests" / "golden" / "released-bridge"
NO_EXPIRY = {"OFFSETS_RETENTION_MINUTES": 2**31 - 1}  # a recording gets old

FIRST_MS = 1_700_000_000_000
TOPICS = {"orders": 3, "limited.topic": 1, "recreated": 1}
LIMITS = {"retention.ms": str(100 * 365 * 86_400_000), "retention.bytes": str(8 << 30)}
RECORDS = [  # each form of MAPPING.md
    (None, b"plain", []),
    (b"key", None, [(b"a", b"1")]),
    (b"key", b"", [(b"a", b"1"), (b"b", b"2")]),
    (b"", b"an empty key", []),
    (b"k" * 256, b"a long key", []),
    (b"key", b"headers", [(b"b", None), (b"a", b""), (b"a", b"again")]),
]
UNSORTED = (b"key", b"unsorted", [(b"c", b"1"), (b"a", b"2"), (b"b", b"3")])  # an envelope up to 8c11f9c
COMMITS = {
    "readers": {("orders", 0): 4, ("orders", 1): 0, ("recreated", 0): 1},
    "Größe / 1": {("orders", 0): 6},
    "g" * 200: {("orders", 1): 1000},
    "deleted": {},
}
METADATA = "metadata of the noted commit"  # which the releases kept only with CLUSTER=on


def _store_records(conn):
    for topic, partitions in TOPICS.items():
        assert mktopic(conn, topic, partitions, LIMITS if topic == "limited.topic" else None) == 0

    hours = [number * 3_600_000 for number in range(len(RECORDS))]  # too far apart for one Iggy batch
    assert perr(produce(conn, [("orders", 0, batch(RECORDS, ts=FIRST_MS, deltas=hours))]))["err"] == 0
    producer = conn.rq("InitProducerId", 1, {})["pid"]
    write(conn, "orders", [b"one", b"two"], 1, ts=FIRST_MS, pid=producer, epoch=0, seq=0, codec="gzip")

    write(conn, "recreated", [b"old"] * 3)
    commit(conn, "Größe / 1", "recreated", 3)
    assert error(conn.rq("DeleteTopics", 3, {"names": ["recreated"]})) == 0
    assert mktopic(conn, "recreated") == 0
    write(conn, "recreated", [b"new"], ts=FIRST_MS)


def store(bootstrap):
    """Writes the sample, with a topic, a group and a commit that are deleted again."""
    conn = Conn(bootstrap, timeout=60)
    _store_records(conn)

    for group, places in COMMITS.items():
        for (topic, partition), offset in places.items():
            commit(conn, group, topic, offset + 1, partition)  # the last commit counts, not the largest
            commit(conn, group, topic, offset, partition)

    commit(conn, "deleted", "orders", 1)
    assert error(conn.rq("DeleteGroups", 2, {"groups": ["deleted"]})) == 0
    commit(conn, "readers", "orders", 0, 2)
    third = [{"name": "orders", "parts": [{"p": 2}]}]
    assert error(conn.rq("OffsetDelete", 0, {"group": "readers", "topics": third})) == 0

    assert [(one.key, one.val, one.hdrs) for one in fetch_all(conn, "orders")] == RECORDS
    assert {group: commits(conn, group) for group in COMMITS} == COMMITS


def observe(bootstrap):
    """What Kafka clients see of the sample, as {what: text}."""
    conn = Conn(bootstrap, timeout=60)
    seen = {"cluster id": cluster_id(conn)}
    seen |= {name: setting(conn, "limited.topic", name) for name in LIMITS}

    for topic, partitions in TOPICS.items():
        seen[f"id of {topic}"] = topic_id(conn, topic)
        for partition in range(partitions):
            place = f"{topic}-{partition}"
            seen[f"range of {place}"] = [offset_at(conn, topic, end, partition) for end in (EARLIEST, LATEST)]
            for one in fetch_all(conn, topic, partition, t=60):
                seen[f"record {one.off} of {place}"] = one.ts, one.key, one.val, one.hdrs

    seen["groups"] = sorted(one["group"] for one in conn.rq("ListGroups", 4, {})["groups"])
    seen |= {f"commits of {group}": sorted(commits(conn, group).items()) for group in COMMITS}
    return {what: str(value) for what, value in seen.items()}


def store_unsorted(conn):
    assert perr(produce(conn, [("limited.topic", 0, batch([UNSORTED], ts=FIRST_MS))], timeout=30_000))["err"] == 0


def store_more(gateway):
    """What only later recordings have: unsorted headers, commit metadata, and settings, some replaced or removed."""
    admin = Admin(gateway)
    store_unsorted(admin.conn)
    admin.create("tuned", {"max.message.bytes": "1000", "cleanup.policy": "compact"})
    assert admin.alter("tuned", {"max.message.bytes": "2000", "message.timestamp.type": "LogAppendTime"}) == 0
    assert admin.alter("orders", {"max.message.bytes": "3000", "min.compaction.lag.ms": "5"}) == 0
    assert admin.alter("orders", {"max.message.bytes": None}) == 0
    assert admin.alter("", {"message.max.bytes": "400000"}, BROKER) == 0

    noted = [{"name": "orders", "parts": [{"p": 0, "off": 2, "epoch": 0, "meta": "Größe"}]}]
    assert perr(admin.conn.rq("OffsetCommit", 8, {"group": "noted", "topics": noted}))["err"] == 0


def observe_more(gateway):
    admin = Admin(gateway)
    seen = {f"settings of {topic}": sorted(admin.own(topic).items()) for topic in (*TOPICS, "tuned")}
    seen["default size"] = setting(admin.conn, "recreated", "max.message.bytes")

    noted = perr(admin.conn.rq("OffsetFetch", 7, {"group": "noted", "topics": None}))
    seen |= {"noted commit": noted["off"], METADATA: (noted["epoch"], noted["meta"])}
    return observe(gateway.bootstrap) | {what: str(value) for what, value in seen.items()}


def save(name, seen, server):
    with (RECORDING / f"{name}.json").open("x", encoding="ascii") as file:
        file.write(json.dumps(seen, indent=1) + "\n")
    with tarfile.open(RECORDING / f"{name}.tar.gz", "x:gz") as archive:
        archive.add(server.data, "server/data")


def record_cluster(release, released):
    settings = {"server_settings": {"program": released}, "program": released, "ACCEPT_COMPACT": "true"}
    for generation in GENERATIONS:
        with tempfile.TemporaryDirectory() as folder:
            with deployment(generation, folder, gateways=1, **settings) as gateways:
                store(gateways.bootstrap)
                store_more(gateways[1])
                seen = observe_more(gateways[1])
            save(f"{release}-{generation}", seen, gateways.server)


if __name__ == "__main__":
    record_cluster(*sys.argv[1:])
