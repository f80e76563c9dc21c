"""Other client libraries than librdkafka, with numbered batches, over a line with every fault: each has its own idea of when to send again."""

import concurrent.futures
import queue
import time

import pytest

from tests.bridge.kinds import ONE_NODE, protocol_of
from tests.bridge.load import DEADLINE, Reader, create, ends_of
from tests.bridge.test_faults import PLANS, SECONDS, SEED
from tests.support import clients
from tests.support.deployment import deployment
from tests.support.driver import ClientError
from tests.support.faults import Faults
from tests.support.fetchers import checked_fetches
from tests.support.ledger import AT_LEAST_ONCE, Ledger, Numbered
from tests.support.records import Record

pytestmark = [pytest.mark.build("asan"), pytest.mark.repeated("asan", "release")]

LIBRARIES = ["java-4.4", "franz-go", "sarama", "kafka-python"]
PARTITIONS = 3
BATCH = 20


def write(library, driver, topic, ledger, end):
    """Batches of numbered records until `end`, and one at least; (complaints, batches acknowledged, refusals)."""
    numbers, good, refused = [0] * PARTITIONS, 0, []
    try:
        while time.monotonic() < end or good == 0 and len(refused) < 3:
            partition = (good + len(refused)) % PARTITIONS
            first = numbers[partition]
            numbers[partition] += BATCH
            records = [Record(partition, b"k", f"{library}/{partition}/{number}/".encode()) for number in range(first, first + BATCH)]
            try:
                places = driver.produce(topic, records, idempotent=True)
            except ClientError as error:
                refused.append(str(error))
                continue
            good += 1
            for number, (_, offset) in zip(range(first, first + BATCH), places):
                ledger.acknowledge(partition, offset, Numbered(library, number))
    except queue.Empty:
        driver.kill()
        return [f"{library} waits for ever"], good, refused
    except RuntimeError as error:
        return [f"{library}: {error}"], good, refused
    driver.close()
    return [], good, refused


@pytest.mark.parametrize("generation", ONE_NODE)
def test_other_libraries_lose_nothing_acknowledged(generation, tmp_path):
    with deployment(generation, between=lambda address: Faults(address, SEED)) as bridge, concurrent.futures.ThreadPoolExecutor(len(LIBRARIES)) as pool:
        create(bridge.bootstrap, "t", PARTITIONS)
        ledger = Ledger(*AT_LEAST_ONCE) if protocol_of(generation) == "0.11" else Ledger()
        drivers = dict(zip(LIBRARIES, pool.map(lambda one: clients.start(one, bridge.bootstrap, str(tmp_path)), LIBRARIES)))
        with checked_fetches(bridge.bootstrap, {"t": PARTITIONS}):
            end = time.monotonic() + SECONDS
            bridge.proxy.begin(PLANS["everything"])
            runs = {one: pool.submit(write, one, driver, "t", ledger, end) for one, driver in drivers.items()}
            time.sleep(SECONDS)
            bridge.proxy.calm()
        complaints = []
        for library, run in runs.items():
            found, good, refused = run.result()
            print(f"{library}: {good} batches acknowledged, {len(refused)} not: {sorted(set(refused))[:3]}")
            complaints += found
            if good == 0:
                complaints.append(f"nothing of {library} was acknowledged: {refused[:2]}")
        reader = Reader(bridge.bootstrap, "t", PARTITIONS, ledger)
        reader.start()
        missing = reader.read_to(ends_of(bridge.bootstrap, "t", PARTITIONS), DEADLINE)
        reader.stopping = True
        reader.join(10)
        complaints += [f"the consumer gets no further than {one}" for one in missing] + reader.complaints
        reader.check()
        complaints += ledger.verdict()
        assert not complaints, f"--seed={SEED}: " + "; ".join(dict.fromkeys(complaints))
