"""Each client library finds the gateways through a load balancer, and follows partitions to new leaders."""

import concurrent.futures
import contextlib
import functools

import pytest

from tests.support import clients
from tests.support.deployment import deployment
from tests.support.driver import ClientError
from tests.support.kwire import mktopic
from tests.support.records import Record
from tests.support.wait import wait_until

pytestmark = pytest.mark.build("asan")

PARTITIONS = 6
LOST = 1  # the node that fails; it is also the controller


def topic_on_all_nodes(conn, prefix):
    for number in range(100):
        assert mktopic(conn, name := f"{prefix}-{number}", PARTITIONS) == 0
        parts = conn.rq("Metadata", 12, {"topics": [{"name": name}]})["topics"][0]["parts"]
        if {one["leader"] for one in parts} == {1, 2, 3}:
            return name
    raise AssertionError("the leaders are not spread")


class Application:
    """One library. Its consumer stays open, in a group whose coordinator is the node that fails."""

    def __init__(self, driver, gateways, library):
        self.driver, self.library = driver, library
        with gateways.connect(LOST) as conn:
            self.topic = topic_on_all_nodes(conn, library)
        if "group" in driver.can:
            driver.join(gateways.group_of(LOST, library), self.topic)

    def attempt(self, call, *arguments):
        """Some libraries retry for less time than a takeover lasts, and leave the rest to the application."""
        try:
            return call(*arguments)
        except ClientError as error:
            print(self.library, call.__name__, error)
            return None

    def write(self, records):
        """kafkajs reports success without offsets for records that it has dropped (docs/KNOWN_ISSUES.md)."""
        places = self.attempt(self.driver.produce, self.topic, records) or []
        return [] if self.library == "kafkajs" and any(offset < 0 for _, offset in places) else places

    def write_and_read(self, value):
        records = [Record(partition, b"key", value) for partition in range(PARTITIONS)]
        places = wait_until(lambda: self.write(records), "a write", pause=0.05)
        if "group" not in self.driver.can:
            for place in places:
                read = functools.partial(self.attempt, self.driver.consume, self.topic, *place, 1)
                assert wait_until(read, "a record")[0].value == value
            return

        missing = set(range(PARTITIONS))

        def has_all():
            _, found = self.attempt(self.driver.poll, len(missing), 200) or ((), ())
            missing.difference_update(one.partition for one in found if one.value == value)
            return not missing

        wait_until(has_all, "a record of each partition")
        wait_until(lambda: self.attempt(self.driver.commit) is not None, "a commit", pause=0.05)


@pytest.mark.parametrize(
    ("fault", "libraries"),
    [
        pytest.param("stop", ["confluent-kafka-python", "franz-go", "sarama"], id="stop-three"),
        *(
            pytest.param(fault, list(clients.DRIVERS), id=f"{fault}-all", marks=[pytest.mark.release, pytest.mark.alone])
            for fault in ("stop", "kill", "cut")
        ),
    ],
)
def test_clients_take_new_leaders(fault, libraries, tmp_path, monkeypatch):
    monkeypatch.setenv("SESSION_MS", "30000")
    gateways = deployment("cluster", gateways=3, folder=tmp_path, links=fault == "cut", GROUP_INITIAL_REBALANCE_DELAY_MS=0)
    with gateways, contextlib.ExitStack() as stack:
        balancer = gateways.balancer()
        applications = []
        for library in libraries:
            driver = stack.enter_context(contextlib.closing(clients.start(library, balancer, tmp_path)))
            applications.append(Application(driver, gateways, library))

        def all_work(when):
            with concurrent.futures.ThreadPoolExecutor(len(libraries)) as pool:
                runs = {one.library: pool.submit(one.write_and_read, when.encode()) for one in applications}
            failed = [f"{library}: {run.exception()!r}" for library, run in runs.items() if run.exception()]
            assert not failed, "\n".join([when, *failed])

        all_work("before the fault")
        getattr(gateways, fault)(LOST)
        all_work("during the fault")
        (gateways.mend if fault == "cut" else gateways.restart)(LOST)
        gateways.settle()
        all_work("after the return")
