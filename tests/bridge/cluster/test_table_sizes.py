"""The topics of offsets and of settings follow the size of their tables, not the number of changes (D12-26)."""

import contextlib
import struct
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from tests.support import releases
from tests.support.asks import EARLIEST, commit, commits, offset_at, offsets_of, try_commit, write
from tests.support.bridge import gateway
from tests.support.deployment import deployment
from tests.support.gateways import PROBES
from tests.support.kwire import Conn, encode, fetch_all, mktopic
from tests.support.metrics import metrics
from tests.support.permissions import PASSWORD, Root
from tests.support.relay import Relay
from tests.support.wait import wait_until

MIB = 1 << 20
SPACE_MAX, START_MAX = 8 * MIB, 3 * MIB  # for the tables of these tests
OFFSETS, SETTINGS = b"kgo\1", b"kts\1"
TOPIC, OWN = 2, 1
LIST_KEYS = [f"{side}.replication.throttled.replicas" for side in ("leader", "follower")]
LONG_ID = "x" * 250  # with protocol 0.12, only such groups use the topic of offsets
READ_ONLY = b"\0\0\0\0\0\1\0\1\1\0\0"  # read_streams, read_topics, poll_messages
APACHE = [pytest.param(kind, marks=pytest.mark.apache) for kind in ("apache", "apache-cluster")]


def plain(kind, **settings):
    """An Iggy server, in front of which the test starts its gateways."""
    return deployment(kind, gateways=0, **{"CLUSTER": "off"} | settings)


def start(gateways, node):
    gateways.add(node).start()
    return gateways.cleanup.enter_context(gateways.connect(node))


def space(gateways, magic):
    """The bytes of the largest partition of Iggy that has such messages."""
    while True:
        with contextlib.suppress(FileNotFoundError):  # a segment was deleted meanwhile
            files = list(Path(gateways.folder, "server").glob("data*/*/**/*.log"))
            folders = {file.parent for file in files if magic in head_of(file)}
            return max((sum(file.stat().st_size for file in one.glob("*.log")) for one in folders), default=0)


def head_of(file):
    with file.open("rb") as stream:
        return stream.read(4096)


def all_stored(iggy, topic):
    """Begins again if a trim overtakes the read."""
    while True:
        first = offset_at(iggy, topic, EARLIEST)
        try:
            return fetch_all(iggy, topic, off=first, t=60)
        except ValueError:
            if offset_at(iggy, topic, EARLIEST) == first:
                raise


def start_bytes(gateways, check):
    """What Iggy sends to a new gateway without CLUSTER, until `check` has passed on it."""
    sizes = []

    def replies(source):
        while piece := source.recv(MIB):
            sizes.append(len(piece))
            yield piece

    with contextlib.closing(Relay(gateways.iggy_addresses, replies)) as relay:
        fresh = gateway(relay.address, **gateways.settings | {"CLUSTER": "off"})
        with fresh, contextlib.closing(Conn(fresh.bootstrap, timeout=60)) as conn:
            check(conn)
    return sum(sizes)


def commit_rounds(conn, groups, partitions, offsets):
    """Each group commits each of the offsets for the first partitions of "t"."""
    first = struct.pack(">q", 1 << 60)
    topics = [{"name": "t", "parts": [{"p": p, "off": 1 << 60} for p in range(partitions)]}]
    bodies = [encode("OffsetCommit", 5, {"group": group, "topics": topics}) for group in groups]
    stored = struct.pack(">i", partitions) + b"".join(struct.pack(">ih", p, 0) for p in range(partitions))

    for offset in offsets:
        for body in bodies:
            conn.send("OffsetCommit", 5, body.replace(first, struct.pack(">q", offset)))
        for _ in bodies:
            conn.pend.pop(0)
            assert conn.frame().endswith(stored)


def has_commits(conn, groups, partitions, offset):
    return all(commits(conn, group) == {("t", p): offset for p in range(partitions)} for group in groups)


def alter(conn, topic, settings):
    configs = [{"name": key, "op": 0, "value": value} for key, value in settings.items()]
    request = {"res": [{"type": TOPIC, "name": topic, "configs": configs}]}
    assert conn.rq("IncrementalAlterConfigs", 1, request)["res"][0]["err"] == 0


def own(conn, topic):
    (answer,) = conn.rq("DescribeConfigs", 2, {"res": [{"type": TOPIC, "name": topic}]})["res"]
    assert answer["err"] == 0, answer
    return {one["name"]: one["value"] for one in answer["configs"] if one["source"] == OWN}


