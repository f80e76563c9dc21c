"""The console's numbers and records equal what librdkafka sees, on each backend."""

import base64
import itertools
import random
import time

import pytest
from confluent_kafka import TopicPartition
from confluent_kafka.admin import ConfigResource

from tests.operations.console.api_client import HTTP, Api, Clients, serving
from tests.support.deployment import deployment
from tests.support.kwire import Conn, batch, produce
from tests.support.permissions import Root, error, topics
from tests.support.server import ROOT_PASSWORD, ROOT_USER
from tests.support.wait import wait_until
from tests.support.wire import Connection, tlv, to_partition

pytestmark = pytest.mark.build("asan")

BEGIN = int(time.time() * 1000) - 60_000
ODD_GROUPS = ["a/b?c=d&e+f %2F", "<b>é</b>", "~tilde", "long" * 100]
KINDS = ["embedded", "0.12", pytest.param("apache", marks=pytest.mark.apache)]


@pytest.fixture(scope="module", params=KINDS)
def servers(request):
    with serving(request.param) as both:
        yield both


@pytest.fixture(scope="module")
def kafka(servers):
    clients = Clients(servers[0])
    clients.create("orders", 3, {"retention.ms": "86400000"})
    clients.create("orders-empty")
    records = [{"value": f"v{n}", "partition": n % 2, "timestamp": BEGIN + n} for n in range(201)]
    clients.send("orders", records)
    clients.commit("billing", ("orders", 0, 90), ("orders", 1, 2**62 + 1))
    for group in ODD_GROUPS:
        clients.commit(group, ("orders", 0, 100))
    Api(servers[0]).refresh()
    return clients


@pytest.fixture
def api(servers):
    return Api(servers[0])


def bytes_of(shown):
    return shown and (shown["text"].encode() if "text" in shown else base64.b64decode(shown["base64"]))


def offsets(answer):
    return [int(record["offset"]) for record in answer["records"]]


def walk(api, topic, **query):
    """All records of partition 0, which must be the same forwards and backwards."""
    forwards, backwards, at = [], [], 0
    while (answer := api.get("records", topic=topic, offset=at, **query))["records"]:
        forwards, at = forwards + answer["records"], answer["next"]
    while found := api.get("records", topic=topic, before=at, **query)["records"]:
        backwards, at = found + backwards, found[0]["offset"]
    assert forwards == backwards
    return forwards


def assert_as_consumed(shown, messages):
    for record, message in zip(shown, messages, strict=True):
        assert (int(record["offset"]), int(record["timestamp"])) == (message.offset(), message.timestamp()[1])
        assert (bytes_of(record["key"]), bytes_of(record["value"])) == (message.key(), message.value())
        assert [(h["key"], bytes_of(h["value"])) for h in record["headers"]] == (message.headers() or [])


def test_a_topic_has_the_offsets_and_settings_that_clients_see(api, kafka):
    topic = api.get("topic", name="orders")
    with kafka.consumer() as consumer:
        marks = [consumer.get_watermark_offsets(TopicPartition("orders", n), 60) for n in range(3)]
    assert [(int(p["start"]), int(p["end"])) for p in topic["partitions"]["items"]] == marks

    (described,) = kafka.admin.describe_configs([ConfigResource("topic", "orders")]).values()
    wanted = {name: (entry.value, entry.source != 1) for name, entry in described.result().items()}
    assert {s["name"]: (s["value"], s["is_default"]) for s in topic["settings"]} == wanted

    (row,) = api.items("topics", search="ORDERS", sort="records", limit=1)
    assert (row["name"], row["partitions"], row["records"], row["groups"]) == ("orders", 3, "201", 5)
    assert row["size_bytes"] == topic["size_bytes"] > 0


def test_the_pages_of_the_list_have_each_topic_once(api, kafka):
    api.refresh()
    names, skip = [], 0
    while skip is not None:
        found = api.get("topics", skip=skip, limit=1)["topics"]
        names, skip = names + [row["name"] for row in found["items"]], found["next"]
    assert names == sorted(kafka.admin.list_topics(timeout=60).topics)
    assert api.get("overview")["totals"]["topics"] == len(names)


