"""A full table of offsets or settings refuses only additions, and the manual's remedies make room (D12-9, D9-37)."""

import contextlib
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.bridge.stored_settings import LOG, Admin
from tests.support import releases
from tests.support.alerts import check_limit_alerts
from tests.support.asks import EARLIEST, commit, commits, offset_at, try_commit
from tests.support.deployment import deployment
from tests.support.kwire import mktopic, pparts
from tests.support.limits import lower_limits
from tests.support.metrics import metrics, used_shares
from tests.support.permissions import Root, error
from tests.support.wait import wait_until
from tests.support.wire import ident

pytestmark = pytest.mark.build("asan")

REFUSED, LOADING, INVALID_CONFIG, POLICY_VIOLATION = -1, 14, 40, 44
GROUP, DELETE_TOPIC = 32, 134
MIB = 1 << 20
SESSION, LIST = "consumer.session.timeout.ms", "leader.replication.throttled.replicas"
LARGE = {LIST: ",".join(["1000000000:1000000000"] * 400)}
LONG = "x" * 12_000  # with such an id, few groups fill a table
IN_TABLE = "-" * 250  # with protocol 0.12, the table has only the groups with such a long id


@pytest.fixture(params=["0.11", pytest.param("apache", marks=pytest.mark.apache)])
def gateways(request):
    with deployment(request.param, gateways=0, CLUSTER="off") as started:
        yield started


def start(gateways, node, **settings):
    """Kills the node first if it runs."""
    if node in gateways.running():
        gateways.kill(node)
    gateways.add(node, **settings)
    admin = Admin(gateways[node].start())
    gateways.cleanup.callback(admin.conn.close)
    return admin


def delete_in_iggy(gateways, stream, topic):
    with contextlib.closing(Root(gateways.server.iggy_address).client) as client:
        client.call(DELETE_TOPIC, ident(stream) + ident(topic))


def fill(conn, prefix, topic, count, partition=0):
    """The groups whose commit was acknowledged."""
    codes = {}

    def is_answered(group):
        codes[group] = try_commit(conn, group, topic, 1, partition)["err"]
        return codes[group] != LOADING

    for n in range(count):
        wait_until(lambda n=n: is_answered(f"{n:05}{prefix}"))
    assert set(codes.values()) <= {0, REFUSED}
    return [group for group, code in codes.items() if code == 0]


def listed(conn):
    answer = conn.rq("ListGroups", 4)
    assert answer["err"] == 0
    return {group["group"] for group in answer["groups"]}


def delete_groups(conn, groups):
    assert error(conn.rq("DeleteGroups", 2, {"groups": list(groups)})) == 0


# ---- offsets ----


def test_a_full_table_of_offsets_refuses_only_new_ones(gateways, monkeypatch):
    lower_limits(monkeypatch, offsets_table=100_000)
    conn = start(gateways, 1).conn
    assert [mktopic(conn, "t", 9), mktopic(conn, "jobs")] == [0, 0]
    (live,) = fill(conn, LONG + "live", "t", 1)
    unused = fill(conn, LONG, "jobs", 10)
    assert len(unused) == 8
    assert "a commit was refused for good" in gateways[1].log()
    assert used_shares(gateways[1])["offsets_table"] >= 1
    check_limit_alerts(used_shares(gateways[1]), "offsets_table")

    topics = [{"name": name, "parts": [{"p": p, "off": 2} for p in parts]} for name, parts in (("t", (0, 8)), ("jobs", (0,)))]
    answer = conn.rq("OffsetCommit", 8, {"group": live, "topics": topics})
    assert [part["err"] for part in pparts(answer).values()] == [0, REFUSED, REFUSED]

    # After a trim, the unused groups exist only as copies. The next start finds the table overfilled.
    for offset in range(600):
        commit(conn, live, "t", offset)
    wait_until(lambda: offset_at(conn, "__kafka_offsets", EARLIEST) > 20)
    lower_limits(monkeypatch, offsets_table=50_000)
    conn = start(gateways, 1).conn
    assert [commits(conn, group) for group in (live, *unused)] == [{("t", 0): 599}] + [{("jobs", 0): 1}] * 8
    assert used_shares(gateways[1])["offsets_table"] > 2
    assert try_commit(conn, "new" + IN_TABLE, "t", 1)["err"] == REFUSED

    delete_in_iggy(gateways, "kafka", "jobs")
    other = start(gateways, 2).conn
    assert listed(other) == {live, *unused}
    delete_groups(other, unused)
    commit(conn, "new" + IN_TABLE, "t", 1)
    assert used_shares(gateways[1])["offsets_table"] < 0.3


def test_gateways_that_write_at_once_pass_the_limit_only_a_little(gateways, monkeypatch):
    """These short messages would not cause a read by their own size before the table had twice its limit."""
    lower_limits(monkeypatch, offsets_table=MIB)
    conns = [start(gateways, node).conn for node in (1, 2)]
    assert mktopic(conns[0], "t", 500) == 0

    with ThreadPoolExecutor(2) as pool:
        first, second = pool.map(lambda n: fill(conns[n], f"-{n}{IN_TABLE}", "t", 300, 499), range(2))
    assert listed(conns[0]) == {*first, *second}
    assert 1 <= used_shares(gateways[1])["offsets_table"] < 1.5


