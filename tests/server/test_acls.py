"""The requests that manage users: who may send them, and what a server answers to those that make no sense. The clients' side: clients/test_acls.py."""

import pytest

from tests.server.logins.questions import acl
from tests.support.deployment import deployment
from tests.support.kwire import CLOSED, Conn
from tests.support.server import ROOT_PASSWORD, ROOT_USER, free_ports

pytestmark = [pytest.mark.main, pytest.mark.build("asan")]

ACLS = {"DescribeAcls": 29, "CreateAcls": 30, "DeleteAcls": 31, "DescribeClientQuotas": 48, "DescribeUserScramCredentials": 50, "AlterUserScramCredentials": 51}
TOPIC, GROUP, CLUSTER = 2, 3, 4
ANY, ALL, READ, WRITE, DESCRIBE = 1, 2, 3, 4, 8
MATCH, LITERAL, PREFIXED = 2, 3, 4
DENY = 2
SECURITY_DISABLED = 54
SHA_256, SHA_512 = 1, 2
PASSWORD = "bob-secret"


@pytest.fixture(scope="module", name="server")
def start_server():
    with deployment("embedded", SASL_ENABLED="true", ROOT_USERNAME=ROOT_USER, ROOT_PASSWORD=ROOT_PASSWORD) as server:
        yield server


def log_in(server, user=ROOT_USER, password=ROOT_PASSWORD):
    conn = Conn(server.bootstrap, timeout=60)
    conn.rq("SaslHandshake", 1, {"mech": "PLAIN"})
    assert conn.rq("SaslAuthenticate", 2, {"data": f"\0{user}\0{password}".encode()})["err"] == 0
    return conn


@pytest.fixture(name="root")
def log_in_as_root(server):
    return log_in(server)


def credential(user, mechanism=SHA_256, **more):
    length = {SHA_256: 32, SHA_512: 64}.get(mechanism, 32)
    return {"name": user, "mech": mechanism, "iter": 4096, "salt": b"salt", "salted": b"p" * length} | more


def codes(answer):
    return [result["err"] for result in answer["results"]]


def test_they_take_effect_only_where_clients_log_in():
    first = free_ports()
    listeners = f"SASL_PLAINTEXT://127.0.0.1:{first},PLAINTEXT://127.0.0.1:{first + 1}"
    with deployment("embedded", LISTENERS=listeners, ROOT_USERNAME=ROOT_USER, ROOT_PASSWORD=ROOT_PASSWORD):
        for port, keys in ((first, set(ACLS.values())), (first + 1, {29, 48, 50, 51})):
            conn = Conn(f"127.0.0.1:{port}")
            listed = {entry["key"] for entry in conn.rq("ApiVersions", 0, {})["keys"]}
            assert listed & set(ACLS.values()) == keys
        assert conn.rq("DescribeUserScramCredentials", 0)["results"] == []  # D18-10
        assert conn.rq("DescribeUserScramCredentials", 0, {"users": [{"name": ROOT_USER}]})["results"][0]["err"] == 91
        keys = {"name": ROOT_USER, "mech": 1, "salt": b"salt", "salted": b"p" * 32}
        assert conn.rq("AlterUserScramCredentials", 0, {"upsertions": [keys]})["results"][0]["err"] == 35
        conn.send("CreateAcls", 1, {"acls": [acl("dave", READ)]})
        assert conn.recv() == CLOSED


def test_a_listener_without_logins_shows_no_acls_and_says_that_security_is_off():  # D13-40
    first = free_ports()
    listeners = f"SASL_PLAINTEXT://127.0.0.1:{first},PLAINTEXT://127.0.0.1:{first + 1}"
    with deployment("embedded", LISTENERS=listeners, ROOT_USERNAME=ROOT_USER, ROOT_PASSWORD=ROOT_PASSWORD) as server:
        assert codes(log_in(server).rq("CreateAcls", 3, {"acls": [acl("dave", READ)]})) == [0]

        conn = Conn(f"127.0.0.1:{first + 1}")
        for version in (1, 2, 3):
            answer = conn.rq("DescribeAcls", version, {"type": ANY, "pattern": ANY})
            assert (answer["err"], answer["resources"]) == (SECURITY_DISABLED, [])
            assert "IGGY_KAFKA_SASL_ENABLED" in answer["msg"]


