"""What the import refuses. Each case has a clear error and an exit code, destroys nothing, lets the other
partitions go on, and names a way out that works."""

import contextlib
import os
import shutil
import socket
import sqlite3
import subprocess
from pathlib import Path

import pytest
from confluent_kafka import TopicPartition

from tests.storage.errors.disks import Mount, take_space
from tests.support.builds import binary
from tests.support.deployment import deployment
from tests.support.migration import PATIENCE_S, Move, Side
from tests.support.wait import wait_until

pytestmark = pytest.mark.release("upgrades", builds=["release", "asan"])

NEW_COPY = "delete it on the target, and run this command again"


def write(side, topic, words, partition=0):
    records = [{"key": word, "value": word, "partition": partition} for word in words.split()]
    side.write(topic, records, **{"enable.idempotence": False, "linger.ms": 0})  # starts sooner


def keys(side, topic):
    """The keys of each partition, as one text."""
    return [" ".join(content[0].decode() for _, content in part) for part in side.read(topic)]


def trim(side, topic, offset):
    (answer,) = side.admin.delete_records([TopicPartition(topic, 0, offset)]).values()
    answer.result()


def errors(output):
    return [line for line in output.splitlines() if line.startswith("error: ")]


def assert_one_error(output, *parts):
    assert len(errors(output)) == 1 and all(part in errors(output)[0] for part in parts), output


def target_content(move):
    """Records, settings and positions."""
    target = move.target
    topics = [name for name in target.topics() if name.startswith(move.prefix)]
    groups = [name for name in target.groups() if name.startswith(move.prefix)]
    return {t: (target.read(t), target.config(t)) for t in topics}, {g: target.positions(g) for g in groups}


@contextlib.contextmanager
def unchanged(move):
    before = target_content(move)
    yield
    assert target_content(move) == before


def copy_once(move):
    """A topic with two partitions, and a group in both."""
    topic, group = move.name("orders"), move.name("billing")
    move.source.create(topic, 2)
    write(move.source, topic, "a b c")
    write(move.source, topic, "x y", 1)
    move.source.commit(group, (topic, 0, 1), (topic, 1, 1))

    move.run()
    return topic, group


def copy_anew(move, topic, output):
    assert NEW_COPY in output
    move.target.delete(topic)
    move.run()
    return move.assert_equal()


# ---- foreign records ----


def test_a_topic_with_records_on_the_target_is_left_alone(move):
    taken, free = move.name("taken"), move.name("free")
    for topic in taken, free:
        move.source.create(topic, 2, {"retention.ms": "86400000"})
        write(move.source, topic, "a b")
    move.source.commit(move.name("group"), (taken, 0, 1), (free, 0, 1))
    move.target.create(taken)
    write(move.target, taken, "foreign")
    before = target_content(move)[0][taken]

    output = move.run(code=1)
    assert_one_error(output, f"topic {taken}: the target has records in it")
    assert target_content(move)[0][taken] == before
    assert keys(move.target, free) == ["a b", ""]
    assert move.target.positions(move.name("group")) == {(free, 0): 1}

    assert copy_anew(move, taken, output) == (4, 2)


def test_a_foreign_record_between_runs_stops_its_partition(move):
    topic, group = copy_once(move)
    write(move.target, topic, "foreign")
    write(move.source, topic, "d")
    write(move.source, topic, "z", 1)
    move.source.commit(group, (topic, 0, 4), (topic, 1, 3))

    for options in [], ["--verify"], ["--dry-run"]:
        output = move.run(*options, code=1)
        assert_one_error(output, f"topic {topic}, partition 0: the target ends at offset 4, but only 3")
    assert keys(move.target, topic) == ["a b c foreign", "x y z"]
    assert move.target.positions(group) == {(topic, 0): 1, (topic, 1): 3}

    assert copy_anew(move, topic, output) == (7, 2)


def test_a_target_topic_that_was_made_again_with_as_many_records_is_noticed(quick):
    topic, _ = copy_once(quick)
    quick.target.delete(topic)
    quick.target.create(topic, 2)
    write(quick.target, topic, "one two three")
    write(quick.source, topic, "d")

    output = quick.run(code=1)
    assert_one_error(output, "partition 0: the record at offset 2 of the target", "has another key")
    assert keys(quick.target, topic) == ["one two three", "x y"]

    assert copy_anew(quick, topic, output) == (6, 2)


