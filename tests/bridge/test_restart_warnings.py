"""A running gateway warns of a change in Iggy that would stop its next start (G-67)."""

from pathlib import Path

import pytest

from tests import TESTS
from tests.bridge.kinds import APACHE
from tests.support.bridge import gateway, iggy_server
from tests.support.command_line import run
from tests.support.limits import lower_limits
from tests.support.metrics import metrics
from tests.support.permissions import MANAGE_TOPICS, PASSWORD, Root, log_in, permissions
from tests.support.server import ROOT_PASSWORD, ROOT_USER, ready
from tests.support.wait import wait_until

pytestmark = pytest.mark.build("asan")

NEW = "the-new-password"
READ_STREAMS, MANAGE_STREAMS = (b"\0" * at + b"\1" + b"\0" * (10 - at) for at in (5, 4))
LACKS = "the gateway's own Iggy user lacks a permission"


@pytest.fixture(params=["0.11", "any", *APACHE])  # with "any", the gateway speaks 0.12
def server(request, tmp_path_factory, monkeypatch):
    lower_limits(monkeypatch, own_user_check_ms=200)
    with iggy_server(request.param, tmp_path_factory.mktemp("server")) as running:
        yield running


@pytest.fixture
def root(server):
    root = Root(server.iggy_address)
    root.create("gateway", permissions(everywhere=True))
    yield root
    root.client.close()


def gateway_of(server, **settings):
    usual = {"IGGY_USERNAME": "gateway", "IGGY_PASSWORD": PASSWORD, "HTTP_ADDR": "127.0.0.1:0"}
    return gateway(server.iggy_address, **usual | settings)


def wait_for_causes(one, *causes):
    wait_until(lambda: [cause for ((_, cause),), value in metrics(one)["restart_blocked"].items() if value] == list(causes))


def rotate_as_the_manual_says(server, folder):
    manual = (Path(TESTS).parent / "docs/BRIDGE.md").read_text()
    (command,) = [text for text in manual.split("`") if text.startswith("iggy-gateway-kafka users passwd gateway ")]
    (folder / "old.password").write_text(PASSWORD)
    (folder / "gateway.password").write_text(NEW)
    settings = f'backend = "iggy"\niggy_addr = "{server.iggy_address}"\niggy_username = "gateway"\n'
    (folder / "gateway.toml").write_text(settings + 'iggy_password_file = "gateway.password"\n')

    result = run(*command.split()[1:], cwd=folder)
    assert result.returncode == 0, result


def test_a_changed_password_is_reported_until_the_file_has_it(server, root, tmp_path):
    file = tmp_path / "forgotten.password"
    file.write_text(PASSWORD)
    with gateway_of(server, IGGY_PASSWORD=None, IGGY_PASSWORD_FILE=file) as one:
        wait_until(lambda: ready(one.http_address) == (200, "ready"))

        # This warning shows that the session of the check is open before the change.
        root.permit("gateway", READ_STREAMS)
        one.wait_for_line(LACKS)
        wait_for_causes(one)

        rotate_as_the_manual_says(server, tmp_path)
        line = one.wait_for_line("a restart would fail: Iggy no longer accepts the gateway's password")
        assert "gateway" in line and str(file) in line
        wait_for_causes(one, "password")
        assert ready(one.http_address) == (200, "ready")

        file.write_text(NEW)
        wait_for_causes(one)
        assert one.log().count("a restart would fail") == 1
        assert NEW not in one.log() and PASSWORD not in one.log()


def test_a_missing_or_empty_password_file_is_reported(server, root, tmp_path):
    file = tmp_path / "gateway.password"
    file.write_text(PASSWORD)
    with gateway_of(server, IGGY_PASSWORD=None, IGGY_PASSWORD_FILE=file) as one:
        for spoil in file.unlink, lambda: file.write_text(""):
            spoil()
            wait_for_causes(one, "password")
            one.wait_for_line("can't read the password file again")

            file.write_text(PASSWORD)
            wait_for_causes(one)


def test_a_lost_permission_is_reported_until_it_is_back(server, root):
    with gateway_of(server) as one:
        root.permit("gateway", MANAGE_TOPICS)
        line = one.wait_for_line("a restart would fail: the gateway's own Iggy user may not read its stream")
        assert "read_streams" in line
        wait_for_causes(one, "permission")

        root.permit("gateway", READ_STREAMS)
        wait_for_causes(one)
        wait_until(lambda: "permission=manage_topics" in one.log())
        assert one.log().count("permission=send_messages") == 1


def test_the_loss_of_read_users_is_logged(server, root):
    with gateway_of(server, SASL_ENABLED="true") as one, log_in(one.bootstrap, ROOT_USER, ROOT_PASSWORD):
        assert LACKS not in one.log()
        root.permit("gateway", MANAGE_STREAMS)
        assert "permission=read_users" in one.wait_for_line(LACKS)


@pytest.mark.parametrize("server", APACHE[:1], indirect=True)
def test_the_checks_add_nothing_to_the_state_of_apaches_server(server, root):
    def last_session():
        """Each new session is an entry of the state log, whose position is its number."""
        other = Root(server.iggy_address).client
        other.close()
        return other.session

    def wait_for_checks(one):
        for granted, causes in ((MANAGE_TOPICS, ["permission"]), (MANAGE_STREAMS, [])):
            root.permit("gateway", granted)
            wait_for_causes(one, *causes)

    with gateway_of(server) as one:
        wait_for_checks(one)
        before = last_session()
        for _ in range(10):
            wait_for_checks(one)

        # Besides the 20 changes: the two sessions of last_session, and the end of the first.
        assert last_session() - before <= 20 + 3
