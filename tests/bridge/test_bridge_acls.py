"""ACLs of Kafka in front of an Iggy server: users see what they may do, and change nothing."""

import pytest

from tests.bridge.kinds import APACHE
from tests.support.deployment import deployment
from tests.support.kwire import mktopic, topic_id
from tests.support.permissions import USERS, Root, error, log_in, read_by_pattern
from tests.support.server import ROOT_PASSWORD, ROOT_USER
from tests.support.wait import wait_until

pytestmark = pytest.mark.build("asan")


def described(conn):
    answer = conn.rq("DescribeAcls", 3, {"type": 1, "pattern": 1})
    assert answer["err"] == 0
    return {(entry["name"], one["principal"], one["op"]) for entry in answer["resources"] for one in entry["acls"]}


@pytest.mark.parametrize("kind", ["any", *APACHE])
def test_users_see_their_own_acls(kind):
    with deployment(kind, SASL_ENABLED="true") as both:
        root = log_in(both.bootstrap, ROOT_USER, ROOT_PASSWORD)
        Root(both.server.iggy_address).create_all(root)
        assert described(log_in(both.bootstrap, "send")) == {("t-send", "User:send", 4)}
        assert described(log_in(both.bootstrap, "nothing")) == set()
        everything = {("*", operation) for operation in range(3, 9)} | {("kafka-cluster", 8)}
        for user, conn in (("all", log_in(both.bootstrap, "all")), (ROOT_USER, root)):
            assert described(conn) == {(name, f"User:{user}", operation) for name, operation in everything}
        listed = {entry["key"] for entry in root.rq("ApiVersions", 0, {})["keys"]}
        assert listed & {29, 30, 31, 48, 50, 51} == {29, 48, 50, 51}


@pytest.mark.parametrize("kind", ["any", *APACHE])
def test_groups_hide_forbidden_topics_and_belong_to_the_longest_name(kind):
    with deployment(kind, SASL_ENABLED="true", GROUP_OWNERS="prefix") as both:
        admin, users = log_in(both.bootstrap, ROOT_USER, ROOT_PASSWORD), Root(both.server.iggy_address)
        assert [mktopic(admin, topic) for topic in ("orders", "secret")] == [0, 0]
        users.create("alice", users.rights_on("orders", USERS["poll"]))
        alice = log_in(both.bootstrap, "alice")

        def refusal(group):
            return error(alice.rq("FindCoordinator", 4, {"keys": [group], "type": 0}))

        wait_until(lambda: refusal("alice.dev.a") == 0)
        users.create("alice.dev")  # who never logs in
        wait_until(lambda: refusal("alice.dev.a") == 30)
        assert refusal("alice.devs.a") == 0
        assert "setting=IGGY_KAFKA_GROUP_OWNERS" in both.gateway.log()

        assert topic_id(admin, "secret") in read_by_pattern(admin, "alice.all")
        assert read_by_pattern(alice, "alice.own") == {topic_id(admin, "orders")}
        groups = alice.rq("ConsumerGroupDescribe", 1, {"groups": ["alice.all", "alice.own"]})["groups"]
        assert [(group["err"], len(group["members"])) for group in groups] == [(29, 0), (0, 1)]
