"""Servers with users and ACLs, for test_visibility.py and test_acls.py."""

import contextlib
import struct

import pytest
from confluent_kafka.admin import AclBinding, AclBindingFilter

from tests.support.deployment import deployment
from tests.support.migration import PATIENCE_S, Move, Side
from tests.support.permissions import PASSWORD, Root
from tests.support.relay import Relay, port_of
from tests.support.server import ROOT_PASSWORD, ROOT_USER, free_ports
from tests.support.wait import wait_until

USERS = ("mover", "app", "guest")
ALL_ACLS = AclBindingFilter("ANY", None, "ANY", None, None, "ANY", "ANY")


def acl(text):
    """From "allow app read topic pay* [HOST]". A name that ends with * is a prefix. The cluster needs no name."""
    permission, user, operation, kind, name, *host = text.replace(" cluster", " broker kafka-cluster").split()
    names = (name[:-1], "prefixed") if name[1:].endswith("*") else (name, "literal")
    return AclBinding(kind, *names, user if ":" in user else f"User:{user}", *(host or "*"), operation, permission)


def login(user):
    password = ROOT_PASSWORD if user == ROOT_USER else PASSWORD
    return {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN", "sasl.username": user, "sasl.password": password}


class Secured(Side):
    """The clients of a super user. anonymous is the address of a listener without logins."""

    def __init__(self, bootstrap, anonymous):
        super().__init__(bootstrap, **login(ROOT_USER))
        self.anonymous = anonymous

    def acls(self):
        return set(self.admin.describe_acls(ALL_ACLS).result())

    def set_acls(self, *texts):
        wanted = set(map(acl, texts))
        self.admin.delete_acls([ALL_ACLS])[ALL_ACLS].result()
        wait_until(lambda: not self.acls(), "no ACLs", PATIENCE_S)

        for answer in self.admin.create_acls(list(wanted)).values() if wanted else []:
            answer.result()
        wait_until(lambda: self.acls() == wanted, "the new ACLs", PATIENCE_S)


@contextlib.contextmanager
def secured_server(kind="embedded"):
    """Its attribute users manages Iggy's users."""
    listeners = "PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0"
    with deployment(kind, iggy=True, LISTENERS=listeners, AUTO_CREATE_TOPICS="true") as server:
        found = server.brokers[0].listeners()
        side = Secured(found["SASL_PLAINTEXT"], found["PLAINTEXT"])
        side.users = Root(server.iggy_server.iggy_address)
        for user in USERS:
            side.users.create(user)
        with contextlib.closing(side.users.client):
            yield side


@contextlib.contextmanager
def secured_kafka(allows_everyone):
    """Clients without a login are subject to its ACLs, because the broker itself logs in."""
    plain, sasl = free_ports(), free_ports()
    named = f"PLAINTEXT://127.0.0.1:{plain},SASL_PLAINTEXT://127.0.0.1:{sasl}"
    users = " ".join(f'user_{user}="{login(user)["sasl.password"]}"' for user in (ROOT_USER, *USERS))
    jaas = f'org.apache.kafka.common.security.plain.PlainLoginModule required username="{ROOT_USER}" password="{ROOT_PASSWORD}" {users};'

    lines = [f"listeners={named},CONTROLLER://127.0.0.1:{plain + 1}", f"advertised.listeners={named}"]
    lines += ["listener.security.protocol.map=CONTROLLER:SASL_PLAINTEXT,PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT"]
    lines += ["inter.broker.listener.name=SASL_PLAINTEXT", "sasl.enabled.mechanisms=PLAIN", "offsets.topic.num.partitions=1"]
    lines += [f"sasl.mechanism.{peer}.protocol=PLAIN" for peer in ("controller", "inter.broker")]
    lines += [f"listener.name.{name}.plain.sasl.jaas.config={jaas}" for name in ("controller", "sasl_plaintext")]
    lines += ["authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", f"super.users=User:{ROOT_USER}"]
    lines += [f"allow.everyone.if.no.acl.found={str(allows_everyone).lower()}", "auto.create.topics.enable=true"]
    lines += [f"share.coordinator.state.topic.{key}=1" for key in ("replication.factor", "min.isr", "num.partitions")]

    with pytest.MonkeyPatch.context() as variables:
        variables.setenv("KEXTRA", "\n".join(lines))
        variables.setenv("KHEAP", "-Xmx512m -XX:TieredStopAtLevel=1")
        with deployment("kafka", port=plain) as broker:
            variables.undo()
            yield Secured(f"127.0.0.1:{sasl}", broker.bootstrap)


@contextlib.contextmanager
def losing_requests(side, api_key):
    """The address of a relay to this side that drops each request of one API."""

    def frames(source):
        with source.makefile("rb") as stream:
            while head := stream.read(4):
                yield head + stream.read(int.from_bytes(head, "big"))

    def replies(source):
        direct, relayed = (b"127.0.0.1" + struct.pack(">i", port_of(one)) for one in (side.bootstrap, relay.address))
        return (frame.replace(direct, relayed) for frame in frames(source))

    def requests(source):
        return (frame for frame in frames(source) if frame[4:6] != struct.pack(">h", api_key))

    with contextlib.closing(Relay([side.bootstrap], replies, requests)) as relay:
        yield relay.address


def filled(side):
    """The topics orders and pay.eu, which the groups shop and billing read."""
    for topic, group in ("orders", "shop"), ("pay.eu", "billing"):
        side.create(topic)
        side.write(topic, [{"value": "a"}, {"value": "b"}], **{"enable.idempotence": False})
        side.commit(group, (topic, 0, 1))
    return side


class WholeMove(Move):
    """An import without --topics and --groups. Both users are super users unless a run names another."""

    def __init__(self, source, target, folder):
        super().__init__(source, target, folder)
        self.folder = folder
        self.options = self.user("from", ROOT_USER) + self.user("to", ROOT_USER)

    def user(self, option, name):
        """The options for a user of the side "from" or "to". None: no login."""
        side, path = self.source if option == "from" else self.target, self.folder / f"{name}.properties"
        path.write_text("".join(f"{key}={value}\n" for key, value in (login(name) if name else {}).items()))
        return [f"--{option}={side.bootstrap if name else side.anonymous}", f"--{option}-config={path}"]

    def command(self, *options):
        return [word for word in super().command(*options) if not word.endswith(f"={self.prefix}.*")]
