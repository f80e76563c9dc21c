"""A group's page shows what its members subscribe to, and which of those topics do not exist."""

import contextlib
import json
import struct
import subprocess
import threading

import kafka
import pytest
from confluent_kafka.admin import AclBinding

from tests import TESTS
from tests.operations.console.api_client import Api, Clients, serving
from tests.operations.console.tabs import MARKUP, cells, check_layouts, click, text
from tests.support.asks import connect
from tests.support.joins import join_classic, join_consumer
from tests.support.kwire import mktopic
from tests.support.peers import need
from tests.support.permissions import PASSWORD, Root, log_in, permissions
from tests.support.server import ROOT_PASSWORD, ROOT_USER
from tests.support.wait import wait_until

pytestmark = pytest.mark.build("asan")

BACKENDS = ["embedded", "0.12"]
SETTINGS = {"AUTO_CREATE_TOPICS": "false", "GROUP_CONSUMER_HEARTBEAT_INTERVAL_MS": 200}
ROOT = f"{ROOT_USER}:{ROOT_PASSWORD}"
SUBSCRIPTIONS = cells("Members", 1) + ".flat()"
MISSING, NO_MATCH, NO_TOPIC = "“ordres” does not exist", "matches no topic", "subscribes to no topic"
NEW = {"group.protocol": "consumer"}


@pytest.fixture(scope="module", params=BACKENDS)
def shop(request, chromium):
    with serving(request.param, **SETTINGS) as (server, _):
        Clients(server).create("orders")
        yield server
        chromium.visit("about:blank")


def open_from_overview(tab, server, page, label):
    tab.open(server.http_address)
    tab.run(f"$('nav a[href=\"#/{page}\"]').click()")
    tab.wait(text("h1"), page.title())
    click(tab, label)


def check_found(tab, server, group, subscription, advice):
    open_from_overview(tab, server, "groups", group)
    tab.wait(SUBSCRIPTIONS, [subscription])
    tab.wait(text("main .notice") + f".includes({json.dumps(advice)})")


@contextlib.contextmanager
def kafka_python(server, group, **subscription):
    def poll():
        consumer = kafka.KafkaConsumer(bootstrap_servers=server.bootstrap, group_id=group)
        with contextlib.closing(consumer):
            consumer.subscribe(**subscription)
            while not done.is_set():
                consumer.poll(500)

    done, thread = threading.Event(), threading.Thread(target=poll)
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()


def test_a_misspelling_is_two_clicks_away_with_the_consumer_protocol(tab, shop):
    clients = Clients(shop)
    with clients.consumer("names", NEW) as names, clients.consumer("patterns", NEW) as patterns:
        names.subscribe(["orders", "ordres"])
        patterns.subscribe([f"^{MARKUP}"])
        check_found(tab, shop, "patterns", f"pattern (^{MARKUP}) no match", NO_MATCH)
        check_layouts(tab, "pattern")

        patterns.subscribe(["^ord.*"])
        tab.wait(SUBSCRIPTIONS, ["pattern (^ord.*) 1 topic"])
        assert "spelling" not in tab.run(text("main"))
        check_found(tab, shop, "names", "ordres missingorders", MISSING)

        # librdkafka's close can hang while an assignment waits for a poll.
        wait_until(lambda: all(one.poll(0) is None and one.assignment() for one in (names, patterns)))


def test_a_misspelling_is_two_clicks_away_with_the_classic_protocol(tab, shop):
    with kafka_python(shop, "old-names", topics=["ordres"]), kafka_python(shop, "old-patterns", pattern="ordres.*"):
        check_found(tab, shop, "old-names", "ordres missing", MISSING)
        check_found(tab, shop, "old-patterns", "no topic", NO_TOPIC)

    # librdkafka joins only with topics that exist.
    with Clients(shop).consumer("absent") as consumer:
        consumer.subscribe(["paymnets"])
        open_from_overview(tab, shop, "clients", "Last error")
        tab.wait(text("tbody") + ".includes('topic paymnets')")

        consumer.subscribe(["^paymnets.*"])
        wait_until(lambda: (got := consumer.poll(0.1)) is not None and "topic not available: ^" in got.error().str())
        assert Api(shop).ask("group", id="absent")[0] == 404


@pytest.mark.parametrize(
    "protocol, option, subscription, advice",
    [
        ("classic", "--topic", "ordres missing", MISSING),
        pytest.param("classic", "--include", "no topic", NO_TOPIC, marks=pytest.mark.release),
        pytest.param("consumer", "--topic", "ordres missing", MISSING, marks=pytest.mark.release),
        pytest.param("consumer", "--include", "no topic", NO_TOPIC, marks=pytest.mark.release),
    ],
)
def test_a_misspelling_of_the_java_consumer_is_two_clicks_away(tab, shop, protocol, option, subscription, advice):
    need("kafka")
    group = protocol + option
    command = [TESTS / "peers/kafka-tool.sh", "kafka-console-consumer", "--bootstrap-server", shop.bootstrap]
    command += ["--group", group, option, "ordres", "--consumer-property", f"group.protocol={protocol}"]
    with subprocess.Popen(command) as consumer:
        try:
            check_found(tab, shop, group, subscription, advice)
        finally:
            consumer.kill()


