"""--verify, --dry-run, --follow, --translate, and what the command prints."""

import contextlib
import os
import pty
import re
import signal
import subprocess

import pytest
from confluent_kafka.admin import AclBinding, NewTopic

from tests.operations.migration import sample_topics as samples
from tests.operations.migration.sample_topics import alter, fill, keys_of, numbered, own_config, seal, trim, write
from tests.support.deployment import deployment
from tests.support.migration import PATIENCE_S, Move, Side
from tests.support.server import ROOT_PASSWORD, ROOT_USER
from tests.support.wait import wait_until

pytestmark = pytest.mark.build("asan")


@pytest.fixture
def move_back(kafka, embedded, tmp_path):
    """For the target's retention, which our server applies only within a minute."""
    return Move(embedded, kafka, tmp_path)


def snapshot(move):
    """All that a mode which changes nothing could change: both sides, and the folder of the state file."""
    seen = []
    for side in (move.source, move.target):
        ends = samples.ends(side, move.prefix)
        groups = [name for name in side.groups() if name.startswith(move.prefix)]
        seen += [ends, {topic: own_config(side, topic) for topic, _ in ends}]
        seen.append({group: side.positions(group) for group in groups})

    folder = os.path.dirname(move.state)
    for name in sorted(os.listdir(folder)):
        with open(os.path.join(folder, name), "rb") as file:
            seen.append((name, file.read()))
    return seen


def look(move, option, code=0):
    """Runs a mode that must change nothing."""
    before = snapshot(move)
    output = move.run(option, code=code, cwd=os.path.dirname(move.state))
    assert snapshot(move) == before, f"{option} has changed something"
    return output


def errors_of(output):
    return sorted(line for line in output.splitlines() if line.startswith("error: "))


def rewrite(side, topic, records, partitions=1):
    """The topic anew, with these records."""
    config = own_config(side, topic)
    side.delete(topic)
    fill(side, topic, records, partitions, config)


# ---- --verify ----


def test_verify_fails_while_records_or_positions_are_behind(move):
    topic, group, late = move.name("orders"), move.name("group"), move.name("late")
    fill(move.source, topic, numbered(20, 2), 2, {"message.timestamp.type": "LogAppendTime"})
    trim(move.source, topic, 0, 3)
    move.source.commit(group, (topic, 0, 5))
    move.run()
    assert "Equal: the records of 1 topic, and the positions of 1 group." in look(move, "--verify")

    write(move.source, topic, numbered(1, partition=1))
    move.source.create(late)
    move.source.commit(group, (topic, 0, 9))
    move.source.commit(move.name("new"), (topic, 0, 4))
    output = look(move, "--verify", code=1)
    assert "Not equal: 4 differences." in output
    assert f"topic {topic}, partition 1: the target is behind: it lacks offset 10 of the source" in output
    assert f"topic {late}: the target is behind" in output
    assert re.search(f"group {group} is at offset 2 of the topic {topic}, partition 0, .* offset 6", output)
    assert f"group {move.name('new')} has no position" in output


def test_verify_finds_a_position_that_has_changed_on_the_target(move):
    topic, group = move.name("orders"), move.name("group")
    fill(move.source, topic, numbered(10))
    move.source.commit(group, (topic, 0, 5))
    move.run()

    move.target.commit(group, (topic, 0, 4))
    assert f"group {group} is at offset 4" in look(move, "--verify", code=1)


@pytest.mark.release("upgrades")
def test_a_position_that_the_source_no_longer_has_is_named_and_stays(move):
    topic, gone, shrunk = move.name("orders"), move.name("gone"), move.name("shrunk")
    fill(move.source, topic, numbered(10, 2), 2)
    for group in (gone, shrunk):
        move.source.commit(group, (topic, 0, 3), (topic, 1, 4))
    move.run()
    move.target.commit(move.name("of-the-target"), (topic, 0, 3))

    for answer in move.source.admin.delete_consumer_groups([gone, shrunk]).values():
        answer.result()
    move.source.commit(shrunk, (topic, 1, 4))
    assert re.findall(r"note: group (\S+), .* the source has no position any", move.run()) == [shrunk, gone]
    assert "Not equal: 3 differences" in move.run("--verify", code=1)

    for answer in move.target.admin.delete_consumer_groups([gone, shrunk]).values():
        answer.result()
    move.run()
    move.run("--verify")