@pytest.mark.parametrize("gateways", ["0.11"], indirect=True)
def test_far_from_the_limit_many_new_groups_share_a_few_appends(gateways):
    """With a read after each 512 KiB, they would need at least 12, one after the other."""
    conn = start(gateways, 1, THREADS=1).conn
    assert mktopic(conn, "t", 1000) == 0
    assert fill(conn, "first", "t", 1)
    conns = [gateways.cleanup.enter_context(gateways.connect(1)) for _ in range(400)]
    assert {one.rq("ApiVersions", 0)["err"] for one in conns} == {0}

    def count_appends():
        return metrics(gateways[1])["iggy_request_duration_seconds_count"][(("command", "send_messages"),)]

    before = count_appends()
    gateways.pause(1)
    for n, one in enumerate(conns):
        one.send("OffsetCommit", 8, {"group": f"g{n}", "topics": [{"name": "t", "parts": [{"p": 999, "off": 1}]}]})
    gateways.resume(1)

    assert {error(one.recv()) for one in conns} == {0}
    assert count_appends() - before < 12


def test_a_cluster_keeps_the_commits_that_a_full_table_cannot_mirror(gateways, monkeypatch):
    lower_limits(monkeypatch, offsets_table=10_000)
    plain = start(gateways, 2).conn
    assert [mktopic(plain, "t"), mktopic(plain, "jobs")] == [0, 0]
    unused = fill(plain, LONG, "jobs", 2)
    delete_in_iggy(gateways, "kafka", "jobs")
    gateways.stop(2)

    conn = start(gateways, 1, CLUSTER="on").conn
    gateways.settle()
    (live,) = fill(conn, "live" + IN_TABLE, "t", 1)
    wait_until(lambda: "cannot be mirrored yet" in gateways[1].log())
    gateways.stop(1)

    conn = start(gateways, 1, CLUSTER="on").conn
    wait_until(lambda: conn.rq("OffsetFetch", 7, {"group": live, "topics": None})["err"] == 0)
    assert commits(conn, live) == {("t", 0): 1}

    plain = start(gateways, 2).conn
    assert listed(plain) == set(unused)
    delete_groups(plain, unused)
    wait_until(lambda: try_commit(conn, live, "t", 2)["err"] == 0)
    wait_until(lambda: commits(plain, live) == {("t", 0): 2})


@pytest.mark.release("upgrades")
def test_the_table_that_0_6_0_has_overfilled_opens_whole(tmp_path):
    groups, offsets = [f"{n:05}" for n in range(1750)], {(f"t{n}", 999): 1 for n in range(20)}
    with deployment("0.11", releases.unpack("overfilled-offsets-0.6.0", tmp_path), gateways=0, CLUSTER="off") as gateways:
        conn = start(gateways, 1).conn
        assert listed(conn) == set(groups)
        assert all(commits(conn, group) == offsets for group in groups)

        assert try_commit(conn, "late", "t0", 1)["err"] == REFUSED
        delete_groups(conn, groups[:200])
        commit(conn, "late", "t0", 1)


# ---- settings ----


def fill_settings(admin, prefix):
    """The topics that were created."""
    codes = {f"{prefix}{n}": mktopic(admin.conn, f"{prefix}{n}", 1, LARGE) for n in range(6)}
    assert set(codes.values()) == {0, POLICY_VIOLATION}
    assert used_shares(admin.gateway)["settings_table"] >= 1
    return [topic for topic, code in codes.items() if code == 0]


def test_a_full_table_of_settings_refuses_only_growth(gateways, monkeypatch):
    lower_limits(monkeypatch, settings_table=30_000)
    admin = start(gateways, 1)
    admin.create("live", {"segment.ms": "70000"})
    assert admin.alter("g", {SESSION: "50000"}, GROUP) == 0
    topics = fill_settings(admin, "a")
    assert admin.lines("the stored topic settings have reached their limit") > 0

    admin, idle = start(gateways, 1), start(gateways, 2)
    check_limit_alerts(used_shares(idle.gateway), "settings_table")
    assert all(admin.own(topic) == LARGE for topic in topics)
    assert admin.alter("live", LARGE) == INVALID_CONFIG
    assert admin.alter("live", {"segment.ms": "80000"}) == 0
    assert admin.alter("g", {SESSION: None}, GROUP) == 0

    assert admin.alter(topics[0], {LIST: None}) == 0
    assert error(admin.conn.rq("DeleteTopics", 4, {"names": topics[1:], "timeout": 60_000})) == 0
    wait_until(lambda: used_shares(idle.gateway)["settings_table"] < 0.5)

    # The settings of topics that an Iggy client has deleted go only with the whole table.
    for topic in fill_settings(admin, "b"):
        delete_in_iggy(gateways, "kafka", topic)
    saved = admin.own("live")
    assert admin.alter("live", LARGE) == INVALID_CONFIG

    delete_in_iggy(gateways, *LOG)
    assert admin.alter("live", saved | LARGE) == 0
    assert idle.own("live").items() >= (saved | LARGE).items()
    assert used_shares(admin.gateway)["settings_table"] < 0.5


def test_removing_the_settings_of_a_group_makes_room_for_another(gateways, monkeypatch):
    lower_limits(monkeypatch, groups_with_settings=3, group_settings_ids=100)
    admin, own = start(gateways, 1), {SESSION: "50000"}
    codes = [admin.alter(group, own, GROUP) for group in ("a" * 60, "b" * 60, "c", "d", "e")]
    assert codes == [0, INVALID_CONFIG, 0, 0, POLICY_VIOLATION]

    limits, shares = ("groups_with_settings", "group_settings_ids"), used_shares(admin.gateway)
    assert [(shares[limit], admin.lines(limit)) for limit in limits] == [(1, 1)] * 2
    check_limit_alerts(shares, *limits)

    admin = start(gateways, 1)
    assert admin.alter("e", own, GROUP) == POLICY_VIOLATION
    assert admin.alter("a" * 60, {SESSION: None}, GROUP) == 0
    assert admin.alter("b" * 60, own, GROUP) == 0
