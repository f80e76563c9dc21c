"""Users can do on the Kafka listener what their Iggy permissions allow (D13-30 to D13-32). The table is tests/support/permissions.py."""
import re

import pytest
from confluent_kafka import Consumer, KafkaError, KafkaException, Producer

from tests import ROOT
from tests.support.deployment import deployment
from tests.support.kwire import APIS, batch, fetch, mktopic, pparts, topic_id
from tests.support.permissions import PASSWORD, ROWS, USER_ROWS, USERS, Root, error, log_in, read_by_pattern, topics
from tests.support.server import ROOT_PASSWORD, ROOT_USER

pytestmark = pytest.mark.build("asan")

API_DEF = ROOT / "src/kafka/api.def"


def with_logins(**settings):
    return deployment("embedded", iggy=True, SASL_ENABLED="true", **settings)


@pytest.fixture(scope="module", name="server")
def start_server():
    """With USERS and their topics."""
    with with_logins() as server:
        Root(server.iggy_address).create_all(log_in(server.bootstrap, ROOT_USER, ROOT_PASSWORD))
        yield server


@pytest.fixture(scope="module", name="clients")
def start_clients(server):
    return {user: log_in(server.bootstrap, user) for user in USERS}


def test_every_api_has_a_row():
    served = {int(key) for key in re.findall(r"^API\( *(\d+),", API_DEF.read_text(encoding="utf-8"), re.M)}
    assert served == {APIS[row[0]].key for row in USER_ROWS + ROWS}


@pytest.mark.parametrize("row", USER_ROWS + ROWS, ids=lambda row: row[0])
def test_each_user_gets_what_the_table_says(clients, row):
    api, version, body, expected, *read = row
    read = read[0] if read else error
    assert tuple(read(clients[user].rq(api, version, body(f"t-{user}"))) for user in USERS) == expected


def test_a_refused_produce_that_asks_for_no_answer_closes(server):
    conn = log_in(server.bootstrap, "poll")
    conn.send("Produce", 7, {"acks": 0, "timeout": 1000} | topics("elsewhere", rec=batch([(b"k", b"v")])))
    assert conn.eof() == ""


def client(server, user, **more):
    return {
        "bootstrap.servers": server.bootstrap,
        "security.protocol": "SASL_PLAINTEXT",
        "sasl.mechanism": "SCRAM-SHA-256",
        "sasl.username": user,
        "sasl.password": PASSWORD,
    } | more


def sent(producer, topic):
    """None, or the error."""
    errors = []
    try:
        producer.produce(topic, b"hello", on_delivery=lambda failure, _: errors.append(failure))
    except KafkaException as failure:  # it knows already that the topic is not for this user
        return failure.args[0]
    assert producer.flush(60) == 0
    return errors[0]


def test_permissions_end_to_end():
    """A writer and a reader with exactly one permission each; what changes holds at once, and a deleted user is gone."""
    with with_logins() as server:
        root = Root(server.iggy_address)
        admin = log_in(server.bootstrap, ROOT_USER, ROOT_PASSWORD)
        assert [mktopic(admin, topic) for topic in ("orders", "secret")] == [0, 0]
        root.create("writer", root.rights_on("orders", USERS["send"]))
        root.create("reader", root.rights_on("orders", USERS["poll"]))

        producer = Producer(client(server, "writer", **{"enable.idempotence": True}))
        assert sent(producer, "orders") is None
        assert sent(producer, "secret").code() == KafkaError.TOPIC_AUTHORIZATION_FAILED
        assert set(producer.list_topics(timeout=60).topics) == {"orders"}

        consumer = Consumer(client(server, "reader", **{"group.id": "g", "auto.offset.reset": "earliest"}))
        consumer.subscribe(["^.*"])
        while (message := consumer.poll(60)) is None:
            pass
        assert (message.topic(), message.value()) == ("orders", b"hello")
        consumer.commit(message, asynchronous=False)
        consumer.close()

        reader = log_in(server.bootstrap, "reader")
        assert pparts(fetch(reader, [("orders", 0, 0)]))["orders", 0]["err"] == 0
        root.permit("reader", root.rights_on("secret", USERS["poll"]))
        assert pparts(fetch(reader, [("orders", 0, 0)]))["orders", 0]["err"] == 29
        root.delete("reader")
        reader.send("Metadata", 9, {"topics": []})
        assert reader.eof() == ""
        assert "the user was deleted or deactivated" in server.log()


def test_a_pattern_matches_only_topics_that_its_user_may_see():
    with with_logins() as server:
        root = Root(server.iggy_address)
        admin = log_in(server.bootstrap, ROOT_USER, ROOT_PASSWORD)
        assert [mktopic(admin, topic) for topic in ("orders", "secret")] == [0, 0]
        root.create("reader", root.rights_on("orders", USERS["poll"]))
        reader = log_in(server.bootstrap, "reader")
        assert read_by_pattern(admin, "a") == {topic_id(admin, topic) for topic in ("orders", "secret")}
        assert read_by_pattern(reader, "b") == {topic_id(admin, "orders")}
        assert admin.rq("ConsumerGroupDescribe", 1, {"groups": ["b"]})["groups"][0]["members"][0]["regex"] == ".*"
        groups = reader.rq("ConsumerGroupDescribe", 1, {"groups": ["a", "b"]})["groups"]
        assert [(group["err"], len(group["members"])) for group in groups] == [(29, 0), (0, 1)]


def test_groups_can_belong_to_users():
    with with_logins(GROUP_OWNERS="prefix") as server:
        root = Root(server.iggy_address)
        admin = log_in(server.bootstrap, ROOT_USER, ROOT_PASSWORD)
        assert mktopic(admin, "orders") == 0
        root.create("alice", root.rights_on("orders", USERS["poll"]))
        alice = log_in(server.bootstrap, "alice")
        keys = ["alice.a", "alice.", "alice", "alicea", "bob.a", ""]
        assert [one["err"] for one in alice.rq("FindCoordinator", 4, {"keys": keys, "type": 0})["coords"]] == [0, 0, 30, 30, 30, 30]
        assert error(admin.rq("FindCoordinator", 4, {"keys": keys, "type": 0})) == 0
        for user, group in ((alice, "alice.a"), (admin, "bob.a")):
            assert error(user.rq("OffsetCommit", 8, {"group": group, "topics": [{"name": "orders", "parts": [{"p": 0, "off": 1}]}]})) == 0
        assert [[group["group"] for group in user.rq("ListGroups", 4, {})["groups"]] for user in (alice, admin)] == [["alice.a"], ["alice.a", "bob.a"]]

        root.create("alice.dev", root.rights_on("orders", USERS["poll"]))
        keys = ["alice.dev.a", "alice.dev", "alice.devs.a"]
        for user, codes in ((alice, [30, 0, 0]), (log_in(server.bootstrap, "alice.dev"), [0, 30, 30])):
            assert [one["err"] for one in user.rq("FindCoordinator", 4, {"keys": keys, "type": 0})["coords"]] == codes


def test_the_gateway_can_decide_instead_of_users():
    with with_logins(AUTHORIZATION="gateway") as server:
        root = Root(server.iggy_address)
        assert mktopic(log_in(server.bootstrap, ROOT_USER, ROOT_PASSWORD), "orders") == 0
        root.create("nobody")
        nobody = log_in(server.bootstrap, "nobody")
        assert pparts(fetch(nobody, [("orders", 0, 0)], wait=0))["orders", 0]["err"] == 0
        assert mktopic(nobody, "more") == 0
        assert error(nobody.rq("DeleteTopics", 5, {"names": ["orders"]})) == 29
