"""What ACLs do beyond Kafka's own rules (tests/server/acls): beside Iggy's permissions, on the Iggy port, and over time."""

import struct

import pytest

from tests.server.hostile.iggy_client import (
    COMMANDS,
    GROUP_BODY,
    P11,
    P12,
    PLACE,
    STREAM,
    TOPIC,
    Client,
    deferred_body,
    option,
    poll_body,
    send_body,
    topic_body,
)
from tests.support.deployment import deployment
from tests.support.kwire import fetch_body, mktopic
from tests.support.permissions import PASSWORD, USERS, Root, error, log_in, permissions, topics
from tests.support.server import ROOT_PASSWORD, ROOT_USER
from tests.support.wait import wait_until
from tests.support.wire import ident, name, stream_header, tlv

pytestmark = [pytest.mark.build("asan"), pytest.mark.repeated("tsan")]

ALL, READ, WRITE, CREATE, DELETE, ALTER, DESCRIBE, _, DESCRIBE_CONFIGS, ALTER_CONFIGS = range(2, 12)
GROUP, PREFIXED, DENY = 3, 4, 2
UNAUTHORIZED = -41
ONE = struct.pack("<I", 1)
ACLS_MAX = 50_000


class Site:
    """A server with the user bob, whose connections stay open through all changes."""

    def __init__(self, server):
        self.server, self.users = server, Root(server.iggy_address)
        self.users.create("bob")
        self.admin, self.bob = log_in(server.bootstrap, ROOT_USER, ROOT_PASSWORD), log_in(server.bootstrap, "bob")
        self.iggy = {version: Client(server, version, user="bob", password=PASSWORD) for version in (P11, P12)}

    def add(self, operation, resource=TOPIC, **more):
        assert error(self.admin.rq("CreateAcls", 3, {"acls": [acl(operation, resource, **more)]})) == 0

    def remove(self, **more):
        (result,) = self.admin.rq("DeleteAcls", 3, {"filters": [{"type": 1, "pattern": 1} | more]})["results"]
        assert result["err"] == 0
        return [one["op"] for one in result["acls"]]

    def ask(self, command, body=None):
        """An Iggy command of bob."""
        return self.iggy[COMMANDS[command][2][0]].ask(command, body or COMMANDS[command][3])

    def operations(self):
        bits = self.bob.rq("Metadata", 9, {"topics": [{"name": TOPIC}], "tops": True})["topics"][0]["ops"]
        return {operation for operation in range(16) if bits >> operation & 1}

    def commit(self, group):
        return error(self.bob.rq("OffsetCommit", 8, {"group": group} | topics(TOPIC, off=0)))

    def recreate(self):
        self.admin.rq("DeleteTopics", 5, {"names": [TOPIC]})
        assert mktopic(self.admin, TOPIC) == 0

    def permit_topic(self, rights):
        self.users.permit("bob", self.users.rights_on(TOPIC, USERS[rights], STREAM))


def acl(operation, resource, **more):
    return {"type": 2, "name": resource, "principal": "User:bob", "host": "*", "op": operation} | more


def fetch(conn, topic=TOPIC):
    return error(conn.rq("Fetch", 11, fetch_body(11, [(topic, 0, 0)], wait=0)))


def with_logins(**settings):
    return deployment("embedded", iggy=True, SASL_ENABLED="true", IGGY_STREAM=STREAM, **settings)


@pytest.fixture(scope="module", name="running")
def start_site():
    with with_logins() as server:
        yield Site(server)


@pytest.fixture(name="site")
def clear_site(running):
    running.users.permit("bob", bytes(11))
    running.remove()
    running.recreate()
    return running


# ---- the Iggy port ----