def test_lag_is_exact_and_every_group_can_be_opened(api, kafka):
    with kafka.consumer("billing") as consumer:
        committed = consumer.committed([TopicPartition("orders", n) for n in range(2)], 60)
    rows = api.get("group", id="billing")["partitions"]["items"]
    assert [row["committed"] for row in rows] == [str(one.offset) for one in committed]
    assert [(row["lag"], row["beyond_end"]) for row in rows] == [("11", 0), (None, 1)]

    groups = api.items("groups", topic="orders", sort="lag")
    assert [group["name"] for group in groups] == ["billing", *sorted(name[:255] for name in ODD_GROUPS)]
    opened = [api.get("group", id=group["id"]) for group in groups]
    assert [(group["lag"], group["lag_at_least"]) for group in opened] == [(None, "11")] + [("1", "1")] * 4
    assert api.get("overview")["greatest_lag"] == groups


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_members_are_those_that_an_admin_client_sees(api, kafka, protocol):
    with kafka.consumer(protocol, {"group.protocol": protocol, "client.id": "<i>app"}) as consumer:
        consumer.subscribe(["orders"])
        wait_until(lambda: consumer.poll(0) is None and len(consumer.assignment()) == 3, seconds=90)
        described = kafka.admin.describe_consumer_groups([protocol])[protocol].result()
        group = api.get("group", id=protocol)

    (m,) = described.members
    assert (group["state"], group["type"]) == ("Stable", protocol)
    assert group["assignor"] == described.partition_assignor
    member = {"id": m.member_id, "instance": None, "client": m.client_id, "host": m.host, "partitions": 3}
    member["subscription"] = {"total": 1, "items": [{"name": "orders", "is_pattern": False, "topics": 1}]}
    assert group["members"]["items"] == [member]
    rows = [(row["end"], row["committed"], row["member"]) for row in group["partitions"]["items"]]
    assert rows == [(end, None, m.member_id) for end in ("101", "100", "0")]


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_the_lag_is_unknown_while_an_assigned_partition_has_records_and_no_commit(api, kafka, protocol):
    name = f"stuck-{protocol}"
    kafka.create(name, 3)
    kafka.send(name, [{"value": "v", "partition": n % 2} for n in range(10)])

    def lags():
        api.refresh()
        (reader,) = api.get("topic", name=name)["groups"]["items"]
        (row,) = api.items("groups", search=name)
        return {(one["lag"], one["lag_at_least"]) for one in (reader, row, api.get("group", id=name))}

    with kafka.consumer(name, {"group.protocol": protocol}) as consumer:
        consumer.subscribe([name])
        wait_until(lambda: consumer.poll(0) is None and len(consumer.assignment()) == 3, seconds=90)
        assert lags() == {(None, "0")}
        consumer.commit(offsets=[TopicPartition(name, 0, 4)], asynchronous=False)
        assert lags() == {(None, "1")}
        consumer.commit(offsets=[TopicPartition(name, 1, 5)], asynchronous=False)
        assert lags() == {("1", "1")}
    kafka.admin.delete_consumer_groups([name])[name].result()


def test_records_are_found_by_offset_by_time_and_at_the_end(api, kafka):
    assert offsets(api.get("records", topic="orders", limit=2)) == [99, 100]
    assert offsets(api.get("records", topic="orders", partition=1, offset=7, limit=2)) == [7, 8]
    assert api.get("records", topic="orders", offset=2**63 - 1)["next"] == "101"
    assert offsets(api.get("records", topic="orders", time=2**63 - 1)) == []
    assert offsets(api.get("records", topic="orders-empty")) == []
    with kafka.consumer() as consumer:
        (found,) = consumer.offsets_for_times([TopicPartition("orders", 0, BEGIN + 31)], 60)
    assert offsets(api.get("records", topic="orders", time=BEGIN + 31, limit=1)) == [found.offset]


def test_records_of_every_kind_equal_those_of_a_consumer(api, kafka, servers):
    kafka.create("kinds")
    values = [None, b"", b"\xff\x00", 'é"\n<b>'.encode(), b"x" * 4096]
    for codec in ("none", "gzip", "snappy", "lz4", "zstd"):
        kafka.send("kinds", [{"key": v, "value": v, "headers": [("h", v)]} for v in values], codec)
    if servers[0] is servers[1]:
        iggy = Connection(servers[1].iggy_address, 60)
        iggy.login(ROOT_USER, ROOT_PASSWORD)
        iggy.send_messages("kafka", "kinds", to_partition(0), [(1, BEGIN * 1000, b"from Iggy", b"")])
        iggy.close()

    shown = walk(api, "kinds", limit=7)
    assert len(shown) == 25 + (servers[0] is servers[1])
    assert_as_consumed(shown, kafka.read("kinds"))


