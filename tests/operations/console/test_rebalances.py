"""The log and the console say why a group rebalances (D11-120, D11-121)."""

import json
import struct
import time

import pytest

from tests.operations.console.api_client import Api, Clients, serving
from tests.operations.console.tabs import MARKUP, cells, check_layouts, figure, text
from tests.support.kwire import Conn
from tests.support.permissions import PASSWORD, Root, log_in, permissions
from tests.support.server import ROOT_PASSWORD, ROOT_USER
from tests.support.wait import wait_until

pytestmark = pytest.mark.build("asan")

LINE = "a group rebalances"


def join(conn, group, member="", topic=b"jobs", assignor="range", **more):
    subscription = struct.pack(">hih", 0, 1, len(topic)) + topic + struct.pack(">i", -1)
    body = {"group": group, "member": member, "inst": "one", "session": 600_000, "rebalance": 600_000}
    body |= {"ptype": "consumer", "protos": [{"name": assignor, "meta": subscription}]}
    answer = conn.rq("JoinGroup", 9, body | more)
    assert answer["err"] == 0
    return answer["member"]


def beat(conn, group, member, epoch=0, topics=()):
    body = {"group": group, "member": member, "epoch": epoch, "rebalance": 600_000}
    answer = conn.rq("ConsumerGroupHeartbeat", 1, body | {"topics": list(topics), "owned": []})
    assert answer["err"] == 0


def events(api, group, *fields):
    """Oldest first."""
    found = api.get("group", id=group)["rebalances"]["events"]
    return [tuple(event[field] for field in fields) for event in reversed(found)]


@pytest.mark.parametrize(("kind", "protocol"), [("embedded", "classic"), ("0.12", "consumer")])
def test_a_slow_consumer_is_one_click_from_the_overview(tab, kind, protocol):
    with serving(kind, GROUP_MIN_SESSION_TIMEOUT_MS=1000) as (server, _):
        kafka, api = Clients(server), Api(server)
        kafka.create("jobs")
        kafka.send("jobs", [{"value": "v"}])
        settings = {"client.id": "slow", "group.protocol": protocol, "max.poll.interval.ms": 1000}
        settings |= {"session.timeout.ms": 1000, "heartbeat.interval.ms": 100} if protocol == "classic" else {}

        with kafka.consumer("billing", settings | {"auto.offset.reset": "earliest"}) as consumer:

            def has_left_twice():
                message = consumer.poll(0.1)
                if server.lines(LINE) and events(api, "billing", "cause").count(("left",)) >= 2:
                    return True
                if message is not None and not message.error():
                    time.sleep(2)  # the slow job
                    kafka.send("jobs", [{"value": "v"}])
                return False

            consumer.subscribe(["jobs"])
            wait_until(has_left_twice, seconds=90)

        assert server.lines('group="billing" reason="a member joined" client="slow"')
        api.refresh()
        assert [row["lag"] for row in api.items("groups", sort="rebalances")] == [None]
        tab.open(server.http_address)
        tab.wait(cells("Most rebalances", 0), [["billing"]])
        tab.wait(cells("Highest consumer lag", 3), [["unknown"]])
        check_layouts(tab, f"{protocol} rebalances overview")

        tab.run("""$("[data-key='Most rebalances'] tbody a").click()""")
        tab.wait(f"/client “slow” leaves.*max.poll.interval.ms/.test({text('.notice.warning')})")
        tab.wait(figure("Lag"), "unknown")
        tab.wait(cells("Last rebalances", 0) + ".flat().includes('A member leftslow · 127.0.0.1')")
        check_layouts(tab, f"{protocol} rebalances group")


@pytest.mark.parametrize("kind", ["embedded", "0.12"])
def test_the_reasons_of_clients_stay_text(tab, kind):
    words = f"{MARKUP}\nforged \x1b[2J" + "x" * 1000
    with serving(kind) as (server, _), Conn(server.bootstrap, MARKUP) as app, Conn(server.bootstrap) as admin:
        member = join(app, "g", reason=words)
        join(app, "g", member, topic=b"other")
        join(app, "g", member, topic=b"other", assignor="sticky")
        join(app, "g")
        admin.rq("LeaveGroup", 5, {"group": "g", "members": [{"member": "", "inst": "one", "reason": "scale down"}]})

        assert events(Api(server), "g", "rebalance", "cause", "client", "client_reason") == [
            (1, "joined", MARKUP, words[:255]),
            (2, "subscription", MARKUP, None),
            (3, "assignor", MARKUP, None),
            (4, "returned", MARKUP, None),
            (5, "removed", MARKUP, "scale down"),
        ]
        wait_until(lambda: server.lines('client_reason="scale down"'))
        (line,) = server.lines("forged")
        assert LINE in line and "\x1b" not in line and len(line) < 800

        tab.open(server.http_address, "group?id=g")
        tab.wait(text("[data-key='1 joined'] bdi"), words[:255])
        check_layouts(tab, f"{kind} reasons")


def test_a_noisy_client_or_group_does_not_hide_the_first_line_of_another():
    with serving("embedded") as (server, _):

        def visit(client, groups):
            with Conn(server.bootstrap, client) as conn:
                for group in groups:
                    beat(conn, group, "m")
                    beat(conn, group, "m", -1)

        visit("flapping", ["shared"] * 50)
        visit("roaming", [f"g{n}" for n in range(50)])
        for n in range(50):
            visit(f"c{n}", ["crowd"])
        visit("quiet", ["shared", "own"])

        wait_until(lambda: len(server.lines('client="quiet"')) == 4)
        assert [len(server.lines(name)) for name in ('"flapping"', '"roaming"', '"crowd"')] == [12, 60, 40]
        assert "suppressed=60" in server.lines('client="quiet"')[0]

        api = Api(server)
        api.refresh()
        most = [(row["name"], row["recent_rebalances"]) for row in api.get("overview")["most_rebalances"]]
        assert most[:2] == [("shared", 102), ("crowd", 100)] and len(most) == 5
        assert events(api, "crowd", "rebalance") == [(n,) for n in range(91, 101)]


@pytest.mark.parametrize("kind", ["embedded", "0.12"])
def test_reasons_name_no_hidden_topic(kind):
    with serving(kind, SASL_ENABLED="true") as (server, iggy):
        kafka, root = Clients(server, f"{ROOT_USER}:{ROOT_PASSWORD}"), Root(iggy.iggy_address)
        kafka.create("open")
        root.create("owner", permissions(everywhere=True))
        root.create("reader", root.rights_on("open", (0, 0, 1, 0)))
        root.create("sender", root.rights_on("open", (0, 0, 0, 1)))
        owner, reader, sender = (Api(server, f"{user}:{PASSWORD}") for user in ("owner", "reader", "sender"))

        with log_in(server.bootstrap, "owner") as conn:
            join(conn, "old", reason="the metadata of secret has changed")
            assert events(reader, "old", "instance", "client_reason") == [("one", None)]

            def has_found_topic():
                beat(conn, "new", "m", topics=["secret"])
                return ("topic_found", "secret") in events(owner, "new", "cause", "topic")

            assert not has_found_topic()
            kafka.create("secret")
            wait_until(has_found_topic, seconds=90)
            beat(conn, "new", "m", -1)

        owner.refresh()
        for group in ("old", "new"):
            assert "secret" in json.dumps(owner.get("group", id=group))
            assert "secret" not in json.dumps(reader.get("group", id=group))
            assert sender.ask("group", id=group)[0] == 403
        assert set(events(reader, "new", "client", "host", "member")) == {(None, None, None)}
        assert not sender.get("overview")["most_rebalances"]