def test_verify_names_the_first_difference_of_each_partition(move):
    usual = {"key": "", "value": "", "headers": [("a", b""), ("b", b"2")], "timestamp": samples.now_ms()}
    changes = [
        ({"key": "k"}, "has another key"),
        ({"key": None}, "has another key"),
        ({"value": "v"}, "has another value"),
        ({"value": None}, "has another value"),
        ({"headers": [("b", b"2"), ("a", b"")]}, "has other headers"),
        ({"headers": [("a", None), ("b", b"2")]}, "has other headers"),
        ({"headers": [("a", b""), ("b", b"3")]}, "has other headers"),
        ({"headers": [("a", b""), ("c", b"2")]}, "has other headers"),
        ({"timestamp": usual["timestamp"] + 1}, "has another time"),
    ]
    topic, count = move.name("orders"), len(changes) + 1
    fill(move.source, topic, [usual | {"partition": n} for n in range(count) for _ in range(12)], count)
    for number in range(count):
        trim(move.source, topic, number, 2)
    move.run()

    records = [usual | {"partition": count - 1}] * 10
    for number, (change, _) in enumerate(changes):
        records += [usual | {"partition": number} | (change if n >= number else {}) for n in range(10)]
    rewrite(move.target, topic, records, count)

    assert errors_of(move.run("--verify", code=1)) == [
        f"error: topic {topic}, partition {n}: the record at offset {n} of the target ({n + 2} on the source) {what}"
        for n, (_, what) in enumerate(changes)
    ]


def test_verify_accepts_what_the_source_has_deleted_but_not_what_the_target_lacks(move):
    topic = move.name("orders")
    fill(move.source, topic, numbered(20))
    move.source.commit(move.name("slow"), (topic, 0, 2))
    move.run()

    trim(move.source, topic, 0, 8)
    trim(move.target, topic, 0, 8)
    trim(move.source, topic, 0, 12)
    move.run("--verify")

    trim(move.target, topic, 0, 13)
    assert "offset 12 of the target (12 on the source) is missing there" in move.run("--verify", code=1)


@pytest.mark.release("upgrades")
def test_verify_accepts_and_counts_what_the_targets_retention_has_deleted(move_back):
    move = move_back
    topic = move.name("old")
    fill(move.source, topic, numbered(20, timestamp=1000), config={"retention.ms": "-1"})
    move.run()

    alter(move.target, topic, {"retention.ms": "1000"})
    wait_until(lambda: move.target.read(topic) == [[]], "the target's retention", PATIENCE_S)
    assert "retention has deleted 20 records that the source still has" in move.run("--verify")


@pytest.mark.release("upgrades")
def test_verify_accepts_what_the_sources_retention_has_deleted(move):
    topic = move.name("old")
    fill(move.source, topic, numbered(20, timestamp=1000), config={"retention.ms": "-1"})
    move.run()

    alter(move.source, topic, {"retention.ms": "1000"})
    wait_until(lambda: move.source.read(topic) == [[]], "the source's retention", PATIENCE_S)
    assert "Equal" in move.run("--verify") and len(move.target.read(topic)[0]) == 20


@pytest.mark.release("upgrades")
def test_verify_fails_while_a_group_needs_records_that_the_targets_retention_has_deleted(move_back):
    move = move_back
    topic, group = move.name("old"), move.name("slow")
    fill(move.source, topic, numbered(20, timestamp=1000), config={"retention.ms": "-1"})
    move.source.commit(group, (topic, 0, 19))
    move.run()

    alter(move.target, topic, {"retention.ms": "1000"})
    wait_until(lambda: move.target.read(topic) == [[]], "the target's retention", PATIENCE_S)
    assert f"note: group {group}, topic {topic}: the target has deleted records" in move.run()
    assert "the target has deleted records that the group has not read" in move.run("--verify", code=1)

    move.source.commit(group, (topic, 0, 20))
    move.run()
    move.run("--verify")