NEEDS = {
    READ: dict.fromkeys(["poll_messages", "poll_messages_deferred", "fetch_messages", "get_consumer_offset", "store_consumer_offset"])
    | dict.fromkeys(["delete_consumer_offset", "create_group", "join_group", "leave_group"])
    | {"delete_group": GROUP_BODY},
    WRITE: {"send_messages": None},
    CREATE: {"create_topic": topic_body()},
    DESCRIBE: dict.fromkeys(["get_topic", "get_group", "get_groups"]),
    ALTER: {"create_partitions": PLACE + ONE},
    ALTER_CONFIGS: dict.fromkeys(["update_topic", "update_resource"]),
    DELETE: {"purge_topic": PLACE, "delete_segments": None, "delete_topic": PLACE},
    ALL: {"get_partition_route": None, "delete_partitions": PLACE + ONE},
}


@pytest.mark.parametrize("operation", NEEDS)
def test_an_acl_allows_iggy_commands_and_a_denial_beats_every_permission(site, operation):
    def refused():
        return {command for command, body in NEEDS[operation].items() if site.ask(command, body) == UNAUTHORIZED}

    assert refused() == set(NEEDS[operation])
    site.add(operation)
    assert refused() == set()

    site.recreate()
    site.users.permit("bob", permissions(everywhere=True))
    site.add(operation, TOPIC[:3], pattern=PREFIXED, perm=DENY)
    assert refused() == set(NEEDS[operation])


def test_commands_for_the_whole_stream_respect_a_denial(site):
    site.users.permit("bob", permissions(everywhere=True))
    assert all(TOPIC.encode() in site.ask(command) for command in ("get_stream", "get_topics"))

    site.add(ALL, perm=DENY)
    assert not any(TOPIC.encode() in site.ask(command) for command in ("get_stream", "get_topics"))
    assert stream_header(site.ask("get_streams"))[0]["topics"] == 0
    assert [site.ask(command, ident(STREAM)) for command in ("purge_stream", "delete_stream")] == [UNAUTHORIZED] * 2


def test_no_rename_leads_out_of_a_denial_or_into_one(site):
    site.users.permit("bob", permissions(everywhere=True))
    site.add(WRITE, "closed", perm=DENY)
    assert site.ask("update_topic", PLACE + name("closed")) == UNAUTHORIZED
    assert site.ask("update_topic", PLACE + name("open")) == b""
    assert site.ask("update_topic", ident(STREAM) + ident("open") + name(TOPIC)) == b""

    assert site.ask("update_stream", ident(STREAM) + name("away")) == b""
    site.add(READ, perm=DENY)
    assert site.ask("update_stream", ident("away") + name(STREAM)) == UNAUTHORIZED
    assert Client(site.server).ask("update_stream", ident("away") + name(STREAM)) == b""

    assert site.ask("update_stream", ident(STREAM) + name("away")) == UNAUTHORIZED
    assert site.ask("update_topic", PLACE + name("open")) == UNAUTHORIZED
    assert site.ask("update_resource", b"\1" + PLACE + b"\0" + tlv([option("name", "open")])) == UNAUTHORIZED


def test_acls_do_not_open_another_stream(site):
    root = Client(site.server)
    root.ask("create_stream", name("second"))
    root.ask("create_topic", topic_body(stream="second"))
    site.add(ALL, "*")
    assert site.ask("poll_messages", poll_body(where=ident("second") + ident(TOPIC))) == UNAUTHORIZED


def test_a_waiting_reader_gets_no_record_that_came_after_a_denial(site):
    site.add(READ)
    waiting = site.iggy[P12]
    waiting.send(waiting.build("poll_messages_deferred", deferred_body(wait_us=25_000_000))[0])
    assert waiting.alive()
    site.bob.send("Fetch", 11, fetch_body(11, [(TOPIC, 0, 0)], wait=25_000))

    site.add(READ, perm=DENY)
    assert isinstance(Client(site.server).ask("send_messages", send_body()), bytes)
    assert (-waiting.outcome(), error(site.bob.recv())) == (UNAUTHORIZED, 29)


