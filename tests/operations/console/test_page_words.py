"""The page's texts do not mislead: units, plurals, blanks, the scope of a search, and missing permissions."""

import contextlib
import json

import pytest
from confluent_kafka.admin import AclBinding

from tests.operations.console.api_client import Api, Clients, serving
from tests.operations.console.tabs import BACKENDS, cells, check_layouts, click, figure, logged_in, shows, text
from tests.operations.console.test_refusals import granted
from tests.support.asks import commit, connect, write
from tests.support.kwire import Conn, batch, fetch, mktopic, produce
from tests.support.permissions import PASSWORD, Root, log_in, permissions
from tests.support.server import ROOT_PASSWORD, ROOT_USER

pytestmark = pytest.mark.build("asan")

ROOT = f"{ROOT_USER}:{ROOT_PASSWORD}"
NEEDS = "[data-key=needs]"
MINUTE, HOUR = 60_000, 3_600_000


@pytest.fixture(scope="module")
def shop():
    with serving("embedded") as (server, _):
        yield server


def test_retentions_and_sizes_keep_what_matters(tab, shop):
    limits = {
        "2 days 23 h": {"retention.ms": 71 * HOUR},
        "2 days 12 h": {"retention.ms": 60 * HOUR},
        "2 h 50 min": {"retention.ms": 170 * MINUTE},
        "1 day": {"retention.ms": 24 * HOUR},
        "1 min 59 s": {"retention.ms": 119_000},
        "over 1 day 1 h": {"retention.ms": 25 * HOUR + MINUTE},
        "1,023 B": {"retention.bytes": 1023},
        "1,004 MiB": {"retention.bytes": 1004 << 20},
    }
    with connect(shop) as conn:
        for number, limit in enumerate(limits.values()):
            settings = {"retention.ms": -1} | limit
            assert mktopic(conn, f"limited-{number}", 1, {name: str(value) for name, value in settings.items()}) == 0

    tab.open(shop.http_address, "topics?search=limited")
    tab.wait(cells(None, 7) + ".flat()", list(limits))
    tab.open(shop.http_address, "topic?name=limited-0")
    shows(tab, "[data-key='retention.ms']", "2 days 23 h")


def test_the_count_of_a_compacted_topic_is_an_upper_bound(tab, shop):
    with connect(shop) as conn:
        assert mktopic(conn, "profiles", 1, {"cleanup.policy": "compact"}) == 0
        produce(conn, [("profiles", 0, batch([(b"k", b"v")] * 2))])

    tab.open(shop.http_address, "topics?search=profiles")
    tab.wait(cells(None, 3), [["at most 2"]])
    click(tab, "profiles")
    tab.wait(figure("Records"), "at most 2")


def test_one_record_is_singular_and_blanks_stay(tab, shop):
    """innerText is the text as it is drawn."""
    with Conn(shop.bootstrap, "my   client") as conn:
        assert mktopic(conn, "one") == 0
        produce(conn, [("one", 0, batch([(b" a   b ", b"c\td\n  e")]))])
        commit(conn, "my   group", "one", 0)

    tab.open(shop.http_address, "records?topic=one")
    assert tab.run("[$('td.key').innerText, $('td.value').innerText]") == [" a   b ", "c⇥d↵  e"]
    shows(tab, "footer", "1 record ·")
    tab.open(shop.http_address, "records?topic=one&search=a%20%20b")
    shows(tab, ".progress", "0 results in 1 of 1 record ·")
    assert "“a  b”" in tab.run("$('.empty').innerText")

    for view, name in (("groups", "my   group"), ("group?id=my%20%20%20group", "my   group"), ("clients", "my   client")):
        tab.open(shop.http_address, view)
        tab.wait(f"$('main').innerText.includes({json.dumps(name)})")


def test_a_search_shows_its_scope_and_can_be_widened(tab, shop):
    with connect(shop) as conn:
        assert mktopic(conn, "orders", 2) == 0
        write(conn, "orders", [b"needle", b"hay", b"hay"])
        write(conn, "orders", [b"needle"], 1)
        commit(conn, "billing", "orders", 2)

    tab.open(shop.http_address, "group?id=billing")
    click(tab, "2")
    tab.wait(cells(None, 4), [["hay"]])
    tab.run("$('[name=search]').select()")
    tab.type("needle")
    tab.press("Enter")
    shows(tab, ".empty", "“needle” was not found in partition 0 from offset 2.")
    shows(tab, "#scope", "partition 0 from offset 2")
    check_layouts(tab, "scope")

    click(tab, "Search the whole topic")
    tab.wait(cells(None, 4), [["needle"], ["needle"]])
    assert tab.run(text("#scope")) == "The search covers the whole topic. "


