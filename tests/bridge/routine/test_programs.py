"""Distributed Connect and Streams with their default settings, on Apache's server."""

import contextlib
import time

import pytest

from tests.clients.connect.workers import DISTRIBUTED, Pipe, Worker
from tests.clients.streams.words import Words
from tests.support.asks import LATEST
from tests.support.deployment import deployment
from tests.support.java import Java
from tests.support.kwire import fetch_all, list_offset

pytestmark = [pytest.mark.apache, pytest.mark.slow]

RESUME_SECONDS = 30  # a worker that has lost its member id waits 300 s
SESSION_SECONDS = 45  # the default of a consumer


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

        def source_is_done():
            """Counts records, because Iggy 0.9 skips offsets after a kill."""
            with gateways.connect(1) as conn:
                return list_offset(conn, pipe.topic, 0, LATEST)["off"] > 0 and len(fetch_all(conn, pipe.topic)) == pipe.count

        def work(seconds=300):
            pipe.write(100)
            began = time.monotonic()
            worker.until("the source", source_is_done, seconds)
            source_seconds = time.monotonic() - began

            # The consumer of a sink that stops during an outage cannot leave its group, so its session must expire.
            worker.until("each line once", pipe.exact, seconds + SESSION_SECONDS)
            print(f"source: {source_seconds:.0f} s, sink: {time.monotonic() - began:.0f} s")

            words.send(100)
            counter.until("exact counts", words.exact)
            worker.until("the commits of Connect", lambda: pipe.committed(worker))
            counter.until("the commits of Streams", words.committed)

        work()
        gateways.server.kill()
        gateways.server.start()
        gateways.settle()
        work()

        # A worker stops its tasks when it has not reached the coordinator for some seconds, and logs an error.
        gateways.stop(1)
        worker.until("the tasks stop", lambda: "Graceful stop of task" in worker.log())
        gateways.restart(1)
        work(RESUME_SECONDS)

        worker.kill()
        counter.kill()
        worker = stack.enter_context(start_worker(tmp_path, "second-worker", gateways.bootstrap))
        counter = stack.enter_context(start_counter(tmp_path, "second-counter", words))
        work()
