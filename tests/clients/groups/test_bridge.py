"""Groups of a gateway in front of an Iggy server: first the gateway is restarted, then the server behind it."""

import pytest

from tests.clients.groups import acts
from tests.clients.groups.course import KINDS, SETTINGS, course
from tests.support.bridge import GENERATIONS
from tests.support.deployment import deployment

pytestmark = pytest.mark.alone

OLD, NEW = GENERATIONS
GROUPS = ["java-4.4.cooperative", "confluent-kafka-python.consumer", "franz-go.eager", "sarama.static", "kafka-python.eager", "kafkajs.eager"]


def plans():
    found = {}
    for name in GROUPS:
        client, _, kind = name.rpartition(".")
        found[name] = (client, KINDS[kind][0], acts.two_share(kind == "static"))
    return found


# Groups live in the gateway. What a restart of the Iggy server means for its connections, tests/bridge tries with both versions of the protocol.
@pytest.mark.parametrize("generation", [pytest.param(OLD, marks=pytest.mark.release), NEW])
def test_nothing_is_skipped_when_either_side_restarts(generation, tmp_path):
    with deployment(generation, tmp_path, **SETTINGS) as bridge, course(plans(), bridge.bootstrap, str(tmp_path)) as groups:
        groups.act()
        groups.interrupted(bridge.gateway, "stop", keeps_groups=False)
        groups.interrupted(bridge.gateway, "kill", keeps_groups=False)
        groups.interrupted(bridge.server, "stop")
        groups.interrupted(bridge.server, "kill")
        groups.finish()
    if failed := [text for text in groups.outcomes.values() if text]:
        pytest.fail("\n".join(failed))
