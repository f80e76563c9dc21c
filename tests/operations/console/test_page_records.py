"""Did my record arrive? The list, the search and the panel of a record in Chromium, on both backends."""

import json
import random
from urllib.parse import quote

import pytest

from tests.operations.console.api_client import Clients
from tests.operations.console.api_client import serving as serving_with_iggy
from tests.operations.console.tabs import MARKUP, cells, check_layouts, click, create, pass_timers, produce, serving, text
from tests.support.permissions import PASSWORD, Root
from tests.support.server import ROOT_PASSWORD, ROOT_USER
from tests.support.wait import wait_until

PARTITIONS, BEGIN = 40, 1_600_000_000_000
LARGE = "€".encode() * 250_000 + b"\xff"
STATUS = text("[role=status]")
IDS = cells(None, 0, 1) + ".map(row => row.map(cell => +cell.replace(',', '')))"


@pytest.fixture(scope="module", params=["embedded", "bridge"])
def shop(request):
    """`wide` has times that repeat and go back, and empty partitions. Gives the server and those records."""
    draw = random.Random(35)
    records = [
        {"partition": draw.choice([7, draw.randrange(PARTITIONS - 3)]), "timestamp": BEGIN + draw.randrange(n + 1)}
        | {"key": f"key {n}.", "value": f"value {n}.", "headers": {"trace": f"trace {n}."}}
        for n in range(130)
    ]
    with serving(request.param) as server:
        create(server, {"wide": PARTITIONS, "long": 2, "odd": 1})
        Clients(server).create("sized", 1, {"segment.bytes": str(1 << 30)})
        produce(server, "wide", records)
        produce(server, "long", [{"partition": n % 2, "value": f"{n}:".ljust(2000)} for n in range(1000)])
        odd = [MARKUP, LARGE, "\u202eevil", b"\x1b[1mK\xf6ln is a city", '{"city":"K\\u00f6ln\\\\u00f6"}']
        produce(server, "odd", [{"key": "k", "value": value} for value in odd])
        yield server, records


def ids_of(records):
    """[partition, offset] of each record."""
    partitions = [record["partition"] for record in records]
    return [[partition, partitions[:n].count(partition)] for n, partition in enumerate(partitions)]


def turn_pages(tab, label):
    """The rows of this page and all that the button leads to."""
    pages = [tab.run(IDS)]
    link = f"$$('footer a[href]').find(link => link.textContent === '{label}')"
    while tab.run(f"!!{link}"):
        tab.run(f"new Promise(done => {{ onhashchange = () => done(); {link}.click() }})")
        tab.wait("!!$('main:not([aria-busy])')")
        pages.append(tab.run(IDS))
    return pages


def search_for(tab, words):
    tab.run("$('[name=search]').select()")
    tab.type(words)
    tab.press("Enter")


def test_the_pages_of_many_partitions_have_each_record_once(tab, shop):
    server, records = shop
    tab.open(server.http_address, "records?topic=wide")
    older = turn_pages(tab, "Older")
    assert [len(page) for page in older] == [50, 50, 30]

    newer = turn_pages(tab, "Newer")
    for pages in (older, newer[::-1]):
        rows = [row for page in pages for row in page]
        assert sorted(rows, key=lambda row: -row[0]) == sorted(ids_of(records), reverse=True)


def test_a_search_looks_in_the_chosen_part_of_all_partitions(tab, shop):
    server, records = shop
    ids = ids_of(records)
    tab.open(server.http_address, "records?topic=wide")
    search_for(tab, " 17.")
    tab.wait(f"[{STATUS}, {IDS}]", ["Finished", [ids[17]]])
    assert "130 of 130 records" in tab.run(text(".progress"))

    for query, found in (
        ("search=key 3.&in=key", [3]),
        ("search=key 3.&in=value", []),
        ("search=trace 99.&in=header", [99]),
        ("search=VALUE", []),
        (f"search=value 0.&time={BEGIN}", [0]),
        (f"search=value 0.&time={BEGIN + 1000}", []),
    ):
        tab.open(server.http_address, f"records?topic=wide&{query.replace(' ', '%20')}")
        tab.wait(f"[{STATUS}, {IDS}]", ["Finished", [ids[n] for n in found]])

    tab.open(server.http_address, "records?topic=wide&search=a&in=all")
    tab.wait(STATUS, "Failed in partition 0: in must be one of: key, value, header, whole_key")


