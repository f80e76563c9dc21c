"""The commands configs and acls without a JVM. tests/clients/tools compares them with Kafka's tools."""

import contextlib
import glob
import os
import struct
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from confluent_kafka.admin import AlterConfigOpType, ConfigEntry, ConfigResource

from tests.operations.migration.secured import acl, login, secured_server
from tests.support.authority import Authority, files_of
from tests.support.builds import binary
from tests.support.deployment import deployment
from tests.support.peers import HOME, need
from tests.support.relay import Relay
from tests.support.server import ROOT_USER, environment, reserve_port

pytestmark = pytest.mark.build("asan")

DESCRIBE_ACLS, DELETE_ACLS, INCREMENTAL_ALTER_CONFIGS = 29, 31, 44


@pytest.fixture(scope="module")
def side():
    with secured_server() as running:
        yield running


@pytest.fixture
def topic(side):
    side.create("orders", config={"segment.ms": "7200000"})
    yield "orders"
    side.delete("orders")


def run(line, *more, code=0, answers="", library=None):
    variables = environment({})
    if library:
        variables |= {"LD_PRELOAD": library, "ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"}

    done = subprocess.run([binary(), *line.split(), *more], env=variables, input=answers, capture_output=True, text=True, timeout=120, check=False)
    assert done.returncode == code, done
    return done


def connection(path, address, settings):
    path.write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
    return ["--bootstrap-server", address, "--command-config", path]


@pytest.fixture
def user(side, tmp_path):
    return lambda name=ROOT_USER, address=side.bootstrap: connection(tmp_path / name, address, login(name))


@contextlib.contextmanager
def relayed(side, api_key, before=lambda: True, change=lambda body: body):
    """The address of a relay. before() runs ahead of each request of one API, and with False it ends the
    connection. change gets and returns what follows the correlation ID in the response."""
    asked = threading.Event()

    def frames(source):
        with source.makefile("rb") as stream:
            while head := stream.read(4):
                yield stream.read(int.from_bytes(head, "big"))

    def requests(source):
        for frame in frames(source):
            if frame[:2] == struct.pack(">h", api_key):
                if not before():
                    return
                asked.set()
            yield struct.pack(">i", len(frame)) + frame

    def replies(source):
        for frame in frames(source):
            body = change(frame[4:]) if asked.is_set() else frame[4:]
            yield struct.pack(">i", 4 + len(body)) + frame[:4] + body

    with contextlib.closing(Relay([side.bootstrap], replies, requests)) as relay:
        yield relay.address


def test_a_retention_and_an_acl_need_no_other_program(side, topic, user):
    side.set_acls()
    before = side.config(topic)
    run("configs --alter --topic orders --add-config retention.ms=3600000", *user())
    assert side.config(topic) == before | {"retention.ms": "3600000", "segment.ms": "7200000"}

    run("acls --add --allow-principal User:billing --operation Read --topic orders", *user())
    assert side.acls() == {acl("allow billing read topic orders")}
    assert "principal=User:billing" in run("acls --list", *user()).stdout


def test_a_change_keeps_the_one_that_another_client_makes_just_before(side, topic, user):
    def change_another():
        entry = ConfigEntry("retention.bytes", "5000000", incremental_operation=AlterConfigOpType.SET)
        (answer,) = side.admin.incremental_alter_configs([ConfigResource("topic", topic, incremental_configs=[entry])]).values()
        return answer.result() is None

    before = side.config(topic)
    with relayed(side, INCREMENTAL_ALTER_CONFIGS, change_another) as address:
        run("configs --alter --topic orders --add-config retention.ms=1000", *user(address=address))
    assert side.config(topic) == before | {"retention.ms": "1000", "retention.bytes": "5000000"}


def test_a_change_is_repeated_after_a_lost_connection(side, topic, user):
    passes = iter([False, True])
    with relayed(side, INCREMENTAL_ALTER_CONFIGS, lambda: next(passes)) as address:
        done = run("configs --alter --topic orders --add-config retention.ms=1000", *user(address=address))
    assert "waiting for the broker" in done.stderr and side.config(topic)["retention.ms"] == "1000"


