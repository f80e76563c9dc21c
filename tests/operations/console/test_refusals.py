"""A refusal in the log and the console names the operation, and the ACL or permission that decides (B-70)."""

import contextlib
import json

import pytest
from confluent_kafka.admin import AclBinding

from tests.operations.console.api_client import HTTP, Api, Clients, serving
from tests.support.bridge import gateway
from tests.support.deployment import deployment
from tests.support.kwire import Conn, batch, mktopic, produce
from tests.support.permissions import PASSWORD, ROWS, Root, error, log_in, topics
from tests.support.server import ROOT_PASSWORD, ROOT_USER
from tests.support.wire import Connection, Refusal, ident

pytestmark = pytest.mark.build("asan")

ROOT = f"{ROOT_USER}:{ROOT_PASSWORD}"
RECORD = batch([(b"k", b"v")])
GLOBAL = ["manage_servers", "read_servers", "manage_users", "read_users", "manage_streams", "read_streams",
          "manage_topics", "read_topics", "poll_messages", "send_messages"]


def granted(*names):
    return bytes(name in names for name in GLOBAL) + b"\0"


@contextlib.contextmanager
def started(kind):
    with serving(kind, SASL_ENABLED="true", AUTO_CREATE_TOPICS="true") as (server, iggy):
        Clients(server, ROOT).create("orders")
        with contextlib.closing((root := Root(iggy.iggy_address)).client):
            yield server, root


@pytest.fixture(scope="module")
def embedded():
    with started("embedded") as both:
        yield both


@pytest.fixture(scope="module")
def bridge():
    with started("0.12") as both:
        yield both


@pytest.fixture(params=["embedded", "bridge"])
def either(request):
    return request.getfixturevalue(request.param)


def refusal(server, user, api, version, body):
    """The line of a refused request."""
    before = len(server.lines(f'user="{user}"'))
    with contextlib.closing(log_in(server.bootstrap, user)) as conn:
        assert error(conn.rq(api, version, body)) in (29, 30, 31)
    (line,) = [line for line in server.lines(f'user="{user}"')[before:] if "request failed" in line]
    return line


def refused_write(server, user, topic="orders"):
    return refusal(server, user, "Produce", 7, {"acks": -1, "timeout": 5000} | topics(topic, rec=RECORD))


def add_acl(server, *fields):
    acl, kafka = AclBinding(*fields), Clients(server, ROOT)
    kafka.admin.create_acls([acl])[acl].result()


def causes(server, viewer, user):
    rows = Api(server, viewer).items("clients", search=user)
    return " ".join(row["last_error"]["cause"] or "" for row in rows if row["last_error"])


def test_a_missing_permission_is_named_and_granting_it_helps(either):
    server, root = either
    root.create("reader", granted("poll_messages"))
    line = refused_write(server, "reader")
    assert 'topic="orders"' in line and "gateway_user" not in line

    (row,) = [row for row in Api(server, ROOT).get("overview")["refused"] if row["user"] == "reader"]
    for text in (line, row["reason"], causes(server, ROOT, "reader")):
        assert "needs Write on the topic" in text and "lacks the Iggy permission send_messages" in text

    root.permit("reader", granted("send_messages"))
    with contextlib.closing(log_in(server.bootstrap, "reader")) as conn:
        assert error(produce(conn, [("orders", 0, RECORD)])) == 0


def test_a_missing_topic_needs_create_and_a_hidden_one_describe(either):
    server, root = either
    root.create("writer", granted("send_messages"))
    root.create("blind")
    line = refusal(server, "writer", "Metadata", 9, {"topics": [{"name": "new"}], "auto": True})
    assert "its creation needs Create on the topic" in line and "manage_topics" in line and "gateway_user" not in line
    assert "needs Describe on the topic" in refusal(server, "blind", "Metadata", 9, {"topics": [{"name": "orders"}], "auto": True})


def test_a_deleted_topic_is_not_blamed_on_the_gateway(bridge):
    server, root = bridge
    kafka = Clients(server, ROOT)
    kafka.create("brief")
    root.create("of-brief", root.rights_on("brief", (0, 0, 0, 1)))
    with contextlib.closing(log_in(server.bootstrap, "of-brief")) as conn:
        assert error(produce(conn, [("brief", 0, RECORD)])) == 0
    kafka.admin.delete_topics(["brief"])["brief"].result()
    assert "gateway_user" not in refusal(server, "of-brief", "Metadata", 9, {"topics": [{"name": "brief"}]})


@pytest.mark.parametrize("kind", ["embedded", "bridge"])
def test_each_api_names_an_operation_and_a_permission(kind, request):
    server, root = request.getfixturevalue(kind)
    root.create("nothing")
    refused = [row for row in ROWS if len(row) == 4 and row[3][0] in (29, 30, 31) and (kind, row[0]) != ("bridge", "DeleteRecords")]
    assert refused

    # A client id of its own, because these refusals use up a client's share of the log.
    with Conn(server.bootstrap, "every-api", timeout=60) as conn:
        conn.rq("SaslHandshake", 1, {"mech": "PLAIN"})
        assert conn.rq("SaslAuthenticate", 2, {"data": f"\0nothing\0{PASSWORD}".encode()})["err"] == 0
        for api, version, body, _ in refused:
            assert error(conn.rq(api, version, body("orders"))) in (29, 30, 31)
            reason = Api(server, ROOT).get("overview")["refused"][0]["reason"]
            assert reason.partition(":")[0].replace("_", "") == api.lower()
            assert "The request needs " in reason and "lacks the Iggy permission" in reason, api


