"""The console in Chromium, against what Kafka's clients write and see.

With SCREENSHOTS=FOLDER, each view is also saved as a picture."""

import json
from urllib.parse import quote

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition

from tests.operations.console.api_client import Clients
from tests.operations.console.tabs import MARKUP, cells, check_layouts, click, create, figure, pass_timers, produce, serving, text
from tests.support.deployment import deployment
from tests.support.server import ROOT_PASSWORD, ROOT_USER
from tests.support.wait import wait_until

JSON = '{"id":12345678901234567890123,"id":1.10,"a":[{},"x\\",:["],"html":"<b>"}'
INDENTED = """{
  "id": 12345678901234567890123,
  "id": 1.10,
  "a": [
    {},
    "x\\",:["
  ],
  "html": "<b>"
}"""
LONG_NAME = "x" * 249
FIRST_TIME = 1_577_836_800_000  # 2020-01-01 05:30 in the time zone of the browser
ORDERS = {0: 1200, 1: 30, 2: 7}  # records by partition
VIEWS = [
    "",
    "topics",
    "topic?name=orders",
    f"topic?name={LONG_NAME}&settings=all",
    "records",
    "records?topic=orders",
    "records?topic=orders&search=/2",
    "records?topic=odd&record=0-0",
    f"records?topic={LONG_NAME}",
    "groups",
    "group?id=billing",
    f"group?id={quote(MARKUP)}",
]

def consumer(server, group):
    settings = {
        "group.id": group,
        "client.id": group,
        "group.protocol": "consumer",
        "enable.auto.commit": False,
    }
    return Consumer({"bootstrap.servers": server.bootstrap, "auto.offset.reset": "earliest"} | settings)


@pytest.fixture(scope="module", params=["embedded", "bridge"])
def shop(request):
    """A server with topics, a stopped group and a running one. Tests do not change it."""
    with serving(request.param) as server:
        create(server, {"orders": len(ORDERS), "odd": 1, LONG_NAME: 1})
        produce(
            server,
            "orders",
            [
                {
                    "partition": partition,
                    "key": f"k{n}",
                    "value": f"{partition}/{n}",
                    "timestamp": FIRST_TIME + n * 1000,
                }
                for partition, count in ORDERS.items()
                for n in range(count)
            ],
        )
        produce(
            server,
            "odd",
            [
                {"key": MARKUP, "value": MARKUP, "headers": {MARKUP: MARKUP}},
                {"value": JSON},
                {"value": b"\xff\x00A"},
                {"key": "deleted"},
                {"value": "y" * 20_000},
            ],
        )

        with consumer(server, "billing") as billing:
            billing.commit(offsets=[TopicPartition("orders", n, 5 + n) for n in ORDERS], asynchronous=False)
        with consumer(server, MARKUP) as member:
            member.subscribe(["odd"])
            member.commit(member.poll(60), asynchronous=False)
            yield server


@pytest.mark.parametrize("backend", ["embedded", "bridge"])
def test_an_empty_server_shows_the_command_to_begin_with(tab, backend):
    with serving(backend) as server:
        for view in ("", "topics", "records", "groups"):
            tab.open(server.http_address, view)
            tab.wait(text(".command") + f".includes('kcat -b {server.bootstrap} ')")
            check_layouts(tab, f"{backend} empty {view}")


def test_every_view_fits_narrow_and_wide_in_light_and_dark(tab, shop, request):
    for view in VIEWS:
        tab.open(shop.http_address, view)
        check_layouts(tab, f"{request.node.callspec.id} {view}")


def test_the_numbers_are_those_of_a_kafka_client(tab, shop):
    with consumer(shop, "billing") as client:
        topics = client.list_topics(timeout=60).topics
        ranges = {
            name: [
                client.get_watermark_offsets(TopicPartition(name, n), 60) for n in sorted(topic.partitions)
            ]
            for name, topic in topics.items()
        }
        commits = [
            found.offset for found in client.committed([TopicPartition("orders", n) for n in ORDERS], 60)
        ]
    records = {name: sum(end - start for start, end in offsets) for name, offsets in ranges.items()}
    lags = [(commit, end, end - commit) for commit, (_, end) in zip(commits, ranges["orders"], strict=True)]
    lag = f"{sum(row[2] for row in lags):,}"

    tab.open(shop.http_address)
    tab.wait(figure("Topics"), str(len(topics)))
    tab.wait(figure("Records"), f"{sum(records.values()):,}")
    tab.wait(cells("Highest consumer lag", 0, 1, 3) + "[0]", ["billing", "Empty", lag])

    click(tab, "billing")
    tab.wait(cells("Lag by partition", 3, 4, 5), [[f"{number:,}" for number in row] for row in lags])
    assert "no members" in tab.run(text("main .notice"))

    click(tab, "orders")
    tab.wait(cells("Partitions", 1, 2), [[f"{start:,}", f"{end:,}"] for start, end in ranges["orders"]])
    tab.wait(cells("Read by", 0, 3), [["billing", lag]])

    click(tab, "All topics")
    tab.wait(
        cells(None, 0, 1, 3),
        [[name, str(len(ranges[name])), f"{records[name]:,}"] for name in sorted(topics)],
    )


