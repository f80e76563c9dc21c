"""Kafka Connect copies the lines of a file to a topic and from there to another file. No line is lost when a worker or the gateway ends, and what was
committed is not copied again."""

import pytest

from tests.clients.connect.workers import DISTRIBUTED, STANDALONE, Pipe, Worker
from tests.clients.matrix.report import RUN
from tests.support.flat import assert_stays_flat
from tests.support.places import place, places

pytestmark = pytest.mark.slow

INTERNAL = [f"{kind}.storage" for kind in ("config", "offset", "status")]

# When a worker's session expires, its tasks wait for 300 s. By default, a stall of 7 s can cause that.
# The workers that see a restart keep this delay, because it shows a member that the broker has lost.
NO_DELAY = {"scheduled.rebalance.max.delay.ms": 0}
LONG_SESSION = {"session.timeout.ms": 30_000}


@pytest.fixture
def where(request, tmp_path):
    with place(request.param, tmp_path, keeps_members=True) as found:
        yield found


@pytest.mark.parametrize("where", places("gateways"), indirect=True)
def test_a_standalone_worker_goes_on_where_it_was_killed(where, tmp_path):
    pipe = Pipe(tmp_path, f"alone-{RUN}")

    def start(name):
        settings = {"offset.storage.file.filename": tmp_path / "offsets"}
        return Worker(tmp_path, name, STANDALONE, where.client, settings, pipe.connectors)

    pipe.write(1000)
    with start("first") as first:
        first.until("all lines", pipe.exact)
        first.until("commits", lambda: pipe.committed(first))
        first.kill()
    pipe.write(1000)
    with start("second") as second:
        second.until("the rest of the lines and no others", pipe.exact)
        with pipe.flowing():
            where.restart()
            late = f"line {pipe.count + 1}"
            second.until("what was written after the restart", lambda: late in pipe.lines())
            second.kill()
    pipe.write(1000)
    with start("third") as third:
        third.until("all lines", pipe.at_least)


def distributed(where, folder, name, group, timers=NO_DELAY):
    """A worker of a group. The first creates the three topics, as on a Kafka of one node."""
    settings = {"group.id": group} | timers
    settings |= {f"{kind}.topic": f"{group}-{kind.split('.')[0]}" for kind in INTERNAL}
    settings |= {f"{kind}.replication.factor": 1 for kind in INTERNAL}
    return Worker(folder, name, DISTRIBUTED, where.client, settings)


@pytest.mark.parametrize("where", places("run"), indirect=True)
def test_distributed_workers_share_connectors_and_take_them_over(where, tmp_path):
    group = f"workers-{RUN}"
    pipe = Pipe(tmp_path, group)
    pipe.write(1000)
    with distributed(where, tmp_path, "one", group) as one:
        one.until("the worker", lambda: one.api("/connectors") == [])
        for connector in pipe.connectors:
            one.create(connector)
        one.until("all lines", pipe.exact)
        one.until("commits", lambda: pipe.committed(one))
        one.kill()
    pipe.write(1000)
    with distributed(where, tmp_path, "two", group, LONG_SESSION) as two:
        two.until("the rest of the lines and no others", pipe.exact)
        two.until("the connectors", lambda: sorted(two.api("/connectors") or ()) == sorted(pipe.names))
        with distributed(where, tmp_path, "three", group, LONG_SESSION) as three:
            three.until("a task on each worker", lambda: len(three.running(*pipe.names) or ()) == 2)
            with pipe.flowing():
                where.restart()
            three.until("all lines", pipe.at_least)
            two.kill()
            pipe.write(1000)
            three.until("all lines, by the worker that is left", pipe.at_least)


@pytest.mark.release("packages")
@pytest.mark.alone
@pytest.mark.parametrize("where", ["run"], indirect=True)
def test_the_offsets_stay_small_and_a_new_worker_goes_on_from_them(where, tmp_path):
    group = f"flat-{RUN}"
    pipe = Pipe(tmp_path, group)
    # A file source commits about once a second. Each commit repeats the path, which the slashes make large.
    pipe.source["file"] = "/" * 200_000 + str(pipe.input)
    with distributed(where, tmp_path, "one", group) as one:
        for connector in pipe.connectors:
            one.create(connector)
        assert_stays_flat(where.bootstrap, f"{group}-offset", one, lambda: pipe.write(20))
        one.until("all lines", pipe.exact)
        one.until("commits", lambda: pipe.committed(one))

    where.restart()
    pipe.write(1000)
    with distributed(where, tmp_path, "two", group) as two:
        two.until("the rest of the lines and no others", pipe.exact)
