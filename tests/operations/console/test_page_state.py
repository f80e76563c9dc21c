"""The page shows nothing as current that the broker has not just confirmed."""

import os
import re

import pytest

from tests.operations.console.api_client import HTTP, Api, Clients
from tests.operations.console.tabs import APACHE, BACKENDS, cells, check_layouts, click, figure, logged_in, shows, text
from tests.support.asks import commit, connect, write
from tests.support.kwire import mktopic
from tests.support.server import ROOT_PASSWORD, ROOT_USER
from tests.support.wait import wait_until

pytestmark = pytest.mark.build("asan")

STATES = "$$('h1 .badge, .servers .badge').map(badge => badge.textContent)"
AGE = r"The present state is unknown\. These data are from \d\d:\d\d:\d\d, .*\d m?(s|min) ago\.$"


def pass_minute(tab):
    """For the page's clock."""
    tab.run("const now = Date.now; Date.now = () => now() + 60_000; 0")


def change_answers(tab, script):
    """The page gets the result of this function of the URL and the broker's response."""
    tab.run(f"const ask = fetch; fetch = async (url, options) => ({script})(url, await ask(url, options)); 0")


def check_unknown(tab, reason):
    shows(tab, "#problem", reason)
    assert re.search(AGE, tab.run(text("#problem")))
    assert set(tab.run(STATES)) <= {"Unknown"} and tab.run(text("#live")) != "Live"


@pytest.mark.parametrize("kind", ["0.12", APACHE])
def test_the_state_is_unknown_when_iggy_cannot_check_the_login(tab, deploy, preload, tmp_path, kind):
    (uptime := tmp_path / "minutes").touch()
    bridge = deploy(kind, SASL_ENABLED="true", **HTTP)
    bridge.gateway.stop()
    bridge.gateway.start(preload("support/later_date", LATER_UPTIME=uptime))

    with logged_in(tab, ROOT_USER, ROOT_PASSWORD):
        tab.open(bridge.gateway.http_address)
        tab.wait(STATES, ["Ready", "up"])
        click(tab, "Live")
        pass_minute(tab)
        check_unknown(tab, "The page is paused")

        bridge.server.kill()
        os.truncate(uptime, 2)  # the gateway accepts a checked password for a minute
        click(tab, "Paused")
        check_unknown(tab, "the login could not be checked by Iggy")
        assert tab.run(STATES) == ["Unknown", "Unknown"]
        check_layouts(tab, "unknown state")
    bridge.gateway.kill()


@pytest.fixture
def broker(deploy):
    server = deploy("embedded", **HTTP)
    with connect(server) as conn:
        assert mktopic(conn, "t") == 0
        write(conn, "t", [b"v"])
        commit(conn, "g", "t", 0)
    return server


@pytest.mark.parametrize(
    "views",
    [
        ("records?topic=t&record=0-0", "group?id=g"),
        pytest.param(("", "topics", "topic?name=t", "groups", "clients"), marks=pytest.mark.release),
    ],
    ids=["some", "others"],
)
def test_a_view_shows_its_age_when_the_broker_hangs_or_stops(tab, broker, views):
    for view in views:
        tab.open(broker.http_address, view)
        tab.wait(text("#live"), "Live")
        broker.pause()
        try:
            pass_minute(tab)
            check_unknown(tab, "No newer answer has arrived")
            assert "Empty" not in tab.run(text("main"))
        finally:
            broker.resume()
        tab.wait(text("#problem"), "")

    tab.open(broker.http_address)
    tab.wait(STATES, ["Ready"])
    broker.stop()
    check_unknown(tab, "The server does not answer")


def test_an_old_measurement_shows_its_age(tab, broker):
    """A broker with many topics or a slow backend answers from its last measurement."""
    assert 0 <= Api(broker).get("overview")["age_ms"] < 120_000
    tab.open(broker.http_address)
    change_answers(tab, "async (_, answer) => Response.json({...await answer.json(), age_ms: 45_000})")
    shows(tab, "#problem", "The server's last measurement is old")
    assert re.search(AGE, tab.run(text("#problem")))
    tab.wait(f"[{STATES}, {cells('Highest consumer lag', 1)}]", [["Ready"], [["Unknown"]]])


def test_a_refusal_that_arrives_during_a_pause_is_shown_afterwards(tab, broker):
    tab.open(broker.http_address)
    pause = "if (!window.refused) $('#live').click(); window.refused = true"
    change_answers(tab, f"() => {{ {pause}; return Response.json({{error: 'revoked'}}, {{status: 403}}) }}")
    click(tab, "Paused")
    shows(tab, ".error", "revoked")


@pytest.mark.parametrize("search", ["&search=v", pytest.param("", marks=pytest.mark.release)])
def test_the_page_waits_for_a_long_search_by_time(tab, broker, search):
    tab.open(broker.http_address)
    pending = "Response.json({error: 'not finished', is_pending: true}, {status: 503})"
    tab.run("window.left = 4")
    change_answers(tab, f"(url, answer) => url.searchParams.has('time') && left-- > 0 ? {pending} : answer")
    tab.open(broker.http_address, f"records?topic=t&time=0{search}")
    tab.wait(cells(None, 4), [["v"]])


@pytest.mark.parametrize("kind", BACKENDS)
def test_an_open_record_follows_its_arrival_and_its_topic(tab, deploy, kind):
    (server,) = deploy(kind, **HTTP).brokers
    kafka = Clients(server)
    kafka.create("news")
    tab.open(server.http_address, "records?topic=news&record=0-0")
    shows(tab, "aside", "not written yet")

    kafka.send("news", [{"value": "first"}])
    tab.wait(f"[{text('pre')}, {cells(None, 4)}]", ["first", [["first"]]])
    kafka.admin.delete_topics(["news"])["news"].result()
    shows(tab, ".error", "the topic does not exist")

    kafka.create("news")
    kafka.send("news", [{"value": "second"}])
    tab.wait(f"[{text('pre')}, {cells(None, 4)}]", ["second", [["second"]]])


def test_an_open_record_follows_its_deletion(tab, broker):
    tab.open(broker.http_address, "records?topic=t&record=0-0")
    tab.wait(text("pre"), "v")
    with connect(broker) as conn:
        conn.rq("DeleteRecords", 2, {"topics": [{"name": "t", "parts": [{"p": 0, "off": 1}]}]})
    shows(tab, "aside", "was deleted")
    tab.wait(cells(None, 4), [])


def test_counts_are_unknown_while_iggy_loads_a_partition(tab, deploy):
    """D2-64"""
    bridge = deploy("node", **HTTP)
    with connect(bridge.gateway) as conn:
        for topic in ("loading", "ready"):
            assert mktopic(conn, topic) == 0
            for _ in range(6):
                write(conn, topic, [b"v"])

    bridge.gateway.stop()
    with bridge.cluster.restart():
        bridge.cluster.replay("loading", end=2)
    api = Api(bridge.gateway.start())

    def counts():
        found = [row["records"] for row in api.ask("topics")[1].get("topics", {}).get("items", [])]
        assert set(found) <= {None, "6"}
        return found

    wait_until(lambda: counts() == [None, "6"], "the count of the loaded topic")
    tab.open(bridge.gateway.http_address, "topics")
    tab.wait(cells(None, 0, 3), [["loading", "–"], ["ready", "6"]])
    shows(tab, "main", "Iggy may still be loading partitions")
    tab.open(bridge.gateway.http_address)
    tab.wait(f"[{figure('Topics')}, {figure('Records')}, {figure('Stored')}]", ["2", "–", "–"])

    bridge.cluster.end_replay("loading")
    tab.wait(figure("Records"), "12")
