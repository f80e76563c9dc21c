"""/live fails at a gateway whose cluster log is gone for good, and in no outage of Iggy (G-63)."""

import contextlib
import shutil
import time
from pathlib import Path

import pytest

from tests.bridge.cluster.stored_log import SECONDS
from tests.support.asks import cluster_id
from tests.support.sdk import Client
from tests.support.server import ROOT_PASSWORD, ROOT_USER, page, ready
from tests.support.wait import wait_until

pytestmark = [pytest.mark.spread, pytest.mark.build("asan")]

GONE = "the cluster log is gone"
MISSES_MAX = 10  # lookups in a row, one a second
LOOKUP, SEND = "topic.get", "message.send"
UNAUTHORIZED, TOPIC_NOT_FOUND = 41, 2010


def live(gateway):
    return page(gateway.http_address, "/live")[0]


def assert_never_failed(gateway):
    assert live(gateway) == 200
    assert not gateway.lines(GONE)


def replace_directory(gateways):
    gateways.server.kill()
    for data in Path(gateways.server.folder).glob("data*"):
        shutil.rmtree(data)
    gateways.server.start()


@pytest.mark.repeated("tsan")
@pytest.mark.parametrize(
    "kind",
    [
        "0.12",
        pytest.param("0.11", marks=pytest.mark.release),
        pytest.param("apache", marks=pytest.mark.apache),
        pytest.param("apache-cluster", marks=pytest.mark.apache),
    ],
)
def test_each_gateway_fails_after_iggy_has_got_a_new_directory(deploy, kind):
    """Gateway 2 never finds the topic missing, because gateway 1 has recreated it by then."""
    gateways = deploy(kind, gateways=2)
    gateways.pause(2)
    replace_directory(gateways)

    def restart_after_failure(node):
        wait_until(lambda: live(gateways[node]) == 503, "/live fails", SECONDS, pause=0.2)
        gateways[node].wait_for_line(GONE)
        assert GONE in ready(gateways[node].http_address)[1]
        gateways.stop(node)
        gateways.restart(node)

    restart_after_failure(1)
    gateways.resume(2)
    restart_after_failure(2)

    assert set(gateways.settle()) == {1, 2}
    with gateways.connect(1) as first, gateways.connect(2) as second:
        assert cluster_id(first) == cluster_id(second)
    for gateway in gateways.brokers:
        assert_never_failed(gateway)


@pytest.mark.parametrize(
    ("error", "count"),
    [(TOPIC_NOT_FOUND, MISSES_MAX - 1), pytest.param(UNAUTHORIZED, MISSES_MAX + 1, marks=pytest.mark.release)],
)
def test_failed_requests_and_lookups_do_not_prove_a_loss(deploy, error, count):
    """A node that still loads lacks the partitions, and a deposed leader can lack the topic."""
    gateways = deploy("node", gateways=1)
    iggy = gateways.cluster
    iggy.fault(SEND, TOPIC_NOT_FOUND, count=1_000_000)
    iggy.fault(LOOKUP, error, count=count)

    wanted = iggy.counters().requests[LOOKUP] + count + 2
    wait_until(lambda: iggy.counters().requests[LOOKUP] >= wanted, "the lookups", SECONDS, pause=0.2)
    assert_never_failed(gateways[1])
    gateways.kill(1)


@contextlib.contextmanager
def killed(gateways):
    with gateways.iggy_killed():
        yield


@contextlib.contextmanager
def paused(gateways):
    gateways.server.pause()
    yield
    gateways.server.resume()


@contextlib.contextmanager
def electing(gateways):
    gateways.cluster.election()
    yield
    gateways.cluster.election(False)


@contextlib.contextmanager
def refusing_the_password(gateways):
    with contextlib.closing(Client("python-0.11", gateways.server.iggy_address)) as iggy:
        iggy.login(user=ROOT_USER, password=ROOT_PASSWORD)
        iggy.change_password(user=ROOT_USER, old=ROOT_PASSWORD, new="another-password")
        gateways.cut(1, silent=False)
        gateways.mend(1)
        wait_until(lambda: "password" in ready(gateways[1].http_address)[1], "the refusal", SECONDS)

        yield
        iggy.change_password(user=ROOT_USER, old="another-password", new=ROOT_PASSWORD)


@pytest.mark.parametrize(
    ("kind", "outage"),
    [
        *(pytest.param("0.11", one, marks=pytest.mark.release) for one in (killed, paused, refusing_the_password)),
        pytest.param("cluster", electing, marks=pytest.mark.release),
        *(pytest.param("apache", one, marks=pytest.mark.apache) for one in (killed, paused)),
    ],
)
def test_an_outage_fails_only_the_readiness(deploy, kind, outage):
    gateways = deploy(kind, gateways=1, links=outage is refusing_the_password)
    with outage(gateways):
        gateways[1].wait_for_line("no contact with the cluster log")
        time.sleep(1.5 * MISSES_MAX)
        assert (live(gateways[1]), ready(gateways[1].http_address)[0]) == (200, 503)

    gateways.settle()
    assert_never_failed(gateways[1])