@pytest.mark.parametrize("first", ["source", pytest.param("target", marks=pytest.mark.release)])
def test_verify_accepts_the_compaction_of_either_side(move, first):
    topic, waits = move.name("table"), {"min.compaction.lag.ms": str(samples.YEAR_MS)}
    records = [{"key": f"k{n % 5}", "value": f"v{n}"} for n in range(20)] + [{"key": "k0"}]
    fill(move.source, topic, records, config=samples.EAGER_COMPACTION | waits | {"delete.retention.ms": "0"})
    move.run()
    for key in ("next", "last"):
        seal(move.source, topic, key)
        move.run()

    for side in (move.source, move.target) if first == "source" else (move.target, move.source):
        alter(side, topic, {"min.compaction.lag.ms": "0"})
        wait_until(lambda side=side: len(keys := keys_of(side, topic)) == len(set(keys)), "the compaction", PATIENCE_S)
        move.run("--verify")


@pytest.mark.release("upgrades")
def test_verify_finds_the_last_record_of_a_key_missing_in_a_compacted_topic(move):
    topic = move.name("table")
    fill(move.source, topic, numbered(10), config={"cleanup.policy": "compact,delete", "retention.ms": "-1"})
    move.run()

    trim(move.target, topic, 0, 1)
    assert "offset 0 of the target (0 on the source) is the last of its key" in move.run("--verify", code=1)


@pytest.mark.release("upgrades")
def test_verify_finds_one_difference_among_more_records_than_it_holds_at_once(move):
    topic = move.name("many")
    records = numbered(500_000, 2, timestamp=samples.now_ms())
    fill(move.source, topic, records, 2)
    trim(move.source, topic, 0, 1000)
    move.run()
    move.run("--verify")

    records = [one for n, one in enumerate(records) if n % 2 or n >= 2000]
    records[-1] = records[-1] | {"value": "other"}
    next(one for one in records if one["key"] == "k402000")["key"] = "other"
    rewrite(move.target, topic, records, 2)
    first, second = errors_of(move.run("--verify", code=1))
    assert "partition 0: the record at offset 200000 of the target (201000 on the source) has another key" in first
    assert "partition 1: the record at offset 249999 of the target (249999 on the source) has another val" in second


# ---- --dry-run ----


def test_a_dry_run_shows_topics_groups_and_all_that_does_not_carry_over(move):
    plain, mixed, group = move.name("plain"), move.name("transactions"), move.name("group")
    fill(move.source, plain, [{"value": bytes(1000), "partition": n % 2} for n in range(3000)], 2)
    alter(move.source, plain, {"min.insync.replicas": "2"})
    samples.transactions(move.source, mixed)
    move.source.commit(group, (plain, 0, 7), (plain, 1, 7))

    output = look(move, "--dry-run")
    assert not os.listdir(os.path.dirname(move.state))
    assert re.search(rf"{plain} +2 +3000 +3\.0  to create", output), output
    assert re.search(rf"{group} +2  idle", output), output
    assert f"topic {plain}: min.insync.replicas=2 does not carry over" in output
    assert f"topic {mixed} has signs of transactions" in output and f"{plain} has signs" not in output
    assert "users, their passwords and quotas do not carry over" in output


