"""The source compacts. Each replica does so on its own: an earlier copy of the folder plays a new leader."""

import shutil

import pytest

from tests.operations.migration.sample_topics import EAGER_COMPACTION, YEAR_MS, alter, fill, keys_of, seal, write
from tests.support.deployment import deployment
from tests.support.migration import PATIENCE_S, Move, Side
from tests.support.wait import wait_until

pytestmark = [pytest.mark.build("asan"), pytest.mark.release("upgrades")]


@pytest.fixture
def table(embedded, tmp_path):
    with deployment("embedded", AUTO_CREATE_TOPICS="false") as server:
        move = Move(Side(server.bootstrap), embedded, tmp_path)
        config = EAGER_COMPACTION | {"min.compaction.lag.ms": str(YEAR_MS), "delete.retention.ms": "0"}
        records = [{"key": key, "value": "old"} for key in ("kept", "replaced", "gone")]
        fill(move.source, move.name("table"), records, config=config)
        yield move, server, move.name("table")


def compact(move, server, topic):
    write(move.source, topic, [{"key": "replaced", "value": "new"}, {"key": "gone"}])
    for key in "next", "last":
        seal(move.source, topic, key)
    assert server.stop() == 0
    shutil.copytree(server.data, server.data + ".replica")
    server.start()

    move.source = Side(server.bootstrap)
    alter(move.source, topic, {"min.compaction.lag.ms": "0"})
    wait_until(lambda: len(keys_of(move.source, topic)) == 4, "the removal of the tombstone", PATIENCE_S)


def change_leader(server):
    assert server.stop() == 0
    shutil.rmtree(server.data)
    shutil.move(server.data + ".replica", server.data)
    server.start()


def test_records_that_only_the_new_leader_has_not_compacted_are_no_difference(table):
    move, server, _ = table
    compact(*table)
    move.run()

    change_leader(server)
    move.run()
    assert "Equal" in move.run("--verify")


def test_a_lost_tombstone_stays_a_difference_at_the_new_leader_until_it_is_accepted(table):
    move, server, topic = table
    move.run()
    compact(*table)
    assert "removed a tombstone" in move.run(code=1)

    change_leader(server)
    for options in [], ["--verify"], ["--verify-new"]:
        output = move.run(*options, code=1)
        assert "offset 2 of the target" in output and "removed a tombstone" in output and "--accept-gaps" in output

    move.run(f"--accept-gaps={topic}")
    output = move.run("--verify")
    assert "the target keeps deleted keys" in output and "Equal" not in output


def test_a_group_whose_next_record_was_compacted_away_has_lost_nothing_to_expiry(table):
    move, _, topic = table
    alter(move.source, topic, {"cleanup.policy": "compact,delete", "retention.ms": str(YEAR_MS)})
    write(move.source, topic, [{"key": "kept", "value": "new"}])
    move.source.commit(move.name("group"), (topic, 0, 0))
    for key in "next", "last":
        seal(move.source, topic, key)
    move.run()

    alter(move.source, topic, {"min.compaction.lag.ms": "0"})
    wait_until(lambda: move.source.read(topic)[0][0][0] > 0, "the compaction", PATIENCE_S)
    assert "Equal" in move.run("--verify")


def test_a_lost_tombstone_that_only_a_comparison_has_found_can_be_accepted(table):
    move, _, topic = table
    move.run()
    compact(*table)
    alter(move.source, topic, {"delete.retention.ms": str(YEAR_MS)})
    move.run()
    assert "--accept-gaps" in move.run("--verify", code=1)

    move.run(f"--accept-gaps={topic}")
    assert "the target keeps deleted keys within the source's offsets 0 to" in move.run("--verify")
