"""Fetches that do not wait race with producers. Every response keeps the rules of support/fetch_rules.py.

Each broker has a producer and readers of all partitions. FETCHES=n sets the number of fetches.
"""

import collections
import itertools
import os
import random
import threading
from concurrent.futures import FIRST_COMPLETED, ThreadPoolExecutor, wait

import pytest

from tests.support import effort
from tests.support.asks import write
from tests.support.fetch_rules import UNKNOWN, spans
from tests.support.fetchers import Fetcher
from tests.support.kwire import Conn, mktopic
from tests.support.wait import wait_until

PARTITIONS = range(3)
READERS = ([0], [1], PARTITIONS)
BATCH_BYTES_MAX = 1 << 16  # the bridge joins small batches (D2-44)
FETCHES_PER_WRITE = 8  # so most fetches are at the end, where the race is
UNSERVED_SHARE_MAX = 0.002
MILLION = 1_000_000


class Race:
    def __init__(self, fetches):
        self.fetches, self.numbers = fetches, itertools.count()
        self.ends = [0 for _ in PARTITIONS]  # acknowledged
        self.lock, self.due, self.is_over = threading.Lock(), threading.Event(), False

    def produce(self, address, seed):
        chance = random.Random(seed)
        with Conn(address, timeout=60) as conn:
            while not self.is_over:
                if self.due.wait(0.05):
                    self.due.clear()
                    p, count = chance.choice(PARTITIONS), chance.randint(1, 3)
                    end = write(conn, "t", [b"order"] * count, p) + count
                    with self.lock:
                        self.ends[p] = max(self.ends[p], end)

    def read(self, address, partitions):
        outcomes = collections.Counter()
        with Conn(address, timeout=60) as conn:
            fetcher = Fetcher(conn, "t", dict.fromkeys(partitions, 0), BATCH_BYTES_MAX)
            wait_until(lambda: not any(part["err"] for part in fetcher.fetch()), "the new topic is served")

            # On a slow disk the readers continue until they have met enough writes.
            while not self.is_over and ((number := next(self.numbers)) < self.fetches or min(self.ends) < 50):
                if number % FETCHES_PER_WRITE == 0:
                    self.due.set()

                offsets = fetcher.offsets.copy()
                for part in fetcher.fetch(self.ends):
                    outcomes[outcome(part, offsets[part["p"]])] += 1
        return outcomes


def outcome(part, offset):
    assert part["err"] in (0, 6), part
    for base, end in spans(part["rec"]):
        assert base <= offset, f"partition {part['p']} skips from {offset} to {base}"
        offset = end

    return "error" if part["err"] else "no end" if part["hw"] == UNKNOWN else "records" if part["rec"] else "empty"


def case(kind, gateways, fetches, *marks):
    name = f"{kind}{'-gateways' if gateways else ''}-{fetches}"
    return pytest.param(kind, gateways, fetches, marks=marks, id=name)


RELEASE, APACHE = (pytest.mark.release, pytest.mark.alone), (pytest.mark.apache, pytest.mark.alone)
OURS = [("embedded", None), *itertools.product(("0.11", "0.12"), (None, 2))]
CASES = [
    *(case(*one, 3000) for one in OURS),
    *(case(*one, MILLION, *RELEASE) for one in OURS),
    case("cluster", None, 1000),
    *(case("cluster", gateways, 100_000, *RELEASE) for gateways in (None, 2)),
    case("kafka", None, 100_000, *RELEASE),  # the control
    case("apache", None, MILLION, *APACHE),
    case("apache", 2, 100_000, *APACHE),
    *(case("apache-cluster", gateways, 100_000, *APACHE) for gateways in (None, 2)),
]


@pytest.mark.parametrize(("kind", "gateways", "fetches"), CASES)
def test_no_response_breaks_a_rule_or_has_an_old_end(deploy, tmp_path, kind, gateways, fetches):
    addresses = deploy(kind, tmp_path, gateways=gateways).bootstrap.split(",")
    with Conn(addresses[0], timeout=60) as conn:
        assert mktopic(conn, "t", len(PARTITIONS)) == 0

    race = Race(int(os.environ.get("FETCHES", fetches)))
    with ThreadPoolExecutor(len(addresses) * (1 + len(READERS))) as pool:
        producers = [pool.submit(race.produce, one, effort.seed() + n) for n, one in enumerate(addresses)]
        readers = [pool.submit(race.read, *one) for one in itertools.product(addresses, READERS)]
        try:
            wait(producers + readers, return_when=FIRST_COMPLETED)
        finally:
            race.is_over = True

    for producer in producers:
        producer.result()
    outcomes = sum((reader.result() for reader in readers), collections.Counter())
    print(f"{sum(race.ends)} records; partitions in responses: {dict(outcomes)}")

    assert outcomes["records"] and outcomes["empty"], "the readers have not followed the end"
    assert outcomes["error"] + outcomes["no end"] <= UNSERVED_SHARE_MAX * outcomes.total(), outcomes
