"""Logins of Kafka clients with the users of the Iggy server behind the gateway, and what these users may do (D13-33)."""
import re

import pytest
from confluent_kafka.admin import AdminClient

from tests.bridge.kinds import ALL, APACHE
from tests.support.bridge import GENERATIONS, gateway
from tests.support.deployment import deployment
from tests.support.kwire import CLOSED, Conn, batch, fetch, mktopic, perr, produce
from tests.support.permissions import PASSWORD, ROWS, USERS, Root, error
from tests.support.permissions import log_in as user_logs_in
from tests.support.server import ROOT_PASSWORD, ROOT_USER, Server
from tests.support.wait import wait_until

pytestmark = [pytest.mark.main("0.12"), pytest.mark.build("asan")]

DENIED = 29


def log_in(address, password=ROOT_PASSWORD):
    conn = Conn(address, timeout=30)
    assert conn.rq("SaslHandshake", 1, {"mech": "PLAIN"}) == {"err": 0, "mechs": ["PLAIN"]}
    return conn, conn.rq_or_closed("SaslAuthenticate", 2, {"data": f"\0{ROOT_USER}\0{password}".encode()})


def warnings(server):
    return [line for line in server.log().splitlines() if " warn " in line or " error " in line]


@pytest.mark.parametrize("generation", ALL)
def test_the_iggy_server_checks_the_password(generation):
    with deployment(generation, SASL_ENABLED="true") as both:
        conn, answer = log_in(both.bootstrap)
        assert answer["err"] == 0
        assert mktopic(conn, "letters") == 0
        before = warnings(both.gateway)
        conn, answer = log_in(both.bootstrap, "a-wrong-password")
        assert (answer["err"], answer["msg"]) == (58, "Authentication failed: Invalid username or password")
        assert conn.eof() == ""
        new = warnings(both.gateway)[len(before):]
        assert len(new) == 1 and "refused the login of a Kafka client" in new[0], new
        assert "a-wrong-password" not in both.gateway.log() and ROOT_PASSWORD not in both.gateway.log()


@pytest.fixture(scope="module", name="clients", params=["any", *APACHE])
def start_clients(request):
    """A connection for each of USERS. Broker 1, as the table has it."""
    with deployment(request.param, SASL_ENABLED="true", NODE_ID=1) as both:
        Root(both.server.iggy_address).create_all(log_in(both.bootstrap)[0])
        yield {user: user_logs_in(both.bootstrap, user) for user in USERS}


@pytest.mark.parametrize("row", [row for row in ROWS if row[0] != "DeleteRecords"], ids=lambda row: row[0])  # which Iggy does not have
def test_each_user_gets_what_the_table_says(clients, row):
    api, version, body, expected, *read = row
    read = read[0] if read else error
    assert tuple(read(clients[user].rq(api, version, body(f"t-{user}"))) for user in USERS) == expected


@pytest.mark.parametrize("kind", ["any", *APACHE])
def test_a_permission_that_is_taken_away_ends_for_connected_clients(kind):
    with deployment(kind, SASL_ENABLED="true") as both:
        admin, _ = log_in(both.bootstrap)
        assert [mktopic(admin, topic) for topic in ("orders", "secret")] == [0, 0]
        root = Root(both.server.iggy_address)
        root.create("reader", root.rights_on("orders", USERS["poll"]))
        reader = user_logs_in(both.bootstrap, "reader")
        assert perr(fetch(reader, [("orders", 0, 0)]))["err"] == 0
        root.permit("reader", root.rights_on("secret", USERS["poll"]))
        wait_until(lambda: perr(fetch(reader, [("orders", 0, 0)]))["err"] == DENIED)
        assert perr(fetch(reader, [("secret", 0, 0)]))["err"] == 0
        root.delete("reader")
        wait_until(lambda: reader.rq_or_closed("Metadata", 9, {"topics": []}) == CLOSED)


@pytest.mark.parametrize("kind", [GENERATIONS[-1], *APACHE])
def test_a_client_gets_in_when_the_iggy_server_is_back(kind):
    with deployment(kind, SASL_ENABLED="true") as both:
        sasl = {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN", "sasl.username": ROOT_USER, "sasl.password": ROOT_PASSWORD}
        both.server.kill()
        assert log_in(both.bootstrap)[1] == CLOSED  # not a refusal, after which clients give up
        client = AdminClient({"bootstrap.servers": both.bootstrap} | sasl)
        both.server.start()
        assert client.list_topics(timeout=60).brokers


def test_the_gateway_s_own_user_is_the_upper_limit():
    with deployment("embedded", iggy=True) as server:
        assert mktopic(Conn(server.bootstrap), "orders") == 0
        reads_all = b"\0\0\0\0\0\1\0\1\1\0" + b"\0"  # read_streams, read_topics and poll_messages
        Root(server.iggy_address).create("gateway", reads_all)
        with gateway(server.iggy_address, IGGY_USERNAME="gateway", IGGY_PASSWORD=PASSWORD, SASL_ENABLED="true") as limited:
            missing = [line for line in warnings(limited) if "the gateway's own Iggy user lacks a permission" in line]
            assert [re.search(r"permission=(\w+)", line)[1] for line in missing] == ["send_messages", "manage_topics", "read_users"]
            conn, _ = log_in(limited.bootstrap)
            assert perr(fetch(conn, [("orders", 0, 0)]))["err"] == 0
            assert perr(produce(conn, [("orders", 0, batch([(b"k", b"v")]))]))["err"] == DENIED


def test_a_server_without_storage_asks_the_iggy_server():
    with deployment("embedded", iggy=True) as iggy, Server(BACKEND="stub", SASL_ENABLED="true", IGGY_ADDR=iggy.iggy_address) as stub:
        conn, answer = log_in(stub.bootstrap)
        assert answer["err"] == 0
        assert conn.rq("Metadata", 9, {"topics": None})["topics"] == []
        assert log_in(stub.bootstrap, "wrong")[1]["err"] == 58