@pytest.mark.parametrize("backend", ["embedded", "bridge"])
def test_policies_schema_ids_and_a_partly_known_lag_are_shown(tab, backend):
    with serving(backend) as server:
        Clients(server).create("kept", 2)
        Clients(server).create("limited", 1, {"retention.ms": "604800000", "retention.bytes": str(1 << 30)})
        values = [b"\0\0\1\x86\xa1\x06tea", (1234567).to_bytes(8), FIRST_TIME.to_bytes(8), b"\0\0\0\0\7"]
        produce(server, "kept", [{"partition": 0, "key": b"\0\0\0\0\7\2", "value": value} for value in values])
        produce(server, "kept", [{"partition": 1, "value": "v"}])

        tab.open(server.http_address, "topics")
        tab.wait(cells(None, 0, 6, 7), [["kept", "delete", "no limit"], ["limited", "delete", "7 days or 1 GiB"]])
        assert tab.run(cells(None, 8)) == [["kafka"], ["kafka"]]
        check_layouts(tab, f"{backend} policies")

        tab.open(server.http_address, "records?topic=kept&partition=0&record=0-0")
        tab.wait("$$('td .badge').map(badge => badge.textContent).sort()", ["schema 100001"] + ["schema 7"] * 4)
        assert "Schema id100001" in tab.run(text("aside"))
        check_layouts(tab, f"{backend} schema")

        with consumer(server, "partial") as member:
            member.subscribe(["kept"])
            wait_until(lambda: member.poll(0.1) and len(member.assignment()) == 2)
            member.commit(offsets=[TopicPartition("kept", 0, 1)], asynchronous=False)

            tab.open(server.http_address, "groups")
            tab.wait(cells(None, 3), [["at least 3"]])
            click(tab, "partial")
            tab.wait(figure("Lag"), "at least 3")
            check_layouts(tab, f"{backend} partial lag")


def test_markup_stays_text(tab, shop):
    tab.open(shop.http_address, "records?topic=odd&record=0-0")
    assert tab.run(cells(None, 3, 4))[-1] == [MARKUP, MARKUP]
    assert tab.run("$$('aside :is(dt, dd, pre)').map(part => part.textContent)").count(MARKUP) == 4

    tab.open(shop.http_address, "groups")
    click(tab, MARKUP)
    tab.wait(cells("Members", 0), [[MARKUP]])
    assert tab.run(text("h1 bdi")) == MARKUP


def test_a_value_is_exact_as_json_text_and_hex(tab, shop):
    tab.open(shop.http_address, "records?topic=odd&record=0-1")
    assert tab.run(text("pre")) == INDENTED
    click(tab, "Text")
    tab.wait(text("pre"), JSON)
    click(tab, "Hex")
    tab.wait(text("pre") + ".slice(7, 30)", JSON[:8].encode().hex(" "))

    for offset, shown in (
        (2, "ff 00 41"),
        (3, "tombstone"),
        (4, "y" * 20_000),
        (2**53 + 1, f"{2**53 + 1:,}"),
    ):
        tab.open(shop.http_address, f"records?topic=odd&record=0-{offset}")
        assert shown in tab.run(text("aside"))


def test_records_are_found_by_offset_and_time_and_paged(tab, shop):
    def wait_for(offsets):
        tab.wait(cells(None, 1, 4), [[f"{n:,}", f"0/{n}"] for n in offsets])

    tab.open(shop.http_address, "records?topic=orders&offset=6")
    assert tab.run(cells(None, 4))[:4] == [["0/6"], ["1/6"], ["2/6"], ["0/7"]]

    tab.run("$('select').value = 0; $('select').dispatchEvent(new Event('input', {bubbles: true}))")
    wait_for(range(1199, 1149, -1))
    click(tab, "Older")
    wait_for(range(1149, 1099, -1))

    tab.run("$('[name=offset]').focus()")
    tab.type("1,000")
    tab.press("Enter")
    wait_for(range(1000, 1050))
    click(tab, "Newer")
    wait_for(range(1050, 1100))
    tab.run("history.back()")
    wait_for(range(1000, 1050))

    with consumer(shop, "billing") as client:
        (found,) = client.offsets_for_times([TopicPartition("orders", 0, FIRST_TIME + 60_000)], 60)
    tab.run("$('[name=time]').value = '2020-01-01T05:31'; $('[name=time]').form.requestSubmit()")
    wait_for(range(found.offset, found.offset + 50))
    assert tab.run(cells(None, 2))[0] == [f"2020-01-01 05:{30 + found.offset // 60}:00.000"]


