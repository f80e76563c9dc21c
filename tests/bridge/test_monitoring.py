"""Health checks and metrics of a gateway in front of an Iggy server."""
import pytest
from confluent_kafka import Producer

from tests.bridge.kinds import APACHE, protocol_of
from tests.support.asks import commit, write
from tests.support.bridge import GENERATIONS
from tests.support.deployment import deployment
from tests.support.kwire import Conn, batch, mktopic, perr, produce
from tests.support.metrics import log_dir, metrics
from tests.support.server import ROOT_PASSWORD, ROOT_USER, page, ready
from tests.support.wait import wait_until

pytestmark = pytest.mark.build("asan")


@pytest.mark.parametrize("kind", [GENERATIONS[-1], *APACHE])
def test_a_gateway_without_its_server_is_not_ready(kind):
    with deployment(kind, HTTP_ADDR="127.0.0.1:0") as both:
        address = both.gateway.http_address
        wait_until(lambda: ready(address) == (200, "ready"))  # on a busy machine the login may take longer than a health check
        both.server.kill()
        status, text = ready(address)
        assert status == 503 and text.startswith(f"not ready: the Iggy server at {both.server.iggy_address} is not reachable: "), text
        assert page(address, "/ready", Host="gateway") == (503, "not ready: the Iggy server is not reachable")
        both.server.start()
        wait_until(lambda: ready(address) == (200, "ready"))


@pytest.mark.parametrize("kind", [GENERATIONS[-1], *APACHE])
def test_metrics_of_a_gateway(kind):
    with deployment(kind, HTTP_ADDR="127.0.0.1:0") as both:
        conn = Conn(both.bootstrap)
        mktopic(conn, "letters")
        sends = metrics(both.gateway)["iggy_request_duration_seconds_count"][(("command", "send_messages"),)]  # to the settings log
        produce(conn, [("letters", 0, batch([(b"k", b"v")]))])
        found = metrics(both.gateway)
        assert [dict(labels)["backend"] for labels in found["build_info"]] == ["iggy"]
        assert found["request_duration_seconds_count"][(("api", "produce"),)] == 1
        assert found["groups"][(("state", "Stable"),)] == 0
        assert found["iggy_request_duration_seconds_count"][(("command", "send_messages"),)] == sends + 1
        wait_until(lambda: metrics(both.gateway)["topic_size_bytes"][(("topic", "letters"),)] > 0)
        assert "topic_written_bytes_total" not in found  # an Iggy server does not report it for each topic


@pytest.mark.parametrize("kind", [*GENERATIONS, *APACHE])
def test_the_lag_of_all_groups_costs_one_pass(kind):
    def scrape():
        """The requests before this scrape, without those that only time causes, and the lag."""
        found = metrics(both.gateway)
        counts = {labels[0][1]: count for labels, count in found["iggy_request_duration_seconds_count"].items()}
        lag = {(labels[0][1], labels[1][1]): records for labels, records in found["group_lag_records"].items()}
        return sum(counts.values()) - counts.get("ping", 0) - counts.get("get_cluster_metadata", 0), lag

    count, expected = 30, {}
    with deployment(kind, HTTP_ADDR="127.0.0.1:0") as both:
        conn = Conn(both.bootstrap, timeout=60)
        for number in range(count):
            topic = f"t{number}"
            assert mktopic(conn, topic) == 0
            write(conn, topic, [b"v"] * count)
            for group, offset in ((f"g{number}", number), ("all", 1)):
                commit(conn, group, topic, offset)
                expected[group, topic] = count - offset

        wait_until(lambda: scrape()[1] == expected)
        before, after = scrape()[0], scrape()[0]
        for_each_topic = 4 if protocol_of(kind) == GENERATIONS[-1] else 1  # its size, its groups, two offsets
        assert after - before <= for_each_topic * count + 10


def test_other_machines_read_the_metrics_with_the_gateway_s_own_login():
    with deployment(GENERATIONS[-1], HTTP_ADDR="0.0.0.0:0") as both:
        address = both.gateway.http_address
        for login, status in ((None, 401), (f"{ROOT_USER}:wrong", 401), (f"x:{ROOT_PASSWORD}", 401), (f"{ROOT_USER}:{ROOT_PASSWORD}", 200)):
            assert page(address, "/metrics", login, Host="gateway")[0] == status


@pytest.mark.parametrize("generation", GENERATIONS)
def test_the_sizes_of_partitions_are_those_of_the_iggy_server(generation):
    with deployment(generation) as both:
        conn = Conn(both.bootstrap)
        for number in range(40):  # more topics than are looked up at a time
            mktopic(conn, f"t{number}", 2)
        for number in range(3):
            produce(conn, [("t7", 1, batch([(b"k", b"v" * 1000)])), ("t8", 0, batch([(b"k", b"v")]))])
        (_, there), (found, here) = log_dir(both.server.bootstrap), log_dir(both.bootstrap)
        assert there == here and len(here) == 80
        assert here["t7", 1] > 3000 > here["t8", 0] > 0
        assert (found["log_dir"], found["total_bytes"], found["usable_bytes"]) == (f"iggy://{both.server.iggy_address}", -1, -1)


def test_metrics_of_a_lost_server():
    with deployment(GENERATIONS[-1], HTTP_ADDR="127.0.0.1:0") as both:
        def value(name):
            return metrics(both.gateway)[name][()]

        conn = Conn(both.bootstrap, timeout=60)
        mktopic(conn, "letters")
        producer = Producer({"bootstrap.servers": both.bootstrap, "enable.idempotence": True})
        producer.produce("letters", b"v")
        assert producer.flush(60) == 0
        wait_until(lambda: value("iggy_reachable") == 1)
        assert [value(name) for name in ("iggy_reconnects_total", "produce_sessions", "produce_sends_in_doubt_total")] == [0, 1, 0]

        assert perr(produce(conn, [("letters", 0, batch([(b"k", b"v")]))]))["err"] == 0  # the connection is there now
        both.server.pause()
        answer = perr(produce(conn, [("letters", 0, batch([(b"k", b"v")]))], timeout=3000))
        assert value("iggy_reachable") == 0
        assert ready(both.gateway.http_address) == (503, f"not ready: the Iggy server at {both.server.iggy_address} is not reachable: no answer")
        both.server.resume()
        assert answer["err"] == 7
        assert value("produce_sends_in_doubt_total") == 1

        both.server.kill()
        assert value("iggy_reachable") == 0
        both.server.start()
        wait_until(lambda: value("iggy_reachable") == 1 and value("iggy_reconnects_total") > 0)
