"""The sanitizers report nothing while drive.py loads the server."""

import pytest

from tests.server.sanitized.drive import SETTINGS, drive
from tests.support import effort
from tests.support.deployment import deployment

OPTIONS = {
    "ASAN_OPTIONS": "detect_leaks=1:halt_on_error=1:quarantine_size_mb=16:malloc_context_size=20",
    "UBSAN_OPTIONS": "halt_on_error=1:print_stacktrace=1",
    "TSAN_OPTIONS": "halt_on_error=1:second_deadlock_stack=1",
}


@pytest.mark.alone
@pytest.mark.parametrize("build", [pytest.param(one, marks=pytest.mark.build(one)) for one in ("asan", "tsan")])
def test_the_server_outlives_good_broken_and_rude_clients(build, monkeypatch):
    for name, value in OPTIONS.items():
        monkeypatch.setenv(name, value)

    print(f"--seed={effort.seed()}")
    with deployment("embedded", **SETTINGS) as server:
        drive(server, effort.seed())
