"""The manual's procedures that delete, replace or rewind one topic leave the topic with a similar name alone."""

import re

import pytest
from confluent_kafka import TopicPartition
from confluent_kafka.admin import AclBinding, AclBindingFilter

from tests.operations.migration.sample_topics import alter, own_config
from tests.storage.durability.test_procedures import MOCKS
from tests.support.manual import commands_under, quoted_under
from tests.support.production import CLIENT_OPTION, NEIGHBOUR, TOPIC, Production
from tests.support.wait import wait_until

BOTH_FILES = "--from-config admin.properties --to-config admin.properties"
COMPACTED = "max.message.bytes=5000000,log.cleanup.policy=[compact,delete],min.compaction.lag.ms=3600000"


@pytest.fixture
def site(request, tmp_path, authority):
    with Production("embedded", tmp_path, authority, **getattr(request, "param", {})) as site:
        site.create()
        site.write([b"tea", b"coffee"], committed=1)
        yield site


def deletion():
    (command,) = quoted_under("docs/CLIENTS.md", "Manage topics and groups", "iggy-gateway-kafka topics")
    return command


@pytest.mark.parametrize("place", ["host", *(pytest.param(one, marks=pytest.mark.release("packages")) for one in ("docker", "kubectl"))])
@pytest.mark.parametrize("site", [{"TOPIC_DEFAULTS": COMPACTED, "IGGY_STREAM": "shop"}], indirect=True)
def test_the_restore_of_one_topic_brings_back_that_topic_with_its_settings(site, place):
    admin, acl = site.clients().admin, ("topic", TOPIC, "literal", "User:shop", "*", "read", "allow")
    admin.create_acls([AclBinding(*acl)])[AclBinding(*acl)].result()
    saved, own = site.state(), own_config(site.clients(), TOPIC)
    assert saved[TOPIC].settings["retention.ms"] == "604800000"

    assert site.paste(*commands_under("docs/OPERATING.md", "Backup and restore"), "tar -cC backup . > backup.tar") == 0
    site.write([b"juice"], committed=3)
    latest = site.state()

    # Mocks run a container's command here, with the broker's variables. The page says to add the options.
    commands = commands_under("docs/OPERATING.md", "Restore one topic" if place == "host" else "One topic in a container")
    plan, *execute = (one for one in commands if one.startswith("iggy-gateway-kafka" if place == "host" else place))
    (execute,) = execute or [plan.replace("--topic safe", "--topic safe --execute")]
    variables = {} if place == "host" else {f"IGGY_KAFKA_{key}": value for key, value in site.broker.settings.items()}
    scratch = site.folder / "scratch"
    scratch.mkdir()

    def paste(command, topic=TOPIC):
        script = re.sub(r"(?<=[ =])/(tmp|data)\b", str(scratch), command).replace("safe", f"{topic} {CLIENT_OPTION}")
        return site.paste(MOCKS, script, TMPDIR=str(scratch if place != "kubectl" else scratch / "missing"), **variables)

    assert paste(plan) == 0 and site.state() == latest
    assert paste(execute) == 0
    assert site.state() == latest | {TOPIC: saved[TOPIC]}
    assert own_config(site.clients(), TOPIC) == own
    assert admin.describe_acls(AclBindingFilter(*acl)).result() == [AclBinding(*acl)]

    site.clients().create("newer.topic")
    assert paste(execute, "newer.topic") != 0
    assert "newer.topic" in site.clients().topics(), "the backup lacks it"
    assert not list(scratch.iterdir())


def test_a_reset_rewinds_the_group_in_one_topic(site):
    before = site.state()
    (reset,) = (one for one in commands_under("docs/CLIENTS.md", "Manage topics and groups") if "--execute" in one)

    site.administer(reset.replace("orders", TOPIC))
    assert site.state() == before | {TOPIC: before[TOPIC]._replace(committed=0)}


@pytest.mark.parametrize("site", [{"RETENTION_CHECK_MS": 200}], indirect=True)
def test_each_remedy_for_a_full_disk_takes_the_records_of_one_topic(site):
    before, clients = site.state(), site.clients()

    (deleted,) = clients.admin.delete_records([TopicPartition(TOPIC, 0, 1)]).values()
    deleted.result()
    assert site.state() == before | {TOPIC: before[TOPIC]._replace(records=before[TOPIC].records[1:])}

    alter(clients, TOPIC, {"retention.ms": "1"})
    wait_until(lambda: clients.read(TOPIC) == [[]], "a pass of retention")

    site.administer(deletion())
    assert site.state() == {NEIGHBOUR: before[NEIGHBOUR]}


def test_a_migration_starts_over_and_rolls_back_with_one_topic(site, tmp_path, authority):
    """`site` has the place of Kafka, on which tests/clients/test_documents.py runs the same lines."""
    before = site.state()
    copy = next(one for one in commands_under("docs/MIGRATING.md", "From Apache Kafka") if one.endswith(":9094"))
    delete, *copy_back, _ = commands_under("docs/MIGRATING.md", "Rollback")

    with Production("embedded", tmp_path / "target", authority, RETENTION_MS="1d") as target:
        site.words |= {"127.0.0.1:9092": site.broker.bootstrap, "127.0.0.1:9094": target.broker.bootstrap}
        assert site.paste(f"{copy} {BOTH_FILES}") == 0

        target.clients().write(TOPIC, [{"value": "from a trial"}])
        target.administer(deletion())
        assert target.state() == {NEIGHBOUR: before[NEIGHBOUR]}
        assert site.paste(f"{copy} {BOTH_FILES}") == 0
        assert target.state() == before

        # Only the applications of one topic move, so the other topic must survive on the source.
        target.write([b"juice"], committed=2)
        moved = target.state()

        site.words["orders"] = TOPIC
        steps = [f"{delete} {CLIENT_OPTION}", *(f"{command} {BOTH_FILES}" for command in copy_back)]
        assert site.paste(" &&\n".join(steps)) == 0
        assert site.state() == before | {TOPIC: moved[TOPIC]}
