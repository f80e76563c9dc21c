"""The requests of one connection take effect in their order (B-15), and a stop loses no response (B-50)."""

import select
import time

import pytest

from tests.support.asks import LATEST, TOPIC_RESOURCE, commit, commits, connect
from tests.support.deployment import deployment
from tests.support.kwire import batch, fetch_body, mktopic, perr
from tests.support.wait import wait_until

pytestmark = pytest.mark.build("asan")

KINDS = ["embedded", "0.12"]
TIMEOUT = {"timeout": 60_000}
LINGER_SECONDS = 0.9  # a little less than CONN_DRAIN_LINGER_MS


@pytest.fixture(scope="module", params=KINDS)
def server(request):
    with deployment(request.param, AUTO_CREATE_TOPICS="false") as started:
        yield started


def at_once(conn, *requests):
    """The responses to requests that arrive in one packet, so that the server has all before it answers any."""
    frames, send = [], conn.raw
    conn.raw = frames.append
    for request in requests:
        conn.send(*request)

    conn.raw = send
    send(b"".join(frames))
    return [conn.response() for _ in requests]


def creation(topic, partitions):
    return "CreateTopics", 4, {"topics": [{"name": topic, "n": partitions, "rf": 1}]} | TIMEOUT


def description(topic):
    return "Metadata", 9, {"topics": [{"name": topic}], "auto": False}


def write(topic):
    return "Produce", 7, {"acks": -1, "topics": [{"name": topic, "parts": [{"p": 0, "rec": batch(n=1)}]}]} | TIMEOUT


def test_a_topic_is_deleted_created_grown_and_described_in_that_order(server):
    deletion = "DeleteTopics", 4, {"names": ["reset"]} | TIMEOUT
    growth = "CreatePartitions", 1, {"topics": [{"name": "reset", "count": 5}]} | TIMEOUT
    with connect(server) as conn:
        assert mktopic(conn, "reset") == 0
        answers = at_once(conn, deletion, description("reset"), creation("reset", 3), growth, description("reset"))

    assert [answer["topics"][0]["err"] for answer in answers] == [0, 3, 0, 0, 0]
    assert len(answers[-1]["topics"][0]["parts"]) == 5


def test_a_changed_setting_applies_to_later_requests_only(server):
    resource = {"type": TOPIC_RESOURCE, "name": "limited"}
    limit = {"name": "max.message.bytes", "op": 0, "value": "10"}
    change = "IncrementalAlterConfigs", 1, {"res": [resource | {"configs": [limit]}]}
    question = "DescribeConfigs", 2, {"res": [resource]}
    with connect(server) as conn:
        requests = creation("limited", 1), write("limited"), change, question, write("limited")
        _, before, _, shown, after = at_once(conn, *requests)

    assert (perr(before)["err"], perr(after)["err"]) == (0, 10)
    assert [one["value"] for one in shown["res"][0]["configs"] if one["name"] == limit["name"]] == ["10"]


def test_a_group_is_deleted_between_its_commits(server):
    def committing(partition):
        topics = [{"name": "marks", "parts": [{"p": partition, "off": 9}]}]
        return "OffsetCommit", 8, {"group": "g", "topics": topics}

    with connect(server) as conn:
        assert mktopic(conn, "marks", 2) == 0
        commit(conn, "g", "marks", 1)
        at_once(conn, committing(0), ("DeleteGroups", 2, {"groups": ["g"]}), committing(1))
        assert commits(conn, "g") == {("marks", 1): 9}


def test_the_end_offset_has_the_records_of_earlier_requests(server):
    end = "ListOffsets", 5, {"topics": [{"name": "counted", "parts": [{"p": 0, "ts": LATEST}]}]}
    with connect(server) as conn:
        answers = at_once(conn, creation("counted", 1), *[write("counted")] * 5, end, write("counted"), end)

    assert [perr(answers[place])["off"] for place in (-3, -1)] == [5, 6]


def send_during_a_stop(kind):
    """The stop answers the Fetch, so the connection has a new response however slow the machine is.
    False: the client was so late that the broker was allowed to close the connection."""
    with deployment(kind, SHUTDOWN_DRAIN_TIMEOUT_SECS=600, WRITE_TIMEOUT_SECS=600) as running:
        (broker,) = running.brokers
        with connect(running) as conn, connect(running) as other:
            assert mktopic(other, "t") == mktopic(other, "quiet") == 0
            conn.send("Fetch", 11, fetch_body(11, [("quiet", 0, 0)], wait=60_000))
            for _ in range(3):
                conn.send(*write("t"))
            end = {"topics": [{"name": "t", "parts": [{"p": 0, "ts": LATEST}]}]}
            wait_until(lambda: perr(other.rq("ListOffsets", 5, end))["off"] == 3, "the records")

            closing = select.poll()
            closing.register(conn.s, select.POLLRDHUP)
            began = time.monotonic()
            broker.process.terminate()
            assert closing.poll(60_000)

            try:
                for _ in range(3):  # a closed socket would reset the connection at the first one
                    conn.s.sendall(bytes(100))
            except ConnectionError:
                assert time.monotonic() - began >= LINGER_SECONDS
                assert broker.process.wait(60) == 0
                return False

            assert [perr(conn.response()).get("base") for _ in range(4)] == [None, 0, 1, 2]
            assert broker.process.wait(60) == 0  # although the client stays
            return True


@pytest.mark.parametrize("kind", KINDS)
def test_a_client_that_sends_during_a_stop_can_still_read_its_acknowledgements(kind):
    wait_until(lambda: send_during_a_stop(kind), "a client that sends in time")
