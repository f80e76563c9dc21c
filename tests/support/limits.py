"""Limits that servers inherit from the test process."""

import contextlib
import resource


@contextlib.contextmanager
def many_open_files():
    """Raises the soft limit to the hard one, and restores it for later tests. Also a decorator."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))

    try:
        yield
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))


def with_all_open_files(command: list[str]) -> list[str]:
    """The command with its soft limit raised to the hard one. Apache's server does not raise it itself."""
    return ["prlimit", f"--nofile={resource.getrlimit(resource.RLIMIT_NOFILE)[1]}", *command]


def lower_limits(monkeypatch, **limits):
    """Sets limits of src/base/limit.h for servers that start later. All others have their real values."""
    monkeypatch.setenv("KGW_TEST_LIMITS", ",".join(f"{name}={value}" for name, value in limits.items()))
