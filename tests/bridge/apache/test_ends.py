"""The end of a partition, as a gateway that has not written to it sees it in front of Apache's three nodes."""

import re

import pytest

from tests.bridge.apache import nodes
from tests.support.asks import LATEST
from tests.support.deployment import deployment
from tests.support.kwire import batch, list_offset, mktopic, perr, produce
from tests.support.ledger import Ledger
from tests.support.wait import wait_until

pytestmark = [pytest.mark.apache, pytest.mark.three_nodes]

ELECTION_IS_OVER = re.compile(r'plane="metadata".* view=[1-9].* status="normal"')


def wait_for_election(iggy, *voters):
    def is_over(node):
        return ELECTION_IS_OVER.search(re.sub(r"\x1b\[[0-9;]*m", "", iggy.log(node)))

    wait_until(lambda: all(map(is_over, voters)), "the end of the election", 120, pause=0.2)


def served(request):
    """The answer for one partition, once it has no error."""
    return wait_until(lambda: (one := request())["err"] == 0 and one, request, 120, pause=0.2)


def test_after_a_failover_another_gateway_knows_the_end_of_a_new_topic(tmp_path):
    """The primary of a new partition is then not the leader of the metadata, and a gateway that has not
    written to the partition has not met its primary."""
    with deployment("apache-cluster", tmp_path, gateways=2) as gateways:
        iggy, ledger = gateways.server, Ledger()
        iggy.stop(0)
        wait_for_election(iggy, 1, 2)
        iggy.start(0)
        wait_for_election(iggy, 0)
        wait_until(lambda: set(nodes.leaders(iggy).values()) in ({1}, {2}), lambda: nodes.leaders(iggy), 120, pause=0.2)
        gateways.settle()

        with gateways.connect(1) as writer, gateways.connect(2) as asker:
            assert mktopic(writer, "new", rf=-1) == 0
            for number in range(20):
                data = batch([(None, b"%d" % number)])
                offset = served(lambda data=data: perr(produce(writer, [("new", 0, data)])))["base"]
                ledger.acknowledge(0, offset, number)

                question = ledger.question()
                question.answer_end("gateway 2", 0, served(lambda: list_offset(asker, "new", 0, LATEST))["off"])
        assert not ledger.verdict()
