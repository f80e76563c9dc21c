"""Which topics and groups an import takes, and how it names those that it leaves out."""

import pytest

from tests.operations.migration.sample_topics import fill, numbered, write
from tests.support.migration import lines_with

pytestmark = pytest.mark.build("asan")

OF_PLATFORMS = {
    "__amazon_msk_canary",
    "__CruiseControlMetrics",
    "__KafkaCruiseControlPartitionMetricSamples",
    "_confluent-metrics",
    "_confluent-telemetry-metrics",
    "__strimzi_store_topic",
    "strimzi.cruisecontrol.metrics",
    "_redpanda.audit_log",
}
OF_APPLICATIONS = {"orders", "_schemas", "_confluent-ksql-default__command_topic", "__amazon_msk_connect_offsets_a"}


def test_topics_of_platforms_are_named_and_left_out(whole):
    for topic in OF_PLATFORMS | OF_APPLICATIONS:
        fill(whole.source, topic, numbered(2))
    whole.source.commit("canary", ("__amazon_msk_canary", 0, 1))

    output = whole.run()
    assert whole.target.topics().keys() == OF_APPLICATIONS
    assert all(lines_with(output, "note: ", topic) for topic in OF_PLATFORMS), output

    for topic in OF_PLATFORMS:
        write(whole.source, topic, numbered(1))
    report = whole.report("--verify")
    assert report["verdict"] == "equal" and report.names("excluded") >= OF_PLATFORMS


@pytest.mark.release("upgrades")
def test_a_topic_of_a_platform_is_copied_on_request(whole):
    fill(whole.source, "__amazon_msk_canary", numbered(2))
    whole.run("--topics=__amazon.*")
    assert whole.assert_equal() == (2, 0)


def test_excluded_names_match_as_a_whole_and_are_listed(whole):
    for topic in ("logs", "logs-kept", "tmp-1"):
        fill(whole.source, topic, numbered(3))
    for group in ("trial", "trial-kept"):
        whole.source.commit(group, ("logs", 0, 1), ("logs-kept", 0, 2))
    options = ["--exclude-topics=logs|tmp-.*", "--groups=trial.*", "--exclude-groups=trial"]

    assert whole.report(*options).names("excluded") == {"logs", "tmp-1", "trial"}
    assert (list(whole.target.topics()), whole.target.groups()) == (["logs-kept"], ["trial-kept"])
    assert whole.target.positions("trial-kept") == {("logs-kept", 0): 2}

    summary = whole.report("--verify", *options)["summary"]
    assert summary == "Equal: the records of 1 topic, and the positions of 1 group. Excluded: 2 topics, 1 group."


@pytest.mark.release("upgrades")
def test_an_exclusion_holds_only_for_its_command(whole):
    for topic in ("orders", "logs"):
        fill(whole.source, topic, numbered(3))
    whole.source.commit("shop", ("orders", 0, 1), ("logs", 0, 2))
    whole.run("--exclude-topics=logs", "--exclude-groups=shop")

    assert whole.report("--verify", code=1).names("behind") == {"logs", "shop"}
    whole.run()
    assert whole.assert_equal() == (6, 2)


@pytest.mark.release("upgrades")
def test_a_stopped_topic_can_be_excluded_as_advised(whole):
    for topic in ("orders", "tried"):
        fill(whole.source, topic, numbered(3))
    whole.source.commit("shop", ("orders", 0, 1), ("tried", 0, 2))
    whole.run()
    write(whole.target, "tried", [{"value": "foreign"}])

    assert "--exclude-topics" in whole.run(code=1)
    whole.run("--exclude-topics=tried")
    assert whole.report("--verify", "--exclude-topics=tried")["verdict"] == "equal"


def test_a_pattern_that_matches_none_of_the_groups_is_an_error(whole):
    fill(whole.source, "orders", numbered(10))
    for group in ("shop", "billing"):
        whole.source.commit(group, ("orders", 0, 4))

    for mode in ["--dry-run"], [], ["--verify"]:
        output = whole.run("--groups=shop,billing", *mode, code=1)
        assert lines_with(output, "error: ", "--groups") and "Equal" not in output, output


@pytest.mark.release("upgrades")
def test_a_pattern_needs_no_match_if_no_group_reads_the_selected_topics(whole):
    for topic in ("orders", "logs"):
        fill(whole.source, topic, numbered(3))
    whole.source.commit("alerts", ("logs", 0, 1))

    whole.run("--topics=orders", "--groups=shop")
    assert whole.report("--verify", "--topics=orders", "--groups=shop")["verdict"] == "equal"


@pytest.mark.release("upgrades")
def test_the_empty_pattern_selects_no_group_without_an_error(whole):
    fill(whole.source, "orders", numbered(3))
    whole.source.commit("shop", ("orders", 0, 1))
    whole.run("--groups=^$")
    assert not whole.target.groups()


@pytest.mark.release("upgrades")
def test_repeated_exclusions_add_up(whole):
    for name in ("ab", "a", "b"):
        fill(whole.source, name, numbered(3))
        whole.source.commit(name, ("ab", 0, 1))

    whole.run("--exclude-topics=a", "--exclude-topics=b", "--exclude-groups=a", "--exclude-groups=b")
    assert list(whole.target.topics()) == whole.target.groups() == ["ab"]


def test_repeated_selections_add_up_also_with_lists(whole):
    for name in ("a", "b", "c", "d"):
        fill(whole.source, name, numbered(1))
        whole.source.commit(name, ("a", 0, 1))

    selection = ["--topics=a, b", "--topics=c", "--groups=a", "--groups=b"]
    whole.run(*selection)
    assert (sorted(whole.target.topics()), whole.target.groups()) == (["a", "b", "c"], ["a", "b"])

    write(whole.source, "a", numbered(1))
    assert whole.report("--verify", *selection, code=1)["verdict"] == "behind"


def test_the_forms_of_the_command_topics_work_and_a_group_keeps_its_comma(whole):
    for name in ("a", "b1", "bd"):
        fill(whole.source, name, numbered(3))
    for group in ("x, 1", "x", "1"):
        whole.source.commit(group, ("a", 0, 1))

    selection = [r"--topics=a, b\d", r"--groups=x, \d", "--exclude-topics=a,[c]", "--accept-gaps=c{1,2}[,]"]
    output = whole.run(f"--from=PLAINTEXT://{whole.source.bootstrap}", *selection)

    assert (sorted(whole.target.topics()), whole.target.groups()) == (["a", "b1"], ["x, 1"])
    assert "--exclude-topics: a comma" in output and output.count("a comma") == 1
