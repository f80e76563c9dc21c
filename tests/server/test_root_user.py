"""The well-known password of ./run, and settings of the root user that a data folder ignores."""

import os
import pathlib
import shutil
import subprocess

import pytest

from tests import TESTS
from tests.support.builds import binary
from tests.support.deployment import deployment

pytestmark = pytest.mark.build("asan")

WELL_KNOWN, IGNORED = "the root user has a well-known password", "a setting is ignored"

# The real program checks the settings, but does not start. Without "(default)", ./run probes no port.
PROGRAM = """#!/bin/bash
set -o pipefail
if [ "$1" != --check-config ]; then echo "password=$IGGY_KAFKA_ROOT_PASSWORD"; exit; fi
"{}" "$@" | sed 's/(default)/(unset)/'
"""


def password_of_run(tree, source, settings):
    for path, text in {"tools/setup": "", "tools/build": "", "build/release/iggy-gateway-kafka": PROGRAM.format(os.path.abspath(binary()))}.items():
        (tree / path).parent.mkdir(parents=True, exist_ok=True)
        (tree / path).write_text(text)
        (tree / path).chmod(0o755)
    shutil.copy(pathlib.Path(TESTS).parent / "run", tree)

    settings = {"http_addr": "off", "iggy_listen_addr": "off"} | settings
    options, environment = [], {key: value for key, value in os.environ.items() if not key.startswith("IGGY_KAFKA_")}
    if source == "options":
        options = [f"--{key.replace('_', '-')}={value}" for key, value in settings.items()]
    elif source == "variables":
        environment |= {f"IGGY_KAFKA_{key.upper()}": value for key, value in settings.items()}
    else:
        (tree / "settings.toml").write_text("".join(f'{key} = "{value}"\n' for key, value in settings.items()))
        options = ["--config=settings.toml"]

    def run(*more):
        return subprocess.check_output(["./run", *more, *options], cwd=tree, env=environment, text=True, timeout=60)

    run("--check-config")  # invalid settings would get no password either
    return run().rpartition("password=")[2].strip()


@pytest.mark.parametrize("source", ["options", "variables", "file"])
@pytest.mark.parametrize(
    ("settings", "password"),
    [
        ({"listeners": "SASL_PLAINTEXT://127.0.0.2:0"}, "iggy"),
        ({"bind_addr": "localhost:0", "http_addr": "localhost:0"}, "iggy"),
        ({"listeners": "PLAINTEXT://localhost:0"}, "iggy"),
        ({"bind_addr": "0.0.0.0:0", "advertised_host": "localhost"}, ""),
        ({"bind_addr": "127.0.0.1:0", "http_addr": "0.0.0.0:0"}, ""),
        ({"bind_addr": "127.0.0.1:0", "iggy_listen_addr": "0.0.0.0:0"}, ""),
        (
            {
                "listeners": "PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://:0",
                "advertised_listeners": "SASL_PLAINTEXT://localhost:9094",
            },
            "",
        ),
    ],
)
def test_run_sets_its_password_only_if_all_listeners_are_on_loopback(tmp_path, source, settings, password):
    assert password_of_run(tmp_path, source, settings) == password


def log_of_start(folder, **settings):
    with deployment("embedded", folder, SASL_ENABLED="true", **settings) as server:
        return server.log()


def test_each_start_with_the_well_known_password_and_a_public_listener_warns(tmp_path):
    assert WELL_KNOWN in log_of_start(tmp_path, ROOT_PASSWORD="iggy", HTTP_ADDR="0.0.0.0:0")
    assert WELL_KNOWN in log_of_start(tmp_path, HTTP_ADDR="0.0.0.0:0")
    assert WELL_KNOWN not in log_of_start(tmp_path, ROOT_PASSWORD="iggy")
    assert WELL_KNOWN not in log_of_start(tmp_path, ROOT_PASSWORD="in-its-place", IGGY_LISTEN_ADDR="0.0.0.0:0")


def test_an_ignored_setting_is_named(tmp_path):
    for _ in range(2):
        assert IGNORED not in log_of_start(tmp_path, ROOT_USERNAME="admin", ROOT_PASSWORD="the-first")
    assert IGNORED not in log_of_start(tmp_path)

    log = log_of_start(tmp_path, ROOT_USERNAME="other", ROOT_PASSWORD="iggy", HTTP_ADDR="0.0.0.0:0")
    assert "setting=IGGY_KAFKA_ROOT_USERNAME " in log
    assert "setting=IGGY_KAFKA_ROOT_PASSWORD " in log
    assert WELL_KNOWN not in log

    (tmp_path / "password").write_text("the-second\n")
    log = log_of_start(tmp_path, ROOT_PASSWORD_FILE=tmp_path / "password")
    assert "setting=IGGY_KAFKA_ROOT_PASSWORD_FILE " in log
    assert "the-second" not in log
