"""A lack of CPU can look like a cut. It must not leave a partition without a leader."""

import collections
import contextlib
import os
import subprocess
import sys
import time

import pytest

from tests.support.application import flow
from tests.support.deployment import deployment
from tests.support.kwire import mktopic
from tests.support.ledger import AT_LEAST_ONCE, REREAD, Ledger
from tests.support.steady import LIBRARIES, Steady

pytestmark = [pytest.mark.alone, pytest.mark.needs("steady")]

PARTITIONS = 12
BUSY_PER_CORE = 16
BUSY = "import os, sys\nwhile os.getppid() == int(sys.argv[1]): pass"  # ends also if the test is killed


@contextlib.contextmanager
def overload():
    with contextlib.ExitStack() as stack:
        for _ in range(BUSY_PER_CORE * len(os.sched_getaffinity(0))):
            process = stack.enter_context(subprocess.Popen([sys.executable, "-S", "-c", BUSY, str(os.getpid())]))
            stack.callback(process.kill)
        yield


def checked_leaders(gateways, node):
    """The node ids of all leaders. Each partition must have one among the listed brokers."""
    with gateways.connect(node) as conn:
        answer = conn.rq("Metadata", 12, {"topics": [{"name": name} for name in LIBRARIES]})
    brokers = {one["id"] for one in answer["brokers"]}
    parts = [part for topic in answer["topics"] if topic["err"] == 0 for part in topic["parts"]]

    assert len(parts) == PARTITIONS * len(LIBRARIES), answer
    assert all(part["err"] == 0 and part["leader"] in brokers for part in parts), answer
    return tuple(sorted({part["leader"] for part in parts}))


def endure(kind, folder, seconds):
    with deployment(kind, folder, gateways=3) as gateways, contextlib.ExitStack() as stack:
        conn = stack.enter_context(gateways.connect(1))
        clients, seen = [], collections.Counter()
        for library in LIBRARIES:
            assert mktopic(conn, library, PARTITIONS) == 0
            ledger = Ledger(REREAD, *AT_LEAST_ONCE)
            clients.append(stack.enter_context(Steady(library, gateways.bootstrap, folder, PARTITIONS, 0.02, ledger)))
            clients[-1].join(library, "classic")
        stack.callback(print, *clients, "responses, by their leaders:", seen, sep="\n")
        flow(clients, "before the overload")

        with overload():
            end = time.monotonic() + seconds
            while time.monotonic() < end:
                named = {node: checked_leaders(gateways, node) for node in gateways.nodes}
                seen.update(named.values())
                assert any(node in named[node] for node in named), f"each gateway names only others: {named}"
                time.sleep(0.1)

        flow(clients, "after the overload")
        for client in clients:
            client.check_logs(gateways[1].bootstrap)
            assert not client.verdict()


@pytest.mark.parametrize(
    "kind",
    [pytest.param("cluster", marks=pytest.mark.long(10)), pytest.param("apache-cluster", marks=pytest.mark.apache)],
)
def test_every_partition_keeps_a_leader(kind, tmp_path, request):
    on_apache = 60 * (request.config.option.minutes or 10)
    endure(kind, tmp_path, request.getfixturevalue("seconds") if kind == "cluster" else on_apache)