def long_list(number):
    return ",".join([f"{1_000_000_000 + number}:1000000000"] * 700)


class Workload:
    """Rows that are written once, and over 14 MiB of changes of others, in each of the two topics."""

    def __init__(self):
        prefix = "x" * 12_000  # makes each commit large
        self.idle, self.gone = f"{prefix}idle", f"{prefix}gone"
        self.busy = [f"{prefix}busy-{n}" for n in range(4)]

    def begin(self, conn):
        assert mktopic(conn, "t", 2) == mktopic(conn, "idle", 1, {"segment.ms": "77"}) == 0
        wait_until(lambda: try_commit(conn, self.idle, "t", 7)["err"] == 0)
        commit(conn, self.gone, "t", 8)
        assert conn.rq("DeleteGroups", 2, {"groups": [self.gone]})["groups"][0]["err"] == 0

    def run(self, conns):
        def one(number):
            commit_rounds(conns[number], self.busy[number :: len(conns)], 2, range(300))

        with ThreadPoolExecutor(len(conns)) as pool:
            list(pool.map(one, range(len(conns))))
        for number in range(500):
            alter(conns[number % len(conns)], "t", dict.fromkeys(LIST_KEYS, long_list(number)))

    def check(self, conn):
        assert has_commits(conn, self.busy, 2, 299)
        assert (commits(conn, self.idle), commits(conn, self.gone)) == ({("t", 0): 7}, {})
        assert (own(conn, "idle"), own(conn, "t")) == ({"segment.ms": "77"}, dict.fromkeys(LIST_KEYS, long_list(499)))


def wait_for_trims(gateways):
    wait_until(lambda: all(0 < space(gateways, magic) <= SPACE_MAX for magic in (OFFSETS, SETTINGS)))


@pytest.mark.parametrize("kind", ["0.11", "cluster", *APACHE])
def test_two_gateways_trim_both_topics_and_keep_every_row(kind):
    with plain(kind) as gateways:
        one, two, idle = (start(gateways, node) for node in (1, 2, 3))
        work = Workload()
        work.begin(idle)
        work.run([one, two])
        wait_for_trims(gateways)

        for conn in (one, two, idle):
            work.check(conn)
        assert start_bytes(gateways, work.check) <= START_MAX
        assert not any("has lost" in gateways[node].log() for node in (1, 2, 3))


def test_the_offsets_of_a_deleted_topic_are_not_copied_forward():
    busy = ["x" * 12_000]
    with plain("0.11") as gateways:
        one, two = start(gateways, 1), start(gateways, 2)
        assert mktopic(one, "t") == mktopic(one, "shortlived") == 0
        wait_until(lambda: try_commit(one, "g", "t", 7)["err"] == 0)
        commit(one, "g", "shortlived", 5)
        assert two.rq("DeleteTopics", 4, {"names": ["shortlived"], "timeout": 60_000})["topics"][0]["err"] == 0

        commit_rounds(one, busy, 1, range(750))
        wait_until(lambda: 0 < space(gateways, OFFSETS) <= SPACE_MAX)
        with contextlib.closing(Conn(gateways.server.bootstrap, timeout=60)) as iggy:
            stored = all_stored(iggy, "__kafka_offsets")
        assert stored and not any(b"shortlived" in message.val for message in stored)
        assert commits(two, "g") == {("t", 0): 7}


def test_small_requests_trim_the_offsets_and_a_gateway_that_may_only_read_follows():
    idle, busy = [f"{'x' * 12_000}idle-{n}" for n in range(8)], ["x" * 12_000]
    with plain("0.11", IGGY_MAX_MESSAGE_SIZE="48KiB") as gateways:
        writer = start(gateways, 1)
        assert mktopic(writer, "t") == 0
        wait_until(lambda: try_commit(writer, idle[0], "t", 7)["err"] == 0)
        commit_rounds(writer, idle, 1, [7])

        Root(gateways.server.iggy_address).create("reader", READ_ONLY)
        gateways.add(2, IGGY_USERNAME="reader", IGGY_PASSWORD=PASSWORD).start()
        reader = gateways.cleanup.enter_context(gateways.connect(2))
        assert has_commits(reader, idle, 1, 7)

        commit_rounds(writer, busy, 1, range(750))
        wait_until(lambda: 0 < space(gateways, OFFSETS) <= SPACE_MAX)
        assert has_commits(reader, idle, 1, 7)
        assert has_commits(reader, busy, 1, 749)


