"""The table of a run, with the last line, the lag and the exit code that follow from it."""

import re

import pytest
from confluent_kafka.admin import NewPartitions

from tests.operations.migration.sample_topics import fill, numbered, trim, write
from tests.support.migration import lines_with

pytestmark = pytest.mark.build("asan")


@pytest.fixture
def copied(whole):
    fill(whole.source, "orders", numbered(20, 2), 2, {"retention.bytes": str(10**10)})
    whole.source.commit("shop", ("orders", 0, 4))
    whole.run()
    return whole


def figures(report):
    return tuple(report[key] for key in ("verdict", "lag", "records_copied", "records_compared"))


def test_json_has_a_row_for_each_topic_partition_and_group(whole):
    group = 'grüße "1" \\ \t\n'
    fill(whole.source, "orders", numbered(20, 2), 2)
    whole.source.commit(group, ("orders", 0, 4))
    assert figures(whole.report("--dry-run")) == ("previewed", 20, 0, 0)

    copy, check = whole.report(), whole.report("--verify")
    assert (figures(copy), figures(check)) == (("copied", 0, 20, 0), ("equal", 0, 0, 20))
    assert re.fullmatch(r"Copied 20 records and set 1 position in \d+\.\d s\.", copy["summary"])
    assert check["summary"] == "Equal: the records of 1 topic, and the positions of 1 group."

    for place in ("topic", "orders"), ("partition", "orders", 0), ("partition", "orders", 1), ("group", group):
        assert copy.row(*place)["state"] == check.row(*place)["state"] == "copied"


@pytest.mark.release("upgrades")
def test_the_lag_is_the_sum_of_behind_and_stopped_partitions(copied):
    write(copied.source, "orders", numbered(7, 2))
    copied.source.commit("shop", ("orders", 0, 5))
    report = copied.report("--verify", code=1)
    assert (report["verdict"], report["lag"], report.names("behind")) == ("behind", 7, {"orders", "shop"})
    assert [report.row("partition", "orders", number)["lag"] for number in (0, 1)] == [4, 3]
    assert copied.run("--verify", code=1).splitlines()[-1] == report["summary"]

    write(copied.target, "orders", numbered(1, partition=1))
    report = copied.report(code=1)
    assert figures(report)[:3] == ("stopped", 3, 4) and "Stopped: 1 partition" in report["summary"]
    assert [report.row("partition", "orders", number)["state"] for number in (0, 1)] == ["copied", "stopped"]
    assert "the target ends at offset 11" in report.row("partition", "orders", 1)["reason"]


@pytest.mark.release("upgrades")
@pytest.mark.parametrize(("mode", "code"), [([], 0), (["--verify"], 1), (["--verify-new"], 1)], ids=["copy", "all", "new"])
def test_records_that_arrive_during_a_run_count_as_behind(copied, relay_to, mode, code):
    if not mode:
        write(copied.source, "orders", numbered(1))
    relay_to(copied, "source").on("Fetch", lambda _: write(copied.source, "orders", numbered(1)))

    report = copied.report(*mode, code=code)
    assert report["lag"] > 0 and report.row("partition", "orders", 0)["state"] == "behind"


@pytest.mark.release("upgrades")
@pytest.mark.parametrize(("mode", "words"), [([], "Not finished: "), (["--verify"], "Not verified: ")], ids=["copy", "verify"])
def test_a_side_that_is_away_makes_the_verdict_unknown(copied, relay_to, mode, words):
    relay_to(copied, "target").cut(silent=False)
    report = copied.report("--timeout=1", *mode, code=1)
    assert report["verdict"] == "unknown" and report["summary"].startswith(words)


# ---- what only the target has ----


def commit_in_an_unread_partition(target):
    target.commit("shop", ("orders", 1, 10))
    return "group shop"


def write_to_a_further_partition(target):
    target.admin.create_partitions([NewPartitions("orders", 3)])["orders"].result()
    write(target, "orders", numbered(1, partition=2))
    return "topic orders"


def empty_a_partition(target):
    trim(target, "orders", 1, 10)
    return "topic orders, partition 1"


@pytest.mark.parametrize("mode", ["--verify", pytest.param("--verify-new", marks=pytest.mark.release)])
@pytest.mark.parametrize("change", [commit_in_an_unread_partition, write_to_a_further_partition, empty_a_partition])
def test_a_change_on_the_target_is_a_difference(copied, change, mode):
    if mode == "--verify-new":
        copied.run(mode)
    subject = change(copied.target)

    output = copied.run(mode, code=1)
    assert lines_with(output, f"error: {subject}"), output
    assert output.splitlines()[-1].startswith("Not equal: 1 difference."), output


@pytest.mark.release("upgrades")
def test_a_group_that_only_the_target_has_is_listed_as_accepted(copied):
    copied.target.commit("trial", ("orders", 0, 10))

    output = copied.run("--verify")
    assert lines_with(output, "accepted: ", "trial") and "Equal" not in output, output
    assert copied.report("--verify", "--exclude-groups=trial")["verdict"] == "equal"
