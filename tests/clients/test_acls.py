"""ACLs and SCRAM users, managed by Apache Kafka's command line tools and by librdkafka."""

import os
import re

import confluent_kafka as ck
import pytest
from confluent_kafka import admin

from tests import TESTS
from tests.support.deployment import deployment
from tests.support.driver import Driver
from tests.support.records import pack, unpack
from tests.support.server import ROOT_PASSWORD, ROOT_USER

SECONDS = 60
ACLS = "org.apache.kafka.tools.AclCommand"
CONFIGS = "org.apache.kafka.tools.ConfigCommand"


@pytest.fixture(scope="module", name="server")
def start_server():
    with deployment("embedded", SASL_ENABLED="true", ROOT_USERNAME=ROOT_USER, ROOT_PASSWORD=ROOT_PASSWORD) as server:
        yield server


def settings(server, user, password, mechanism="PLAIN"):
    login = {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": mechanism, "sasl.username": user, "sasl.password": password}
    return {"bootstrap.servers": server.bootstrap} | login


@pytest.fixture(scope="module", name="root")
def root_admin(server):
    client = admin.AdminClient(settings(server, ROOT_USER, ROOT_PASSWORD))
    created = client.create_topics([admin.NewTopic(name, 1) for name in ("orders", "other")])
    for future in created.values():
        future.result(SECONDS)
    return client


@pytest.fixture(scope="module", name="tool")
def start_tools(server, root, tmp_path_factory):  # pylint: disable=unused-argument
    """tool(CLASS, OPTIONS...): what the tool prints, run as root. It must succeed, or fail with fails=True."""
    folder = tmp_path_factory.mktemp("tools")
    config = folder / "client.properties"
    module = "org.apache.kafka.common.security.plain.PlainLoginModule"
    config.write_text(
        f"security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config={module} required "
        f'username="{ROOT_USER}" password="{ROOT_PASSWORD}";\n'
    )
    driver = Driver([os.path.join(TESTS, "peers", "kafka-tool.sh"), os.path.join(TESTS, "clients", "matrix", "Tools.java")], folder / "log")

    def run(name, *options, fails=False):
        status, printed = driver.ask("run", name, pack(b""), "--bootstrap-server", server.bootstrap, "--command-config", str(config), *options)
        text = unpack(printed).decode()
        # kafka-acls prints an error, and its exit status is 0 or 1 depending on the kind of error.
        failed = status != "0" or "Error while executing" in text
        assert failed == fails, text
        return text

    yield run
    driver.close()


def listed(text):
    """(resource, name, principal, operation) of each ACL that kafka-acls has printed."""
    found, resource = set(), None
    for line in text.splitlines():
        if header := re.search(r"ResourcePattern\(resourceType=(\w+), name=([^,]+), patternType=LITERAL\)", line):
            resource = header.groups()
        elif entry := re.search(r"\(principal=([^,]+), host=\*, operation=(\w+), permissionType=ALLOW\)", line):
            found.add((*resource, *entry.groups()))
    return found


def exchange(server, user, password, mechanism):
    """Write a record to "orders" and read it."""
    as_user = settings(server, user, password, mechanism)
    errors = []
    producer = ck.Producer(as_user)
    producer.produce("orders", b"hello", on_delivery=lambda error, _: errors.append(error))
    producer.flush(SECONDS)
    assert errors == [None]
    consumer = ck.Consumer(as_user | {"group.id": "readers", "auto.offset.reset": "earliest"})
    consumer.subscribe(["orders"])
    record = consumer.poll(SECONDS)
    assert record is not None and record.error() is None and record.value() == b"hello"
    consumer.close()


def test_a_user_is_made_and_gets_rights_by_the_tools(server, tool):
    alice = ("--entity-type", "users", "--entity-name", "alice")
    tool(CONFIGS, "--alter", *alice, "--add-config", "SCRAM-SHA-256=[iterations=4096,password=alice-secret]")
    assert "SCRAM-SHA-256=iterations=4096" in tool(CONFIGS, "--describe", *alice)
    assert "user-principal 'iggy'" in tool(CONFIGS, "--describe", "--entity-type", "users")

    allow = ("--allow-principal", "User:alice", "--topic", "orders")
    tool(ACLS, "--add", *allow, "--consumer", "--group", "readers")
    tool(ACLS, "--add", *allow, "--producer")
    mine = {("TOPIC", "orders", "User:alice", operation) for operation in ("READ", "WRITE", "DESCRIBE", "CREATE")}
    assert listed(tool(ACLS, "--list", "--principal", "User:alice")) == mine | {("GROUP", "readers", "User:alice", "READ")}
    assert listed(tool(ACLS, "--list", "--topic", "orders")) == mine
    exchange(server, "alice", "alice-secret", "SCRAM-SHA-256")

    tool(ACLS, "--remove", "--force", *allow, "--operation", "Write")
    assert listed(tool(ACLS, "--list", "--topic", "orders")) == {acl for acl in mine if acl[3] != "WRITE"}
    tool(ACLS, "--remove", "--force", *allow, "--consumer", "--group", "readers")
    assert listed(tool(ACLS, "--list", "--principal", "User:alice")) == {("TOPIC", "orders", "User:alice", "CREATE")}

    tool(CONFIGS, "--alter", *alice, "--delete-config", "SCRAM-SHA-256")
    assert "SCRAM" not in tool(CONFIGS, "--describe", *alice)


def test_the_tools_manage_denials_prefixes_and_hosts(tool):
    denial = ("--deny-principal", "User:*", "--operation", "Read", "--topic", "pay", "--resource-pattern-type", "prefixed")
    matching = ("--list", "--topic", "payroll", "--resource-pattern-type", "match")
    tool(ACLS, "--add", *denial, "--deny-host", "127.0.0.0/8")
    assert "(principal=User:*, host=127.0.0.0/8, operation=READ, permissionType=DENY)" in tool(ACLS, *matching)
    tool(ACLS, "--remove", "--force", *denial, "--deny-host", "127.0.0.0/8")
    assert "Invalid CIDR notation" in tool(ACLS, "--add", *denial, "--deny-host", "127.0.0.0/33", fails=True)
    assert "DENY" not in tool(ACLS, *matching)


def binding(user, operation, name="orders", kind=admin.ResourceType.TOPIC):
    return admin.AclBinding(kind, name, admin.ResourcePatternType.LITERAL, f"User:{user}", "*", operation, admin.AclPermissionType.ALLOW)


def every_acl_of(user):
    return admin.AclBindingFilter(
        admin.ResourceType.ANY, None, admin.ResourcePatternType.ANY, f"User:{user}", None, admin.AclOperation.ANY, admin.AclPermissionType.ANY
    )


def test_kafka_configs_sets_both_mechanisms_in_one_command_or_in_two(tool):
    user = ("--entity-type", "users", "--entity-name", "twofold")

    def mechanisms_after(config):
        tool(CONFIGS, "--alter", *user, "--add-config", config)
        return sorted(re.findall(r"SCRAM-SHA-(\d+)=", tool(CONFIGS, "--describe", *user)))

    assert mechanisms_after("SCRAM-SHA-256=[password=first],SCRAM-SHA-512=[password=first]") == ["256", "512"]
    assert mechanisms_after("SCRAM-SHA-512=[password=second]") == ["512"]
    assert mechanisms_after("SCRAM-SHA-256=[password=second]") == ["256", "512"]


def test_librdkafka_manages_users_and_acls(server, root):
    scram = admin.ScramMechanism.SCRAM_SHA_512
    upsertion = admin.UserScramCredentialUpsertion("carol", admin.ScramCredentialInfo(scram, 8192), b"carol-secret")
    for future in root.alter_user_scram_credentials([upsertion]).values():
        future.result(SECONDS)
    (found,) = root.describe_user_scram_credentials(["carol"])["carol"].result(SECONDS).scram_credential_infos
    assert (found.mechanism, found.iterations) == (scram, 8192)
    assert {"carol", ROOT_USER} <= set(root.describe_user_scram_credentials().result(SECONDS))

    wanted = [binding("carol", operation) for operation in (admin.AclOperation.READ, admin.AclOperation.WRITE)]
    wanted.append(binding("carol", admin.AclOperation.READ, "readers", admin.ResourceType.GROUP))
    for future in root.create_acls(wanted).values():
        future.result(SECONDS)
    assert sorted(root.describe_acls(every_acl_of("carol")).result(SECONDS)) == sorted(wanted)
    exchange(server, "carol", "carol-secret", "SCRAM-SHA-512")

    carol = admin.AdminClient(settings(server, "carol", "carol-secret", "SCRAM-SHA-512"))
    assert sorted(carol.describe_acls(every_acl_of("carol")).result(SECONDS)) == sorted(wanted)
    assert carol.describe_acls(every_acl_of(ROOT_USER)).result(SECONDS) == []
    (refused,) = carol.create_acls([binding("carol", admin.AclOperation.ALL)]).values()
    with pytest.raises(ck.KafkaException, match="CLUSTER_AUTHORIZATION_FAILED"):
        refused.result(SECONDS)

    (deleted,) = root.delete_acls([every_acl_of("carol")]).values()
    assert sorted(deleted.result(SECONDS)) == sorted(wanted)
    assert root.describe_acls(every_acl_of("carol")).result(SECONDS) == []
