"""The manual's procedures that delete, overwrite or rewind something in Iggy, on a gateway as in production."""

import contextlib
import shutil

import pytest

from tests.operations.migration.sample_topics import alter
from tests.operations.migration.target_disk import await_retention
from tests.support.apache import SEGMENTS
from tests.support.direct import DELETE_TOPIC
from tests.support.manual import quoted_under
from tests.support.migration import PATIENCE_S
from tests.support.permissions import PASSWORD, Root, permissions
from tests.support.production import GROUP, TOPIC, Production
from tests.support.wait import wait_until
from tests.support.wire import ident, to_partition

pytestmark = pytest.mark.build("asan")

CASES = "docs/reference/BRIDGE_CASES.md"
VALUES = [b"order number %d." % number for number in range(3)]
AT_RISK = "acks=all is refused for these topics"


def test_the_manuals_steps_replace_a_mapped_topic_with_old_records(tmp_path, authority):
    serve, copy, delete, copy_back = quoted_under(
        "docs/BRIDGE.md", "Replace a topic that Iggy keeps in memory", "iggy-gateway-kafka"
    )
    topics = tmp_path / "topics.toml"
    topics.write_text(f'default_stream = "kafka"\n[topics."{TOPIC}"]\nstream = "sales"\ntopic = "orders"\n')
    settings = {"TOPIC_DURABILITY": "replicated", "TOPIC_MAP_PATH": topics, "ACCEPT_ANY_REPLICATION": "true"}

    # Iggy keeps old records in its active segment. Our listener does so until its next pass of retention.
    settings["server_settings"] = {"RETENTION_CHECK_MS": 3_600_000}
    with Production("0.12", tmp_path, authority, crash_rules=True, **settings) as site:
        site.create({"min.insync.replicas": "2"})
        site.write(VALUES, committed=1, timestamp=1)

        site.broker.settings["TOPIC_DURABILITY"] = "persisted"
        site.restart()
        assert TOPIC in site.broker.wait_for_line(AT_RISK)
        before = site.state()
        assert len(before[TOPIC].records) == len(VALUES)

        site.words |= {"GATEWAY": site.broker.bootstrap, "client.conf": "admin.properties"}
        temporary = site.serve(serve, "127.0.0.1:9095")
        limits = {key: before[TOPIC].settings[key] for key in ("retention.ms", "retention.bytes")}
        alter(site.clients(), TOPIC, dict.fromkeys(limits, "-1"))

        assert site.paste(f"{copy} && {copy} --verify") == 0
        await_retention(temporary)
        assert site.paste(f"{delete} && {copy_back}") == 0
        alter(site.clients(), TOPIC, limits)

        before[TOPIC].settings["flush.messages"] = "1"  # Kafka's name for the new durability
        assert site.state() == before

        alter(site.clients(), TOPIC, dict.fromkeys(limits, "-1"))  # a start of our listener applies retention
        site.deployment.kill_iggy()
        site.restart()
        assert site.clients().read(TOPIC) == [before[TOPIC].records]
        assert 'count=1 topics="orders-eu"' in site.broker.wait_for_line(AT_RISK)


@pytest.mark.parametrize("kind", ["any", pytest.param("apache", marks=pytest.mark.apache)])
def test_a_reset_a_new_user_and_a_new_cluster_log_keep_records_and_settings(kind, tmp_path, authority):
    (reset,) = quoted_under(CASES, "Gaps, purges and lost records", "iggy-gateway-kafka")

    with Production(kind, tmp_path, authority, CLUSTER="on") as site:
        root = Root(site.deployment.server.iggy_address)
        site.callback(root.client.close)

        def restart_as(user):
            root.create(user, permissions(everywhere=True))
            site.broker.settings |= {"IGGY_USERNAME": user, "IGGY_PASSWORD": PASSWORD}
            site.restart()

        restart_as("first")
        site.create()
        site.write(VALUES, committed=2)
        before = site.state()

        site.words |= {"GROUP": GROUP, "TOPIC": TOPIC, "PARTITION": 0}
        site.administer(reset)
        restart_as("second")
        root.delete("first")
        assert site.state() == before | {TOPIC: before[TOPIC]._replace(committed=0)}

        root.client.call(DELETE_TOPIC, ident("kafka.meta") + ident("cluster_log"))
        site.restart()
        assert {name: topic._replace(committed=2) for name, topic in site.state().items()} == before


def test_the_manuals_steps_rebuild_a_table_of_offsets_with_an_unknown_message(tmp_path, authority):
    save, restore = quoted_under(CASES, "An unknown message in the table of offsets", "iggy-gateway-kafka")

    with Production("0.11", tmp_path, authority) as site:
        root = Root(site.deployment.server.iggy_address)
        site.callback(root.client.close)
        site.create()
        site.write(VALUES, committed=2)

        root.client.send_messages("kafka", "__kafka_offsets", to_partition(0), [(0, 1, b"kgo\x09" + bytes(40), b"")])
        before = site.state()
        assert "Stop all consumer groups" in site.broker.wait_for_line("an unknown label or version")

        site.words |= {"GROUP": GROUP}
        site.administer(save)
        root.client.call(DELETE_TOPIC, ident("kafka") + ident("__kafka_offsets"))
        site.administer(restore)
        assert site.state() == before


@pytest.mark.apache
def test_a_corrupt_batch_is_skipped_or_comes_back_from_a_shorter_backup(tmp_path, authority):
    (overwrite,) = quoted_under(CASES, "A corrupt batch", "dd")
    (skip,) = quoted_under(CASES, "A corrupt batch", "iggy-gateway-kafka")

    with Production("apache", tmp_path, authority) as site:
        iggy = site.deployment.server

        @contextlib.contextmanager
        def stopped():
            """The gateway too, so that neither program has the batch in memory."""
            assert site.broker.stop() == 0
            iggy.stop()
            yield
            iggy.start()
            site.broker.start()

        site.create()
        site.write(VALUES[:2], committed=1)
        with stopped():
            (segment,) = (one for one in iggy.folder.glob(f"data-0/{SEGMENTS}") if VALUES[1] in one.read_bytes())
            shutil.copy(segment, tmp_path / "BACKUP.log")

        site.write(VALUES[2:], committed=1)
        before = site.state()
        with segment.open("r+b") as file:
            file.seek(file.read().index(VALUES[1]))
            file.write(b"X")

        site.words |= {"SEGMENT.log": segment, "GROUP": GROUP, "TOPIC": TOPIC, "PARTITION": 0, "OFFSET": 2}
        site.administer(skip)
        with stopped():
            assert site.paste(overwrite) == 0

        wait_until(lambda: site.clients().read(TOPIC)[0], "the loaded partition", PATIENCE_S)
        assert site.state() == before | {TOPIC: before[TOPIC]._replace(committed=2)}
