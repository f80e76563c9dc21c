"""The gateway's stream nears Iggy's limit on topics. Our listener, with a lowered limit, takes Iggy's place."""

import pytest

from tests.support.alerts import check_limit_alerts
from tests.support.asks import connect
from tests.support.bridge import gateway, iggy_server
from tests.support.kwire import mktopic
from tests.support.limits import lower_limits
from tests.support.metrics import used_shares
from tests.support.permissions import error, topics
from tests.support.server import ROOT_PASSWORD, ROOT_USER
from tests.support.wait import wait_until

pytestmark = pytest.mark.build("asan")

LIMIT, NEAR = 10, 8
REFUSED, POLICY_VIOLATION = -1, 44
WARNING = "the gateway's stream nears Iggy's limit on topics"


@pytest.fixture
def server(request, tmp_path, monkeypatch):
    """By default with protocol 0.11, whose commits need a topic of the stream."""
    lower_limits(monkeypatch, stream_topics=LIMIT)
    with iggy_server(getattr(request, "param", "0.11"), tmp_path) as running:
        yield running


def gateway_of(server):
    return gateway(server.iggy_address, IGGY_USERNAME=ROOT_USER, IGGY_PASSWORD=ROOT_PASSWORD, HTTP_ADDR="127.0.0.1:0")


def create(broker, numbers):
    with connect(broker) as conn:
        return [mktopic(conn, f"t{number}") for number in numbers]


def commit_error(broker):
    with connect(broker) as conn:
        return error(conn.rq("OffsetCommit", 8, {"group": "readers"} | topics("t0", off=1)))


def wait_for_count(broker, count):
    wait_until(lambda: used_shares(broker)["stream_topics"] == count / LIMIT)


def test_commits_work_in_a_stream_that_the_gateway_has_filled(server):
    with gateway_of(server) as one:
        assert not any(create(one, range(NEAR - 1)))
        wait_for_count(one, NEAR - 1)
        assert WARNING not in one.log()

        assert create(one, [NEAR - 1]) == [0]
        wait_for_count(one, NEAR + 1)
        assert create(one, [NEAR, NEAR + 1]) == [0, POLICY_VIOLATION]
        wait_for_count(one, LIMIT)

        assert commit_error(one) == 0
        assert one.log().count(WARNING) == 1
        check_limit_alerts(used_shares(one), "stream_topics")


@pytest.mark.parametrize("server", ["0.11", "0.12"], indirect=True)
def test_an_idle_gateway_notices_the_topics_of_other_clients(server, monkeypatch):
    lower_limits(monkeypatch, stream_topics=LIMIT, stream_count_ms=100)
    with gateway_of(server) as one:
        assert not any(create(server, range(NEAR)))
        assert "topics=8 max=10" in one.wait_for_line(WARNING)
        wait_for_count(one, NEAR + 1)


def test_a_stream_that_is_full_at_the_start_gets_a_remedy_that_works(server):
    assert not any(create(server, range(LIMIT)))
    with gateway_of(server) as one:
        one.wait_for_line(WARNING)
        assert commit_error(one) == REFUSED
        assert "delete one topic of the stream" in one.wait_for_line("because its stream is full")
        assert "delete unused groups" not in one.log()

        with connect(one) as conn:
            assert error(conn.rq("DeleteTopics", 3, {"names": ["t1"]})) == 0
        assert commit_error(one) == 0
