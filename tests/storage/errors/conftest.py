"""For the tests of errors: their server and its disk."""

import contextlib

import pytest

pytest.register_assert_rewrite("tests.storage.errors.steered")


@pytest.fixture
def cleanup():
    with contextlib.ExitStack() as stack:
        yield stack


@pytest.fixture
def start(tmp_path, preload, cleanup):
    """start(...) returns a running SteeredServer with these arguments. It is stopped at the end of the test."""
    from tests.storage.errors.steered import SteeredServer

    def started(*arguments, **settings):
        server = SteeredServer(tmp_path, preload, *arguments, **settings)
        cleanup.callback(server.end)
        return server.start()

    return started


@pytest.fixture
def mount(tmp_path, cleanup):
    """mount(KIND) returns a small disk, which is unmounted at the end of the test."""
    from tests.storage.errors.disks import KINDS

    return lambda kind: cleanup.enter_context(KINDS[kind](tmp_path / "disk"))
