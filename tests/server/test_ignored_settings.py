"""A setting without effect causes a warning (A-56), and our own files cause none."""

import subprocess

import pytest

from tests.support.builds import binary
from tests.support.compose import IMAGE, environment_of
from tests.support.server import Server

pytestmark = pytest.mark.build("asan")

OF_IMAGE = {f"IGGY_KAFKA_{name}": value for name, value in IMAGE.items()}


@pytest.fixture
def check(tmp_path):
    def run(variables, *words):
        words = [*(words or ["--check-config"]), f"--data-dir={tmp_path}"]
        return subprocess.run([binary(), *words], env=variables, capture_output=True, text=True, timeout=60, check=False)

    return run


@pytest.mark.parametrize(
    "variable",
    ["SASL_ENABLED=true", "TOPIC_DURABILITY=persisted", "AUTO_CREATE_TOPICS=true", "CLUSTER=on", "BACKEND=iggy",
     "KAFKA_SASL_ENABLED=true", "IGGY_SASL_ENABLED=true", "BACKEND=Stub", "iggy_kafka_sasl_enabled=true", "IGGY_PASSWORD=a-secret", "ADVERTISED_HOST=broker"],
)
def test_a_variable_without_its_prefix_is_named_and_not_applied(variable, check):
    name, value = variable.split("=")
    right = "IGGY_KAFKA_" + name.upper().removeprefix("IGGY_KAFKA_").removeprefix("KAFKA_").replace("IGGY_SASL", "SASL")
    done = check(OF_IMAGE | {name: value})

    assert done.returncode == 0 and f"{right}={value} " not in done.stdout
    risk = ". Another backend does not have the present topics" if name == "BACKEND" else ""
    assert f"warning: {name} has no effect: write {right}{risk}\n" in done.stderr and "a-secret" not in done.stderr


def test_the_start_and_the_commands_warn_too(check, monkeypatch):
    assert "FSYNC has no effect: write" in check({"FSYNC": "always"}, "verify").stderr

    monkeypatch.setenv("SASL_ENABLED", "true")
    with Server() as server:
        assert " warn " in server.wait_for_line("SASL_ENABLED has no effect: write IGGY_KAFKA_SASL_ENABLED")


def test_variables_of_other_programs_and_copies_cause_no_warning(check):
    others = {"LOG_LEVEL": "debug", "THREADS": "4", "CLUSTER": "eu-1", "BACKEND": "redis", "DATA_DIR": "/srv", "TLS_CERT_FILE": "", "IGGY_ROOT_PASSWORD": "iggy"}
    assert check(others | {"FSYNC": "always", "IGGY_KAFKA_FSYNC": "always"}).stderr == ""
    assert "FSYNC has no effect: IGGY_KAFKA_FSYNC counts" in check({"FSYNC": "always", "IGGY_KAFKA_FSYNC": "never"}).stderr


@pytest.mark.parametrize(
    "variables",
    [
        *(pytest.param(environment_of(service), id=service) for service in ("gateway", "gateway-1", "gateway-2")),
        pytest.param({"IGGY_KAFKA_IGGY_PASSWORD": "secret", "IGGY_KAFKA_BACKEND": "iggy", "IGGY_KAFKA_LISTENERS": "PLAINTEXT://127.0.0.1:0"}, id="image"),
    ],
)
def test_the_image_and_the_gateways_of_compose_set_nothing_without_effect(variables):
    done = subprocess.run([binary(), "--check-config"], env=OF_IMAGE | variables, capture_output=True, text=True, timeout=60, check=True)
    assert "IGGY_KAFKA_" not in done.stderr


def test_the_broker_of_compose_sets_nothing_without_effect(check):
    done = check(OF_IMAGE | environment_of("kafka"))
    assert done.returncode == 0 and "IGGY_KAFKA_" not in done.stderr


def test_a_line_of_the_file_that_the_image_overrides_is_named(check, tmp_path):
    (tmp_path / "own.toml").write_text('advertised_host = "broker"\nhttp_addr = "off"\n')
    warnings = check(OF_IMAGE, "--check-config", f"--config={tmp_path}/own.toml").stderr
    assert "own.toml, line 1 has no effect: the variable IGGY_KAFKA_ADVERTISED_HOST=localhost overrides it" in warnings
    assert "own.toml, line 2 has no effect" in warnings


def test_the_listeners_of_a_file_replace_the_images_address(check, tmp_path):
    (tmp_path / "own.toml").write_text('listeners = "PLAINTEXT://127.0.0.1:0"\n')
    done = check(OF_IMAGE, "--check-config", f"--config={tmp_path}/own.toml")
    assert done.returncode == 0 and "IGGY_KAFKA_" not in done.stderr
