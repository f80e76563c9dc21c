"""A group needs its own ACL, but the users of a data directory of 0.8.0 keep exactly their access."""

import json
import subprocess

import pytest

from tests.server.acls import bindings as acl
from tests.server.acls.bindings import ALLOW, DENY, EVERYTHING, GROUP, TOPIC
from tests.server.acls.earlier_groups import SAMPLE, SETTINGS, USERS, decisions, operations, rule, server_on
from tests.support.builds import binary
from tests.support.kwire import mktopic
from tests.support.permissions import Root, error, log_in, topics
from tests.support.releases import last_program, unpack
from tests.support.server import ROOT_PASSWORD, ROOT_USER, environment

UNNAMED, CONVERTED, REFUSED = "__unnamed_groups", "groups now need ACLs", 30
READERS = {"usual": {"reader", "billing", "manager", "nearby", "limited", "denied"}, "full": set(USERS)}


@pytest.fixture
def recorded(tmp_path):
    return json.loads((unpack(SAMPLE, tmp_path) / "decisions.json").read_text())


def as_root(server, *request):
    answer = log_in(server.bootstrap, ROOT_USER, ROOT_PASSWORD).rq(*request)
    assert error(answer) == 0
    return answer


def add(server, *rules):
    as_root(server, "CreateAcls", 3, {"acls": [one._asdict() for one in rules]})


def openings(server):
    answer = as_root(server, "DescribeAcls", 3, EVERYTHING._replace(name=UNNAMED)._asdict())
    return {one["principal"].removeprefix("User:") for found in answer["resources"] for one in found["acls"]}


def test_a_reader_needs_an_acl_for_the_group(tmp_path):
    with server_on(tmp_path) as server:
        assert mktopic(log_in(server.bootstrap, ROOT_USER, ROOT_PASSWORD), "pay") == 0
        Root(server.iggy_address).create("bob")
        add(server, rule("bob", ALLOW, acl.ALL, TOPIC, "*"), rule("bob", ALLOW, acl.ALL, GROUP, "_*"))

    with server_on(tmp_path) as server:
        bob = log_in(server.bootstrap, "bob")

        def commit_and_delete(group):
            commit = bob.rq("OffsetCommit", 8, {"group": group} | topics("pay", off=0))
            return error(commit), error(bob.rq("DeleteGroups", 2, {"groups": [group]}))

        assert commit_and_delete("billing") == (REFUSED, REFUSED)
        assert "No ACL allows it" in server.wait_for_line("GROUP_AUTHORIZATION_FAILED")
        add(server, rule("bob", ALLOW, acl.READ, GROUP, "billing"))
        assert commit_and_delete("billing") == (0, REFUSED)

        add(server, rule("*", ALLOW, acl.ALL, GROUP, UNNAMED))
        assert commit_and_delete("other") == (0, 0)
        add(server, rule("bob", DENY, acl.ALL, GROUP, UNNAMED))
        assert commit_and_delete("other") == (REFUSED, REFUSED)


@pytest.mark.parametrize("name", ["usual", pytest.param("full", marks=pytest.mark.release("upgrades"))])
def test_each_user_has_the_access_that_it_had(tmp_path, recorded, name):
    for start, (variant, settings) in enumerate(SETTINGS.items()):
        with server_on(tmp_path / name, **settings) as server:
            assert decisions(server) == recorded[f"{name} {variant}"]
            assert openings(server) == READERS[name]
            assert len(server.lines(CONVERTED)) == (0 if start else len(READERS[name]))


def test_a_removed_acl_stays_removed_and_a_new_user_gets_none(tmp_path, recorded):
    with server_on(tmp_path / "usual") as server:
        as_root(server, "DeleteAcls", 3, {"filters": [rule("reader", ALLOW, acl.ALL, GROUP, UNNAMED)._asdict()]})
        Root(server.iggy_address).create("later")
        add(server, rule("later", ALLOW, acl.READ, TOPIC, "pay"))

    def run(*words, data):
        subprocess.run([binary(), *words, f"--data-dir={tmp_path / data}"], env=environment({}), check=True, timeout=60)

    run("backup", tmp_path / "backup", data="usual")
    run("restore", tmp_path / "backup", data="restored")
    (tmp_path / "usual" / "catalog.db").write_bytes(b"no database")
    run("repair", "--apply", data="usual")

    for data in ("usual", "restored"):
        with server_on(tmp_path / data) as server:
            assert openings(server) == READERS["usual"] - {"reader"}
            for user in ("reader", "later"):
                assert set(operations(server, user).values()) == {-REFUSED}


@pytest.mark.release("upgrades")
@pytest.mark.parametrize("name", ["usual", "full"])
def test_a_rollback_gives_the_same_access(tmp_path, recorded, name):
    with server_on(tmp_path / name) as server:
        assert openings(server)
    with server_on(tmp_path / name, last_program()) as server:
        assert decisions(server) == recorded[f"{name} default"]
