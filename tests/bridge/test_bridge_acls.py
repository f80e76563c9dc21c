"""ACLs of Kafka in front of an Iggy server: users see what they may do, and change nothing."""

import pytest
from bridge import Bridge
from kinds import APACHE
from permissions import Root, log_in
from server import ROOT_PASSWORD, ROOT_USER


def described(conn):
    answer = conn.rq("DescribeAcls", 3, {"type": 1, "pattern": 1})
    assert answer["err"] == 0
    return {(entry["name"], one["principal"], one["op"]) for entry in answer["resources"] for one in entry["acls"]}


@pytest.mark.parametrize("kind", ["any", *APACHE])
def test_users_see_their_own_acls(kind):
    with Bridge(kind, SASL_ENABLED="true") as both:
        root = log_in(both.bootstrap, ROOT_USER, ROOT_PASSWORD)
        Root(both.server.iggy_address).create_all(root)
        assert described(log_in(both.bootstrap, "send")) == {("t-send", "User:send", 4)}
        assert described(log_in(both.bootstrap, "nothing")) == set()
        everything = {("*", operation) for operation in range(3, 9)} | {("kafka-cluster", 8)}
        for user, conn in (("all", log_in(both.bootstrap, "all")), (ROOT_USER, root)):
            assert described(conn) == {(name, f"User:{user}", operation) for name, operation in everything}
        listed = {entry["key"] for entry in root.rq("ApiVersions", 0, {})["keys"]}
        assert listed & {29, 30, 31, 48, 50, 51} == {29}
