"""The permissions of users add, list, grant and revoke. Iggy's SDK reads what the commands have stored."""

import re
from contextlib import closing

import pytest

from tests.operations.commands.test_users import Operator, operator_of
from tests.support.deployment import deployment
from tests.support.kwire import batch, mktopic, perr, produce
from tests.support.permissions import PASSWORD, log_in
from tests.support.sdk import Client, sdk_for
from tests.support.server import ROOT_PASSWORD, ROOT_USER
from tests.support.wait import wait_until

pytestmark = pytest.mark.needs("iggy_python")

TOPIC_AUTHORIZATION_FAILED = 29


@pytest.fixture(
    scope="module",
    params=[
        "embedded",  # with protocol 0.12
        "0.11",
        pytest.param("0.12", marks=pytest.mark.release),
        *(pytest.param(kind, marks=pytest.mark.apache) for kind in ("apache", "apache-cluster")),
    ],
)
def kind(request):
    return request.param


@pytest.fixture(scope="module")
def broker(kind):
    with deployment(kind, SASL_ENABLED="true", **({"iggy": True} if kind == "embedded" else {})) as running:
        assert mktopic(log_in(running.bootstrap, ROOT_USER, ROOT_PASSWORD), "orders") == 0
        yield running


@pytest.fixture(scope="module")
def sdk(kind, broker):
    release = "python-0.12" if kind == "embedded" else sdk_for(kind)
    with closing(Client(release, broker.iggy_server.iggy_address)) as client:
        client.login(user=ROOT_USER, password=ROOT_PASSWORD)
        yield client


@pytest.fixture
def operator(kind, broker, tmp_path):
    return operator_of(broker, tmp_path) if kind == "embedded" else Operator(tmp_path, **broker.gateway.settings)


def granted(*names):
    return dict.fromkeys(names, True)


def test_each_name_means_the_permission_that_the_sdk_calls_so(operator, sdk):
    names = sorted(set(re.findall(r"\b[a-z]+_[a-z]+\b", operator.run("grant --help"))))
    assert len(names) == 10

    # No two names go to the same set of users, so any mix-up shows.
    for bit in range(len(names).bit_length()):
        some = [name for number, name in enumerate(names, 1) if number >> bit & 1]
        operator.run(f"add user-{bit} --permissions {','.join(some)}", password=PASSWORD)
        assert sdk.user(user=f"user-{bit}")["permissions"] == {"global": granted(*some)}


def test_a_change_keeps_all_other_permissions(operator, sdk):
    def create(stream):
        """Iggy 0.10 refuses permissions on a stream or topic that does not exist."""
        sdk.create_stream(name=stream)
        for topic in "ab":
            sdk.create_topic(stream=stream, topic=topic, partitions=1)
        return sdk.stream(stream=stream)["id"], *(sdk.topic(stream=stream, topic=topic)["id"] for topic in "ab")

    (first, a, b), (second, _, c), (third, *_) = map(create, ("first", "second", "third"))
    streams = {
        str(first): granted("read_stream") | {"topics": {str(a): granted("send_messages"), str(b): granted("manage_topic")}},
        str(second): {"topics": {str(c): granted("read_topic", "poll_messages")}},
        str(third): granted("manage_stream", "manage_topics"),
    }
    sdk.create_user(name="mixed", password=PASSWORD, permissions={"global": granted("read_users"), "streams": streams})

    operator.run("grant mixed --permissions send_messages --permissions poll_messages")
    everywhere = granted("read_users", "send_messages", "poll_messages")
    assert sdk.user(user="mixed")["permissions"] == {"global": everywhere, "streams": streams}

    output = operator.run("revoke mixed --permissions read_users,send_messages,manage_topics")
    assert sdk.user(user="mixed")["permissions"] == {"global": granted("poll_messages"), "streams": streams}

    _, shown = output.split("\n", 1)
    listed = operator.run("list --permissions")
    assert f"  {ROOT_USER}\n       global: all\n" in listed
    assert f"  mixed\n{shown}" in listed
    assert [line.strip() for line in shown.splitlines()] == [
        "global: poll_messages",
        f"stream {first}: read_stream",
        f"stream {first}, topic {a}: send_messages",
        f"stream {first}, topic {b}: manage_topic",
        f"stream {second}, topic {c}: read_topic,poll_messages",
        f"stream {third}: manage_stream,manage_topics",
    ]


def test_a_change_reaches_a_connected_kafka_client(broker, operator, sdk):
    operator.run("add shop", password=PASSWORD)
    assert sdk.user(user="shop")["permissions"] is None
    conn = log_in(broker.bootstrap, "shop")

    def write():
        return perr(produce(conn, [("orders", 0, batch([(None, b"v")]))]))["err"]

    assert write() == TOPIC_AUTHORIZATION_FAILED
    operator.run("grant shop --permissions send_messages")
    wait_until(lambda: write() == 0)

    assert "global: none" in operator.run("revoke shop --permissions send_messages")
    wait_until(lambda: write() == TOPIC_AUTHORIZATION_FAILED)


def test_the_advice_of_add_lets_the_user_produce(broker, operator):
    output = operator.run("add advised", password=PASSWORD)
    operator.run(re.search(r"users (grant .*)", output)[1].replace('"', ""))

    conn = log_in(broker.bootstrap, "advised")
    wait_until(lambda: perr(produce(conn, [("orders", 0, batch([(None, b"v")]))]))["err"] == 0)


def test_a_misspelled_permission_creates_no_user(operator, sdk):
    output = operator.run("add typo --permissions poll_messages,sned_messages", 2, password=PASSWORD)
    assert 'unknown permission "sned_messages"; did you mean send_messages?' in output
    assert "typo" not in sdk.users()


def test_a_refused_change_names_its_reason(operator, sdk):
    assert "no such user" in operator.run("grant nobody --permissions read_users", 1)
    assert "always has all permissions" in operator.run(f"revoke {ROOT_USER} --permissions read_users", 1)

    sdk.create_user(name="plain", password=PASSWORD)
    output = operator.run("grant plain --permissions read_users --login plain", 1, login_password=PASSWORD)
    assert "lacks the permission manage_users" in output
    assert sdk.user(user="plain")["permissions"] is None
