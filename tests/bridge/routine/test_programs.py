"""Distributed Connect and Streams with their default settings, on Apache's server."""

import contextlib

import pytest

from tests.clients.connect.workers import DISTRIBUTED, Pipe, Worker
from tests.clients.streams.words import Words
from tests.support.deployment import deployment
from tests.support.java import Java

pytestmark = [pytest.mark.apache, pytest.mark.slow]

RESUME_SECONDS = 30  # a worker that has lost its member id waits 300 s


def start_worker(folder, name, bootstrap):
    settings = {f"{kind}.storage.topic": f"connect-{kind}" for kind in ("config", "offset", "status")}
    return Worker(folder, name, DISTRIBUTED, {"bootstrap.servers": bootstrap}, settings | {"group.id": "connect"}, timers={})


def start_counter(folder, name, words):
    """Its state directory is new, so it has its counts from the changelog."""
    settings = f"bootstrap.servers={words.bootstrap}", f"application.id={words.application}", f"state.dir={folder / name}"
    return Java(folder, name, ["streams/classes", "streams/libs/*"], "WordCount", words.input, words.output, *settings)


def test_both_keep_their_state_over_a_kill_of_iggy_and_a_restart_of_the_gateway(tmp_path):
    settings = {"ACCEPT_COMPACT": "true", "ACCEPT_ANY_REPLICATION": "true", "AUTO_CREATE_TOPICS": None}
    with deployment("apache", tmp_path, gateways=1, **settings) as gateways, contextlib.ExitStack() as stack:
        pipe, words = Pipe(tmp_path, "pipe"), Words(gateways.bootstrap, "counter")
        worker = stack.enter_context(start_worker(tmp_path, "first-worker", gateways.bootstrap))
        counter = stack.enter_context(start_counter(tmp_path, "first-counter", words))
        for connector in pipe.connectors:
            worker.create(connector)

        def work(seconds=300):
            pipe.write(100)
            words.send(100)
            worker.until("each line once", pipe.exact, seconds)
            counter.until("exact counts", words.exact)
            worker.until("the commits of Connect", lambda: pipe.committed(worker))
            counter.until("the commits of Streams", words.committed)

        work()
        gateways.server.kill()
        gateways.server.start()
        gateways.settle()
        work()

        # A worker gives up its tasks when it has not reached the coordinator for some seconds.
        gateways.stop(1)
        worker.until("the tasks stop", lambda: "revoking previous assignment" in worker.log())
        gateways.restart(1)
        work(RESUME_SECONDS)

        worker.kill()
        counter.kill()
        worker = stack.enter_context(start_worker(tmp_path, "second-worker", gateways.bootstrap))
        counter = stack.enter_context(start_counter(tmp_path, "second-counter", words))
        work()