def test_the_denying_acl_is_shown_only_to_users_who_may_list_acls(embedded):
    server, root = embedded
    root.create("denied", granted("send_messages"))
    add_acl(server, "TOPIC", "ord", "PREFIXED", "User:denied", "127.0.0.1", "WRITE", "DENY")
    add_acl(server, "TOPIC", "orders", "LITERAL", "User:denied", "*", "READ", "DENY")

    acl = "Deny Write for User:denied from host 127.0.0.1 on the topic prefix ord"
    assert acl in refused_write(server, "denied") and acl in causes(server, ROOT, "denied")
    assert causes(server, f"denied:{PASSWORD}", "denied") == "Topic authorization failed. The request needs Write on the topic."


def test_the_acl_of_another_user_that_closes_a_group(embedded):
    server, root = embedded
    root.create("latecomer", granted("poll_messages"))
    add_acl(server, "GROUP", "billing", "LITERAL", "User:first-owner", "*", "READ", "ALLOW")
    add_acl(server, "GROUP", "*", "LITERAL", "User:latecomer", "*", "DESCRIBE", "ALLOW")

    line = refusal(server, "latecomer", "OffsetCommit", 8, {"group": "billing"} | topics("orders", off=1))
    assert "needs Read on the group" in line and "Allow Read for User:first-owner from host * on the group billing" in line
    assert "needs Read on the group" in causes(server, f"latecomer:{PASSWORD}", "latecomer")
    for route in ("clients", "overview"):
        assert "first-owner" not in json.dumps(Api(server, f"latecomer:{PASSWORD}").get(route))


def test_a_refused_subscription_names_its_topic(embedded):
    server, root = embedded
    root.create("subscriber", root.rights_on("orders", (0, 0, 1, 0)))
    beat = {"group": "g", "member": "m", "epoch": 0, "rebalance": 30000, "owned": [], "topics": ["orders", "closed"]}
    line = refusal(server, "subscriber", "ConsumerGroupHeartbeat", 0, beat)
    assert 'topic="closed"' in line and "needs Describe on the topic" in line


def test_the_iggy_listener_logs_a_refusal_once(embedded):
    server, root = embedded
    root.create("native", granted("send_messages"))
    with contextlib.closing(Connection(server.iggy_address, 60)) as client:
        client.login("native", PASSWORD)
        for _ in range(5):
            with pytest.raises(Refusal):
                client.poll("kafka", "orders", 0)
        with pytest.raises(Refusal):
            client.call(143, ident("native"))

    poll, delete = server.lines("an Iggy client lacks a permission")
    for part in ("peer=127.0.0.1 ", 'user="native"', 'stream="kafka"', 'topic="orders"', "Read on the topic", "permission poll_messages"):
        assert part in poll
    assert "Alter on the cluster" in delete and "manage_users" in delete and "stream=" not in delete


@pytest.mark.parametrize("logins", ["true", "false"])
def test_the_gateway_s_own_user_is_named_if_iggy_refuses_it(logins):
    with deployment("embedded", iggy=True) as iggy, contextlib.closing((root := Root(iggy.iggy_address)).client):
        with Conn(iggy.bootstrap) as conn:
            assert mktopic(conn, "orders") == 0
        root.create("limited", granted("read_streams", "read_users"))
        root.create("sender", root.rights_on("orders", (0, 0, 0, 1)))

        with gateway(iggy.iggy_address, IGGY_USERNAME="limited", IGGY_PASSWORD=PASSWORD, SASL_ENABLED=logins, **HTTP) as server:
            with contextlib.closing(log_in(server.bootstrap, "sender") if logins == "true" else Conn(server.bootstrap)) as conn:
                assert error(produce(conn, [("orders", 0, RECORD)])) == 29

            (line,) = server.lines("a client's request failed")
            overview = Api(server, ROOT if logins == "true" else None).get("overview")
            assert 'gateway_user="limited"' in line and "limited" not in json.dumps(overview["refused"])
            for text in (line, overview["refused"][0]["reason"]):
                assert "the gateway's own user, which needs send_messages" in text


def test_a_missing_feature_is_a_true_sentence(embedded):
    server, _ = embedded
    with contextlib.closing(log_in(server.bootstrap, ROOT_USER, ROOT_PASSWORD)) as conn:
        assert error(conn.rq("CreateTopics", 5, {"topics": [{"name": "wide", "n": 1, "rf": 3}]})) == 38
    assert "This broker does not support more replicas than the storage has: lower" in causes(server, ROOT, ROOT_USER)
