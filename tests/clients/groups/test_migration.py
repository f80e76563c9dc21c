"""Rolling updates of clients from the classic protocol to group.protocol=consumer and back, while records are written (D11-96)."""

import pytest

from tests.clients.groups import acts
from tests.clients.groups.course import SETTINGS, course
from tests.support.deployment import deployment

pytestmark = pytest.mark.alone

PLANS = {
    f"{client}.{name}": (client, protocols[0], acts.rolling(*protocols, is_static=is_static))
    for client in ("java-4.4", "confluent-kafka-python")
    for name, protocols, is_static in (
        ("eager", ("default", "consumer", "default"), False),
        ("cooperative", ("cooperative", "consumer", "cooperative"), False),
        ("static", ("default", "consumer", "default"), True),
    )
}


GATED = {"confluent-kafka-python.eager": [], "java-4.4.cooperative": pytest.mark.release("packages")}


@pytest.fixture(scope="module")
def outcomes(request, tmp_path_factory):
    """All groups whose tests were selected run beside each other."""
    selected = {test.callspec.params["name"] for test in request.session.items if test.module is request.module}
    logs = str(tmp_path_factory.mktemp("migration"))
    with deployment("embedded", logs, **SETTINGS) as server, course({name: PLANS[name] for name in PLANS if name in selected}, server.bootstrap, logs) as groups:
        groups.act()
        groups.finish()
    return groups.outcomes


@pytest.mark.parametrize("name", [pytest.param(name, marks=GATED.get(name, pytest.mark.release)) for name in PLANS])
def test_a_group_changes_its_protocol_while_it_reads_and_nothing_is_skipped(name, outcomes):
    if outcomes[name]:
        pytest.fail(outcomes[name])