def test_a_removal_whose_response_is_lost_is_not_called_a_miss(side, user):
    losses = [ConnectionError]

    def lose_once(body):
        if losses:
            raise losses.pop()
        return body

    side.set_acls("allow app read topic a")
    with relayed(side, DELETE_ACLS, change=lose_once) as address:
        done = run("acls --remove --topic a --force", *user(address=address))
    assert "may have removed" in done.stderr and not side.acls()


def test_a_list_without_a_response_fails_after_the_timeout(side, user):
    with relayed(side, DESCRIBE_ACLS, lambda: False) as address:
        done = run("acls --list --timeout 1000", *user(address=address), code=1)
    assert done.stdout == "" and "no response" in done.stderr


def test_the_wait_for_a_failed_broker_ends_when_it_has_left_the_cluster():
    with deployment("0.12", gateways=2) as cluster, ThreadPoolExecutor() as pool:
        options = ["--bootstrap-server", cluster.bootstrap]
        run("configs --alter --group shop --add-config consumer.session.timeout.ms=50000", *options)

        cluster[2].kill()
        groups = pool.submit(run, "configs --describe --group shop", *options)
        brokers = pool.submit(run, "configs --describe --entity-type brokers", *options)
        change = run("configs --alter --broker 2 --add-config log.retention.ms=1000", *options, code=1)

        assert "consumer.session.timeout.ms=50000" in groups.result().stdout
        assert "broker 1" in brokers.result().stdout and "broker 2" not in brokers.result().stdout
        assert "not in the cluster" in change.stdout


@pytest.mark.parametrize("change", [lambda body: body[:-3], lambda body: b"\1" + body, lambda _: bytes(5) + b"\1\0"], ids=["cut", "tagged", "no result"])
def test_a_response_that_is_not_valid_is_no_success(side, topic, user, change):
    with relayed(side, INCREMENTAL_ALTER_CONFIGS, change=change) as address:
        done = run("configs --alter --topic orders --add-config retention.ms=1000", *user(address=address), code=1)
    assert done.stdout == "" and "response is not valid" in done.stderr


def test_a_list_that_is_not_whole_fails(side, user):
    side.set_acls("allow app read topic orders")
    assert "Describe on the cluster" in run("acls --list", *user("guest"), code=1).stdout
    assert "no ACLs" in run("acls --list --bootstrap-server", side.anonymous, code=1).stdout

    side.set_acls("allow app read topic orders", "deny guest describe cluster")
    assert "authorization failed" in run("acls --list", *user("guest"), code=1).stdout

    side.set_acls()
    assert run("acls --list", *user()).stdout == ""


def test_the_iggy_backend_keeps_a_retention_and_says_that_it_has_no_acls(tmp_path):
    with secured_server("0.12") as gateway:
        options = connection(tmp_path / "client", gateway.bootstrap, login(ROOT_USER))
        gateway.create("orders", config={"retention.ms": "3600000"})
        run("configs --alter --topic orders --add-config segment.ms=7200000", *options)
        assert {"retention.ms": "3600000", "segment.ms": "7200000"}.items() <= gateway.config("orders").items()

        assert "stores no ACLs" in run("acls --list", *options).stderr
        assert "stores no ACLs" in run("acls --add --allow-principal User:app --topic orders", *options, code=1).stderr


def test_a_removal_needs_a_yes_for_each_resource(side, user):
    side.set_acls("allow app read topic a", "allow app read topic b")
    assert "--force" in run("acls --remove --topic a --topic b", *user(), answers="y\n", code=1).stderr
    assert len(side.acls()) == 2

    assert run("acls --remove --topic a --topic b", *user(), answers="n\nY\n").stdout.count("(y/n)") == 2
    assert side.acls() == {acl("allow app read topic a")}
    assert "no ACL matches" in run("acls --remove --allow-principal User:app --topic a --force", *user()).stderr