def test_a_name_stays_text(tab, shop):
    with connect(shop) as conn:
        join_classic(conn, "markup", MARKUP)
    tab.open(shop.http_address, "group?id=markup")
    tab.wait(SUBSCRIPTIONS, [f"{MARKUP} missing"])
    assert MARKUP in tab.run(text("main .notice")) and tab.run("$$('main img, main b').length") == 0


def test_a_missing_topic_is_not_lost_among_many_topics_or_members(shop):
    topics, api = [f"t{n:02}" for n in range(12)], Api(shop)
    with connect(shop) as conn:
        assert not any(mktopic(conn, name) for name in topics)
        for member, more in {"a": ["y"], "b": ["y", "z"]}.items():
            join_consumer(conn, "wide", member * 22, topics=topics + more)
    api.refresh()

    group = api.get("group", id="wide", limit=1)
    shown = group["members"]["items"][0]["subscription"]
    assert (shown["total"], [one["name"] for one in shown["items"]]) == (13, ["y", *topics[:9]])
    assert group["unmatched"] == [{"name": name, "is_pattern": False, "topics": 0} for name in "yz"]


def restrict(kind, server, iggy):
    """The user `reader` may describe all topics but those that begin with "secret"."""
    root = Root(iggy.iggy_address)
    if kind == "embedded":
        root.create("reader", permissions(everywhere=True))
        admin = Clients(server, ROOT).admin
        denial = AclBinding("TOPIC", "secret", "PREFIXED", "User:reader", "*", "ALL", "DENY")
        admin.create_acls([denial])[denial].result()
    else:
        stream = root.rights_on("open", ())[: struct.calcsize("<10s?I")]
        root.create("reader", stream + b"\1" * 6 + b"\0\0")


@pytest.mark.parametrize("kind", BACKENDS)
def test_a_user_cannot_tell_a_forbidden_topic_from_a_missing_one(tab, kind, tmp_path):
    names, topic_map = ["secret-here", "secret-gone"], tmp_path / "topics.toml"
    places = "".join(f'[topics.{name}]\nstream = "vault"\ntopic = "{name}"\n' for name in names)
    topic_map.write_text(f'default_stream = "kafka"\n{places}')
    more = {} if kind == "embedded" else {"TOPIC_MAP_PATH": topic_map}

    with serving(kind, SASL_ENABLED="true", **SETTINGS, **more) as (server, iggy):
        with log_in(server.bootstrap, ROOT_USER, ROOT_PASSWORD) as conn:
            assert mktopic(conn, "open") == mktopic(conn, names[0]) == 0
            restrict(kind, server, iggy)
            for n, name in enumerate(names):
                join_classic(conn, f"classic{n}", name)
                join_consumer(conn, f"consumer{n}", "m" * 22, topics=[name])
            join_consumer(conn, "foreign", "m" * 22, regex="secret-g.*")

        reader, superuser = Api(server, f"reader:{PASSWORD}"), Api(server, ROOT)
        superuser.refresh()

        def seen(api, name):
            group = api.get("group", id=name)
            members = group["members"] and [row | {"id": None} for row in group["members"]["items"]]
            return members, group["unmatched"], group["partitions"]

        for protocol in "classic", "consumer":
            assert seen(reader, f"{protocol}0") == seen(reader, f"{protocol}1")
            assert [len(seen(superuser, f"{protocol}{n}")[1]) for n in (0, 1)] == [0, 1]
        for group in "classic0", "classic1", "consumer0", "consumer1", "foreign":
            assert ["secret" in json.dumps(api.get("group", id=group)) for api in (reader, superuser)] == [False, True]

        tab.call("Fetch.enable", handleAuthRequests=True)
        tab.logins.append(("reader", PASSWORD))
        try:
            for group in "classic0", "classic1":
                tab.open(server.http_address, f"group?id={group}")
                tab.wait(text("[data-key=Members] footer") + ".includes('that you may describe')")
                assert not tab.run(f"/secret|spelling|no topic|missing/.test({text('main')})")

            with Clients(server, f"reader:{PASSWORD}").consumer("own", NEW) as consumer:
                consumer.subscribe(["^secret.*", "opne"])
                wait_until(lambda: reader.ask("group", id="own")[0] == 200)
                tab.open(server.http_address, "group?id=own")
                tab.wait(SUBSCRIPTIONS, ["pattern (^secret.*) no matchopne missing"])
        finally:
            tab.call("Fetch.disable")
