"""Records take more space on the target than on the source. The target's retention must still keep them."""

import pytest

from tests.operations.migration.sample_topics import YEAR_MS, alter, fill, noise, numbered, trim, write, write_logs
from tests.operations.migration.target_disk import MIB, await_retention, storage_of, stored_bytes
from tests.support.gated import one_in
from tests.support.migration import PATIENCE_S, lines_with

pytestmark = pytest.mark.build("asan")


def limit_of(side):
    return int(side.config("logs")["retention.bytes"])


def fill_logs(side, count, config=None):
    """Returns the topic's limit, within which the records are on the source."""
    limit_bytes = 20 * count
    side.create("logs", 1, {"retention.bytes": str(limit_bytes), "segment.bytes": str(MIB)} | (config or {}))
    write_logs(side, "logs", count)
    return limit_bytes


# ---- the limit is raised ----


@pytest.mark.parametrize(
    ("kind", "count", "settings"),
    [
        *(pytest.param(kind, 180_000, {}, marks=pytest.mark.release) for kind in ("embedded", "0.11", "0.12")),
        pytest.param("cluster", 180_000, {"gateways": 3}, marks=pytest.mark.release),
        # Apache's server keeps 64 MiB of a partition whatever the limit is.
        pytest.param("apache", 600_000, {"server_settings": {"cleaner": "1 s"}}, marks=pytest.mark.apache),
    ],
)
def test_the_targets_retention_deletes_nothing_that_the_source_has(move_to, kind, count, settings, tmp_path):
    move, target = move_to(kind, **settings)
    limit_bytes = fill_logs(move.source, count)

    # With gzip, the embedded log would exceed the limit by less than the segment that retention could delete.
    (tmp_path / "to.properties").write_text("compression.type=none\n")
    output = move.run(f"--to-config={tmp_path}/to.properties") if kind == "embedded" else move.run()
    await_retention(target)
    assert "Equal" in move.run("--verify", f"--timeout={PATIENCE_S}")
    assert move.assert_equal() == (count, 0) and stored_bytes(target) > limit_bytes + MIB
    assert lines_with(output, "note: ", "logs", "retention.bytes"), output


@pytest.mark.parametrize("kind", ["embedded", pytest.param("0.11", marks=pytest.mark.release)])
def test_the_limit_is_raised_before_the_records_arrive(move_to, relay_to, kind):
    move, target = move_to(kind)
    limit_bytes, seen = fill_logs(move.source, 60_000), []
    relay_to(move, "target").on("Produce", lambda _: seen.append((stored_bytes(target), limit_of(move.target))))

    output = move.run()
    assert seen and all(limit == -1 or size <= limit for size, limit in seen), seen
    assert limit_bytes < stored_bytes(target) <= limit_of(move.target)
    assert lines_with(output, "note: ", "logs", "retention.bytes"), output


@pytest.mark.parametrize("kind", one_in("upgrades", "0.12", ["embedded", "0.12"]))
def test_the_limit_grows_with_later_runs_and_outlasts_other_changes(move_to, kind):
    move, target = move_to(kind)
    move.source.create("logs", 3, {"retention.bytes": str(3 * MIB)})
    for _ in range(6):
        write_logs(move.source, "logs", 25_000)
        move.run()
        assert stored_bytes(target) <= limit_of(move.target)

    for change in {"retention.ms": str(YEAR_MS)}, {"retention.bytes": str(3 * MIB + 1)}:
        alter(move.source, "logs", change)
        move.run()
        assert 3 * MIB + 1 < stored_bytes(target) <= limit_of(move.target)


@pytest.mark.release("upgrades")
def test_a_limit_that_the_source_gets_after_the_copy_is_raised_too(move_to):
    move, target = move_to("embedded")
    limit_bytes = fill_logs(move.source, 60_000, {"retention.bytes": "-1"})
    move.run()
    assert limit_of(move.target) == -1

    alter(move.source, "logs", {"retention.bytes": str(limit_bytes)})
    move.run()
    assert limit_bytes < stored_bytes(target) <= limit_of(move.target)


@pytest.mark.release("upgrades")
@pytest.mark.parametrize("is_killed", [False, True], ids=["ended", "killed"])
def test_settings_that_were_put_aside_come_back_with_the_raised_limit(move_to, is_killed):
    move, target = move_to("embedded")
    fill_logs(move.source, 60_000, {"message.timestamp.type": "LogAppendTime"})
    if is_killed:
        with move.following() as process:
            process.kill()

    move.run()
    assert move.target.config("logs")["message.timestamp.type"] == "LogAppendTime"
    assert stored_bytes(target) <= limit_of(move.target)


@pytest.mark.parametrize("mode", one_in("upgrades", "--verify", ["--verify", "--verify-new"]))
def test_a_check_fails_while_the_next_pass_of_retention_would_delete_records(whole, mode):
    limit_bytes = fill_logs(whole.source, 180_000)
    whole.run()
    whole.run(mode)

    alter(whole.target, "logs", {"retention.bytes": str(limit_bytes)})
    assert lines_with(whole.run(mode, code=1), "error: topic logs")


