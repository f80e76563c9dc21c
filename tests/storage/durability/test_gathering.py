"""On a slow disk, the requests that a producer has in flight share one sync."""

import re
import time

import pytest

from tests.support.asks import connect, done
from tests.support.kwire import batch, mktopic, pparts
from tests.support.preload import compile_library
from tests.support.server import Server, page
from tests.support.wait import wait_until

pytestmark = pytest.mark.repeated("tsan")

IN_FLIGHT, ROUNDS = 5, 6
FULL_BATCH = batch([(None, bytes(16_000))])


@pytest.fixture
def server(tmp_path):
    wrapper = ["env", f"LD_PRELOAD={compile_library('support/slow_disk', tmp_path)}", "SLOW_SYNC_US=20000"]
    with Server(tmp_path, HTTP_ADDR="127.0.0.1:0").start(wrapper) as running:
        yield running


def syncs(server):
    return sum(map(int, re.findall(r"_sync_duration_seconds_count (\d+)", page(server.http_address, "/metrics")[1])))


@pytest.mark.parametrize("partitions", [1, 3])
def test_a_request_waits_for_one_sync(server, partitions):
    parts = [{"p": partition, "rec": FULL_BATCH} for partition in range(partitions)]

    def syncs_of_a_round():
        before = syncs(server)
        for _ in range(IN_FLIGHT):
            conn.send("Produce", 7, {"acks": -1, "timeout": 60_000, "topics": [{"name": "t", "parts": parts}]})
            time.sleep(0.001)  # the first request would begin a sync alone

        for _ in range(IN_FLIGHT):
            for part in pparts(conn.recv()).values():
                done(part)
        return syncs(server) - before

    with connect(server) as conn:
        assert mktopic(conn, "t", partitions) == 0
        wait_until(lambda: all(syncs_of_a_round() == partitions for _ in range(ROUNDS)), seconds=120)