@pytest.mark.parametrize("version", [1, 2, 3])
def test_rights_are_given_shown_and_taken_back(root, version):
    assert codes(root.rq("AlterUserScramCredentials", 0, {"upsertions": [credential("dave")]})) == [0]
    wanted = [acl("dave", READ, "*"), acl("dave", WRITE, "*"), acl("dave", DESCRIBE, "kafka-cluster", CLUSTER), acl("dave", READ, "*", GROUP)]
    assert codes(root.rq("CreateAcls", version, {"acls": wanted})) == [0] * 4
    everything = {"type": ANY, "pattern": ANY, "principal": "User:dave"}
    answer = root.rq("DescribeAcls", version, everything)
    assert [(entry["type"], entry["name"], [one["op"] for one in entry["acls"]]) for entry in answer["resources"]] == [
        (TOPIC, "*", [READ, WRITE]),
        (GROUP, "*", [READ]),
        (CLUSTER, "kafka-cluster", [DESCRIBE]),
    ]
    assert root.rq("DescribeAcls", version, everything | {"pattern": PREFIXED})["resources"] == []
    (result,) = root.rq("DeleteAcls", version, {"filters": [everything]})["results"]
    assert result["err"] == 0 and sorted(one["op"] for one in result["acls"]) == [READ, READ, WRITE, DESCRIBE]
    assert root.rq("DescribeAcls", version, everything)["resources"] == []


def test_each_acl_is_refused_for_itself(root):
    good = [{"perm": DENY}, {"pattern": PREFIXED}, {"host": "127.0.0.0/8"}, {"host": "::1"}, {"name": "n" * 255}, {"type": GROUP}, {"type": 5}]
    bad = [{"name": ""}, {"name": "n" * 256}, {"type": CLUSTER}, {"principal": "erin"}, {"host": ""}, {"host": "127.0.0.0/33"}, {"pattern": MATCH}]
    bad += [{field: value} for field in ("type", "pattern", "op", "perm") for value in (-1, 0, ANY, 16)]
    answer = root.rq("CreateAcls", 3, {"acls": [acl("erin", READ) | change for change in good + bad + good]})
    assert codes(answer) == [0] * len(good) + [42] * len(bad) + [0] * len(good)
    assert all(bool(result["msg"]) == bool(result["err"]) for result in answer["results"])

    everything = {"type": ANY, "pattern": ANY, "principal": "User:erin"}
    answer = root.rq("DeleteAcls", 3, {"filters": [everything | {"op": 16}, everything | {"op": ALL}, everything, everything | {"perm": DENY}]})
    assert [(result["err"], len(result["acls"])) for result in answer["results"]] == [(42, 0), (0, 0), (0, len(good)), (0, 1)]


def test_credentials_are_checked_as_on_kafka(root):
    for wrong, code in {
        "": 93,
        "x": 93,
        "iterations-few": 93,
        "iterations-many": 93,
        "no-salt": 93,
        "long-salt": 93,
        "length": 93,
        "mechanism": 33,
    }.items():
        changed = {
            "iterations-few": {"iter": 4095},
            "iterations-many": {"iter": 16385},
            "no-salt": {"salt": b""},
            "long-salt": {"salt": b"s" * 65},
            "length": {"salted": b"p" * 31},
            "mechanism": {"mech": 3},
        }.get(wrong, {})
        assert codes(root.rq("AlterUserScramCredentials", 0, {"upsertions": [credential(wrong) | changed]})) == [code], wrong
    twice = {"upsertions": [credential("frank")], "deletions": [{"name": "frank", "mech": SHA_256}]}
    assert codes(root.rq("AlterUserScramCredentials", 0, twice)) == [92]
    assert codes(root.rq("AlterUserScramCredentials", 0, {"deletions": [{"name": "frank", "mech": SHA_256}]})) == [91]
    both = {"upsertions": [credential("frank"), credential("frank", SHA_512), credential("grace")]}
    answer = root.rq("AlterUserScramCredentials", 0, both)
    assert [(result["user"], result["err"]) for result in answer["results"]] == [("frank", 0), ("grace", 0)]
    named = {"users": [{"name": name} for name in ("frank", "nobody", "grace", "grace")]}
    answer = root.rq("DescribeUserScramCredentials", 0, named)
    assert [(result["user"], result["err"], len(result["keys"])) for result in answer["results"]] == [("frank", 0, 2), ("nobody", 91, 0), ("grace", 92, 0)]
    everybody = {result["user"]: result["keys"] for result in root.rq("DescribeUserScramCredentials", 0, {})["results"]}
    assert everybody["grace"] == [{"mech": SHA_256, "iter": 4096}] and ROOT_USER in everybody
