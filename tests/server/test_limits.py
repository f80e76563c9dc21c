"""The embedded log at each limit of OPERATING.md, "Limits that fill up": warning, alert, restart and remedy."""

import re
import ssl
import struct
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

import pytest

from tests import TESTS
from tests.support.alerts import check_limit_alerts
from tests.support.asks import commit, commits, connect, write
from tests.support.authority import files_of
from tests.support.kwire import mktopic
from tests.support.limits import lower_limits
from tests.support.metrics import used_shares
from tests.support.permissions import Root, error, log_in, topics
from tests.support.server import ROOT_PASSWORD, ROOT_USER, Server
from tests.support.wire import Refusal, ident, name

WARNING = "a limit is reached, so nothing more can be added"
UNKNOWN_SERVER_ERROR, POLICY_VIOLATION, PARTITIONS_LIMIT_REACHED = -1, 44, 2022

# Iggy's operations, and the codes of its reads
CREATE_STREAM, DELETE_STREAM, CREATE_TOPIC, UPDATE_TOPIC, DELETE_TOPIC = 128, 130, 132, 133, 134
CREATE_PARTITIONS, DELETE_PARTITIONS, CREATE_GROUP, DELETE_GROUP = 136, 137, 139, 140
DELETE_USER, CREATE_TOKEN, DELETE_TOKEN = 143, 146, 147
GET_USERS, GET_TOKENS, GET_STREAMS, GET_TOPICS, GET_GROUPS = 32, 41, 201, 301, 601

ONE, NEVER = struct.pack("<I", 1), b"\xff" * 8
STREAM, TOPIC = ident("other"), ident("kafka") + ident(1)


class Broker(Server):
    """With the superuser's connections of both protocols."""

    def __init__(self, monkeypatch):
        super().__init__(iggy=True, HTTP_ADDR="127.0.0.1:0", SASL_ENABLED="true")
        self.monkeypatch = monkeypatch

    def start_with(self, **limits):
        """Also restarts. The first start creates the Kafka topic t with two partitions, and the stream other."""
        if self.process:
            assert self.stop() == 0
        lower_limits(self.monkeypatch, **limits)
        self.start()
        self.client = Root(self.iggy_address).client
        self.conn = log_in(self.bootstrap, ROOT_USER, ROOT_PASSWORD)

        if len(self.starts) == 1:
            assert (mktopic(self.conn, "t", 2), self.call(CREATE_STREAM, name("other"))) == (0, 0)
        return self

    def stop(self):
        self.client.close()
        self.conn.close()
        return super().stop()

    def ask(self, api, version, **body):
        """The error code of a Kafka request."""
        return error(self.conn.rq(api, version, body))

    def call(self, operation, body):
        """The error code of an Iggy request."""
        try:
            self.client.call(operation, body)
        except Refusal as refusal:
            return refusal.code
        return 0

    def check_full(self, limits):
        for limit in limits:
            assert WARNING in self.wait_for_line(f"limit={limit} ")
        check_limit_alerts(used_shares(self), *limits)


@pytest.fixture
def broker(monkeypatch):
    return Broker(monkeypatch)


def acl(topic):
    return {"type": 2, "name": topic, "principal": "User:alice", "host": "*", "op": 3, "perm": 3}


def configure_group(broker, group, value):
    change = {"name": "consumer.session.timeout.ms", "op": int(value is None), "value": value}
    return broker.ask("IncrementalAlterConfigs", 1, res=[{"type": 32, "name": group, "configs": [change]}])


def add_user(broker, user):
    keys = {"name": user, "mech": 1, "salt": bytes(16), "salted": bytes(32)}
    return broker.ask("AlterUserScramCredentials", 0, upsertions=[keys])


class Case(NamedTuple):
    max: int  # has room for exactly ITEMS
    refusal: int
    add: Callable
    delete: Callable
    show: Callable


