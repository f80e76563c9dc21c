"""Committed offsets outside their partitions: the page, its JSON and the metrics agree."""

import pytest

from tests.operations.console.api_client import HTTP, Api
from tests.operations.console.tabs import APACHE, BACKENDS, cells, check_layouts, click, figure, shows, text
from tests.support.asks import EARLIEST, commit, connect, offset_at, try_commit, write
from tests.support.kwire import batch, fetch, mktopic, perr, produce
from tests.support.metrics import metrics
from tests.support.wait import wait_until

pytestmark = pytest.mark.build("asan")

NOT_LEADER = 6


def check_lag(tab, server, shown, lag, lost, beyond):
    """Of the group g, which reads the topic t. Ends on the group's page."""
    for view, card in (("", "Highest consumer lag"), ("groups", None), ("topic?name=t", "Read by")):
        tab.open(server.http_address, view)
        tab.wait(cells(card, 0, 3), [["g", shown]])
    tab.open(server.http_address, "group?id=g")
    tab.wait(figure("Lag"), shown)

    api = Api(server)
    for row in (api.get("group", id="g"), *api.items("groups")):
        assert (row["lag"], row["lag_at_least"]) == (None if beyond else str(lag), str(lag))
        assert (row["lost"], row["beyond_end"]) == (str(lost), beyond)

    found, labels = metrics(server), (("group", "g"), ("topic", "t"))
    names = ("group_lag_records", "group_lost_records", "group_offsets_beyond_end")
    assert [found[name].get(labels, 0) for name in names] == [lag, lost, beyond]


@pytest.mark.parametrize("kind", ["embedded", "node", APACHE])
def test_the_lag_has_only_stored_records_and_the_loss_is_named(tab, deploy, kind):
    is_real = kind == "apache"
    site = deploy(kind, **HTTP | ({"server_settings": {"cleaner": "200 ms"}} if is_real else {}))
    (server,) = site.brokers
    settings = {"segment.bytes": "1048576", "retention.ms": "1000", "max.message.bytes": "2000000"}
    with connect(server) as conn:
        assert mktopic(conn, "t", 1, settings if is_real else {}) == 0
        write(conn, "t", [bytes(300 if is_real else 1)] * 3945)
        if kind == "embedded":
            conn.rq("DeleteRecords", 2, {"topics": [{"name": "t", "parts": [{"p": 0, "off": 3945}]}]})
        elif kind == "node":
            site.cluster.expire("t")
        write(conn, "t", [b"kept"] * 55)
        wait_until(lambda: offset_at(conn, "t", EARLIEST) == 3945, "the deletion")
        commit(conn, "g", "t", 3)

    check_lag(tab, server, "55 3,942 lost", lag=55, lost=3942, beyond=0)
    shows(tab, "main", "The group has lost 3,942 records")
    assert tab.run(cells("Lag by partition", 3, 5)) == [["3 start 3,945", "55 3,942 lost"]]
    check_layouts(tab, f"{kind} lost")
    click(tab, "3,945")
    tab.wait(cells(None, 1) + "[0]", ["3,945"])

    tab.open(server.http_address, "records?topic=t&partition=0&offset=3")
    shows(tab, "main", "Offset 3 is before the start of the partition, which is 3,945.")


@pytest.mark.parametrize("kind", BACKENDS)
def test_a_commit_beyond_the_end_is_no_lag_of_0(tab, deploy, kind):
    (server,) = deploy(kind, **HTTP).brokers
    with connect(server) as conn:
        assert mktopic(conn, "t", 2) == 0
        for partition in range(2):
            write(conn, "t", [b"v"] * 100, partition)
        commit(conn, "g", "t", 500)

        check_lag(tab, server, "beyond the end", lag=0, lost=0, beyond=1)
        shows(tab, "main", "The committed offset is beyond the end in 1 partition.")
        assert tab.run("$$('[data-key=\"Lag by partition\"] .number a').length") == 0

        commit(conn, "g", "t", 93, partition=1)
        tab.wait(figure("Lag"), "at least 7 partly beyond the end")
        assert tab.run(cells("Lag by partition", 3, 5)) == [["500", "beyond the end"], ["93", "7"]]
        check_layouts(tab, f"{kind} beyond")

    tab.open(server.http_address, "records?topic=t&partition=0&offset=500")
    shows(tab, "main", "Offset 500 is beyond the end of the partition, which is 100.")


