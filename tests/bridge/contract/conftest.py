"""Each test has a server of its own: the stand-in, or in ./test --apache the real one."""

import contextlib

import pytest

from tests.bridge.contract.rig import SHARDED, Iggy

REAL = [pytest.mark.apache, pytest.mark.protocol_0_12]


@pytest.fixture(params=["node", *(pytest.param(kind, marks=REAL) for kind in ("apache", SHARDED))])
def start(request, tmp_path):
    """Starts a single node with the settings of Iggy."""
    with contextlib.ExitStack() as stack:
        yield lambda **settings: stack.enter_context(Iggy(request.param, tmp_path, **settings))


@pytest.fixture
def iggy(start):
    return start()


@pytest.fixture
def topic(iggy):
    """The persisted topic "t" with two partitions."""
    return iggy.topic().create_loaded(2)


@pytest.fixture(params=["cluster", pytest.param("apache-cluster", marks=REAL)])
def three(request, tmp_path):
    with Iggy(request.param, tmp_path) as nodes:
        yield nodes
