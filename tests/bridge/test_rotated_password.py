"""The gateway's password changes while it runs (G-61)."""

import os

import pytest
from confluent_kafka import Producer

from tests.bridge.kinds import APACHE
from tests.support.asks import connect
from tests.support.bridge import GENERATIONS
from tests.support.command_line import run
from tests.support.deployment import deployment
from tests.support.kwire import batch, mktopic, perr, produce
from tests.support.server import ROOT_PASSWORD, ROOT_USER, page, ready
from tests.support.wait import wait_until

pytestmark = pytest.mark.build("asan")

NEW = "the-new-password"
REFUSED = (503, "not ready: Iggy has refused the gateway's user name or password")


@pytest.fixture
def file(tmp_path):
    path = tmp_path / "password"
    path.write_text(ROOT_PASSWORD + "\n")
    return path


@pytest.fixture(params=[*GENERATIONS, *APACHE])
def both(request, file):
    """The gateway has no session for records yet."""
    with deployment(request.param, IGGY_PASSWORD=None, IGGY_PASSWORD_FILE=file, HTTP_ADDR="127.0.0.1:0") as running:
        assert mktopic(connect(running), "t") == 0
        expect_ready(running)
        yield running
        assert NEW not in running.gateway.log()


def expect_ready(both):
    wait_until(lambda: ready(both.gateway.http_address) == (200, "ready"))


def change_in_iggy(both, folder, old, new):
    (folder / "old").write_text(old)
    (folder / "new").write_text(new)
    command = ("users", "passwd", ROOT_USER, "--password-file=new", "--old-password-file=old")

    # Our listener blocks a name for a moment after a refusal (D13-23).
    wait_until(lambda: run(*command, cwd=folder, BACKEND="iggy", IGGY_ADDR=both.server.iggy_address, IGGY_PASSWORD=old).returncode == 0)


def expect_refusal(both):
    produce(connect(both), [("t", 0, batch([(None, b"v")]))])
    wait_until(lambda: ready(both.gateway.http_address) == REFUSED)


def test_a_producer_loses_nothing_if_the_file_changes_first(both, file):
    producer, errors = Producer({"bootstrap.servers": both.bootstrap}), []
    producer.list_topics("t", 60)
    file.write_text(f"\ufeff{NEW} \r\nanother line", encoding="utf-8")
    change_in_iggy(both, file.parent, ROOT_PASSWORD, NEW)

    for _ in range(100):
        producer.produce("t", b"v", on_delivery=lambda error, _: errors.append(error))
    producer.flush(60)
    assert errors == [None] * 100
    both.gateway.wait_for_line("read a new password")
    expect_ready(both)

    for password, status in (NEW, 200), (ROOT_PASSWORD, 401):
        assert page(both.gateway.http_address, "/metrics", f"{ROOT_USER}:{password}", Host="gateway")[0] == status


def test_a_gateway_is_not_ready_until_its_file_has_the_password(both, file):
    file.unlink()
    os.mkfifo(file)
    change_in_iggy(both, file.parent, ROOT_PASSWORD, NEW)
    expect_refusal(both)
    assert "not a regular file" in both.gateway.wait_for_line("can't read the password file again")

    (file.parent / "new").replace(file)
    expect_ready(both)
    conn = connect(both)
    wait_until(lambda: perr(produce(conn, [("t", 0, batch([(None, b"v")]))]))["err"] == 0)


def test_an_empty_file_keeps_the_password_which_iggy_may_accept_again(both, file):
    file.write_text("")
    change_in_iggy(both, file.parent, ROOT_PASSWORD, NEW)
    expect_refusal(both)
    assert "1 to 255 bytes" in both.gateway.wait_for_line("can't read the password file again")

    change_in_iggy(both, file.parent, NEW, ROOT_PASSWORD)
    expect_ready(both)