@pytest.mark.release("upgrades")
def test_a_dry_run_names_acls_and_replicas_if_the_source_has_them(embedded, tmp_path):
    login = {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN"}
    login |= {"sasl.username": ROOT_USER, "sasl.password": ROOT_PASSWORD}
    (tmp_path / "login").write_text("".join(f"{key}={value}\n" for key, value in login.items()))

    with deployment("embedded", iggy=True, SASL_ENABLED="true", ACCEPT_ANY_REPLICATION="true") as server:
        move = Move(Side(server.bootstrap, **login), embedded, tmp_path, f"--from-config={tmp_path}/login")
        move.source.create(move.name("single"))
        assert not re.search("ACL|replication", move.run("--dry-run"))

        (answer,) = move.source.admin.create_topics([NewTopic(move.name("copies"), 1, 3)]).values()
        answer.result()
        for topic, user in (("a", "ann"), ("b", "ann"), ("a", "bob")):
            acl = AclBinding("topic", topic, "literal", f"User:{user}", "*", "read", "allow")
            move.source.admin.create_acls([acl])[acl].result()
        output = move.run("--dry-run")

    assert "replication factors do not carry over" in output
    named = re.search("3 ACLs, which .*--acls.* Principals: (.*)", output)[1]
    assert sorted(named.split(", ")) == ["User:ann", "User:bob"]


@pytest.mark.release("upgrades")
def test_a_dry_run_after_a_copy_shows_only_what_is_new(move):
    topic = move.name("orders")
    fill(move.source, topic, numbered(10, 2), 2)
    move.target.create(topic, 1)
    assert re.search(rf"{topic} +2 +10 +0\.0  to grow", look(move, "--dry-run"))
    move.run()

    write(move.source, topic, numbered(3))
    alter(move.source, topic, {"retention.ms": "99999999"})
    move.source.commit(move.name("group"), (topic, 0, 7))
    assert re.search(rf"{topic} +2 +3 +0\.0  exists", look(move, "--dry-run"))


# ---- --follow ----


@pytest.mark.parametrize("stop", [signal.SIGINT, pytest.param(signal.SIGTERM, marks=pytest.mark.release)])
def test_follow_brings_new_records_topics_and_groups_until_a_signal(move, stop):
    first, second, group = move.name("append_time"), move.name("late"), move.name("group")
    samples.append_time(move.source, first)

    with move.following() as process:
        assert move.target.config(first)["message.timestamp.type"] == "CreateTime"
        for option in ("--verify", "--dry-run"):
            assert "another import is using it" in move.run(option, code=1)
        assert move.run(f"--translate={first}:0:7") == "7\n"

        write(move.source, first, numbered(10, 2))
        alter(move.source, first, {"retention.ms": "99999999"})
        fill(move.source, second, numbered(5))
        move.source.commit(group, (first, 0, 28), (second, 0, 5))

        wait_until(lambda: len(move.target.positions(group)) == 2, "the group", PATIENCE_S)
        process.send_signal(stop)
        output = process.communicate(timeout=PATIENCE_S)[0]
    assert process.returncode == 0 and "Copied 65 records and set 2 positions" in output, output

    assert move.assert_equal() == (65, 2)
    settings = move.target.config(first)
    assert (settings["message.timestamp.type"], settings["retention.ms"]) == ("LogAppendTime", "99999999")
    assert "max.message.bytes" not in own_config(move.target, first)


# ---- --translate, and the output ----


def test_translate_gives_the_offset_at_which_a_consumer_finds_the_same_record(move):
    topic = move.name("transactions")
    samples.transactions(move.source, topic)
    move.run()
    source, target = move.source.read(topic)[0], move.target.read(topic)[0]
    end = samples.ends(move.source, topic)[topic, 0]

    for offset in range(end + 1):
        there = int(move.run(f"--translate={topic}:0:{offset}"))
        assert [one for at, one in target if at >= there] == [one for at, one in source if at >= offset]
        assert there <= len(target)
    assert "is not copied up to" in move.run(f"--translate={topic}:0:{end + 1}", code=1)


def test_the_table_says_which_partitions_have_kept_their_offsets(move):
    whole, cut = move.name("whole"), move.name("cut")
    fill(move.source, whole, numbered(4, 2), 3)
    fill(move.source, cut, numbered(70, 7), 7)
    for number in (3, 5, 6):
        trim(move.source, cut, number, 1)
    move.source.commit(move.name("group"), (cut, 0, 1), (whole, 1, 1))

    table = move.run(stderr=subprocess.DEVNULL)
    rows = [re.split("  +", line.removeprefix(move.prefix)) for line in table.splitlines() if line]
    assert rows[:-1] == [
        ["TOPIC", "PARTITIONS", "RECORDS", "OFFSETS"],
        ["cut", "7", "67", "kept in 0-2,4; changed in 3,5-6"],
        ["whole", "3", "4", "kept"],
        ["GROUP", "PARTITIONS", "ON THE SOURCE"],
        ["group", "2", "idle"],
    ]
    assert re.fullmatch(r"Copied 71 records and set 2 positions in \d+\.\d s\.", rows[-1][0])


def test_a_terminal_gets_a_bar_that_is_erased_before_the_table(move):
    """The bar appears after 0.1 s, and a topic with bounded times makes the copy wait for that long."""
    samples.bounded_times(move.source, move.name("bounded"))
    ours, theirs = pty.openpty()
    shown = b""

    with move.start(stdout=theirs, stderr=theirs) as process, open(ours, "rb", buffering=0) as terminal:
        os.close(theirs)
        with contextlib.suppress(OSError):  # Linux ends a terminal with EIO
            while more := terminal.read(4096):
                shown += more

    assert process.returncode == 0, shown
    assert re.search(rb"copying \[[# ]{20}\] +\d+%, \d+ records/s, \d+:\d\d left\r\x1b\[KTOPIC", shown), shown
