"""Kafka's defaults hold, and the log explains each refused feature and each reduced value (D18-12)."""

import struct

import pytest

from tests.support.asks import connect
from tests.support.joins import heartbeat, join_classic, join_consumer
from tests.support.kwire import Conn, batch, fetch, mktopic, produce

pytestmark = pytest.mark.build("asan")

LACKS, REDUCED = "a feature that this server lacks", "was reduced"
RECORD = [("t", 0, batch([(b"k", b"v")]))]


def by_key(key):
    """A request for an API that the tests cannot encode."""

    def send(conn):
        header = conn.header(key, 0, flex=True)
        conn.raw(struct.pack(">i", len(header)) + header)
        assert conn.eof() == ""

    return send


def setting(kind, name, key, value):
    configs = [{"name": key, "op": 0, "value": value}]
    return lambda conn: conn.rq("IncrementalAlterConfigs", 1, {"res": [{"type": kind, "name": name, "configs": configs}]})


def topic(**fields):
    return lambda conn: conn.rq("CreateTopics", 5, {"topics": [{"name": "new", "n": 1, "rf": 1} | fields]})


# A request, the feature, and words of the way out.
ON_BOTH = [
    (lambda conn: conn.rq("FindCoordinator", 4, {"keys": ["a", "b"], "type": 1}), "transactions", "transactional.id"),
    (lambda conn: conn.rq("InitProducerId", 4, {"txid": "a"}), "transactions", "transactional.id"),
    (lambda conn: produce(conn, RECORD, txid="a"), "transactions", "transactional.id"),
    (by_key(26), "transactions", "at_least_once"),
    (lambda conn: conn.rq("FindCoordinator", 4, {"keys": ["a"], "type": 2}), "share groups", "consumer group"),
    (by_key(76), "share groups", "consumer group"),
    (by_key(88), "streams groups", "group.protocol=classic"),
    (setting(32, "g", "streams.num.standby.replicas", "1"), "streams groups", "classic"),
    (by_key(38), "delegation tokens", "OAUTHBEARER"),
    (by_key(30), "stored ACLs", "embedded log"),
    (lambda conn: conn.rq("AlterClientQuotas", 1, {"entries": [{"changes": [{"key": "k"}]}]}), "quotas", "remove"),
    (lambda conn: conn.rq("AlterUserScramCredentials", 0, {"deletions": [{"name": "a", "mech": 1}]}), "SCRAM", "PLAIN"),
    (lambda conn: conn.rq("Metadata", 9, {"topics": [{"name": "__consumer_offsets"}]}), "__consumer_offsets", "admin"),
    (setting(16, "all", "interval.ms", "1000"), "client metrics", "the client itself"),
    (setting(2, "t", "remote.storage.enable", "true"), "tiered storage", "remove"),
    (setting(4, "", "min.insync.replicas", "3"), "more replicas", "ACCEPT_ANY_REPLICATION"),
    (topic(rf=3), "more replicas", "ACCEPT_ANY_REPLICATION"),
    (topic(n=1024), "1000 partitions", "fewer"),
    (lambda conn: conn.rq("CreatePartitions", 2, {"topics": [{"name": "t", "count": 1024}]}), "1000 partitions", "fewer"),
]
ON_THE_BRIDGE = [
    (topic(configs=[{"name": "cleanup.policy", "value": "compact"}]), "compaction", "ACCEPT_COMPACT"),
    (setting(2, "t", "cleanup.policy", "compact"), "compaction", "ACCEPT_COMPACT"),
    (by_key(21), "DeleteRecords", "retention.ms"),
]


