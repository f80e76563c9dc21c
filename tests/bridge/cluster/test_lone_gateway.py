"""A producer that has seen only one gateway learns of the others before that one dies (D4-32)."""

import contextlib
import itertools

import pytest

from tests.support import kwire
from tests.support.deployment import deployment
from tests.support.ledger import AT_LEAST_ONCE, REREAD, Ledger
from tests.support.steady import Steady
from tests.support.wait import wait_until

pytestmark = pytest.mark.build("asan")

NOT_LEADER_OR_FOLLOWER = 6
SECONDS = 60  # below the clients' interval between two refreshes, and kafka-python's delivery timeout


def produce(conn, value=b"first"):
    return kwire.perr(kwire.produce(conn, [("t", 0, kwire.batch([(None, value)]))]))


def test_only_a_producer_without_newer_metadata_is_refused_and_nothing_of_it_is_stored(tmp_path):
    with deployment("0.12", gateways=1, folder=tmp_path) as site, site.connect(1) as stale, site.connect(1) as informed:
        assert kwire.mktopic(stale, "t", 1) == 0
        assert [produce(conn)["base"] for conn in (stale, informed)] == [0, 1]

        site.add(2).start()
        site.settle()
        assert len(informed.rq("Metadata", 12, {"topics": []})["brokers"]) == 2
        assert produce(informed)["base"] == 2
        assert produce(stale)["err"] == NOT_LEADER_OR_FOLLOWER
        assert produce(stale, b"later")["err"] == NOT_LEADER_OR_FOLLOWER  # it must not overtake the retry
        assert [produce(stale, value)["base"] for value in (b"first", b"later")] == [3, 4]


@pytest.mark.needs("steady")
def test_producers_outlast_the_only_gateway_that_they_have_seen(tmp_path):
    with deployment("0.12", gateways=2, folder=tmp_path) as site, contextlib.ExitStack() as stack:
        site.stop(2)
        site.settle()

        clients = []
        for library in "librdkafka", "kafka-python":
            with site.connect(1) as conn:
                assert kwire.mktopic(conn, library, 1) == 0
            clients.append(stack.enter_context(Steady(library, site.bootstrap, tmp_path, 1, 0.1, Ledger(REREAD, *AT_LEAST_ONCE))))

        def write_more():
            """Also a record that was sent after this call."""
            for client, count in [(one, len(one.send_times)) for one in clients]:
                wait_until(lambda one=client, count=count: one.ledger.count() > count + 5, client.topic, SECONDS)

        write_more()
        site.restart(2)
        site.settle()
        write_more()
        site.kill(1)
        write_more()
        assert not list(itertools.chain(*(one.verdict() + one.undelivered() for one in clients)))
