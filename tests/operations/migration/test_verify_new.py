"""--verify-new compares each record once, and still notices what has happened to the compared ones."""

import pytest

from tests.operations.migration import sample_topics as samples
from tests.operations.migration.sample_topics import fill, keys_of, numbered, seal, trim, write
from tests.support.gated import one_in
from tests.support.migration import PATIENCE_S, lines_with
from tests.support.wait import wait_until

pytestmark = pytest.mark.build("asan")

FOR_EVER = {"retention.ms": "-1"}
OVERLAP = 1  # a check begins at the last compared record of each partition, to notice a recreated topic
RECORDS = numbered(100, timestamp=1000)


def compared(move, mode="--verify-new"):
    report = move.report(mode)
    assert report["verdict"] == "equal", report
    return report["records_compared"]


def recreate(side, records):
    side.delete("orders")
    fill(side, "orders", records, config=FOR_EVER)


def with_another_value(offset):
    return [one | {"value": "other"} if number == offset else one for number, one in enumerate(RECORDS)]


@pytest.fixture
def copied(whole):
    fill(whole.source, "orders", RECORDS, config=FOR_EVER)
    whole.run()
    return whole


@pytest.fixture
def checked(copied):
    assert compared(copied) == 100
    return copied


@pytest.mark.parametrize("kind", ["embedded", pytest.param("0.11", marks=pytest.mark.release)])
def test_a_check_beside_the_applications_leaves_only_new_records_for_the_last_one(move_to, kind):
    move, _ = move_to(kind)
    fill(move.source, "orders", numbered(110, 2), 2)
    trim(move.source, "orders", 0, 10)
    move.run()
    write(move.source, "orders", numbered(7))

    early = move.report("--verify-new", code=1)
    assert (early["verdict"], early["records_compared"]) == ("behind", 100) and "Not equal" in early["summary"]

    move.run()
    assert compared(move) == 7 + 2 * OVERLAP


@pytest.mark.release("upgrades")
def test_plain_verify_neither_uses_nor_records_what_was_compared(copied):
    modes = ["--verify", "--verify-new", "--verify", "--verify-new"]
    assert [compared(copied, mode) for mode in modes] == [100, 100, 100, OVERLAP]

    recreate(copied.target, with_another_value(50))
    assert "offset 50 of the target" in copied.run("--verify", code=1)


@pytest.mark.release("upgrades")
def test_compared_records_are_not_fetched_again(whole, relay_to):
    fill(whole.source, "orders", samples.noise(2000, 10_000))
    whole.run()
    assert compared(whole) == 2000
    write(whole.source, "orders", numbered(5))
    whole.run()

    sizes = []
    for side in ("source", "target"):
        relay = relay_to(whole, side)
        relay.on("Fetch", lambda fetched: sizes.extend(len(p["rec"] or b"") for t in fetched["topics"] for p in t["parts"]))
    assert compared(whole) == 5 + OVERLAP
    assert 0 < sum(sizes) < 10_000_000  # both sides together have 40 MB, in batches of up to 1 MB


@pytest.mark.release("upgrades")
def test_a_difference_is_found_again_by_the_next_check(copied):
    recreate(copied.target, with_another_value(50))
    for _ in range(2):
        assert lines_with(copied.run("--verify-new", code=1), "offset 50 of the target", "another value")


@pytest.mark.release("upgrades")
def test_a_target_that_was_trimmed_after_the_check_is_noticed(checked):
    trim(checked.target, "orders", 0, 1)
    for _ in range(2):
        assert checked.report("--verify-new", code=1).names("stopped") == {"orders"}

    trim(checked.source, "orders", 0, 1)
    assert compared(checked) == OVERLAP


@pytest.mark.parametrize("side", ["source", "target"])
@pytest.mark.parametrize("count", one_in("upgrades", 100, [0, 50, 100, 150]))
def test_a_topic_that_was_recreated_after_the_check_is_noticed(checked, side, count):
    recreate(getattr(checked, side), numbered(count, value="other"))
    for _ in range(2):
        assert checked.report("--verify-new", code=1)["summary"].startswith("Not equal: ")


@pytest.mark.parametrize("kept_count", one_in("upgrades", 60, [0, 60]))
def test_records_that_were_copied_again_are_compared_again(checked, kept_count):
    recreate(checked.target, RECORDS[:kept_count])
    checked.run()
    assert compared(checked) >= 100 - kept_count


@pytest.mark.release("upgrades")
def test_a_tombstone_that_was_lost_after_the_check_is_noticed(whole):
    fill(whole.source, "table", numbered(3), config=samples.EAGER_COMPACTION | {"delete.retention.ms": "1"})
    whole.run()
    assert compared(whole) == 3

    def is_cleaned():
        seal(whole.source, "table", "filler")
        return b"k0" not in keys_of(whole.source, "table")

    write(whole.source, "table", [{"key": "k0"}])
    wait_until(is_cleaned, "the removal of the tombstone", PATIENCE_S)
    whole.run("--verify-new", code=1)
    assert "--exclude-topics" in whole.run(code=1)

    for _ in range(2):
        assert lines_with(whole.run("--verify-new", code=1), "error: ", "offset 0 of the target", "tombstone")
