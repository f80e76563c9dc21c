"""topics --describe --offsets."""

import contextlib
import re
import struct
import types

import pytest
from confluent_kafka import TopicPartition

from tests.bridge.kinds import APACHE
from tests.bridge.test_replica_health import REAL, node_down, serving, victim, wait_for_gauges
from tests.operations.commands.command import as_user, run
from tests.operations.migration.secured import secured_server
from tests.support.metrics import metrics
from tests.support.migration import Side
from tests.support.relay import Relay, port_of

pytestmark = pytest.mark.build("asan")

EMPTY = "none none 0"
LIST_OFFSETS = struct.pack(">h", 2)


def offsets(side, *options, code=0):
    """{topic: ["FIRST LAST END" of each partition]}"""
    output, found = run(side, "topics", "--describe", "--offsets", *options, code=code)[0], {}
    for name, *three in re.findall(r"^\tTopic: (\S+)\t.*\tFirstOffset: (\w+)\tLastOffset: (\w+)\tEndOffset: (\w+)$", output, re.MULTILINE):
        found.setdefault(name, []).append(" ".join(three))
    return found


@pytest.mark.parametrize("kind", ["embedded", "0.12", APACHE[0]])
def test_each_partition_shows_its_first_last_and_end_offset(deploy, kind):
    side = Side(deploy(kind).bootstrap)
    side.create("a", 3)
    side.create("b")
    side.write("a", [{"value": b"tea", "partition": partition} for partition in (1, 2, 2, 2)])
    assert offsets(side) == {"a": [EMPTY, "0 0 1", "0 2 3"], "b": [EMPTY]}

    usual, longer = (run(side, "topics", "--describe", *option)[0] for option in ([], ["--offsets"]))
    assert re.sub(r"\tFirstOffset.*", "", longer) == usual


def test_deleted_records_are_not_shown(deploy):
    side = Side(deploy("embedded").bootstrap)
    side.create("a", 2)
    side.write("a", [{"value": b"tea", "partition": partition} for partition in (0, 1) * 5])
    for answer in side.admin.delete_records([TopicPartition("a", 0, 3), TopicPartition("a", 1, 5)]).values():
        answer.result()
    assert offsets(side) == {"a": ["3 4 5", "none none 5"]}


@pytest.mark.parametrize("kind", ["embedded", pytest.param("0.12", marks=pytest.mark.release)])
def test_many_partitions_take_two_requests(deploy, kind):
    site = deploy(kind, HTTP_ADDR="127.0.0.1:0")
    side = Side(site.bootstrap)
    for name in "abcd":
        side.create(name, 500)

    assert offsets(side) == dict.fromkeys("abcd", [EMPTY] * 500)
    assert sum(count for labels, count in metrics(site.brokers[0])["requests_total"].items() if ("api", "list_offsets") in labels) == 2


def test_a_missing_permission_is_named(tmp_path):
    """The user may not read the settings. At last it loses Describe between the list of topics and the offsets."""

    def frames(source):
        with source.makefile("rb") as stream:
            while head := stream.read(4):
                yield head + stream.read(int.from_bytes(head))

    def replies(source):
        direct, relayed = (b"127.0.0.1" + struct.pack(">i", port_of(one)) for one in (side.bootstrap, relay.address))
        return (frame.replace(direct, relayed) for frame in frames(source))

    def requests(source):
        for frame in frames(source):
            if frame[4:6] == LIST_OFFSETS:
                side.set_acls("allow app describe topic other")
            yield frame

    with secured_server() as side, contextlib.closing(Relay([side.bootstrap], replies, requests)) as relay:
        side.create("a")
        side.create("hidden")
        side.set_acls("allow app describe topic a")
        user = as_user(tmp_path, "app")

        assert offsets(side, user, code=1) == {"a": [EMPTY]}
        assert "permission Describe" in run(side, "topics", "--describe", "--topic=hidden", user, code=1)[0]
        assert offsets(types.SimpleNamespace(bootstrap=relay.address), user, code=1) == {"a": ["denied denied denied"]}


@pytest.mark.parametrize("kind", ["cluster", REAL])
def test_an_offline_partition_is_shown_beside_those_of_several_leaders(kind):
    with serving(kind, 2) as (site, _):
        node, singles, pairs = victim(site)
        with node_down(site, node):
            wait_for_gauges(site, singles + pairs + 3, singles + pairs)
            shown = offsets(site, "--topic=one", code=1)
    assert sorted(shown["one"]) == [EMPTY] * (3 - singles) + ["offline offline offline"] * singles
