"""The log and the console say which client fails, and which one causes the load (B-70, B-71)."""

import contextlib
import json
import os
import re
import time

import confluent_kafka
import pytest
from confluent_kafka import Producer
from confluent_kafka.admin import AclBinding

from tests.operations.console.api_client import HTTP, Api, Clients, serving
from tests.support.deployment import deployment
from tests.support.kwire import Conn, batch, fetch, mktopic, produce
from tests.support.permissions import PASSWORD, Root, log_in, permissions
from tests.support.server import ROOT_PASSWORD, ROOT_USER
from tests.support.wait import wait_until

pytestmark = pytest.mark.build("asan")

BACKENDS = ["embedded", "0.12"]
FAILED = "a client's request failed"
LARGE = batch([(b"k", bytes(2000))])
ROOT = f"{ROOT_USER}:{ROOT_PASSWORD}"


@pytest.fixture(scope="module", params=BACKENDS)
def server(request):
    with serving(request.param) as (broker, _):
        Clients(broker).create("invoices")
        Clients(broker).create("small", 1, {"max.message.bytes": "1000"})
        yield broker


def lines_of(server, client):
    return [line for line in server.lines(f'client="{client}"') if FAILED in line]


def check_reported(server, client, error, setting, **subject):
    """Returns the one warning."""
    (line,) = lines_of(server, client)
    assert " warn " in line and "peer=127.0.0.1:" in line and f"error={error} " in line
    assert f"setting={setting} " in line and all(f'{key}="{name}"' in line for key, name in subject.items())

    expected = subject | {"error": error, "setting": setting}
    (refusal,) = [row for row in Api(server).get("overview")["refused"] if row["client"] == client]
    (row,) = Api(server).items("clients", search=client)
    assert expected.items() <= refusal.items() and expected.items() <= row["last_error"].items()
    return line


def fail_to_send(server, client, topic, **record):
    errors = []
    producer = Producer(Clients(server).settings | {"client.id": client, "message.max.bytes": 5_000_000})
    producer.list_topics(topic, 60)
    for _ in range(3):
        producer.produce(topic, on_delivery=lambda error, _: errors.append(error), **record)
        assert producer.flush(60) == 0
    assert all(errors)


def test_a_record_that_is_too_large(server):
    fail_to_send(server, "pdf-sender", "small", value=os.urandom(1_500_000))
    assert "has 1500" in check_reported(server, "pdf-sender", "MESSAGE_TOO_LARGE", "max.message.bytes", topic="small")


def test_a_refused_timestamp_is_logged_with_both_times(server):
    Clients(server).create("timed", 1, {"message.timestamp.after.max.ms": "3600000"})
    sent = time.time_ns() // 1000
    fail_to_send(server, "microseconds", "timed", value="x", timestamp=sent)

    line = check_reported(server, "microseconds", "INVALID_TIMESTAMP", "message.timestamp.after.max.ms", topic="timed")
    assert sent // 1000 <= int(re.search(rf"has {sent}, and the clock shows (\d+)", line)[1]) <= time.time() * 1000


def test_a_record_without_a_key_in_a_compacted_topic():
    with serving("embedded") as (server, _):
        Clients(server).create("profiles", 1, {"cleanup.policy": "compact"})
        fail_to_send(server, "forgot-key", "profiles", value="x")
        check_reported(server, "forgot-key", "INVALID_RECORD", "cleanup.policy", topic="profiles")


