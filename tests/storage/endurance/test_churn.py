"""Topics are deleted, recreated and grown while Kafka and Iggy clients use them (churn.py). In --long the program has a sanitizer, which must report nothing.

--seed repeats the choices of a run, though not their order in time.
"""

import time
from collections import Counter

import pytest

from tests.server.hostile.iggy_client import Client
from tests.server.sanitized.drive import SETTINGS, Trial, end_by_signal
from tests.storage.endurance.churn import IGGY, KAFKA, STREAM, IggyClient, KafkaClient
from tests.support import effort
from tests.support.deployment import deployment
from tests.support.gated import in_packages_for
from tests.support.wire import name

SEED = effort.seed()
ROUNDS = 4  # starts of the server on the same data
CLIENTS = 10  # of each protocol
PATIENCE = 300  # s, for every request to succeed once


def churn(trial, seed, seconds, succeeded):
    """Clients are busy for so many seconds, and until every request has succeeded once. They still are when the server is told to stop."""
    clients = [kind(trial.server, seed * 100 + number, succeeded) for kind in (KafkaClient, IggyClient) for number in range(CLIENTS)]
    for client in clients:
        client.start()
    end = time.monotonic() + seconds
    while time.monotonic() < end or (never := {request for request in (*KAFKA, *IGGY) if not succeeded[request]}):
        assert time.monotonic() < end + PATIENCE, f"--seed={seed}: these requests never succeeded: {never}"
        time.sleep(1)
        trial.check(f"--seed={seed}")
    print(f"seed {seed}: {succeeded.total()} requests have succeeded, the server took at most {trial.peak() >> 20} MiB")
    end_by_signal(trial.server, f"--seed={seed}: SIGTERM")
    for client in clients:
        client.stopping = True
    for client in clients:
        client.join()


@pytest.mark.parametrize(
    "build",
    [
        *(pytest.param(one, marks=[pytest.mark.long(4), pytest.mark.build(one)]) for one in ("asan", "tsan")),
        pytest.param("release", marks=in_packages_for(20)),
    ],
)
def test_topics_that_come_and_go_while_everybody_uses_them(build, seconds):
    succeeded = Counter()
    with deployment("embedded", iggy=True, **SETTINGS | {"LOG_LEVEL": "info", "GROUP_INITIAL_REBALANCE_DELAY_MS": 50}) as server:
        Client(server).ask("create_stream", name(STREAM))
        for seed in range(SEED, SEED + ROUNDS):
            churn(Trial(server, seed, needs_sanitizer=build != "release"), seed, seconds / ROUNDS, succeeded)
            server.start(seconds=60)
    print(dict(succeeded))