def test_a_search_can_be_stopped_and_pauses_after_many_matches(tab, shop):
    tab.open(shop[0].http_address, "records?topic=long")
    tab.run("reads.length = 0; window.gate = new Promise(open => { window.open_gate = open }); 0")
    search_for(tab, "999:")
    tab.wait(f"[{STATUS}, reads.length]", ["Searching", 1])
    check_layouts(tab, "searching")
    click(tab, "Stop")
    tab.run("open_gate()")
    tab.wait(text(".progress") + ".includes('in 0 of')", False)
    pass_timers(tab, 1)
    assert tab.run(f"[{STATUS}, reads.length]") == ["Stopped", 1]

    click(tab, "Search on")
    tab.wait(f"[{STATUS}, {IDS}]", ["Finished", [[1, 499]]])
    search_for(tab, ":")
    tab.wait(STATUS, "Paused after many matches")
    assert 100 <= len(tab.run(IDS)) < 200  # the round is finished


def test_the_search_and_its_results_stay_text(tab, shop):
    tab.open(shop[0].http_address, "records?topic=odd")
    search_for(tab, MARKUP)
    tab.wait(f"[{STATUS}, {cells(None, 4)}]", ["Finished", [[MARKUP]]])
    check_layouts(tab, "found")

    tab.open(shop[0].http_address, f"records?topic=wide&search={quote(MARKUP)}")
    tab.wait(text(".empty") + f".includes({json.dumps(MARKUP)})")
    check_layouts(tab, "not found")


def test_odd_characters_are_readable(tab, shop):
    tab.open(shop[0].http_address, "records?topic=odd&record=0-4")
    assert tab.run(cells(None, 4))[1:3] == [["\\x1b[1mK\ufffdln is a city"], ["\\u202eevil"]]
    assert '"Köln\\\\u00f6"' in tab.run(text("pre"))

    tab.open(shop[0].http_address, "topic?name=sized")
    assert "1 GiB" in tab.run(text("[data-key='segment.bytes']"))


def test_a_link_to_a_record_shows_its_neighbours(tab, shop):
    tab.open(shop[0].http_address, "records?topic=long&search=401:&record=1-200")
    click(tab, "Show its neighbours")
    tab.wait(IDS, [[1, offset] for offset in range(225, 175, -1)])
    assert tab.run(text("pre")).startswith("401:")


def test_a_record_is_copied_and_downloaded(tab, shop, tmp_path):
    def copied(label):
        tab.run("addEventListener('copy', event => { window.copied = event.clipboardData.getData('text') })")
        button = f"[...document.querySelectorAll('button')].find(one => one.textContent === '{label}')"
        tab.call("Runtime.evaluate", expression=f"{button}.click()", userGesture=True)
        return tab.run("window.copied")

    tab.open(shop[0].http_address, "records?topic=odd&record=0-0")
    assert copied("Copy value") == MARKUP
    record = json.loads(copied("Copy record"))
    assert (record["topic"], record["offset"], record["key"]["text"]) == ("odd", "0", "k")

    tab.call("Browser.setDownloadBehavior", behavior="allow", downloadPath=str(tmp_path))
    tab.open(shop[0].http_address, "records?topic=odd&record=0-1")
    click(tab, "Download value")
    saved = tmp_path / "odd-0-1.bin"
    wait_until(lambda: saved.exists() and saved.stat().st_size > 0)
    assert saved.read_bytes() == LARGE


@pytest.mark.parametrize("backend", ["embedded", "bridge"])
def test_an_idle_page_reads_only_the_partition_that_has_changed(tab, backend):
    with serving(backend) as server:
        create(server, {"news": 3})
        produce(server, "news", [{"partition": n % 3, "value": "old"} for n in range(30)])
        tab.open(server.http_address, "records?topic=news")
        tab.wait(f"{IDS}.length", 30)
        tab.run("reads.length = 0")
        pass_timers(tab, 2)

        produce(server, "news", [{"partition": 1, "value": "new"}])
        tab.wait(text("td.value"), "new")
        assert tab.run("reads.map(read => read.partition)") == ["1"]


@pytest.mark.parametrize("kind", ["embedded", "0.12"])
def test_a_user_finds_nothing_in_a_denied_topic(tab, kind):
    with serving_with_iggy(kind, SASL_ENABLED="true") as (server, iggy):
        kafka = Clients(server, f"{ROOT_USER}:{ROOT_PASSWORD}")
        for topic in ("open", "secret"):
            kafka.create(topic)
            kafka.send(topic, [{"value": f"needle in {topic}"}])
        root = Root(iggy.iggy_address)
        root.create("reader", root.rights_on("open", (0, 0, 1, 0)))

        tab.call("Fetch.enable", handleAuthRequests=True)
        tab.logins.append(("reader", PASSWORD))
        tab.open(server.http_address, "records?topic=open&search=needle")
        tab.wait(cells(None, 4), [["needle in open"]])
        tab.open(server.http_address, "records?topic=secret&search=needle")
        assert "You may not see this" in tab.run(text(".error"))
        assert "needle" not in tab.run(text("main"))
        tab.call("Fetch.disable")
