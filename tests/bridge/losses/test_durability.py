"""With protocol 0.12, only `persisted` protects a record from a kill of all nodes: the options of topics, and the warning."""

import pytest

from tests.support.asks import connect, done, write
from tests.support.deployment import deployment

PERSISTED = {"durability": b"persisted", "consumer_offset_durability": b"persisted"}
SAVES_EACH = {"messages_required_to_save": (1).to_bytes(4, "little")}
AT_RISK = "loses them when it is killed"
GROUP_RESOURCE = 32


def durability_in(options):
    return {key: value for key, value in options.items() if key in PERSISTED | SAVES_EACH}


def create(bridge, name, factor=-1, configs=()):
    """Creates a topic, and writes to it. Returns the options for durability that Iggy has got."""
    topic = {"name": name, "n": 1, "rf": factor, "configs": list(configs)}
    with connect(bridge) as conn:
        done(conn.rq("CreateTopics", 5, {"topics": [topic], "timeout": 60_000})["topics"][0])
        write(conn, name, [b"record"])
    return durability_in(bridge.losses.options["kafka", name])


def test_each_new_topic_of_a_single_node_is_persisted():
    with deployment("node", crash_rules=True, ACCEPT_ANY_REPLICATION="true") as bridge:
        assert [create(bridge, f"factor{factor}", factor) for factor in (-1, 1, 3)] == [PERSISTED] * 3

        with connect(bridge) as conn:
            conn.rq("Metadata", 9, {"topics": [{"name": "automatic"}], "auto": True})
        assert durability_in(bridge.losses.options["kafka", "automatic"]) == PERSISTED
        assert not bridge.gateway.lines(AT_RISK)


def test_each_new_topic_of_a_cluster_is_persisted():
    with deployment("cluster", crash_rules=True) as bridge:
        assert [create(bridge, f"factor{factor}", factor) for factor in (-1, 1, 2, 3)] == [PERSISTED] * 4
        assert create(bridge, "flushed", 3, [{"name": "flush.messages", "value": "1"}]) == PERSISTED
        assert not bridge.gateway.lines(AT_RISK)


@pytest.mark.parametrize(("kind", "durability"), [("node", "buffered"), ("cluster", None)])
def test_the_internal_topics_are_always_persisted(kind, durability):
    setting = {"name": "consumer.session.timeout.ms", "op": 0, "value": "50000"}
    with deployment(kind, gateways=1, crash_rules=True, TOPIC_DURABILITY=durability) as bridge, connect(bridge) as conn:
        change = {"type": GROUP_RESOURCE, "name": "group", "configs": [setting]}
        done(conn.rq("IncrementalAlterConfigs", 1, {"res": [change]})["res"][0])

        found = {name: durability_in(options) for name, options in bridge.losses.options.items()}
        assert len(found) >= 3
        assert found == dict.fromkeys(found, PERSISTED)


@pytest.mark.parametrize(
    ("durability", "options", "warnings"), [("persisted", PERSISTED, 0), ("replicated", SAVES_EACH, 1), ("buffered", {}, 0)]
)
def test_a_durability_that_is_set_holds_for_each_factor(durability, options, warnings):
    with deployment("cluster", crash_rules=True, TOPIC_DURABILITY=durability) as bridge:
        assert create(bridge, "three", 3) == options
        assert not bridge.gateway.lines(AT_RISK)

        assert create(bridge, "orders", 1) == create(bridge, "payments", 1) == options
        assert len(bridge.gateway.lines(AT_RISK)) == warnings


def test_a_start_warns_once_of_existing_topics_with_any_number_of_replicas():
    """`replicated` creates topics as release 0.5.0 does by default."""
    with deployment("cluster", crash_rules=True, TOPIC_DURABILITY="replicated") as bridge:
        for name, factor in ("orders", 1), ("payments", 1), ("three", 3):
            create(bridge, name, factor)

        assert bridge.gateway.stop() == 0
        del bridge.gateway.settings["TOPIC_DURABILITY"]
        with connect(bridge.gateway.start()) as conn:
            write(conn, "three", [b"record"])

        (warning,) = bridge.gateway.lines(AT_RISK)
        assert 'count=1 topics="three"' in warning
        (warning,) = bridge.gateway.lines("acks=all is refused")
        assert 'count=2 topics="orders,payments"' in warning
