"""Without BACKEND, Iggy's address or password chooses the bridge, unless there is a log. A-11."""

import re

import pytest

from tests.support.asks import connect, write
from tests.support.command_line import run, serve
from tests.support.deployment import deployment
from tests.support.kwire import fetch_all, mktopic
from tests.support.permissions import log_in
from tests.support.server import ROOT_PASSWORD, ROOT_USER

pytestmark = pytest.mark.build("asan")

IGNORED = "IGGY_KAFKA_IGGY_PASSWORD has no effect without IGGY_KAFKA_BACKEND=iggy"


@pytest.fixture(scope="module")
def iggy():
    with deployment("embedded", iggy=True) as server:
        yield server


@pytest.fixture
def login(iggy):
    return {"IGGY_ADDR": iggy.iggy_address, "IGGY_PASSWORD": ROOT_PASSWORD}


def backend(folder, *options, **variables):
    result = run("--check-config", *options, cwd=folder, **variables)
    assert result.returncode == 0, result.stderr
    return re.search("IGGY_KAFKA_BACKEND=(.*)", result.stdout)[1]


def test_records_reach_iggy_and_no_log_is_created(iggy, login, tmp_path):
    with serve(tmp_path, **login) as gateway, connect(gateway) as conn, connect(iggy) as direct:
        assert mktopic(conn, "orders") == 0
        write(conn, "orders", [b"tea"])

        assert not list(tmp_path.iterdir())
        assert [one.val for one in fetch_all(direct, "orders", t=60)] == [b"tea"]


def test_an_existing_log_is_served_with_a_warning_and_can_be_verified(login, tmp_path):
    with serve(tmp_path) as server, connect(server) as conn:
        assert mktopic(conn, "local") == 0
        write(conn, "local", [b"tea"])

    with serve(tmp_path, **login) as server, connect(server) as conn:
        assert [one.val for one in fetch_all(conn, "local", t=60)] == [b"tea"]
        assert server.lines(IGNORED)
    assert run("verify", f"--data-dir={tmp_path}/data", **login).returncode == 0


def test_commands_choose_as_the_server_does(login, tmp_path):
    assert "the Iggy server stores all data" in run("verify", cwd=tmp_path, **login).stderr
    assert " active " in run("users", "list", cwd=tmp_path, **login).stdout


def test_each_source_of_the_password_counts_and_is_shown(tmp_path):
    (tmp_path / "password").write_text("secret")
    (tmp_path / "gateway.toml").write_text('iggy_password = "secret"')

    assert backend(tmp_path, IGGY_PASSWORD="secret") == "iggy (IGGY_KAFKA_IGGY_PASSWORD)"
    assert backend(tmp_path, "--iggy-password=secret") == "iggy (IGGY_KAFKA_IGGY_PASSWORD)"
    assert backend(tmp_path, "--config=gateway.toml") == "iggy (IGGY_KAFKA_IGGY_PASSWORD)"
    assert backend(tmp_path, IGGY_PASSWORD_FILE="password") == "iggy (IGGY_KAFKA_IGGY_PASSWORD_FILE)"


def test_an_address_without_a_password_is_refused_with_both_ways_out(iggy, tmp_path):
    result = run("--check-config", cwd=tmp_path, IGGY_ADDR=iggy.iggy_address)
    assert result.returncode == 2
    assert re.search("IGGY_KAFKA_IGGY_PASSWORD must be set .* add IGGY_KAFKA_BACKEND=embedded", result.stderr)


def test_sasl_and_an_address_without_a_password_only_authenticate(iggy, login, tmp_path):
    with serve(tmp_path, SASL_ENABLED="true", IGGY_ADDR=iggy.iggy_address, IGGY_LISTEN_ADDR=None) as gateway:
        log_in(gateway.bootstrap, ROOT_USER, ROOT_PASSWORD).close()
        assert gateway.lines("stores nothing") and gateway.lines("backend=stub") and not list(tmp_path.iterdir())

    assert backend(tmp_path, SASL_ENABLED="true", **login) == "iggy (IGGY_KAFKA_IGGY_ADDR)"
    assert backend(tmp_path, SASL_ENABLED="true") == "embedded (default)"
    (tmp_path / "catalog.db").touch()
    assert backend(tmp_path, SASL_ENABLED="true", IGGY_ADDR=iggy.iggy_address, DATA_DIR=".") == "embedded (default)"


def test_a_chosen_backend_a_server_for_tests_and_empty_values_stay(login, tmp_path):
    assert backend(tmp_path, BACKEND="embedded", **login) == "embedded (environment)"
    assert backend(tmp_path, BRIDGE_ENABLED="false", **login) == "stub (IGGY_KAFKA_BRIDGE_ENABLED)"
    assert backend(tmp_path, "--for-tests", **login) == "embedded (default)"
    assert backend(tmp_path, IGGY_ADDR="", IGGY_PASSWORD="''") == "embedded (default)"


def test_the_empty_volume_of_a_container_or_a_service_is_no_log(login, tmp_path):
    (tmp_path / "lost+found").mkdir()
    assert backend(tmp_path, DATA_DIR=str(tmp_path), **login) == "iggy (IGGY_KAFKA_IGGY_ADDR)"


@pytest.mark.parametrize("rest", ["catalog.db", "offsets.log", "topics"])
def test_the_rest_of_a_log_counts_also_with_a_quoted_path(rest, login, tmp_path):
    (tmp_path / rest).touch()
    assert backend(tmp_path, DATA_DIR=f'"{tmp_path}"', **login) == "embedded (default)"


def test_a_folder_that_cannot_be_read_ends_the_start_with_the_line_to_add(login, tmp_path):
    (tmp_path / "data").symlink_to("data")  # unlike permissions, a loop also stops root
    result = run("--bind-addr=127.0.0.1:0", "--data-dir=data", cwd=tmp_path, **login)
    assert result.returncode != 0 and IGNORED in result.stderr