ITEMS = [f"item-{number}" for number in range(8)]
CASES = {
    "committed_offsets": Case(
        1600,
        UNKNOWN_SERVER_ERROR,
        lambda b, item: b.ask("OffsetCommit", 8, group=item, **topics("t", off=0)),
        lambda b, item: b.ask("DeleteGroups", 2, groups=[item]),
        lambda b: [one for one in b.conn.rq("ListGroups", 4, {})["groups"] if commits(b.conn, one["group"])],
    ),
    "partitions": Case(
        19,
        POLICY_VIOLATION,
        lambda b, item: mktopic(b.conn, item),
        lambda b, item: b.ask("DeleteTopics", 4, names=[item]),
        lambda b: b.conn.rq("Metadata", 12, {"topics": None}),
    ),
    "groups_with_settings": Case(
        8,
        POLICY_VIOLATION,
        lambda b, item: configure_group(b, item, "50000"),
        lambda b, item: configure_group(b, item, None),
        lambda b: b.conn.rq("ListConfigResources", 1, {"types": [32]}),
    ),
    "users": Case(
        9,
        POLICY_VIOLATION,
        add_user,
        lambda b, item: b.call(DELETE_USER, ident(item)),
        lambda b: b.client.read(GET_USERS),
    ),
    "acls": Case(
        8,
        POLICY_VIOLATION,
        lambda b, item: b.ask("CreateAcls", 2, acls=[acl(item)]),
        lambda b, item: b.ask("DeleteAcls", 2, filters=[acl(item)]),
        lambda b: b.conn.rq("DescribeAcls", 2, acl(None)),
    ),
    "user_tokens": Case(
        8,
        52,
        lambda b, item: b.call(CREATE_TOKEN, name(item) + NEVER),
        lambda b, item: b.call(DELETE_TOKEN, name(item)),
        lambda b: b.client.read(GET_TOKENS),
    ),
    "streams": Case(
        10,
        1020,
        lambda b, item: b.call(CREATE_STREAM, name(item)),
        lambda b, item: b.call(DELETE_STREAM, ident(item)),
        lambda b: b.client.read(GET_STREAMS),
    ),
    "stream_topics": Case(
        8,
        2021,
        lambda b, item: b.call(CREATE_TOPIC, STREAM + ONE + name(item)),
        lambda b, item: b.call(DELETE_TOPIC, STREAM + ident(item)),
        lambda b: b.client.read(GET_TOPICS, STREAM),
    ),
    "iggy_consumer_groups": Case(
        8,
        5010,
        lambda b, item: b.call(CREATE_GROUP, TOPIC + name(item)),
        lambda b, item: b.call(DELETE_GROUP, TOPIC + ident(item)),
        lambda b: b.client.read(GET_GROUPS, TOPIC),
    ),
}