# ---- groups ----


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_a_group_that_is_active_on_the_target_keeps_its_positions(move, protocol):
    topic, group = copy_once(move)
    other = move.name("other")
    for name in group, other:
        move.source.commit(name, (topic, 0, 3))

    with contextlib.closing(move.target.consumer(group, **{"group.protocol": protocol})) as member:
        member.subscribe([topic])
        wait_until(lambda: member.poll(0.05), "a record for the member", PATIENCE_S)

        assert_one_error(move.run(code=1), f"group {group} is active on the target", "--groups")
        assert move.target.positions(group) == {(topic, 0): 1, (topic, 1): 1}
        assert move.target.positions(other) == {(topic, 0): 3}
        move.run(f"--groups={other}")

    wait_until(lambda: not errors(move.run(code=None)), "a run after the member has left", PATIENCE_S)
    assert move.assert_equal() == (5, 3)


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_a_group_that_has_moved_on_the_target_is_not_rewound(move, protocol):
    topic, group = copy_once(move)
    with contextlib.closing(move.target.consumer(group, **{"group.protocol": protocol})) as member:
        member.subscribe([topic])
        wait_until(lambda: member.poll(0.05), "a record for the member", PATIENCE_S)
        member.commit(offsets=[TopicPartition(topic, 1, 2)], asynchronous=False)
    move.source.commit(group, (topic, 0, 0))

    with unchanged(move):
        output = wait_until(lambda: "is active" not in (found := move.run(code=1)) and found, "an empty group", PATIENCE_S)
        assert_one_error(output, f"group {group} has moved on the target, to offset 2", "or delete it there")

    move.target.admin.delete_consumer_groups([group])[group].result()
    move.run()
    assert move.assert_equal() == (5, 2)


def test_a_position_that_the_target_had_before_the_first_run_stays(quick):
    topic, group = quick.name("orders"), quick.name("billing")
    for side, offset in (quick.source, 2), (quick.target, 0):
        side.create(topic)
        side.commit(group, (topic, 0, offset))
    write(quick.source, topic, "a b")

    assert_one_error(quick.run(code=1), f"group {group} has moved on the target")
    assert (keys(quick.target, topic), quick.target.positions(group)) == (["a b"], {(topic, 0): 0})


# ---- losses on the source ----


def test_unread_records_that_the_source_deleted_before_they_were_copied_stop_their_partition(move):
    topic, group = copy_once(move)
    write(move.source, topic, "d e f")
    write(move.source, topic, "z", 1)
    move.source.commit(group, (topic, 0, 4))
    trim(move.source, topic, 5)

    for options in [], ["--verify"]:
        output = move.run(*options, code=1)
        assert_one_error(output, "partition 0: the source has deleted the offsets 3 to 4 before")
    assert keys(move.target, topic) == ["a b c", "x y z"]
    assert move.target.positions(group) == {(topic, 0): 1, (topic, 1): 1}

    assert f"--accept-gaps={topic}" in output
    move.run(f"--accept-gaps={topic}")
    assert keys(move.target, topic) == ["a b c f", "x y z"]
    assert move.target.positions(group) == {(topic, 0): 3, (topic, 1): 1}


def test_records_that_the_source_deleted_after_they_were_copied_are_no_error(move):
    topic, _ = copy_once(move)
    write(move.source, topic, "d")
    trim(move.source, topic, 3)

    move.run()
    assert keys(move.target, topic) == ["a b c d", "x y"]


def test_a_tombstone_that_the_cleaner_removed_before_it_was_copied_is_reported(move):
    topic = move.name("table")
    eager = {"delete.retention.ms": "1", "segment.ms": "1", "min.cleanable.dirty.ratio": "0"}
    move.source.create(topic, 1, {"cleanup.policy": "compact"} | eager)
    write(move.source, topic, "kept gone")
    move.run()
    move.source.write(topic, [{"key": "gone", "value": None}])

    def is_cleaned():
        write(move.source, topic, "filler")
        return "gone" not in keys(move.source, topic)[0]

    wait_until(is_cleaned, "the removal of the tombstone", PATIENCE_S)
    for options in [], [], ["--verify"]:
        output = move.run(*options, code=1)
        assert_one_error(output, "the record at offset 1 of the target", "removed a tombstone")
    assert keys(move.target, topic)[0].startswith("kept gone filler")

    assert NEW_COPY in output
    move.target.delete(topic)
    move.run()
    assert set(keys(move.target, topic)[0].split()) == {"kept", "filler"}


