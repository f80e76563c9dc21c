"""The tests of a file share two gateways, and each test has its own topic."""

import pytest

from tests.bridge.retries.rig import KINDS, Rig, started


@pytest.fixture(scope="module", params=KINDS)
def kind(request):
    return request.param


@pytest.fixture(scope="module")
def cluster():
    return "off"


@pytest.fixture(scope="module")
def gateways(kind, cluster):
    with started(kind, 2, cluster) as running:
        yield running


@pytest.fixture
def rig(gateways):
    with Rig(gateways) as made:
        yield made
