"""Members of stock clients keep their partitions through a restart of the server (D11-100)."""

import pytest

from tests.clients.groups.course import SETTINGS, course
from tests.support.deployment import deployment
from tests.support.wait import wait_until

pytestmark = pytest.mark.alone


def one_of_two_is_static(group):
    group.join("a", instance="ia")
    group.join("b")
    group.shared("by a and b")


@pytest.mark.parametrize(
    ("classic", "consumer"),
    [("confluent-kafka-python",) * 2, pytest.param("java-3.9", "java-4.4", marks=pytest.mark.release)],
    ids=["confluent-kafka-python", "java"],
)
def test_a_restart_causes_no_rebalance(classic, consumer, tmp_path):
    plans = {"default": (classic, "default", one_of_two_is_static), "consumer": (consumer, "consumer", one_of_two_is_static)}
    server = deployment("embedded", tmp_path, **SETTINGS)

    with server, course(plans, server.bootstrap, str(tmp_path)) as groups:
        groups.act()
        before = [(group.marks(), group.described()) for group in groups.groups]

        for end in ("stop", "kill"):
            groups.interrupted(server, end)
            assert [(group.marks(), group.described()) for group in groups.groups] == before

        groups.finish()
        assert not any(groups.outcomes.values()), groups.outcomes


@pytest.mark.release("packages")
def test_classic_members_of_java_4_keep_their_ids_and_partitions(tmp_path):
    """Their leader discards its metadata while no broker answers, and may then ask for a rebalance, on Kafka too."""
    plans = {"default": ("java-4.4", "default", one_of_two_is_static)}
    server = deployment("embedded", tmp_path, **SETTINGS)

    with server, course(plans, server.bootstrap, str(tmp_path)) as groups:
        groups.act()
        (group,) = groups.groups
        before = group.described()

        for end in ("stop", "kill"):
            groups.interrupted(server, end)
            wait_until(lambda: group.described() == before, group.described)

            rebalances = server.lines("a group rebalances")
            assert all('client_reason="cached metadata has changed"' in line for line in rebalances), rebalances

        groups.finish()
        assert not any(groups.outcomes.values()), groups.outcomes