@pytest.mark.parametrize(
    ("settings", "error", "setting"),
    [
        ({"partition.assignment.strategy": "cooperative-sticky"}, "INCONSISTENT_GROUP_PROTOCOL", "partition.assignment.strategy"),
        ({"session.timeout.ms": 4000}, "INVALID_SESSION_TIMEOUT", "IGGY_KAFKA_GROUP_MIN_SESSION_TIMEOUT_MS"),
    ],
    ids=["assignor", "timeout"],
)
def test_a_refused_member(server, settings, error, setting):
    kafka, client = Clients(server), error.lower()
    with kafka.consumer(error, {"client.id": "healthy"}) as old, kafka.consumer(error, settings | {"client.id": client}) as new:
        old.subscribe(["invoices"])
        wait_until(lambda: old.poll(0.05) or old.assignment())
        new.subscribe(["invoices"])
        assert new.poll(60).error()

        check_reported(server, client, error, setting, group=error)
        assert not lines_of(server, "healthy") and not server.lines("a setting refuses")


def test_a_topic_is_named_also_if_the_request_has_only_its_id(server):
    with Conn(server.bootstrap, "by-id") as conn:
        topic_id = conn.rq("Metadata", 12, {"topics": [{"name": "small"}]})["topics"][0]["id"]
        produce(conn, [(topic_id, 0, LARGE)], v=13)
        check_reported(server, "by-id", "MESSAGE_TOO_LARGE", "max.message.bytes", topic="small")


def test_a_producer_without_acknowledgements(server):
    with Conn(server.bootstrap, "no-acks") as conn:
        conn.send("Produce", 7, {"acks": 0, "topics": [{"name": "small", "parts": [{"p": 0, "rec": LARGE}]}]})
        assert conn.eof() == ""
    assert server.lines("no-acks") == [check_reported(server, "no-acks", "MESSAGE_TOO_LARGE", "max.message.bytes", topic="small")]


def test_expected_answers_are_no_warnings(server):
    with Conn(server.bootstrap, "ordinary") as conn:
        assert mktopic(conn, "invoices") == 36
        assert conn.rq("DescribeGroups", 6, {"groups": ["none"]})["groups"][0]["err"] == 69
        fetch(conn, [("typo", 0, 0)])

    (line,) = lines_of(server, "ordinary")
    assert " info " in line and 'topic="typo"' in line
    assert "ordinary" not in json.dumps(Api(server).get("overview")["refused"])


def test_a_missing_feature_hides_no_other_error_of_the_request(server):
    with Conn(server.bootstrap, "mixed") as conn:
        conn.rq("CreateTopics", 5, {"topics": [{"name": "a b", "n": 1, "rf": 1}, {"name": "wide", "n": 2000, "rf": 1}]})

    (line,) = lines_of(server, "mixed")
    assert 'topic="a b"' in line and len(server.lines('"mixed"')) == 2


def test_a_client_id_cannot_forge_a_line(server):
    with Conn(server.bootstrap, 'x" y=1\nforged\x1b') as conn:
        produce(conn, [("small", 0, LARGE)])
    assert server.lines("forged") == lines_of(server, r"x\" y=1\nforged\x1b") != []


def test_the_load_of_a_client_equals_its_own_statistics(server):
    statistics = {}
    settings = {"client.id": "busy", "statistics.interval.ms": 20, "stats_cb": lambda text: statistics.update(json.loads(text))}
    producer = Producer(Clients(server).settings | settings)
    for _ in range(20):
        producer.produce("invoices", bytes(500_000))
    assert producer.flush(60) == 0
    wait_until(lambda: producer.poll(0.05) and statistics["txmsgs"] == 20 and statistics["tx_bytes"] > 10_000_000)
    wait_until(lambda: producer.poll(0.05) and statistics["msg_cnt"] == 0, "statistics from after the last response")

    row = Api(server).items("clients", sort="bytes_in")[0]
    assert (row["client"], row["library"], row["last_error"]) == ("busy", "confluent-kafka-python", None)
    assert row["version"].startswith(confluent_kafka.__version__) and row["connections"] > 0

    # The library leaves out its closed bootstrap connection.
    assert row["bytes_in"]["total"] == pytest.approx(statistics["tx_bytes"], abs=1000)
    assert row["bytes_out"]["total"] == pytest.approx(statistics["rx_bytes"], abs=1000)
    assert row["requests"]["total"] == pytest.approx(statistics["tx"], abs=5)