def test_hosts_count_on_both_ports_and_root_is_never_denied(site):
    site.add(READ, host="127.0.0.0/30")
    site.add(ALL, host="127.0.0.1", principal="User:*", perm=DENY)
    assert fetch(site.admin) == 0

    for source, allowed in (("127.0.0.1", False), ("127.0.0.2", True), ("127.0.0.4", False)):
        assert fetch(log_in(site.server.bootstrap, "bob", source=source)) == (0 if allowed else 29)
        polled = Client(site.server, user="bob", password=PASSWORD, source=source).ask("poll_messages", poll_body())
        assert isinstance(polled, bytes) == allowed


# ---- beside Iggy's permissions ----


def test_a_named_group_needs_an_acl_and_others_follow_the_topics(site):
    site.permit_topic("poll")
    site.add(READ, "*", type=GROUP, principal="User:carol")
    site.add(READ, "bill", type=GROUP, pattern=PREFIXED, principal="User:carol")
    assert (site.commit("billing"), site.commit("other")) == (30, 0)

    site.add(READ, "billing", type=GROUP)
    assert site.commit("billing") == 0
    site.add(READ, perm=DENY)
    assert (site.commit("billing"), site.commit("other")) == (29, 30)


def test_a_permission_for_a_deleted_topic_opens_no_group(site):
    site.permit_topic("poll")
    site.recreate()
    assert site.commit("other") == 30


def test_removing_one_operation_of_an_iggy_permission_keeps_the_others(site):
    site.permit_topic("manage")
    before = site.operations()
    assert site.remove(op=WRITE) == [WRITE]
    assert site.operations() == before - {WRITE} | {CREATE}  # the permission was listed with Create

    site.remove(principal="User:bob")
    assert (site.operations(), site.commit("other")) == (set(), 30)


def test_each_listed_acl_can_be_deleted(site):
    def listed():
        resources = site.admin.rq("DescribeAcls", 3, {"type": 1, "pattern": 1})["resources"]
        return [{key: one[key] for key in ("type", "name", "pattern")} | acl for one in resources for acl in one["acls"]]

    site.users.permit("bob", permissions(everywhere=True))
    while acls := listed():
        assert site.remove(**acls[-1]) and acls[-1] not in listed(), acls[-1]


def test_a_denial_holds_when_the_gateway_decides():
    with with_logins(AUTHORIZATION="gateway") as server:
        site = Site(server)
        site.recreate()
        assert fetch(site.bob) == 0
        site.add(READ, perm=DENY)
        assert fetch(site.bob) == 29


# ---- over time ----


def test_the_log_names_each_change(site):
    site.add(WRITE, "logged")
    site.remove()
    fields = "principal=User:bob permission=Allow operation=Write resource=Topic pattern=literal name=logged host=* by=iggy"
    wait_until(lambda: site.server.log().replace('"', "").count(fields) == 2)


def test_the_limit_refuses_a_whole_request_and_all_acls_survive_a_kill():
    with with_logins() as server:
        site = Site(server)
        most = [acl(READ, f"t{number}") for number in range(ACLS_MAX)]
        assert error(site.admin.rq("CreateAcls", 3, {"acls": most}, t=240)) == 0  # a minute with the thread sanitizer
        site.add(READ, "t1")  # exists, so it needs no room
        assert site.remove(name="t0") == [READ]
        results = site.admin.rq("CreateAcls", 3, {"acls": [acl(READ, "one"), acl(READ, "two")]})["results"]
        assert [(result["err"], f"at most {ACLS_MAX} ACLs" in result["msg"]) for result in results] == [(44, True)] * 2

        server.kill()
        server.start()
        bob, site.admin = log_in(server.bootstrap, "bob"), log_in(server.bootstrap, ROOT_USER, ROOT_PASSWORD)
        assert [fetch(bob, topic) for topic in ("t0", "t1", "one")] == [29, 3, 29]
        site.add(READ, "one")
        assert error(site.admin.rq("CreateAcls", 3, {"acls": [acl(READ, "two")]})) == 44