@pytest.mark.parametrize(
    ("words", "message"),
    [("new", "Its topic was recreated"), ("n1 n2 n3", "has another key"), ("n1 n2 n3 n4 n5", "has another key")],
    ids=["shorter", "as long", "longer"],
)
def test_a_source_topic_that_was_made_again_is_not_appended(move, words, message):
    topic, group = move.name("orders"), move.name("billing")
    move.source.create(topic)
    write(move.source, topic, "a b c")
    move.source.commit(group, (topic, 0, 2))
    move.run()

    move.source.delete(topic)
    move.source.create(topic, 1, {"retention.ms": "86400000"})
    write(move.source, topic, words)
    move.source.commit(group, (topic, 0, 1))

    with unchanged(move):
        output = move.run(code=1)
        assert_one_error(output, message)
        assert "recreated" in output

    assert copy_anew(move, topic, output) == (len(words.split()), 1)


# ---- the state file ----


def test_without_its_state_file_a_run_copies_nothing_twice(quick, tmp_path):
    topic, group = copy_once(quick)
    write(quick.source, topic, "d")
    quick.source.commit(group, (topic, 0, 0))
    kept = shutil.move(quick.state, tmp_path / "kept.db")

    with unchanged(quick):
        assert_one_error(quick.run("--verify", code=1), "no import has written the state file", "--state")
        assert not os.path.exists(quick.state)
        output = quick.run(code=1)
        assert_one_error(output, f"the state file {quick.state} has none", "name its file with --state")

    quick.run(f"--state={kept}")
    assert quick.assert_equal() == (6, 2)
    assert copy_anew(quick, topic, output) == (6, 2)


def test_an_older_copy_of_the_state_file_copies_nothing_twice(quick, tmp_path):
    topic, _ = copy_once(quick)
    older = shutil.copy(quick.state, tmp_path / "older.db")
    write(quick.source, topic, "d")
    quick.run()

    with unchanged(quick):
        assert_one_error(quick.run(f"--state={older}", code=1), "the target ends at offset 4, but only 3")


def test_the_state_file_of_other_servers_is_refused(quick, move):
    copy_once(quick)
    move.source.create(move.name("orders"))
    write(move.source, move.name("orders"), "a")
    content = Path(quick.state).read_bytes()

    with unchanged(move):
        output = move.run(f"--state={quick.state}", code=1)
        assert_one_error(output, "is of an import from the cluster", "a file of its own with --state")
    backwards = quick.run(f"--from={quick.target.bootstrap}", f"--to={quick.source.bootstrap}", code=1)
    assert_one_error(backwards, "is of an import from the cluster")
    assert Path(quick.state).read_bytes() == content

    move.run()
    assert move.assert_equal() == (1, 0)


def execute(path, sql):
    with contextlib.closing(sqlite3.connect(path)) as database:
        database.executescript(sql)


def overwrite_pages(path):
    with path.open("r+b") as file:
        file.seek(4096)
        file.write(b"\xa5" * 3 * 4096)