def test_noisy_clients_are_limited_and_hide_no_other_client():
    with serving("embedded") as (server, _), Conn(server.bootstrap, "early") as early:
        assert mktopic(early, "small", 1, {"max.message.bytes": "1000"}) == 0
        produce(early, [("small", 0, LARGE)])
        began = time.monotonic()

        with Conn(server.bootstrap, "many-topics") as conn:
            for number in range(400):
                produce(conn, [(f"bad name {number}", 0, LARGE)])
        for number in range(1200):
            with Conn(server.bootstrap, f"many-ids-{number}") as conn:
                produce(conn, [("bad name", 0, LARGE)])
        assert len(server.lines(FAILED)) <= 61 * (1 + (time.monotonic() - began) // 60)
        wait_until(lambda: Api(server).get("clients")["clients"]["total"] == 1001)

        with Conn(server.bootstrap, "late") as late:
            produce(late, [("small", 0, LARGE)])
        for client in ("early", "late"):
            check_reported(server, client, "MESSAGE_TOO_LARGE", "max.message.bytes", topic="small")


@pytest.mark.parametrize("kind", BACKENDS)
def test_a_user_sees_other_clients_and_their_topics_only_with_the_permission(kind):
    with serving(kind, SASL_ENABLED="true") as (server, iggy):
        kafka, root = Clients(server, ROOT), Root(iggy.iggy_address)
        for topic in ("open", "secret"):
            kafka.create(topic, 1, {"max.message.bytes": "1000"})
            root.create(f"of-{topic[:3]}", root.rights_on(topic, (0, 0, 0, 1)))
            with contextlib.closing(log_in(server.bootstrap, f"of-{topic[:3]}")) as conn:
                conn.rq("ApiVersions", 3, {"name": "as-java", "ver": "1"})
                produce(conn, [(topic, 0, LARGE)])

        def seen_by(login):
            rows = Api(server, login).items("clients")
            return {row["user"]: row["last_error"] and row["last_error"]["topic"] for row in rows}

        Api(server, ROOT).refresh()
        assert seen_by(ROOT) == {ROOT_USER: None, "of-ope": "open", "of-sec": "secret"}
        assert seen_by(f"of-ope:{PASSWORD}") == {"of-ope": "open"}
        assert len(Api(server, ROOT).items("clients", search="as-java")) == 2
        assert Api(server).ask("clients")[0] == 401
        if kind != "embedded":
            return

        root.create("auditor", permissions(everywhere=True))
        denial = AclBinding("TOPIC", "secret", "LITERAL", "User:auditor", "*", "ALL", "DENY")
        kafka.admin.create_acls([denial])[denial].result()
        assert seen_by(f"auditor:{PASSWORD}") == {ROOT_USER: None, "of-ope": "open", "of-sec": None}
        assert "secret" not in json.dumps(Api(server, f"auditor:{PASSWORD}").get("overview"))


def test_a_refusal_ranks_before_newer_errors_only_for_minutes(preload, tmp_path):
    date = tmp_path / "minutes"
    date.touch()
    wrapper = preload("support/later_date", LATER_DATE=date)
    with deployment("embedded", AUTO_CREATE_TOPICS="false", **HTTP).start(wrapper) as broker:
        with Conn(broker.bootstrap, "job") as job:
            assert mktopic(job, "small", 1, {"max.message.bytes": "1000"}) == 0
            produce(job, [("small", 0, LARGE)])

        for minutes, order in (1, ["job", "checkout"]), (6, ["checkout", "job"]):
            os.truncate(date, minutes)
            with Conn(broker.bootstrap, "checkout") as failing:
                failing.rq("Metadata", 9, {"topics": [{"name": "paymnets"}]})
            assert [row["client"] for row in Api(broker).items("clients", sort="error")][:2] == order
