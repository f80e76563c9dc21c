"""Records data directories with ACLs, and who could use which group there, with the program of 0.8.0:

    tests/python tests/server/acls/earlier_groups.py PROGRAM
"""

import json
import pathlib
import sys
import tarfile
import tempfile

from tests.server.acls import bindings as acl
from tests.server.acls.bindings import ALLOW, DENY, GROUP, LITERAL, PREFIXED, TOPIC, Binding
from tests.support.kwire import mktopic
from tests.support.permissions import MANAGE_TOPICS, Root, error, log_in
from tests.support.releases import OLD_DATA
from tests.support.server import ROOT_PASSWORD, ROOT_USER, Server

SAMPLE = "open-groups-0.8.0"
ACLS_MAX = 50_000
HOSTS = ("127.0.0.2", "127.0.0.20")
GROUPS = ["free", "billing", "shop-", "shop-eu", "shop-us", "secret-1", "_private", "reader.own", "manager.own"]
SETTINGS = {"default": {}, "owners": {"GROUP_OWNERS": "prefix"}, "gateway": {"AUTHORIZATION": "gateway"}}


def rule(user, perm, op, kind, name, host="*"):
    """A name that ends in * is a prefix."""
    is_prefix = name != "*" and name.endswith("*")
    return Binding(kind, name[:-1] if is_prefix else name, PREFIXED if is_prefix else LITERAL, f"User:{user}", host, op, perm)


RULES = [
    rule("reader", ALLOW, acl.READ, TOPIC, "pay"),
    rule("billing", ALLOW, acl.READ, TOPIC, "p*"),
    rule("billing", ALLOW, acl.READ, GROUP, "billing"),
    rule("billing", ALLOW, acl.READ, GROUP, "shop-eu"),
    rule("writer", ALLOW, acl.WRITE, TOPIC, "pay"),
    rule("writer", ALLOW, acl.ALL, GROUP, "_*"),
    rule("manager", ALLOW, acl.ALL, TOPIC, "*"),
    rule("manager", ALLOW, acl.READ, GROUP, "shop-*"),
    rule("nearby", ALLOW, acl.READ, TOPIC, "pay", "127.0.0.0/30"),
    rule("nearby", ALLOW, acl.DESCRIBE, GROUP, "*"),
    rule("limited", ALLOW, acl.ALL, TOPIC, "pay"),
    rule("limited", DENY, acl.READ, TOPIC, "pay", HOSTS[1]),
    rule("limited", DENY, acl.READ, GROUP, "*"),
    rule("denied", ALLOW, acl.READ, TOPIC, "pay"),
    rule("denied", DENY, acl.ALL, TOPIC, "*"),
    rule("*", DENY, acl.ALL, GROUP, "secret-*"),
    rule("CN=no-user", ALLOW, acl.READ, TOPIC, "pay"),
]
USERS = ["reader", "billing", "writer", "manager", "nearby", "limited", "denied", "nothing", "poller", "iggy-manager"]

# The directory "full" also has the greatest number of ACLs.
FOR_EVERYONE = [rule("*", ALLOW, acl.READ, TOPIC, "news", HOSTS[0])]
FILLING = [rule("other", ALLOW, acl.WRITE, TOPIC, f"t{n}") for n in range(ACLS_MAX - len(RULES) - 1)]
DIRECTORIES = {"usual": RULES, "full": RULES + FOR_EVERYONE + FILLING}


def server_on(data, program=None, **settings):
    return Server(data=str(data), iggy=True, program=program, SASL_ENABLED="true", **settings)


def operations(server, user, host=None):
    """The authorized operations of each of GROUPS, as Kafka's bits; or the error code, as a negative number."""
    conn = log_in(server.bootstrap, user, source=host)
    answer = conn.rq("DescribeGroups", 5, {"groups": GROUPS, "ops": True})
    conn.close()
    return {one["group"]: -one["err"] or one["ops"] for one in answer["groups"]}


def decisions(server):
    return {f"{user}@{host}": operations(server, user, host) for user in USERS for host in HOSTS}


def fill(server, rules):
    admin, root = log_in(server.bootstrap, ROOT_USER, ROOT_PASSWORD), Root(server.iggy_address)
    assert mktopic(admin, "pay") == 0
    granted = {"poller": root.rights_on("pay", (0, 0, 1, 0)), "iggy-manager": MANAGE_TOPICS}
    for user in USERS:
        root.create(user, granted.get(user))

    for first in range(0, len(rules), 1000):
        assert error(admin.rq("CreateAcls", 3, {"acls": [one._asdict() for one in rules[first : first + 1000]]})) == 0


def record(program, folder):
    found = {}
    for name, rules in DIRECTORIES.items():
        with server_on(folder / name, program) as server:
            fill(server, rules)
        for variant, settings in SETTINGS.items():
            with server_on(folder / name, program, **settings) as server:
                found[f"{name} {variant}"] = decisions(server)

    (folder / "decisions.json").write_text(json.dumps(found))
    with tarfile.open(OLD_DATA / f"{SAMPLE}.tar.xz", "w:xz") as archive:
        for path in sorted(folder.iterdir()):
            archive.add(path, path.name)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as temporary:
        record(sys.argv[1], pathlib.Path(temporary))