@pytest.mark.parametrize("kind", ["node", APACHE])
def test_the_gap_of_a_crash_is_no_loss(tab, deploy, kind):
    bridge = deploy(kind, crash_rules=kind == "node", TOPIC_DURABILITY="replicated", **HTTP)
    with connect(bridge.gateway) as conn:
        assert mktopic(conn, "t") == 0
        write(conn, "t", [b"v"] * 10)

        def try_write():
            return perr(produce(conn, [("t", 0, batch([(None, b"v")]))], timeout=30000))["base"]

        if kind == "apache":  # only a stop syncs the records
            bridge.server.stop()
            bridge.server.start()
            wait_until(lambda: try_write() >= 0, "a write, for which Iggy reserves offsets again")
        bridge.kill_iggy(is_synced=True)
        wait_until(lambda: try_write() > 65_000, "a record behind the gap")
        wait_until(lambda: not try_commit(conn, "g", "t", 0)["err"], "the commit")

    stored = int(wait_until(lambda: Api(bridge.gateway).ask("topic", name="t")[1].get("records")))
    assert 10 < stored < 100
    check_lag(tab, bridge.gateway, str(stored), lag=stored, lost=0, beyond=0)


def test_a_loading_node_of_a_cluster_causes_no_loss(deploy):
    """It counts no message, as after the expiry of all."""
    bridge = deploy("cluster", gateways=1, **HTTP)
    (server,) = bridge.brokers
    with connect(server) as conn:
        assert mktopic(conn, "t", 1, {"retention.ms": "86400000"}, rf=3) == 0
        write(conn, "t", [b"v"] * 10)
        wait_until(lambda: not try_commit(conn, "g", "t", 3)["err"], "the commit")

    with bridge.cluster.restart():
        bridge.cluster.replay("t", end=10, is_counted=False)

    def counts():
        return [row["count"] for row in Api(server).ask("ends", topic="t")[1].get("partitions", {}).get("items", [])]

    wait_until(lambda: counts() == ["0"], lambda: f"the counters of the replay: {counts()}")
    group = wait_until(lambda: (found := Api(server).ask("group", id="g")[1]).get("lag") and found, "the lag")
    assert (group["lag"], group["lost"]) == ("7", "0")
    bridge.cluster.end_replay("t")


@pytest.mark.parametrize("kind", ["0.12", APACHE])
def test_a_fetch_beyond_the_end_has_its_cause(tab, deploy, kind):
    """D2-26"""
    bridge = deploy(kind, FETCH_BEYOND_END_WAIT_MS=600_000, **HTTP)
    with connect(bridge.gateway) as conn:
        assert mktopic(conn, "t") == 0
        write(conn, "t", [b"v"] * 100)

        def has_cause():
            """A slow answer of Iggy gives the same error."""
            assert perr(fetch(conn, [("t", 0, 5000)]))["err"] == NOT_LEADER
            return Api(bridge.gateway).items("clients", sort="error")[0]["last_error"]["cause"].startswith("Offset")

        wait_until(has_cause, "the cause")
        tab.open(bridge.gateway.http_address, "clients?sort=error")
        shows(tab, "tbody", "Offset 5000 is beyond the end of partition 0, which is 100.")
        assert tab.run(text("tbody")).count("NOT_LEADER_OR_FOLLOWER") == 1

        bridge.server.kill()
        wait_until(lambda: perr(fetch(conn, [("t", 0, 100)]))["err"] == NOT_LEADER, "the outage")
        shows(tab, "tbody", "its storage is unreachable")