def test_huge_records_are_cut_and_paged(api, kafka):
    kafka.create("huge")
    values = [b'"' * 600_000, b"\xff" * 600_000, "€".encode() * 200_000]
    headers = [("\x01" * 300, b'"' * 5000)] * 40
    kafka.send("huge", [{"key": b'"' * 5000, "value": value, "headers": headers} for value in values])

    for record, value in zip(walk(api, "huge", bytes=524288), values, strict=True):
        assert (record["value"]["size"], record["value"]["is_cut"]) == (600_000, True)
        assert value.startswith(bytes_of(record["value"]))
        assert (record["headers_count"], len(record["headers"])) == (40, 32)


def search(api, topic, **query):
    """The offsets of all matches in partition 0, which must be the same forwards and backwards."""
    forwards, backwards, answer = [], [], {"next": "0", "end": None}
    while answer["next"] != answer["end"]:
        answer = api.get("records", topic=topic, offset=answer["next"], **query)
        assert answer["first"] != answer["next"]
        forwards += offsets(answer)

    answer["first"] = answer["end"]
    while answer["first"] != answer["start"]:
        answer = api.get("records", topic=topic, before=answer["first"], **query)
        assert answer["first"] != answer["next"]
        backwards = offsets(answer) + backwards
    assert forwards == backwards
    return forwards


def test_a_search_finds_what_a_consumer_finds(api, kafka):
    draw = random.Random(35)

    def some_bytes():
        start = bytes(draw.choices(b"ab\0\xff", k=draw.randrange(6)))
        return draw.choice([None, start, start, b"." * draw.choice([9] * 50 + [30_000]) + start])

    kafka.create("haystack")
    for codec in ("none", "gzip", "lz4", "zstd", "none"):
        records = [
            {"key": some_bytes(), "value": some_bytes(), "headers": [(draw.choice(["h", "aba"]), some_bytes())]}
            for _ in range(300)
        ]
        kafka.send("haystack", records, codec)
    messages = kafka.read("haystack")

    parts = {
        "key": lambda m: [m.key()],
        "value": lambda m: [m.value()],
        "header": lambda m: [m.headers()[0][0].encode(), m.headers()[0][1]],
    }
    for text, part, limit, read_bytes in (
        (b"aba", None, 500, 1 << 25),
        (b"aba", "key", 3, 1 << 20),
        (b"a\0\xff", "value", 50, 20_000),
        (b"ba", "header", 90, 100_000),
        (b"ABA", None, 1, 50_000),
    ):
        looked = [parts[part]] if part else parts.values()
        wanted = [m.offset() for m in messages if any(text in (one or b"") for get in looked for one in get(m))]
        query = {"search": text, "limit": limit, "read_bytes": read_bytes} | ({"in": part} if part else {})
        assert search(api, "haystack", **query) == wanted
        assert wanted or text == b"ABA"


def test_a_search_passes_messages_that_are_no_records():
    with serving("embedded") as (server, _):
        api, kafka = Api(server), Clients(server)
        kafka.create("t")
        kafka.send("t", [{"value": "needle"}])
        later_version = (1, BEGIN * 1000, b"x", tlv([((2, b"kafka.v"), (1, b"\2"))]))
        Root(server.iggy_address).client.send_messages("kafka", "t", to_partition(0), [later_version] * 100)
        kafka.send("t", [{"value": "needle"}])

        assert int(api.get("records", topic="t", search="needle", offset=1)["next"]) < 50
        assert search(api, "t", search="needle") == [0, 101]


def test_a_request_reads_a_few_large_records_and_a_download_gets_all_of_one(api, kafka):
    kafka.create("images")
    value = random.Random(4).randbytes(900_000)
    kafka.send("images", [{"value": value}] * 12)

    for query in ({}, {"offset": 0}, {"search": "not there"}):
        answer = api.get("records", topic="images", bytes=200, **query)
        assert 1 < int(answer["next"]) - int(answer["first"]) <= 5
        assert answer["read_bytes"] <= (4 << 20) + 901_000
    assert len(walk(api, "images", bytes=1)) == 12

    pieces = [api.get("records", topic="images", limit=1, bytes=500_000, skip=n) for n in (0, 500_000, 10**6)]
    assert b"".join(bytes_of(piece["records"][0]["value"]) for piece in pieces) == value