# Limits that do not count each other's items share a broker, which saves its starts.
@pytest.mark.parametrize("limits", [list(CASES)[:2], list(CASES)[2:]], ids=["offsets-and-partitions", "others"])
def test_a_limit_refuses_only_additions_and_deleting_makes_room(broker, limits):
    cases = {limit: CASES[limit] for limit in limits}

    def shown(case):
        return sorted(re.findall(r"item-\d", str(case.show(broker))))

    with broker.start_with(**{limit: case.max for limit, case in cases.items()}):
        for limit, case in cases.items():
            assert used_shares(broker)[limit] < 0.5, limit
            assert {case.add(broker, item) for item in ITEMS} == {0}, limit
            assert (case.add(broker, "item-8"), shown(case)) == (case.refusal, ITEMS), limit
        broker.check_full(limits)

        broker.start_with(**{limit: case.max // 2 for limit, case in cases.items()})
        for limit, case in cases.items():
            assert used_shares(broker)[limit] > 1.8, limit
            assert (case.add(broker, "item-8"), shown(case)) == (case.refusal, ITEMS), limit

            assert {case.delete(broker, item) for item in ITEMS} == {0}, limit
            assert used_shares(broker)[limit] < 0.5, limit
            assert (case.add(broker, "item-8"), shown(case)) == (0, ["item-8"]), limit


def test_existing_offsets_advance_above_the_limit_even_beside_a_refused_one(broker):
    with broker.start_with():
        write(broker.conn, "t", [b"a", b"b"])
        commit(broker.conn, "old", "t", 0)

        # An Iggy consumer gets no error for its automatic commit, so only the log shows the refusal.
        broker.start_with(committed_offsets=1)
        assert broker.client.poll("kafka", "t", 0, commit=1)[2] == 2
        broker.wait_for_line(WARNING)

        commit(broker.conn, "old", "t", 1)
        parts = [{"p": 7, "off": 0}, {"p": 1, "off": 0}, {"p": 0, "off": 2}]
        answer = broker.conn.rq("OffsetCommit", 8, {"group": "old", "topics": [{"name": "t", "parts": parts}]})
        assert {one["p"]: one["err"] for one in answer["topics"][0]["parts"]} == {7: 3, 1: UNKNOWN_SERVER_ERROR, 0: 0}
        assert commits(broker.conn, "old") == {("t", 0): 2}


def test_a_restart_frees_the_old_names_and_deleted_partitions_of_a_topic(broker):
    limits = {"topic_names": 2, "deleted_partitions": 1}

    def rename_and_grow(new_name):
        return {broker.call(UPDATE_TOPIC, TOPIC + name(new_name)), broker.call(CREATE_PARTITIONS, TOPIC + ONE)}

    with broker.start_with(**limits):
        assert rename_and_grow("second") == {0}
        assert [broker.call(DELETE_PARTITIONS, TOPIC + ONE) for _ in range(2)] == [0, 0]
        assert rename_and_grow("third") == {PARTITIONS_LIMIT_REACHED}
        broker.check_full(limits)

        broker.start_with(**limits)
        assert max(used_shares(broker).values()) == 0.5
        assert rename_and_grow("third") == {0}


def test_the_gauge_counts_nothing_that_takes_no_room_and_the_manual_has_each_label(broker):
    with broker.start_with():
        assert broker.call(CREATE_TOKEN, name("expired") + struct.pack("<Q", 1)) == 0
        assert broker.call(CREATE_GROUP, TOPIC + name("orphan")) == 0
        assert used_shares(broker)["iggy_consumer_groups"] == 1 / 100_000
        assert (broker.ask("DeleteTopics", 4, names=["t"]), mktopic(broker.conn, "of-kafka")) == (0, 0)

        shares = used_shares(broker)
        assert [shares[limit] for limit in ("user_tokens", "iggy_consumer_groups", "stream_topics")] == [0, 0, 0]

    assert set(shares) == {*CASES, "topic_names", "deleted_partitions", "former_user_names"}
    manual = (Path(TESTS).parent / "docs/OPERATING.md").read_text()
    assert set(shares) <= set(re.findall(r"^\| `(\w+)` \|", manual, re.M))


def test_with_too_many_former_names_a_certificate_works_again_when_it_has_a_user(deploy, authority, monkeypatch):
    lower_limits(monkeypatch, former_user_names=1)
    settings = files_of(authority.issue(), authority.ca) | {"TLS_PRINCIPAL_MAPPING_RULES": "DEFAULT"}
    server = deploy("embedded", iggy=True, HTTP_ADDR="127.0.0.1:0", **settings)
    context = ssl.create_default_context(cafile=authority.ca)
    context.load_cert_chain(authority.issue(subject="/CN=alice").both)

    def is_served():
        with connect(server) as conn:
            conn.s = context.wrap_socket(conn.s, server_hostname="localhost")
            return isinstance(conn.rq_or_closed("Metadata", 12, {"topics": []}), dict)

    assert is_served()
    root = Root(server.iggy_address)
    for user in ITEMS[:2]:
        root.create(user)
        root.delete(user)
    server.wait_for_line("too many users were deleted or renamed")
    assert not is_served()

    root.create("CN=alice")
    root.client.close()
    assert is_served()

    assert server.stop() == 0
    server.start().wait_for_line("too many users were deleted or renamed")
    check_limit_alerts(used_shares(server), "former_user_names")
    assert is_served()