@pytest.mark.parametrize(
    ("principal", "host", "has_note"),
    [("User:app", "[::1]", True), ("User:app", "localhost", True), ("user:app", "*", True), ("User:app", "::1", False)],
)
def test_an_acl_that_matches_no_client_gets_a_note(user, principal, host, has_note):
    done = run(f"acls --add --deny-principal {principal} --deny-host {host} --group noted", *user())
    assert ("may match no client" in done.stderr) == has_note


def test_the_name_of_an_acl_cannot_control_the_terminal(side, user):
    side.set_acls("allow app read group red\x1b[31m")
    assert "name=red?[31m," in run("acls --list", *user()).stdout


@pytest.fixture(scope="module")
def over_tls(tmp_path_factory):
    """The options for a broker with TLS and SASL."""
    folder = tmp_path_factory.mktemp("tls")
    authority = Authority(folder, "root")
    with deployment("embedded", iggy=True, LISTENERS="SASL_SSL://127.0.0.1:0", **files_of(authority.issue())) as server:
        address = server.listeners()["SASL_SSL"]
        settings = login(ROOT_USER) | {"security.protocol": "SASL_SSL", "ssl.ca.location": str(authority.ca)}
        yield connection(folder / "client", address, settings)


@pytest.mark.parametrize("is_newer", [False, pytest.param(True, marks=pytest.mark.release("packages"))])
def test_requests_and_responses_of_many_tls_records_arrive_whole(over_tls, is_newer):
    if is_newer:
        need("librdkafka")
    options, library = over_tls, is_newer and f"{HOME}/librdkafka/lib/librdkafka.so.1"
    topics = [f"--topic={number:0200}" for number in range(200)]

    run("acls --add --allow-principal User:app", *options, *topics, library=library)
    assert run("acls --list", *options, library=library).stdout.count("User:app") == 200
    run("acls --remove --force", *options, *topics, library=library)
    assert "User:app" not in run("acls --list", *options, library=library).stdout

    # A broker's settings need a second connection.
    assert "Default configs for brokers" in run("configs --describe --entity-type brokers", *options, library=library).stdout


def test_a_library_with_its_own_openssl_works_only_without_tls(over_tls, user):
    (library,) = glob.glob(f"{HOME}/py/lib/*/site-packages/confluent_kafka.libs/librdkafka-*")
    assert "its own copy of OpenSSL" in run("acls --list", *over_tls, library=library, code=1).stderr
    assert "Default configs for brokers" in run("configs --describe --broker-defaults", *user(), library=library).stdout


@pytest.mark.parametrize(
    ("line", "words"),
    [
        ("configs --alter --user alice --add-config SCRAM-SHA-256=[password=topsecret]", "iggy-gateway-kafka users"),
        ("configs --describe --entity-type=users --entity-type clients", "iggy-gateway-kafka users"),
        ("configs --describe --entity-type ips", "the entity type ips is not supported"),
        ("configs --describe --client-metrics a", "the option --client-metrics is not supported"),
        ("configs --alter --broker 1 --add-config ssl.key.password=top,topsecret", "in brackets"),
        ("configs --alter --topic a --delete-config retention.ms=topsecret", "keys without values"),
        ("configs --alter --topic a --add-config-file /", "Is a directory"),
        ("acls --remove --topic a --operation Read --force", "--allow-principal or --deny-principal is missing"),
        ("acls --remove --topic a --deny-host 192.0.2.1 --force", "--deny-host needs --deny-principal"),
        ("acls --add --topic a --deny-principal User:a --allow-host 192.0.2.1", "--allow-host needs --allow-principal"),
        ("acls --remove --force --cluster -allow-principal=User:a", "--cluster takes no name"),
        ("acls --remove --force --topic a b", "belongs to no option"),
        ("acls --add --allow-principal User:a --group g --operation Write", "All, Read, Delete, Describe"),
    ],
)
def test_a_mistake_is_named_without_a_broker(line, words):
    with reserve_port() as holder:
        printed = run(line, f"--bootstrap-server=127.0.0.1:{holder.getsockname()[1]}", code=2).stderr
    assert words in printed and "topsecret" not in printed
