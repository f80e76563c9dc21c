"""For all pytest suites: the folders whose modules every suite may import, and preload libraries."""

import os
import subprocess
import sys

import pytest

TESTS = os.path.dirname(os.path.abspath(__file__))
SHARED = ("support", "clients/matrix", "clients/streams", "clients/connect", "iggy")
sys.path[:0] = [os.path.join(TESTS, folder) for folder in SHARED]


@pytest.fixture(scope="session")
def preload(tmp_path_factory):
    """preload("long/faults", DISK_FAULTS=path): a command that starts a program with long/faults.c loaded, and with these environment variables."""
    folder, built = tmp_path_factory.mktemp("preload"), {}

    def command(name, **environment):
        if name not in built:
            built[name] = folder / f"{os.path.basename(name)}.so"
            source = os.path.join(TESTS, f"{name}.c")
            subprocess.run(["gcc", "-Wall", "-Werror", "-O2", "-shared", "-fPIC", "-pthread", "-o", built[name], source, "-ldl"], check=True)
        return ["env", f"LD_PRELOAD={built[name]}", *(f"{key}={value}" for key, value in environment.items())]

    return command


def pytest_configure(config):
    config.addinivalue_line("markers", "long: runs only with -m long, as ./test --long does it")
    config.addinivalue_line("markers", "apache: needs IGGY_SERVER; runs only with -m apache, as ./test --apache does it")


def on_request(item):
    return item.get_closest_marker("long") or item.get_closest_marker("apache")


def pytest_collection_modifyitems(config, items):
    if not config.option.markexpr:
        config.hook.pytest_deselected(items=[item for item in items if on_request(item)])
        items[:] = [item for item in items if not on_request(item)]