def test_the_keyboard_reaches_a_record_and_returns(tab, shop):
    def tab_to(selector):
        for _ in range(30):
            tab.press("Tab")
            if tab.run(f"document.activeElement.matches('{selector}')"):
                return
        pytest.fail(f"Tab does not reach {selector}")

    tab.open(shop.http_address, "records")
    tab.press("/")
    tab.type("ORD")
    tab.wait(cells(None, 0), [["orders"]])
    tab_to("tbody a")
    tab.press("Enter")
    tab.wait(text("h1"), "orders")

    tab_to("tbody a")
    tab.press("Enter")
    tab.wait(text("aside:focus pre"), "0/1199")
    tab.press("Escape")
    tab.wait(text("a:focus"), "1,199")

    tab.open(shop.http_address)
    tab_to(".plot")
    tab.press("ArrowLeft")
    tab.wait("$$('.plot .cursor').length", 3)


def test_a_wrong_address_shows_the_reason(tab, shop):
    for view, reason in (
        ("nowhere", "no such page"),
        ("topic?name=none", "Not found"),
        ("topics?skip=x", "skip"),
        ("records?topic=orders&offset=1.x", "must be a number"),
        ("records?topic=orders&partition=3", "Not found"),
    ):
        tab.open(shop.http_address, view)
        assert reason in tab.run(text(".error"))
        assert tab.run(text("#live")) != "Live"


def test_refreshes_follow_the_end_without_disturbing_the_user(tab):
    newest = text("td.value")
    with serving("embedded") as server:
        create(server, {"news": 2})
        produce(server, "news", [{"value": "old", "partition": 0}] * 60)
        tab.open(server.http_address, "records?topic=news")
        tab.run("$('[name=offset]').focus()")
        tab.type("123")
        tab.run("document.activeElement.setSelectionRange(1, 2); scrollTo(0, 40)")

        produce(server, "news", [{"value": "new", "partition": 1}])
        tab.wait(newest, "new")
        state = "const field = document.activeElement; [field.value, field.selectionStart, scrollY]"
        assert tab.run(state) == ["123", 1, 40]

        tab.run("getSelection().selectAllChildren($('tbody tr:last-child .value'))")
        produce(server, "news", [{"value": "newer", "partition": 1}])
        pass_timers(tab, 3)
        assert tab.run("String(getSelection())") == "old"
        click(tab, "Paused")
        tab.wait(newest, "newer")

        other = tab.call("Target.createTarget", url="about:blank")
        tab.wait("document.hidden")
        pass_timers(tab, 1)
        requests = tab.run("requests")
        pass_timers(tab, 2)
        assert tab.run("requests") == requests
        tab.call("Target.closeTarget", **other)
        tab.call("Page.bringToFront")

    tab.wait(text("#problem") + ".includes('does not answer')")
    assert tab.run(newest) == "newer"


def test_a_long_list_has_pages_and_can_be_sorted(tab):
    names = [f"t{n:02}" for n in range(52)]
    with serving("embedded") as server:
        create(server, dict.fromkeys(names, 1))
        produce(server, "t33", [{"value": "x"}])
        tab.open(server.http_address, "topics")
        click(tab, "Next")
        tab.wait(cells(None, 0), [["t50"], ["t51"]])
        click(tab, "Records")
        tab.wait(cells(None, 0, 3) + "[0]", ["t33", "1"])


def test_a_gateway_names_the_coordinator_of_a_group_and_shows_the_loss_of_iggy(tab):
    with deployment("0.12", gateways=2) as gateways:
        owner = gateways.owner("billing")
        other = gateways[3 - owner].http_address

        tab.open(other, "group?id=billing")
        tab.wait(text("main") + f".includes('{gateways[owner].bootstrap}')")
        tab.open(other, "groups")
        tab.wait(text("main .notice") + ".includes('2 brokers')")
        tab.open(other, "topics")
        tab.wait(text("main .notice") + ".includes('2 brokers')")

        gateways.server.kill()
        tab.open(other)
        tab.wait(text("h1 .badge"), "Not ready")
        check_layouts(tab, "without iggy")
        for node in (1, 2):
            gateways.kill(node)


def test_a_server_with_logins_shows_data_only_after_a_login(tab):
    with deployment("embedded", iggy=True, HTTP_ADDR="127.0.0.1:0", SASL_ENABLED="true") as server:
        errors = []
        stranger = Producer(
            {
                "bootstrap.servers": server.bootstrap,
                "security.protocol": "SASL_PLAINTEXT",
                "client.id": MARKUP,
                "sasl.mechanism": "PLAIN",
                "sasl.username": "mallory",
                "sasl.password": "wrong",
                "reconnect.backoff.ms": 60_000,
                "reconnect.backoff.max.ms": 60_000,
                "error_cb": errors.append,
            }
        )
        wait_until(lambda: stranger.poll(0.05) and errors)
        stranger.close()

        tab.call("Fetch.enable", handleAuthRequests=True)
        tab.open(server.http_address)
        assert "Log in to see" in tab.run(text(".error"))

        tab.logins.append((ROOT_USER, ROOT_PASSWORD))
        click(tab, "Log in")
        tab.wait(text("main") + f".includes('logged in as {ROOT_USER}')")
        tab.wait(text("[data-key='Refused clients']") + f".includes({json.dumps(MARKUP)})")
        check_layouts(tab, "login")
        tab.call("Fetch.disable")
