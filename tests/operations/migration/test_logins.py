"""Logins, TLS and permissions on both sides of the import. No output and no state file has a secret."""

import contextlib
import dataclasses
import os
import re
import subprocess
from pathlib import Path

import pytest
from confluent_kafka.admin import (
    AclBinding,
    AclBindingFilter,
    AclOperation,
    AclPermissionType,
    AdminClient,
    ResourcePatternType,
    ResourceType,
    ScramCredentialInfo,
    ScramMechanism,
    UserScramCredentialUpsertion,
)

from tests.operations.migration.test_refusals import assert_one_error, errors, keys, run_alone, unchanged, write
from tests.support.authority import Authority, files_of, openssl
from tests.support.builds import binary
from tests.support.deployment import deployment
from tests.support.gated import one_in
from tests.support.migration import PATIENCE_S, Move, Side
from tests.support.peers import HOME, need
from tests.support.server import ROOT_PASSWORD, ROOT_USER, free_ports
from tests.support.wait import wait_until

pytestmark = pytest.mark.release("upgrades", builds=["release", "asan"])

USER, PASSWORD, KEY_PASSWORD = "alice", 's3cret "\\ #=;word', "s3cret-of-the-key"
JAVA_PASSWORD = r's3cret \\"\\\\ #=;word'  # escaped for JAAS, and again for the properties
PROTOCOLS = ("PLAINTEXT", "SASL_PLAINTEXT", "SASL_SSL", "SSL")
MODULES = "org.apache.kafka.common.security"

# The least that the user of each side needs. The last two only where a run grows or opens a topic.
LEAST = {
    "source": ["TOPIC READ", "TOPIC DESCRIBE_CONFIGS", "GROUP DESCRIBE"],
    "target": ["TOPIC CREATE", "TOPIC WRITE", "TOPIC READ", "TOPIC DESCRIBE_CONFIGS", "GROUP READ"],
}
LEAST["target"] += ["TOPIC ALTER", "TOPIC ALTER_CONFIGS"]


@dataclasses.dataclass
class Guarded:
    """A server with a listener for each protocol. The plain one is for the test's own clients."""

    side: Side
    listeners: dict
    admin: AdminClient  # may change users and ACLs

    def add_user(self):
        for mechanism in ScramMechanism.SCRAM_SHA_256, ScramMechanism.SCRAM_SHA_512:
            change = UserScramCredentialUpsertion(USER, ScramCredentialInfo(mechanism, 4096), PASSWORD.encode())
            self.admin.alter_user_scram_credentials([change])[USER].result()
        return self

    def permit(self, rights, prefix=None):
        """Replaces the user's ACLs. A right is "TOPIC READ". prefix None: for all names."""
        admin, principal = self.admin, f"User:{USER}"
        kinds = (AclOperation.ANY, AclPermissionType.ANY)
        own = AclBindingFilter(ResourceType.ANY, None, ResourcePatternType.ANY, principal, None, *kinds)
        admin.delete_acls([own])[own].result()

        names = (prefix, ResourcePatternType.PREFIXED) if prefix else ("*", ResourcePatternType.LITERAL)
        words = map(str.split, rights)
        acls = {AclBinding(kind, *names, principal, "*", action, "ALLOW") for kind, action in words}
        for answer in admin.create_acls(list(acls)).values():
            answer.result()
        wait_until(lambda: set(admin.describe_acls(own).result()) == acls, "the new ACLs", PATIENCE_S)