@pytest.mark.parametrize(("kind", "cases"), [("embedded", ON_BOTH), ("0.12", ON_BOTH + ON_THE_BRIDGE)], ids=["log", "bridge"])
def test_each_refusal_has_one_warning_with_the_client_and_the_way_out(kind, cases, deploy):
    server = deploy(kind).brokers[0]
    with connect(server) as conn:
        assert mktopic(conn, "t") == 0
        assert setting(2, "t", "cleanup.policy", "nonsense")(conn)["res"][0]["err"] == 40
    assert not server.lines("feature=")

    for number, (send, feature, way_out) in enumerate(cases):
        for _ in range(3):
            with Conn(server.bootstrap, f"app-{number}.", timeout=60) as conn:
                send(conn)

        lines = server.lines(f"app-{number}.")
        assert len(lines) == 1, (number, feature, lines)
        line = lines[0]
        assert "warn" in line.lower() and feature in line.partition("feature=")[2] and way_out in line, number


def test_a_client_that_changes_its_id_cannot_fill_the_log(deploy):
    server = deploy("embedded")
    with connect(server) as conn:
        for number in range(500):
            conn.send("InitProducerId", 4, {"txid": "a"})
            conn.cid = f"app-{number}"
        assert {conn.recv()["err"] for _ in range(500)} == {35}
    assert 60 <= len(server.lines(LACKS)) <= 120


@pytest.mark.parametrize("limit_ms", [None, 1000])
@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_a_rebalance_timeout_is_reduced_only_by_a_setting_and_with_a_warning(protocol, limit_ms, deploy):
    server = deploy("embedded", GROUP_INITIAL_REBALANCE_DELAY_MS=0, GROUP_MAX_REBALANCE_TIMEOUT_MS=limit_ms)
    join = {"group": "jobs", "session": 600_000, "rebalance": 2**31 - 1, "ptype": "consumer"}
    with connect(server) as conn:
        if protocol == "classic":
            assert conn.rq("JoinGroup", 3, join | {"protos": [{"name": "range", "meta": b""}]})["err"] == 0
        else:
            join_consumer(conn, "jobs", "m", topics=["t"], rebalance=2**31 - 1)

    expected = 'group="jobs" asked_ms=2147483647 used_ms=1000 setting=IGGY_KAFKA_GROUP_MAX_REBALANCE_TIMEOUT_MS'
    assert len(server.lines(expected)) == len(server.lines(REDUCED)) == bool(limit_ms), server.lines(REDUCED)


def test_other_reduced_values_are_logged(deploy):
    server = deploy("embedded", ACCEPT_ANY_REPLICATION="true")
    with connect(server) as conn:
        assert topic(name="t", rf=33)(conn)["topics"][0]["err"] == 0
        produce(conn, RECORD)
        for wait_ms in (60_000, 60_001, 60_002):
            fetch(conn, [("t", 0, 0)], wait=wait_ms)

    factor, wait = server.lines(REDUCED)
    assert "name=replication.factor asked=33 used=32" in factor and "name=fetch.max.wait.ms asked=60001" in wait


@pytest.mark.build("release", reason="10,050 members must join before the first session ends")
def test_default_settings_admit_more_than_ten_thousand_members_in_many_groups_and_in_one(deploy):
    server = deploy("embedded", FSYNC="never")
    with connect(server) as conn:
        members = [join_consumer(conn, f"g{number}" if number < 9000 else "wide", f"m{number}", topics=["t"])
                   for number in range(10_050)]
        assert heartbeat(conn, members[-1]) == 0
    assert not server.lines("a setting refuses") and not server.lines("a client's request failed")


def test_empty_groups_leave_memory_for_members(deploy):
    server = deploy("embedded", GROUP_INITIAL_REBALANCE_DELAY_MS=0, GROUP_MEMORY="1MiB")
    with connect(server) as conn:
        staying = join_classic(conn, "staying", "t")
        for number in range(100):
            member = join_classic(conn, f"{number}".ljust(30_000, "x"), "t")
            assert conn.rq("LeaveGroup", 2, {"group": member["group"], "member": member["member"]})["err"] == 0
        assert heartbeat(conn, staying) == 0
