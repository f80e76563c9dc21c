"""An empty cleanup.policy keeps all records, and a repeated entry counts once (D6-3). Apache Kafka is the judge."""

import pytest

from tests.server.settings import settings_calls as calls
from tests.server.settings.settings_calls import APPEND, CLUSTER, OF_CLUSTER, OF_START, OF_TOPIC, SET, SUBTRACT, TOPIC
from tests.support.asks import EARLIEST, connect, done, offset_at, write
from tests.support.deployment import deployment
from tests.support.kwire import list_offset, mktopic
from tests.support.wait import wait_until

POLICY, DEFAULT = "cleanup.policy", "log.cleanup.policy"
OURS = ["embedded", "0.12", pytest.param("apache", marks=pytest.mark.apache)]


def expect(conn, topic, value, source=OF_TOPIC):
    """Kafka shows a change a moment later."""

    def shown():
        entry = calls.describe(conn, (TOPIC, topic))[POLICY]
        return entry["value"], entry["source"]

    wait_until(lambda: shown() == (value, source), lambda: f"{value!r} instead of {shown()}", 30)


@pytest.mark.parametrize("kind", [*OURS, pytest.param("kafka", marks=pytest.mark.release("packages"))])
def test_an_empty_or_repeated_policy_reads_back_as_on_kafka(kind):
    with deployment(kind) as server, connect(server) as conn:
        for number, (given, shown) in enumerate({"": "", " ": "", "delete,delete": "delete", "delete , delete": "delete"}.items()):
            assert mktopic(conn, f"t{number}", cfg={POLICY: given}) == 0
            expect(conn, f"t{number}", shown)

        for given in "delete,", ",", ",delete":
            answer = calls.create(conn, "bad", {POLICY: given})
            assert (answer["err"], answer["msg"]) == (calls.INVALID_CONFIG, f"Configuration '{POLICY}' values must not be empty.")

        edits = [(APPEND, "delete,delete", "delete"), (SUBTRACT, "delete", ""), (SET, "delete,delete", "delete"), (SET, "", "")]
        for verb, given, shown in edits:
            done(calls.alter(conn, (TOPIC, "t0"), {POLICY: given}, verb))
            expect(conn, "t0", shown)
        for given, shown in ("delete,delete", "delete"), ("", ""):
            done(calls.replace(conn, (TOPIC, "t0"), {POLICY: given}))
            expect(conn, "t0", shown)

        assert mktopic(conn, "plain") == 0
        for verb, given, shown in (SET, "", ""), (APPEND, "delete", "delete"), (SUBTRACT, "delete", ""):
            done(calls.alter(conn, CLUSTER, {DEFAULT: given}, verb))
            expect(conn, "plain", shown, OF_CLUSTER)


@pytest.mark.parametrize("kind", OURS[:2])
def test_an_empty_policy_keeps_what_retention_would_delete(kind):
    often = {"RETENTION_CHECK_MS": 50}
    settings = often if kind == "embedded" else {"server_settings": often}
    with deployment(kind, TOPIC_DEFAULTS=f"{DEFAULT}=[],retention.ms=1", **settings) as server:
        topics = {"own": "", "default": None, "altered": "delete", "deleted": "delete,delete"}
        with connect(server) as conn:
            for topic, policy in topics.items():
                assert mktopic(conn, topic, cfg={} if policy is None else {POLICY: policy}) == 0
            done(calls.alter(conn, (TOPIC, "altered"), {POLICY: "delete"}, SUBTRACT))

        assert server.brokers[0].stop() == 0
        with connect(server.brokers[0].start()) as conn:
            for topic in topics:
                write(conn, topic, [b"without a key"])
            for end in 1, 2:  # the second pass has begun after all writes
                wait_until(lambda end=end: list_offset(conn, "deleted", 0, EARLIEST)["off"] >= end, "retention", 60)
                write(conn, "deleted", [b"another"])

            assert [offset_at(conn, topic, EARLIEST) for topic in ("own", "default", "altered")] == [0, 0, 0]
            expect(conn, "own", "")
            expect(conn, "default", "", OF_START)


def test_a_later_default_is_not_shown_for_a_topic_that_iggy_still_expires():
    with deployment("0.12") as bridge, connect(bridge) as conn:
        assert mktopic(conn, "t", cfg={"retention.ms": "60000"}) == 0
        done(calls.alter(conn, CLUSTER, {DEFAULT: ""}))
        expect(conn, "t", "delete", calls.BUILT_IN)