@contextlib.contextmanager
def own_server(authority):
    settings = {"LISTENERS": ",".join(f"{protocol}://127.0.0.1:0" for protocol in PROTOCOLS)}
    settings |= {"TLS_CLIENT_AUTH": "requested", "TLS_PRINCIPAL_MAPPING_RULES": "RULE:^CN=(.*)$/$1/"}
    tls = files_of(authority.issue(), authority.ca)

    with deployment("embedded", iggy=True, AUTO_CREATE_TOPICS="false", **settings, **tls) as server:
        listeners = server.listeners()
        login = {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN"}
        login |= {"sasl.username": ROOT_USER, "sasl.password": ROOT_PASSWORD}
        root = Side(listeners["SASL_PLAINTEXT"], **login)
        yield Guarded(Side(listeners["PLAINTEXT"]), listeners, root.admin).add_user()


@pytest.fixture(scope="module")
def servers(authority):
    with own_server(authority) as source, own_server(authority) as target:
        yield {"source": source, "target": target}


@pytest.fixture(scope="module")
def guarded_kafka(authority):
    plain = free_ports()
    ports = [plain]
    while len(ports) < len(PROTOCOLS):
        ports.append(free_ports())
    listeners = {protocol: f"127.0.0.1:{port}" for protocol, port in zip(PROTOCOLS, ports, strict=True)}
    named = ",".join(f"{protocol}://{address}" for protocol, address in listeners.items())

    lines = [f"listeners={named},CONTROLLER://127.0.0.1:{plain + 1}", f"advertised.listeners={named}"]
    lines += ["listener.security.protocol.map=CONTROLLER:PLAINTEXT," + ",".join(f"{p}:{p}" for p in PROTOCOLS)]
    lines += ["sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512", "offsets.topic.num.partitions=1"]
    for name in "listener.name.sasl_plaintext", "listener.name.sasl_ssl":
        users = f'user_{USER}="{JAVA_PASSWORD}"'
        lines += [f"{name}.plain.sasl.jaas.config={MODULES}.plain.PlainLoginModule required {users};"]
        scram = f"sasl.jaas.config={MODULES}.scram.ScramLoginModule required;"
        lines += [f"{name}.scram-sha-{bits}.{scram}" for bits in (256, 512)]
    lines += ["ssl.keystore.type=PEM", f"ssl.keystore.location={authority.issue().both}"]
    lines += ["ssl.truststore.type=PEM", f"ssl.truststore.location={authority.ca}", "ssl.client.auth=required"]
    lines += ["ssl.principal.mapping.rules=RULE:^CN=(.*)$/$1/", "super.users=User:ANONYMOUS"]
    lines += ["authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer"]

    with pytest.MonkeyPatch.context() as variables:
        variables.setenv("KEXTRA", "\n".join(lines))
        variables.setenv("KHEAP", "-Xmx512m -XX:TieredStopAtLevel=1")
        with deployment("kafka", port=plain) as broker:
            variables.undo()
            side = Side(broker.bootstrap)
            yield Guarded(side, listeners, side.admin).add_user()


@pytest.fixture(scope="module")
def forms(authority):
    """{name: the text of a file}. Its first line is the protocol."""
    own = authority.issue(subject=f"/CN={USER}")
    store, locked = f"{own.cert}.p12", f"{own.key}.locked"
    openssl("pkcs12", "-export", "-in", own.cert, "-inkey", own.key, "-out", store, "-passout", f"pass:{KEY_PASSWORD}")
    openssl("pkcs8", "-topk8", "-in", own.key, "-out", locked, "-passout", f"pass:{KEY_PASSWORD}")

    def inline(path):
        return " \\\n    ".join(Path(path).read_text().splitlines())

    def jaas(module):
        return f'sasl.jaas.config={MODULES}.{module} required \\\n  username="{USER}" \\\n  password="{JAVA_PASSWORD}";'

    login = f"sasl.username={USER}\nsasl.password={PASSWORD}"
    trust = f"ssl.truststore.type=PEM\nssl.truststore.location={authority.ca}"
    roots, unlock = f"ssl.ca.location={authority.ca}", f"ssl.key.password={KEY_PASSWORD}"
    lines = {
        "plain": ["SASL_PLAINTEXT", "sasl.mechanism=PLAIN", login],
        "java-plain-tls": ["SASL_SSL", "sasl.mechanism=PLAIN", jaas("plain.PlainLoginModule"), trust, "acks=0"],
        "scram-tls": ["SASL_SSL", "sasl.mechanisms=SCRAM-SHA-256", login, roots],
        "java-scram": ["SASL_PLAINTEXT", "sasl.mechanism=SCRAM-SHA-512", jaas("scram.ScramLoginModule")],
        "certificate": ["SSL", roots, f"ssl.certificate.location={own.cert}", f"ssl.key.location={locked}", unlock],
        "java-pem": ["SSL", trust, "ssl.keystore.type=PEM", f"ssl.keystore.location={own.both}"],
        "java-inline": [
            "SSL",
            f"ssl.truststore.type=PEM\nssl.truststore.certificates={inline(authority.ca)}",
            f"ssl.keystore.type=PEM\nssl.keystore.certificate.chain={inline(own.cert)}",
            f"ssl.keystore.key={inline(locked)}\n{unlock}",
        ],
        "java-pkcs12": [
            "SSL",
            f"{trust}\nssl.keystore.type=PKCS12\nssl.keystore.location={store}",
            f"ssl.keystore.password={KEY_PASSWORD}\n{unlock}",
        ],
    }
    return {name: "security.protocol=" + "\n".join(form) + "\n" for name, form in lines.items()}


WITHOUT_SCRAM = ["plain", "java-plain-tls", "certificate", "java-pem", "java-inline", "java-pkcs12"]
WITH_SCRAM = ["scram-tls", "java-scram"]


class GuardedMove(Move):
    """A topic and a group, between servers that give the user the least permissions."""

    def __init__(self, servers, folder, text):
        super().__init__(servers["source"].side, servers["target"].side, folder)
        self.servers, self.folder, self.logins = servers, folder, {}
        for side, server in servers.items():
            server.permit(LEAST[side])
            self.log_in(side, text)

        self.topic, self.group = self.name("orders"), self.name("billing")
        self.source.create(self.topic)
        write(self.source, self.topic, "a b")
        self.source.commit(self.group, (self.topic, 0, 1))

    def log_in(self, side, text):
        option, path = {"source": "--from", "target": "--to"}[side], self.folder / f"{side}.properties"
        path.write_text(text)
        address = self.servers[side].listeners[text.splitlines()[0].split("=")[1]]

        self.logins[side] = [f"{option}={address}", f"{option}-config={path}"]
        self.options = [word for login in self.logins.values() for word in login]

    def run(self, *options, **arguments):
        output = super().run(*options, **arguments)
        stored = "".join(path.read_text("latin-1") for path in self.folder.glob("*import.db*"))
        assert "s3cret" not in output + stored and "PRIVATE KEY" not in output + stored
        return output


# ---- logins ----


@pytest.mark.parametrize("form", WITHOUT_SCRAM + WITH_SCRAM)
def test_both_sides_take_this_login(servers, forms, tmp_path, form):
    move = GuardedMove(servers, tmp_path, forms[form])
    assert "no permission" not in move.run()
    assert move.assert_equal() == (2, 1)


@pytest.mark.parametrize("side", ["source", "target"])
@pytest.mark.parametrize("form", one_in("upgrades", "java-plain-tls", WITHOUT_SCRAM))
def test_apache_kafka_takes_this_login(servers, guarded_kafka, forms, tmp_path, form, side):
    move = GuardedMove(servers | {side: guarded_kafka}, tmp_path, forms[form])
    move.run()
    move.run("--verify", f"--topics={move.topic}", f"--groups={move.group}")  # a pattern would need more than LEAST
    assert move.assert_equal() == (2, 1)


@pytest.mark.parametrize("side", ["source", "target"])
@pytest.mark.parametrize("form", one_in("upgrades", "scram-tls", WITH_SCRAM))
def test_scram_on_apache_kafka_needs_the_newer_library(servers, guarded_kafka, forms, tmp_path, form, side):
    move = GuardedMove(servers | {side: guarded_kafka}, tmp_path, forms[form])
    output = move.run(code=1)
    assert_one_error(output, f"the {side} refuses the login")
    assert "librdkafka 2.0.2 cannot log in" in output and "LD_PRELOAD=" in output

    need("librdkafka")
    move.run(env=os.environ | {"LD_PRELOAD": f"{HOME}/librdkafka/lib/librdkafka.so.1"})
    assert move.assert_equal() == (2, 1)


def test_a_password_comes_from_a_variable(servers, forms, tmp_path):
    move = GuardedMove(servers, tmp_path, forms["plain"].replace(PASSWORD, "${env:KAFKA_PASSWORD}"))
    move.run(env=os.environ | {"KAFKA_PASSWORD": PASSWORD})
    assert move.assert_equal() == (2, 1)


def try_wrong_password(move, side, text, *options):
    move.log_in(side, text.replace("s3cret", "s3cret-wrong"))
    with unchanged(move):
        assert_one_error(move.run(*options, code=1), f"the {side} refuses the login")

    # Our server blocks the user for a while.
    move.log_in(side, text)
    wait_until(lambda: not errors(move.run(code=None)), "a run with the right password", PATIENCE_S)
    assert move.assert_equal() == (2, 1)


@pytest.mark.parametrize(("side", "form", "options"), [("source", "plain", []), ("target", "java-scram", ["--follow"])])
def test_a_wrong_password_ends_the_command(servers, forms, tmp_path, side, form, options):
    try_wrong_password(GuardedMove(servers, tmp_path, forms[form]), side, forms[form], *options)


@pytest.mark.parametrize("side", one_in("upgrades", "source", ["source", "target"]))
def test_a_wrong_password_on_apache_kafka_ends_the_command(servers, guarded_kafka, forms, tmp_path, side):
    try_wrong_password(GuardedMove(servers | {side: guarded_kafka}, tmp_path, forms["plain"]), side, forms["plain"])


def test_wrong_files_and_certificates_are_named(servers, forms, authority, tmp_path):
    move = GuardedMove(servers, tmp_path, forms["plain"])
    other = Authority(tmp_path, "other")
    stranger = f"ssl.keystore.location={other.issue(subject=f'/CN={USER}').both}"
    cases = [
        ("plain", "sasl.login.callback.handler.class=s3cret", 2, "the key sasl.login.callback.handler.class"),
        ("java-pem", f"ssl.truststore.location={tmp_path}/missing", 2, "missing: No such file"),
        ("java-pem", f"ssl.truststore.location={other.ca}", 1, "certificate verify failed"),
        ("java-pem", stranger, 1, "TLS"),
        ("certificate", "ssl.key.password=s3cret-wrong", 1, "ssl.key.location"),
        ("java-inline", "ssl.key.password=s3cret-wrong", 1, "ssl.key.pem"),
        ("java-pkcs12", "ssl.keystore.password=s3cret-wrong", 2, "ssl.keystore.password is wrong"),
    ]

    with unchanged(move):
        for form, line, code, message in cases:
            move.log_in("target", forms[form] + line)
            output = move.run(code=code)
            assert_one_error(output, "--to-config", message)


def test_a_certificate_for_another_host_is_refused_unless_the_check_is_off(servers, forms, authority, tmp_path):
    with deployment("embedded", **files_of(authority.issue("DNS:other.invalid"))) as server:
        move = GuardedMove(servers, tmp_path, forms["java-pem"])
        assert_one_error(move.run(f"--to={server.bootstrap}", code=1), "certificate verify failed")

        move.log_in("target", forms["java-pem"] + "ssl.endpoint.identification.algorithm=")
        assert "Copied 2 records" in move.run(f"--to={server.bootstrap}")


@pytest.mark.parametrize("protocol", one_in("upgrades", "SASL_PLAINTEXT", PROTOCOLS[1:]))
def test_a_missing_login_names_the_option(servers, forms, tmp_path, protocol):
    move = GuardedMove(servers, tmp_path, forms["plain"])
    move.options = move.logins["source"]
    with unchanged(move):
        output = move.run(f"--to={servers['target'].listeners[protocol]}", code=1)
    assert_one_error(output, "security.protocol in --to-config")


def test_with_a_login_the_default_target_is_the_listener_with_logins(servers, forms, tmp_path):
    move, target = GuardedMove(servers, tmp_path, forms["plain"]), servers["target"]
    listeners = ",".join(f"{protocol}://{target.listeners[protocol]}" for protocol in PROTOCOLS[:2])
    words = [*move.logins["source"], move.logins["target"][1], f"--topics={move.topic}"]

    done = run_alone(tmp_path, *words, LISTENERS=listeners)
    assert done.returncode == 0, done.stderr
    assert keys(move.target, move.topic) == ["a b"]


# ---- permissions ----


def test_a_dry_run_names_the_users_of_acls(servers, forms, tmp_path):
    move = GuardedMove(servers, tmp_path, forms["plain"])
    with unchanged(move):
        output = move.run("--dry-run")
    assert "ACLs, which do not carry over" in output and f"User:{USER}" in output


def test_a_user_who_sees_a_part_of_the_source_is_told_so(servers, forms, tmp_path):
    move = GuardedMove(servers, tmp_path, forms["plain"])
    servers["source"].permit(LEAST["source"], move.prefix)
    output = move.run()
    assert "no permission for all topics" in output
    assert move.assert_equal() == (2, 1)

    servers["source"].permit(LEAST["source"], "elsewhere")
    assert_one_error(move.run("--verify", code=1), "the source shows no topic")


def try_without(move, side, right):
    """A run that needs all permissions: a topic is created, one grows, and its setting is put aside."""
    stamped = move.name("stamped")
    move.source.create(stamped, 2, {"message.timestamp.type": "LogAppendTime"})
    move.target.create(stamped)
    write(move.source, stamped, "x", 1)
    implying = "TOPIC ALTER_CONFIGS" if right == "TOPIC DESCRIBE_CONFIGS" else right
    move.servers[side].permit([other for other in LEAST[side] if other not in (right, implying)])

    output = move.run(code=None)
    if right == "GROUP DESCRIBE":
        assert "no permission for all groups" in output
    else:
        assert move.code == 1 and errors(output), output
        for line in errors(output):
            assert f"the {side}" in line and re.search("(?i)authorization|this user", line), output

    move.servers[side].permit(LEAST[side])
    move.run()
    assert move.assert_equal() == (3, 1)
    assert move.target.config(stamped)["message.timestamp.type"] == "LogAppendTime"


EACH_RIGHT = [(side, right) for side, rights in LEAST.items() for right in rights]

TOPIC_RIGHTS = [
    pytest.param(side, right, marks=[] if right == "TOPIC READ" else [pytest.mark.release])
    for side, right in EACH_RIGHT
    if right.startswith("TOPIC")
]


@pytest.mark.parametrize(("side", "right"), TOPIC_RIGHTS)
def test_a_missing_permission_is_an_error_that_granting_it_mends(servers, forms, tmp_path, side, right):
    try_without(GuardedMove(servers, tmp_path, forms["java-pem"]), side, right)


@pytest.mark.parametrize(("side", "right"), one_in("upgrades", ("source", "TOPIC READ"), EACH_RIGHT))
def test_apache_kafka_needs_each_of_the_permissions(servers, guarded_kafka, forms, tmp_path, side, right):
    try_without(GuardedMove(servers | {side: guarded_kafka}, tmp_path, forms["java-pem"]), side, right)


@pytest.mark.parametrize("form", ["java-plain-tls", "java-scram", "java-pkcs12"])
def test_topics_and_groups_read_the_same_client_files(servers, forms, form, tmp_path):
    server, file, name = servers["target"], tmp_path / "client", f"managed-{form}"
    file.write_text(forms[form])
    login = ["--bootstrap-server", server.listeners[forms[form].split()[0].partition("=")[2]], "--command-config", file]

    def run(line, code=0):
        done = subprocess.run([binary(), *line.split(), *login], capture_output=True, text=True, timeout=120, check=False)
        assert done.returncode == code and "s3cret" not in done.stdout + done.stderr, done
        return done.stdout + done.stderr

    server.permit(["TOPIC CREATE", "TOPIC READ", "GROUP READ"])
    run(f"topics --create --topic {name}")
    run(f"groups --reset-offsets --group {name} --topic {name} --to-earliest --execute")
    assert server.side.positions(name) == {(name, 0): 0}
    assert "authoriz" in run(f"topics --delete --topic {name}", code=1).lower()
    assert "authoriz" in run(f"groups --delete --group {name}", code=1).lower()

    file.write_text(forms[form].replace("s3cret", "s3cret-wrong"))
    assert "--command-config" in run("topics --list", code=2 if form == "java-pkcs12" else 1)