@pytest.mark.release("upgrades")
def test_a_start_skips_most_of_the_topics_that_0_2_0_has_created(tmp_path):
    work = Workload()
    with plain("0.11", folder=releases.unpack("untrimmed-tables-0.2.0", tmp_path)) as gateways:
        conn = start(gateways, 1)
        work.check(conn)
        work.run([conn])
        assert start_bytes(gateways, work.check) <= START_MAX


# ---- the mirror of CLUSTER=on ----


def start_cluster(gateways):
    conn = start(gateways, 1)
    asked = {"groups": [{"group": group, "topics": None} for group in PROBES]}
    wait_until(lambda: not any(one["err"] for one in conn.rq("OffsetFetch", 8, asked)["groups"]))
    return conn


def commit_in_cluster(gateways, offsets):
    """The stop copies the commits to the mirror."""
    conn = start_cluster(gateways)
    for group, offset in offsets.items():
        wait_until(lambda group=group, offset=offset: try_commit(conn, group, "t", offset)["err"] == 0)
    gateways.stop(1)


@pytest.mark.parametrize("loss", ["tail", "topic"])
def test_a_mirror_that_has_lost_commits_does_not_overrule_the_cluster_log(loss):
    with deployment("0.11", gateways=0) as gateways, contextlib.closing(Conn(gateways.server.bootstrap, timeout=60)) as iggy:
        gateways.add(2, CLUSTER="off").start()
        off = gateways.cleanup.enter_context(gateways.connect(2))
        assert mktopic(off, "t") == 0
        commit(off, "old", "t", 10)
        (message,) = fetch_all(iggy, "__kafka_offsets")
        commit_in_cluster(gateways, {"old": 20, "new": 20, "rewound": 20})

        assert iggy.rq("DeleteTopics", 3, {"names": ["__kafka_offsets"]})["topics"][0]["err"] == 0
        if loss == "tail":
            assert mktopic(iggy, "__kafka_offsets") == 0
            write(iggy, "__kafka_offsets", [message.val], ts=message.ts)
        wait_until(lambda: try_commit(off, "rewound", "t", 5)["err"] == 0)
        assert offsets_of(off, ["old", "new"]) == {"old": 10 if loss == "tail" else None, "new": None}

        expected = {"old": 20, "new": 20, "rewound": 5}
        assert offsets_of(start_cluster(gateways), expected) == expected
        gateways.stop(1)
        assert offsets_of(off, expected) == expected


# ---- at full size ----


@pytest.mark.parametrize(
    ("kind", "cluster", "commits_count"),
    [
        pytest.param("0.11", "off", 200_000, marks=pytest.mark.release("packages")),
        *(
            pytest.param(kind, cluster, 1_000_000, marks=pytest.mark.release)
            for kind in ("0.11", "0.12")
            for cluster in ("off", "on")
        ),
    ],
)
def test_many_commits_and_a_tenth_as_many_changes_leave_space_and_start_level(kind, cluster, commits_count):
    groups = [f"{LONG_ID if n % 2 and kind == '0.12' else ''}group-{n}" for n in range(100)]
    topics = [f"topic-{n}" for n in range(10)]

    with plain(kind, CLUSTER=cluster) as gateways, ThreadPoolExecutor(10) as pool:
        first = start_cluster(gateways) if cluster == "on" else start(gateways, 1)
        assert {mktopic(first, topic) for topic in ("t", *topics)} == {0}
        conns = [gateways.cleanup.enter_context(gateways.connect(1)) for _ in topics]

        def tenth(number, steps):
            commit_rounds(conns[number], groups[number::10], 1, steps)
            for step in steps:
                alter(conns[number], topics[number], {"segment.ms": str(step + 1)})

        def check(conn, last):
            wait_until(lambda: has_commits(conn, groups, 1, last))
            assert all(own(conn, topic) == {"segment.ms": str(last + 1)} for topic in topics)

        for end in range(2000, commits_count // len(groups) + 1, 2000):
            list(pool.map(tenth, range(10), [range(end - 2000, end)] * 10))
            wait_for_trims(gateways)
            wait_until(lambda: cluster == "off" or metrics(gateways[1])["cluster_unmirrored_groups"][()] == 0)
            read = start_bytes(gateways, lambda conn, end=end: check(conn, end - 1))
            print(f"{end * 100} commits: space {space(gateways, OFFSETS)} and {space(gateways, SETTINGS)}, start {read}")
            assert read <= START_MAX
