"""Stored groups whose names do not fit into the memory of one request (D11-61, D11-68)."""

import pytest

from tests.operations.console.api_client import Api
from tests.support.asks import commit, commits, connect, done, write
from tests.support.deployment import deployment
from tests.support.joins import join_classic
from tests.support.kwire import mktopic
from tests.support.metrics import metrics
from tests.support.stored_groups import store_groups
from tests.support.wait import wait_until

GROUP_ID_NOT_FOUND = 69
SETTINGS = {"HTTP_ADDR": "127.0.0.1:0", "GROUP_INITIAL_REBALANCE_DELAY_MS": 0}

# Kind, gateways, groups, bytes of a name. Long names pass 1 MiB with few groups, but never become external groups.
SMALL = [("embedded", None, 1100, 1000), ("0.12", None, 1100, 1000), ("0.11", 1, 1100, 1000)]
LARGE = [("embedded", None, 20000, 46), ("0.11", None, 20000, 46), ("node", None, 5000, 240), ("node", 1, 20000, 46)]
CASES = [*SMALL, *(pytest.param(case, marks=pytest.mark.release) for case in LARGE)]


@pytest.fixture(scope="module", params=CASES, ids=lambda case: "-".join(map(str, case)))
def crowded(request):
    """The server, a connection, and the groups without members. The group "payments" has a member."""
    kind, gateways, count, name_bytes = request.param
    with deployment(kind, gateways=gateways, **SETTINGS) as running, connect(running) as conn:
        assert mktopic(conn, "orders") == mktopic(conn, "others") == 0
        write(conn, "orders", [b"x"] * 100)
        names = store_groups(running, "orders", count, name_bytes)
        commit(conn, "payments", "orders", 10)
        join_classic(conn, "payments", "orders")
        yield running.brokers[0], conn, names


def states(conn, names):
    return [done(group)["state"] for group in conn.rq("DescribeGroups", 4, {"groups": names})["groups"]]


def test_all_groups_are_listed(crowded):
    _, conn, names = crowded
    assert [group["group"] for group in done(conn.rq("ListGroups", 4))["groups"]] == [*names, "payments"]


def test_the_console_has_the_lag_of_all_groups(crowded):
    server, _, names = crowded

    def known_lags():
        """A measurement has 5 s, which a busy machine can miss (docs/internals/CONSOLE_API.md)."""
        lags = [row["lag"] for row in Api(server).get("groups", skip=len(names) - 1)["groups"]["items"]]
        return None not in lags and lags

    assert wait_until(known_lags, "a complete measurement", seconds=300, pause=1) == ["100", "90"]


def test_a_group_with_a_member_has_its_own_metrics(crowded):
    server, _, names = crowded
    total = 90 + 100 * len(names)

    def complete_scrape():
        """A scrape leaves out the groups that it has not read within 5 s."""
        found = metrics(server)
        return sum(found["group_lag_records"].values()) >= total and found

    found = wait_until(complete_scrape, "a scrape with all groups", seconds=300, pause=1)
    assert found["group_members"][(("group", "payments"),)] == 1
    assert found["group_lag_records"][("group", "payments"), ("topic", "orders")] == 90
    assert sum(found["group_lag_records"].values()) == total


@pytest.mark.parametrize("more", [0, 2, None])
def test_groups_are_described_and_deleted_by_name(crowded, more):
    _, conn, names = crowded
    commit(conn, "old", "others", 0)
    found = states(conn, ["unknown", "old", "payments", "old", "", *names[:more]])
    assert found == ["Dead", "Empty", "Stable", "Empty", "Dead"] + ["Empty"] * len(names[:more])

    deleted = conn.rq("DeleteGroups", 1, {"groups": ["unknown", "old"]})["groups"]
    assert [group["err"] for group in deleted] == [GROUP_ID_NOT_FOUND, 0]
    assert states(conn, ["old"]) == ["Dead"]


def test_an_offset_of_one_group_is_deleted(crowded):
    _, conn, _ = crowded
    request = {"group": "single", "topics": [{"name": "orders", "parts": [{"p": 0}]}]}
    assert conn.rq("OffsetDelete", 0, request)["err"] == GROUP_ID_NOT_FOUND

    commit(conn, "single", "orders", 1)
    done(conn.rq("OffsetDelete", 0, request))
    assert commits(conn, "single") == {}
    conn.rq("DeleteGroups", 1, {"groups": ["single"]})


@pytest.mark.parametrize("kind", ["embedded", "0.12"])
def test_recently_active_groups_have_their_own_metrics(kind):
    with deployment(kind, **SETTINGS) as running, connect(running) as conn:
        assert mktopic(conn, "orders") == 0
        commit(conn, "stopped", "orders", 0)
        store_groups(running, "orders", 1100, 1000)

        member = join_classic(conn, "stopped", "orders")
        done(conn.rq("LeaveGroup", 1, {"group": "stopped", "member": member["member"]}))
        commit(conn, "without-members", "orders", 0)

        labelled = {dict(labels)["group"] for labels in metrics(running.brokers[0])["group_lag_records"]}
        assert "stopped" in labelled
        assert "without-members" in labelled or kind == "0.12"  # Iggy stores no commit times