def test_missing_things_get_404_and_are_not_created(api, kafka):
    for route in (
        "topic?name=no",
        "records?topic=no",
        "records?topic=orders&partition=3",
        "ends?topic=no",
        "group?id=no",
        "no",
    ):
        assert api.ask(route)[0] == 404, route
    assert "no" not in kafka.admin.list_topics(timeout=60).topics


def test_bad_parameters_get_400_with_the_reason(api):
    for route, reason in {
        "overview?x=1": "unknown parameter 'x'",
        "topics?%ff=1": "unknown parameter '\ufffd'",
        "topics?limit=0": "limit must be a number from 1 to 1000",
        "topics?limit": "limit must be",
        "topics?limit=1%00": "limit must be",
        "topics?skip=-1": "skip must be",
        "topics?skip=1&skip=1": "more than once",
        "topics?sort=lag": "sort must be one of: name, size, records",
        "topic": "name is missing",
        "topic?name=a/b": "name must be a topic's name",
        "group?id=": "id must have 1 to",
        "records?topic=a&offset=9223372036854775808": "offset must be",
        "records?topic=a&limit=501": "from 1 to 500",
        "records?topic=a&offset=1&time=1": "only one of",
        "records?topic=a&search=a&in=all": "in must be one of: key, value, header",
        "records?topic=a&search=" + "a" * 256: "search must have 0 to 255 bytes",
        "records?topic=a&read_bytes=33554433": "read_bytes must be a number from 1 to 33554432",
        "ends": "topic is missing",
    }.items():
        status, answer = api.ask(route)
        assert (status, reason in answer["error"]) == (400, True), answer


def test_gaps_of_compaction_are_crossed_and_the_plot_counts_every_record():
    with serving("embedded") as (server, _):
        api, kafka, conn = Api(server), Clients(server), Conn(server.bootstrap, timeout=60)
        kafka.create(
            "t", 1, {"cleanup.policy": "compact", "segment.ms": "1", "min.cleanable.dirty.ratio": "0"}
        )
        kafka.send("t", [{"key": str(min(n, 3000)), "value": "v"} for n in range(12_000)], "lz4")

        # Each attempt rolls the segment with a new key. It has no digit, which the search below could find.
        lengths = itertools.count(1)

        def is_compacted():
            produce(conn, [("t", 0, batch([(b"k" * next(lengths), b"v", [])]))])
            return offsets(api.get("records", topic="t", offset=3000, limit=1)) == [11_999]

        wait_until(is_compacted, seconds=90)
        assert_as_consumed(walk(api, "t", limit=500), kafka.read("t"))

        assert search(api, "t", search="2999", read_bytes=1) == [2999]

        sent = int(api.get("topic", name="t")["records"])
        wait_until(lambda: sum(api.get("overview")["traffic"]["records_in"]) * 2 == sent, seconds=90)
        conn.close()


def test_group_names_that_are_not_utf8_stay_apart():
    with serving("embedded") as (server, _):
        api, conn = Api(server), Conn(server.bootstrap, timeout=60)
        Clients(server).create("t")
        for offset, name in enumerate([b"a\0b", b"a\xfe", b"a\xff"]):
            assert error(conn.rq("OffsetCommit", 8, {"group": name} | topics("t", off=offset))) == 0
        conn.close()

        groups = [api.get("group", id=row["id"]) for row in api.items("groups")]
        shown = [(group["name"], group["partitions"]["items"][0]["committed"]) for group in groups]
        assert shown == [("a\0b", "0"), ("a\ufffd", "1"), ("a\ufffd", "2")]


def test_an_iggy_cluster_shows_its_nodes_and_a_partition_with_a_gap():
    with deployment("cluster", **HTTP) as bridge:
        api, kafka = Api(bridge.gateway), Clients(bridge)
        kafka.create("t")
        kafka.send("t", [{"value": "before"}] * 3)
        bridge.cluster.gap("t", 0, 100_000)
        kafka.send("t", [{"value": "after"}] * 3)

        assert_as_consumed(walk(api, "t", limit=4), kafka.read("t"))
        assert search(api, "t", search="f") == [0, 1, 2, 100_003, 100_004, 100_005]
        (partition,) = api.get("topic", name="t")["partitions"]["items"]
        assert (partition["start"], partition["end"]) == ("0", "100006")
        assert {node["address"] for node in api.get("overview")["iggy_nodes"]} == set(
            bridge.cluster.addresses
        )
