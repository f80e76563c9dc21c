"""The foreign programs of the tests. tests/peers/setup.sh installs each when a test first needs it."""

import functools
import os
import re
import subprocess

from tests import ROOT
from tests.support.namespaces import outside

HOME = os.environ.get("PEERS_HOME", os.path.expanduser("~/.cache/iggy-gateway-kafka/peers"))
ENVIRONMENT = dict(os.environ)  # before a test changes it

PYTHON_PARTS = ("python", "iggy_python")
python_only = False  # the test that runs now belongs to ./test
has_sdk_marker = False  # it has the marker needs("iggy_python"), by which harness/wheels.py finds it

# The part of setup.sh that installs the paths below HOME with this beginning.
PARTS = {
    "bin/go-": "go",
    "bin/iggy-judge": "iggy_rust",
    "bin/iggy-standin": "standin",
    "bin/rdkafka-": "c",
    "bin/rust-clients": "rust",
    "bin/steady-": "steady",
    "confluent-py-": "old_confluent",
    "connect/": "kafka",
    "helm/": "helm",
    "iggy-py-": "iggy_python",
    "java/": "java",
    "js/": "node",
    "jvm/": "jvm",
    "kafka-python-": "old_python",
    "kafka": "kafka",
    "kubernetes/": "kubernetes",
    "py/": "python",
    "steady": "steady",
    "streams/": "java",
}


@functools.cache
def _install(script, name):
    with outside():
        done = subprocess.run([ROOT / script, name], env=ENVIRONMENT, capture_output=True, text=True, check=False)
    if done.returncode != 0:
        raise RuntimeError(f"{script} {name} failed:\n{done.stdout}{done.stderr}")


def need(*parts):
    """Installs these parts of tests/peers/setup.sh, or raises RuntimeError."""
    for part in parts:
        assert part in PYTHON_PARTS or not python_only, f"a test with the marker main needs {part}"
        if part == "iggy_python" and python_only:
            assert has_sdk_marker, 'a test with the marker main lacks the marker needs("iggy_python")'
        _install("tests/peers/setup.sh", part)


def need_packages(group):
    """Installs this group of tools/packages, or raises RuntimeError. metrics.py leaves promtool to --all by itself."""
    assert not python_only or group == "prometheus", f"a test with the marker main needs {group}"
    _install("tools/setup", group)


def installed(command):
    """Returns the command, after installing all that it names below HOME."""
    for path in re.findall(rf"{re.escape(HOME)}/([^:\n]*)", "\n".join(map(str, command))):
        part = next((part for beginning, part in PARTS.items() if path.startswith(beginning)), None)
        assert part, f"PARTS in {__file__} lacks {path}"
        need(part)

    return command
