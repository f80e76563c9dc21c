"""Members of stock clients keep their partitions through a restart of the server (D11-100)."""

import pytest

from tests.clients.groups.course import SETTINGS, course
from tests.support.deployment import deployment

pytestmark = pytest.mark.alone


def one_of_two_is_static(group):
    group.join("a", instance="ia")
    group.join("b")
    group.shared("by a and b")


@pytest.mark.parametrize("client", ["confluent-kafka-python", pytest.param("java-4.4", marks=pytest.mark.release)])
def test_a_restart_causes_no_rebalance(client, tmp_path):
    plans = {assignor: (client, assignor, one_of_two_is_static) for assignor in ("default", "consumer")}
    server = deployment("embedded", tmp_path, **SETTINGS)

    with server, course(plans, server.bootstrap, str(tmp_path)) as groups:
        groups.act()
        before = [(group.marks(), group.described()) for group in groups.groups]

        for end in ("stop", "kill"):
            groups.interrupted(server, end)
            assert [(group.marks(), group.described()) for group in groups.groups] == before

        groups.finish()
        assert not any(groups.outcomes.values()), groups.outcomes
