"""The bridge with a faulty line, or a failing server, behind it: nothing acknowledged is lost, nobody waits past a deadline, no odd codes.

env: KEEP=DIR keeps the servers' folders.
"""

import os
import random
import tempfile
import time

import pytest

from tests.bridge.kinds import ONE_NODE, protocol_of
from tests.bridge.load import DEADLINE, GRACE, Asker, Reader, Writer, create, ends_of
from tests.support import effort
from tests.support.bridge import GENERATIONS, gateway
from tests.support.deployment import deployment
from tests.support.faults import Faults, Plan
from tests.support.fetchers import checked_fetches
from tests.support.ledger import AT_LEAST_ONCE, GAP, Ledger

pytestmark = [pytest.mark.build("asan"), pytest.mark.repeated("asan", "release")]

SEED = effort.seed(1)
SECONDS = effort.size(3, 30)
PARTITIONS = 3
PLANS = {
    "cuts": Plan(cut_bytes=60_000),
    "delays": Plan(delay=0.05, delay_max=0.3),
    "not taken": Plan(refuse=0.03),
    "view changes": Plan(view_every=1.5, view_long=0.4),
    "outcome unknown": Plan(unknown=0.01, unknown_done=0.02),
    "evictions": Plan(evict=0.01),
    "silence": Plan(silent_every=1),
    "everything": Plan(cut_bytes=400_000, delay=0.02, refuse=0.01, unknown=0.003, unknown_done=0.003, evict=0.003, view_every=4, silent_every=8),
}


@pytest.fixture(params=ONE_NODE)
def generation(request):
    return request.param


class Load:
    """Producers with and without idempotence, a consumer, and one who asks for everything else."""

    def __init__(self, bridge, topic, seed, ledger):
        create(bridge.bootstrap, topic, PARTITIONS)
        create(bridge.bootstrap, topic + "-raw", 1)
        self.bridge, self.topic, self.ledger = bridge, topic, ledger
        ledger.tolerate(AT_LEAST_ONCE, "plain2")
        self.writers = [
            Writer(bridge.bootstrap, f"{'once' if once else 'plain'}{number}", topic, PARTITIONS, ledger, seed, once)
            for number, once in enumerate((True, True, False))
        ]
        self.reader = Reader(bridge.bootstrap, topic, PARTITIONS, ledger)
        self.asker = Asker(bridge.bootstrap, topic, seed)
        for thread in (*self.writers, self.reader, self.asker):
            thread.start()

    def end(self):
        """After the faults. Complaints."""
        for thread in (*self.writers, self.asker):
            thread.stopping = True
        complaints = []
        for writer in self.writers:
            writer.join(DEADLINE + GRACE + 5)
            if writer.is_alive() or writer.left:
                complaints.append(f"{writer.name_} still waits for {writer.left} records after its deadline")
            if writer.fatal:
                complaints.append(f"{writer.name_} ended with {writer.fatal}")
        self.asker.join(Asker.SECONDS + 5)
        if self.asker.is_alive():
            complaints.append("the asker hangs")
        complaints += self.asker.complaints + self.asker.check_topics()
        missing = self.reader.read_to(ends_of(self.bridge.bootstrap, self.topic, PARTITIONS), DEADLINE)
        complaints += [f"the consumer stopped in partition {partition} at {end} of {want}" for partition, end, want in missing]
        self.reader.stopping = True
        self.reader.join(10)
        return complaints + self.reader.complaints

    def judge(self):
        """Complaints about what is stored. A new gateway reads it, which has no write in its cache."""
        address = self.bridge.losses.address if self.bridge.losses else self.bridge.server.iggy_address
        with gateway(address, **self.bridge.settings) as new:
            again = Reader(new.bootstrap, self.topic, PARTITIONS, self.ledger)
            again.start()
            missing = again.read_to(ends_of(self.bridge.bootstrap, self.topic, PARTITIONS), DEADLINE)
            again.stopping = True
            again.join(10)
        again.check()
        self.reader.check()
        return self.ledger.verdict() + [f"a new consumer gets no further than {one}" for one in missing] + again.complaints


def run(generation, plan, during=None, kills=False):
    keep = os.environ.get("KEEP")
    folder = tempfile.mkdtemp(prefix="faults-", dir=keep) if keep else None
    relay = {"crash_rules": True} if kills and generation in GENERATIONS else {"between": lambda address: Faults(address, SEED)}
    with deployment(generation, folder, **relay) as bridge:
        ledger = Ledger(*AT_LEAST_ONCE) if protocol_of(generation) == "0.11" and not during else Ledger()
        if kills and protocol_of(generation) == "0.11":
            ledger.tolerate([GAP], None)
        load = Load(bridge, "numbered", SEED, ledger)
        with checked_fetches(bridge.bootstrap, {"numbered": PARTITIONS}):
            time.sleep(0.3)
            bridge.proxy.begin(plan)
            if during:
                during(bridge)
            else:
                time.sleep(SECONDS)
                assert bridge.proxy.hit.wait(DEADLINE), "no fault happened"
            bridge.proxy.calm()
            complaints = load.end() + load.judge()
        slow = {api: round(seconds, 2) for api, seconds in load.asker.slowest.items()}
        codes = {f"{api} {code}": count for (api, code), count in sorted(load.asker.codes.items())}
        print(f"{ledger}; faults {dict(bridge.proxy.counts)}; codes {codes}; slowest {slow}")
        assert ledger.count() > 0
        assert not complaints, f"--seed={SEED}: " + "; ".join(dict.fromkeys(complaints))


@pytest.mark.parametrize("name", PLANS)
def test_nothing_acknowledged_is_lost(generation, name):
    run(generation, PLANS[name])


@pytest.mark.parametrize("how", ["kill", "stop"])
def test_a_server_that_restarts_loses_nothing_acknowledged(generation, how):
    rng = random.Random(f"{SEED}/{how}")

    def restarts(bridge):
        end = time.monotonic() + SECONDS
        while time.monotonic() < end:
            time.sleep(rng.uniform(0.5, 2.0))
            down_seconds = rng.choice((0.0, 0.3, 1.5))
            if how == "kill":
                with bridge.iggy_killed():
                    time.sleep(down_seconds)
            else:
                bridge.server.stop()
                time.sleep(down_seconds)
                bridge.server.start()

    run(generation, Plan(), restarts, kills=how == "kill")