def test_clients_are_found_by_their_last_error(tab, shop):
    with Conn(shop.bootstrap, "checkout") as conn:
        fetch(conn, [("paymnets", 0, 0)])
    for words in ("paymnets", "unknown_topic"):
        tab.open(shop.http_address, f"clients?search={words}")
        tab.wait("$$('tbody strong').map(name => name.textContent).includes('checkout')")


@pytest.mark.parametrize("kind", BACKENDS)
def test_a_missing_permission_is_named_and_granting_it_helps(tab, kind):
    with serving(kind, SASL_ENABLED="true") as (server, iggy), logged_in(tab, "guest", PASSWORD):
        kafka, root = Clients(server, ROOT), Root(iggy.iggy_address)
        kafka.create("secret")
        kafka.send("secret", [{"value": "v"}] * 3)
        kafka.commit("secret-group", ("secret", 0, 1))
        root.create("guest", granted("read_servers"))

        tab.open(server.http_address)
        shows(tab, NEEDS, "Describe on all topics, or the Iggy permission read_topics")
        shows(tab, NEEDS, "Describe on all groups, or the Iggy permission poll_messages")
        shows(tab, "[data-key='Highest consumer lag']", "No group that you may describe")
        shows(tab, "[data-key='Refused clients']", "read_servers and read_users")
        assert [tab.run(figure(title)) for title in ("Topics", "Groups", "Records", "Stored")] == ["–"] * 4
        check_layouts(tab, f"{kind} without permissions")

        for view, words in (
            ("topics", "0 topics that you may describe"),
            ("groups", "Describe on all groups"),
            ("clients", "read_servers and read_users"),
            ("topic?name=secret", "needs Describe on the topic"),
            ("topic?name=missing", "needs Describe on the topic"),
            ("group?id=secret-group", "needs Describe on the group"),
        ):
            tab.open(server.http_address, view)
            shows(tab, "main", words)
            assert "secret" not in tab.run(text("main"))

        root.permit("guest", granted("read_topics", "poll_messages"))
        tab.open(server.http_address)
        tab.wait(text(NEEDS), "For sizes, plots and Iggy's nodes, you need Describe on the cluster, or the Iggy permission read_servers.")
        tab.wait(f"[{figure('Records')}, {cells('Highest consumer lag', 0, 3)}]", ["3", [["secret-group", "2"]]])


def test_a_hidden_topic_shows_as_a_missing_permission(tab):
    with serving("embedded", SASL_ENABLED="true") as (server, iggy), logged_in(tab, "auditor", PASSWORD):
        kafka = Clients(server, ROOT)
        kafka.create("secret", 1, {"max.message.bytes": "1000"})
        kafka.send("secret", [{"value": "v"}])
        kafka.commit("g", ("secret", 0, 0))
        Root(iggy.iggy_address).create("auditor", permissions(everywhere=True))
        denial = AclBinding("TOPIC", "secret", "LITERAL", "User:auditor", "*", "ALL", "DENY")
        kafka.admin.create_acls([denial])[denial].result()
        with contextlib.closing(log_in(server.bootstrap, ROOT_USER, ROOT_PASSWORD)) as conn:
            produce(conn, [("secret", 0, batch([(None, bytes(2000))]))])

        for view, card in (("", "[data-key='Refused clients']"), ("clients", ".clients")):
            tab.open(server.http_address, view)
            shows(tab, card, "you need Describe on the topic or group of this error")
            assert tab.run(text(card)).count("MESSAGE_TOO_LARGE") == 1 and "secret" not in tab.run(text("main"))
        assert Api(server, f"auditor:{PASSWORD}").items("clients", search="secret") == []

        tab.open(server.http_address, "groups")
        tab.wait(cells(None, 0, 3), [["g", "unknown"]])
        click(tab, "g")
        tab.wait(figure("Lag"), "unknown")
        shows(tab, NEEDS, "Describe on all topics")