DAMAGES = [
    (lambda path: path.write_text("security.protocol=SSL\n" * 50), "no state file of import"),
    (lambda path: execute(path, "PRAGMA application_id = 7"), "no state file of import"),
    (lambda path: execute(path, "PRAGMA user_version = 999"), "a newer version"),
    (lambda path: os.truncate(path, path.stat().st_size // 2), "it is damaged"),
    (overwrite_pages, "it is damaged"),
    (lambda path: execute(path, "DELETE FROM ranges"), "it is damaged"),
    (lambda path: execute(path, "UPDATE ranges SET target = target + 1"), "it is damaged"),
    (lambda path: execute(path, "UPDATE partitions SET confirmed = planned + 1"), "it is damaged"),
    (lambda path: execute(path, "UPDATE partitions SET source_next = 1"), "it is damaged"),
]


def test_a_damaged_state_file_or_another_file_is_refused_and_not_changed(quick):
    topic, _ = copy_once(quick)
    write(quick.source, topic, "d")
    path = Path(quick.state)
    whole = path.read_bytes()

    with unchanged(quick):
        for damage, message in DAMAGES:
            path.write_bytes(whole)
            damage(path)
            content = path.read_bytes()

            output = quick.run(code=1)
            assert_one_error(output, f"the state file {path} cannot be used", message)
            assert path.read_bytes() == content

    assert "remove it, delete the copied topics on the target" in output
    path.unlink()
    quick.target.delete(topic)
    quick.run()
    assert quick.assert_equal() == (6, 2)


def test_a_second_import_cannot_use_the_same_state_file(quick):
    topic, _ = copy_once(quick)
    with quick.following() as first:
        for options in [], ["--verify"]:
            assert_one_error(quick.run(*options, code=1), "another import is using it")
        first.terminate()
        assert first.wait(PATIENCE_S) == 0

    write(quick.source, topic, "d")
    quick.run()
    assert quick.assert_equal() == (6, 2)


# ---- full disks ----


def test_a_full_disk_of_the_state_file_loses_nothing(quick, tmp_path):
    with Mount(tmp_path / "disk", "size=2m") as disk:
        quick.state = f"{disk.path}/import.db"
        topic, _ = copy_once(quick)
        write(quick.source, topic, "d")

        # With more and more room, the run fails at each of its writes.
        ballast, failures_count = take_space(disk.path), 0
        while errors(output := quick.run(code=None)):
            assert_one_error(output, f"the state file {quick.state}", "full")
            assert quick.code == 1
            assert keys(quick.target, topic) in (["a b c", "x y"], ["a b c d", "x y"])
            os.truncate(ballast, ballast.stat().st_size - 12288)
            failures_count += 1

        assert failures_count > 1 and quick.assert_equal() == (6, 2)


def test_a_full_disk_of_the_target_is_named_and_the_run_goes_on_when_there_is_room(embedded, tmp_path):
    with Mount(tmp_path / "disk", "size=64m") as disk, deployment("embedded", data=f"{disk.path}/data") as server:
        move = Move(embedded, Side(server.bootstrap), tmp_path)
        topic, group = copy_once(move)
        settings = move.target.config(topic)
        embedded.write(topic, [{"key": "large", "value": os.urandom(100_000), "partition": 0}] * 200)
        embedded.commit(group, (topic, 0, 203))
        ballast = take_space(disk.path, leave_bytes=4 << 20)

        # On a busy machine, the short time can also end a run earlier.
        wait_until(lambda: "disk full" in move.run("--timeout=1", code=1), "an error that names the disk", PATIENCE_S)
        assert keys(move.target, topic)[0].startswith("a b c")
        assert move.target.positions(group) == {(topic, 0): 1, (topic, 1): 1}
        assert move.target.config(topic) == settings

        ballast.unlink()
        move.run()
        assert move.assert_equal() == (205, 2)


# ---- the two sides ----


def test_the_same_server_on_both_sides_is_refused(tmp_path):
    with deployment("embedded", LISTENERS="one:PLAINTEXT://127.0.0.1:0,two:PLAINTEXT://127.0.0.1:0") as server:
        one, two = server.listeners().values()
        move = Move(Side(one), Side(two), tmp_path)
        assert_one_error(move.run(code=1), "the source shows no topic")
        move.source.create(move.name("orders"))
        write(move.source, move.name("orders"), "a")

        with unchanged(move):
            for address in one, two:
                output = move.run(f"--to={address}", code=1)
                assert_one_error(output, "lead to the same server")
                assert "delete" not in output


@pytest.fixture
def closed():
    """An address of ours that refuses connections."""
    with socket.socket() as held:
        held.bind(("127.0.0.1", 0))
        yield f"127.0.0.1:{held.getsockname()[1]}"


@pytest.fixture
def silent():
    """An address of ours that accepts connections, and sends nothing."""
    with socket.create_server(("127.0.0.1", 0)) as held:
        yield f"127.0.0.1:{held.getsockname()[1]}"


@pytest.mark.parametrize(("option", "side", "kind"), [("--from", "source", "closed"), ("--to", "target", "silent")])
def test_a_side_that_does_not_answer_is_named(quick, request, option, side, kind):
    address = request.getfixturevalue(kind)
    quick.source.create(quick.name("orders"))

    def run():
        output = quick.run(f"{option}={address}", "--timeout=1", code=1)
        return f"the {side} at {address} does not answer" in output and output

    with unchanged(quick):
        assert_one_error(wait_until(run, "an error about that side", PATIENCE_S), f"Check {option}")
    quick.run()


# ---- the command line ----


def run_alone(folder, *words, **settings):
    """Without the settings of the test's environment."""
    variables = {f"IGGY_KAFKA_{key}": value for key, value in settings.items()}
    command = [binary(), "import", *words]
    arguments = {"capture_output": True, "text": True, "timeout": PATIENCE_S}
    return subprocess.run(command, env=variables, cwd=folder, check=False, **arguments)


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("", "import needs --from=HOST:PORT"),
        ("--from=", "--from needs a value"),
        ("--from=SASL_SSL://topsecret@{0}", "--from needs HOST:PORT"),
        ("--from=alice:topsecret@{0}", "--from needs HOST:PORT"),
        ("--from={0} --follow --verify", "exclude each other"),
        ("--from={0} --verify --verify-new", "exclude each other"),
        ("--from={0} --exclude-topics=*", "--exclude-topics is no extended regular expression"),
        ("--from={0} --accept-gaps", "--accept-gaps needs a value"),
        ("--from={0} --timeout=0", "--timeout needs a number"),
        ("--from={0} --timeout=5s", "--timeout needs a number"),
        ("--from={0} --topics=*", "--topics is no extended regular expression"),
        ("--from={0} --groups=app-[\\d]+", "write [0-9]"),
        ("--from={0} --exclude-topics=a,b|c", "separate names with |"),
        ("--from={0} --from-config=missing", "--from-config missing: No such file"),
        ("--from={0} --to-config=.", "--to-config .: Is a directory"),
        ("--from={0} --password=topsecret", "unknown option --password"),
        ("--from={0} topsecret", "too many arguments"),
        ("--from={0} --state", "--state needs a value"),
        ("--translate=orders:0", "TOPIC:PARTITION:OFFSET"),
    ],
)
def test_wrong_use_gets_one_line_and_leaves_no_file(tmp_path, closed, line, message):
    done = run_alone(tmp_path, f"--to={closed}", *line.format(closed).split())

    assert (done.returncode, done.stdout, done.stderr.count("\n")) == (2, "", 1), done.stderr
    assert message in done.stderr and "topsecret" not in done.stderr
    assert not list(tmp_path.iterdir())


@pytest.mark.parametrize(
    "settings",
    [
        {"BIND_ADDR": "127.0.0.1:{port}"},
        {"BIND_ADDR": "0.0.0.0:{port}", "ADVERTISED_HOST": "127.0.0.1"},
        {"LISTENERS": "SASL_PLAINTEXT://{closed},PLAINTEXT://127.0.0.1:{port}"},
    ],
    ids=["address", "wildcard", "listeners"],
)
def test_the_target_is_by_default_the_server_of_the_settings(quick, tmp_path, closed, settings):
    topic, port = quick.name("orders"), quick.target.bootstrap.split(":")[1]
    quick.source.create(topic)
    write(quick.source, topic, "a")

    filled = {key: value.format(port=port, closed=closed) for key, value in settings.items()}
    done = run_alone(tmp_path, f"--from={quick.source.bootstrap}", **filled)
    assert done.returncode == 0, done.stderr
    assert keys(quick.target, topic) == ["a"] and (tmp_path / "import.db").exists()


def test_settings_without_a_port_ask_for_the_target(tmp_path, closed):
    done = run_alone(tmp_path, f"--from={closed}", BIND_ADDR="127.0.0.1:0")
    assert done.returncode == 2 and "give --to=HOST:PORT" in done.stderr
