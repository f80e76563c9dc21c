"""Real clients use the server for a long time: it loses nothing that it has acknowledged, and it does not grow.

For two thirds of the time the server runs without interruption, so that a slow leak can show. After that it is stopped and killed in turn.
"""

import time

import pytest

from tests.clients.groups.course import SETTINGS, course
from tests.storage.endurance.soak import IggyClient, KafkaClient, Usage, growth, members_come_and_go
from tests.support.deployment import deployment
from tests.support.gated import in_packages_for

CLIENT = "confluent-kafka-python"
LIMITS = {"SEGMENT_BYTES": "4MiB", "RETENTION_BYTES": "16MiB"}  # for each partition; small, so that the size on disk is soon steady


# The first third of the samples must span two retention checks. Before those, the disk still fills up.
@pytest.mark.parametrize(
    (), [pytest.param(id="at-length", marks=pytest.mark.long(12)), pytest.param(id="briefly", marks=in_packages_for(540))]
)
@pytest.mark.alone
@pytest.mark.needs("iggy_python")
def test_nothing_is_lost_and_nothing_grows(tmp_path, seconds):
    began, logs = time.monotonic(), str(tmp_path)
    act = members_come_and_go(began + seconds * 2 / 3)
    plans = {assignor: (CLIENT, assignor, act) for assignor in ("default", "cooperative", "consumer")}
    with deployment("embedded", logs, iggy=True, **SETTINGS, **LIMITS) as server, course(plans, server.bootstrap, logs) as groups:
        workers, usage = [KafkaClient(server), IggyClient(server)], Usage(server)
        for thread in (*workers, usage):
            thread.start()
        groups.act()
        grown = usage.stop()
        for end in ("stop", "kill"):
            groups.interrupted(server, end)
        while time.monotonic() < began + seconds:
            groups.interrupted(server, "kill")
        groups.finish()
        for worker in workers:
            worker.stop()
            print(f"{type(worker).__name__}: {worker.rounds} rounds")
    assert not any(groups.outcomes.values()), groups.outcomes
    assert not grown, grown


def test_growth_is_noticed():
    steady = dict.fromkeys(Usage.LIMITS, 100 << 20)
    assert not growth([steady] * 30)
    for what in Usage.LIMITS:
        assert growth([steady | {what: steady[what] * (10 + number) // 10} for number in range(30)]), what
