"""The import only reads its source, needs no new codec of consumers, and repeats no note."""

import contextlib
import signal

import pytest

from tests.operations.migration.secured import WholeMove, filled, secured_kafka, secured_server
from tests.operations.migration.test_acls import current_library
from tests.operations.migration.test_visibility import READS
from tests.support.kafka_relay import KafkaRelay
from tests.support.kwire import Conn, batches, fetch, perr
from tests.support.migration import lines_with

# Fetch, ListOffsets, Metadata, OffsetFetch, FindCoordinator, DescribeGroups, ListGroups, SaslHandshake, ApiVersions,
# OffsetForLeaderEpoch, DescribeAcls, DescribeConfigs, SaslAuthenticate, DescribeUserScramCredentials, DescribeCluster
# and ConsumerGroupDescribe.
READING_APIS = {1, 2, 3, 9, 10, 15, 16, 17, 18, 23, 29, 32, 36, 50, 60, 69}
MODES = [["--dry-run"], ["--dry-run", "--acls"], [], ["--acls"], ["--verify"], ["--verify", "--acls"], ["--verify-new"]]


class Recorder(KafkaRelay):
    def __init__(self, broker):
        self.keys = set()
        super().__init__(broker)

    def _changed(self, request, frame):
        self.keys.add(request.key)
        return super()._changed(request, frame)


@pytest.mark.parametrize("kind", ["embedded", pytest.param("kafka", marks=pytest.mark.release)])
def test_every_mode_sends_the_source_only_requests_that_read(kind, tmp_path):
    source_of = secured_server() if kind == "embedded" else secured_kafka(allows_everyone=True)
    with source_of as source, secured_server() as target, contextlib.closing(Recorder(filled(source).bootstrap)) as relay:
        move = WholeMove(source, target, tmp_path)
        if kind == "embedded":
            source.set_acls(*READS)

        for user, how in (("iggy", {}), ("mover", {}), ("mover", {"env": current_library()})):
            for mode in MODES:
                output = move.run(*move.user("from", user), f"--from={relay.address}", *mode, code=None, **how)
                assert "shows no topic" not in output

        with move.following(f"--from={relay.address}") as process:
            process.send_signal(signal.SIGINT)
            assert process.wait() == 0
        assert target.read("orders") == source.read("orders")
    assert {1, 9, 29} <= relay.keys <= READING_APIS


@pytest.mark.parametrize(("kind", "chosen", "codec"), [("embedded", None, 1), ("embedded", "zstd", 4), ("0.11", None, 0)])
def test_batches_have_gzip_unless_the_target_unpacks_them_or_the_file_chooses(kind, chosen, codec, move_to, tmp_path):
    move, target = move_to(kind)
    move.source.create("orders")
    move.source.write("orders", [{"value": "an order, " * 20}] * 100, **{"compression.type": "lz4"})

    (tmp_path / "to.properties").write_text(f"compression.type={chosen}\n" if chosen else "")
    move.run(f"--to-config={tmp_path}/to.properties")
    with Conn(target.bootstrap) as conn:
        assert {one["attr"] & 7 for one in batches(perr(fetch(conn, [("orders", 0, 0)]))["rec"])} == {codec}


def test_a_note_of_many_topics_is_printed_once_with_their_number(whole, deploy):
    whole.source = type(whole.source)(deploy("embedded", ACCEPT_ANY_REPLICATION="true").bootstrap)
    for number in range(12):
        whole.source.create(f"topic-{number:02}", config={"min.insync.replicas": "2"})

    (line,) = lines_with(whole.run("--dry-run"), "min.insync.replicas")
    assert line.startswith("note: each of 12 topics (topic-00, topic-01, ") and "topic-09 and 2 more): min.insync.replicas=2 does not" in line