@pytest.mark.parametrize(
    ("kind", "record_bytes", "settings"),
    [
        pytest.param("0.11", 10_000, {}, marks=pytest.mark.release),
        pytest.param("apache", 100_000, {"server_settings": {"cleaner": "1 s"}}, marks=pytest.mark.apache),
    ],
)
def test_the_limit_in_iggy_covers_older_records_in_the_same_segment(move_to, kind, record_bytes, settings):
    """A segment of the target holds about 1,000 records, and the source keeps those from 890 on."""
    move, target = move_to(kind, **settings)
    fill(move.source, "logs", noise(900, record_bytes), config={"retention.bytes": str(1000 * record_bytes)})
    move.run()
    trim(move.source, "logs", 0, 890)
    write(move.source, "logs", noise(1200, record_bytes))

    move.run()
    await_retention(target)
    assert "Equal" in move.run("--verify") and limit_of(move.target) > 2100 * record_bytes
    assert move.target.read("logs")[0][0][0] <= 890


@pytest.mark.release("upgrades")
def test_a_check_fails_until_a_retention_that_the_source_has_raised_is_copied(whole):
    fill(whole.source, "logs", numbered(10), config={"retention.ms": "99999999"})
    whole.run()
    alter(whole.source, "logs", {"retention.ms": str(YEAR_MS)})
    assert lines_with(whole.run("--verify", code=1), "error: topic logs", "retention.ms")

    whole.run()
    assert "Equal" in whole.run("--verify")


# ---- the operator's settings ----


@pytest.mark.parametrize("kind", ["embedded", pytest.param("0.12", marks=pytest.mark.release)])
def test_a_larger_retention_on_the_target_stays_and_an_overwritten_setting_is_named(move_to, kind):
    move, _ = move_to(kind)
    theirs = {"retention.bytes": "2000000000", "retention.ms": "99999999"}
    larger = {"retention.bytes": "9000000000", "retention.ms": str(YEAR_MS)}
    ours = {"larger": larger, "endless": dict.fromkeys(theirs, "-1"), "shorter": {"retention.ms": "88888888"}}
    for topic, config in ours.items():
        fill(move.source, topic, numbered(10), config=theirs)
        move.target.create(topic, 1, config)

    output = move.run()
    for topic, config in (ours | {"shorter": theirs}).items():
        assert config.items() <= move.target.config(topic).items(), topic
    assert lines_with(output, "note: ", "shorter", "retention.ms", "88888888"), output


@pytest.mark.release("upgrades")
def test_a_retention_that_the_import_has_set_follows_the_source_downwards(whole):
    fill(whole.source, "logs", numbered(10), config={"retention.bytes": "900000000", "retention.ms": "-1"})
    whole.run()

    smaller = {"retention.bytes": "800000000", "retention.ms": str(YEAR_MS)}
    alter(whole.source, "logs", smaller)
    whole.run()
    assert smaller.items() <= whole.target.config("logs").items()


@pytest.mark.release("upgrades")
def test_a_shorter_retention_that_the_operator_sets_after_the_copy_is_listed_as_accepted(whole):
    fill(whole.source, "logs", numbered(10))
    whole.run()
    alter(whole.target, "logs", {"retention.ms": "99999999"})

    whole.run()
    output = whole.run("--verify")
    assert lines_with(output, "accepted: topic logs", "retention.ms=99999999") and "Equal" not in output, output


# ---- the dry run ----


@pytest.mark.parametrize("kind", ["0.11", pytest.param("embedded", marks=pytest.mark.release)])
def test_a_dry_run_names_each_topic_that_outgrows_its_limit(move_to, kind):
    move, _ = move_to(kind)
    fill_logs(move.source, 40_000)
    fill(move.source, "roomy", numbered(10), config={"retention.bytes": "2000000"})

    output = move.run("--dry-run")
    assert lines_with(output, "logs", "retention.bytes") and not lines_with(output, "roomy", "retention.bytes"), output
    assert not move.target.topics()


CONTENTS = {
    "json": lambda side: write_logs(side, "logs", 100_000),
    "noise": lambda side: write(side, "logs", noise(10_000)),
    "tiny": lambda side: write(side, "logs", numbered(100_000)),
    "headers": lambda side: write(side, "logs", [{"headers": [("trace", one["value"])]} for one in noise(30_000, 200)]),
}


@pytest.mark.parametrize("content", CONTENTS)
@pytest.mark.parametrize(
    "kind", [pytest.param("embedded", marks=pytest.mark.release), pytest.param("apache", marks=pytest.mark.apache)]
)
def test_a_dry_run_gives_the_space_that_the_target_needs(move_to, kind, content):
    """The estimate leaves compression out, so for the embedded log it is close only with random bytes."""
    move, target = move_to(kind)
    move.source.create("logs")
    CONTENTS[content](move.source)
    estimate_bytes = move.report("--dry-run").row("topic", "logs")["target_bytes"]

    move.run()
    storage_of(target).stop()  # writes what is still in memory
    print(f"estimated {estimate_bytes} bytes, stored {stored_bytes(target)}")
    assert estimate_bytes >= 0.95 * stored_bytes(target)
    if kind == "apache" or content in ("noise", "headers"):
        assert estimate_bytes <= 1.2 * stored_bytes(target)
