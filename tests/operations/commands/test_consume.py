"""The exit code 0 and a commit of consume both mean delivered. Also its ends, its JSON, and the groups that it joins."""

import base64
import contextlib
import json
import subprocess
import time

import pytest
from confluent_kafka import TopicPartition

from tests.operations.commands.test_produce_and_consume import Topic, ends, unread_bytes
from tests.support.deployment import deployment
from tests.support.wait import wait_until

pytestmark = pytest.mark.build("asan")

SETTINGS = {"GROUP_INITIAL_REBALANCE_DELAY_MS": 0}
both = pytest.mark.parametrize("server", ["embedded", "0.12", pytest.param("apache", marks=pytest.mark.apache)], indirect=True)


@pytest.fixture(scope="module")
def server(request):
    with deployment(getattr(request, "param", "embedded"), **SETTINGS) as running:
        yield running


@pytest.fixture
def stack():
    with contextlib.ExitStack() as entered:
        yield entered


@pytest.fixture
def topic(server, stack):
    return Topic(server, stack)


def numbers(*bounds):
    return [b"%d" % number for number in range(*bounds)]


def delete_before(topic, offset):
    for result in topic.side.admin.delete_records([TopicPartition(topic.name, 0, offset)]).values():
        result.result()


# ---- pipes and commits ----


@pytest.mark.parametrize(("options", "count", "code"), [("", 5, 1), ("--exit-at-end", 1500, 1), ("--max-messages 5", 5, 0)])
def test_a_group_commits_only_the_lines_that_head_prints(topic, options, count, code):
    topic.write(numbers(2000))
    consumer = topic.start(f"consume --group @ --from-beginning {options}")
    head = subprocess.run(["head", f"-n{count}"], stdin=consumer.stdout, capture_output=True, timeout=120, check=True)
    consumer.stdout.close()

    assert consumer.wait(120) == code
    assert head.stdout.split() == numbers(count) and topic.committed() == count


@pytest.mark.parametrize("group", ["", "--group @"])
def test_a_reader_that_takes_nothing_fails_the_command(topic, group):
    topic.write(numbers(10))
    consumer = topic.start(f"consume {group} --from-beginning --max-messages 10")
    wait_until(lambda: unread_bytes(consumer.stdout))
    consumer.stdout.close()

    assert consumer.wait(120) == 1 and b"Broken pipe" in consumer.stderr.read()
    assert not topic.committed()


@pytest.mark.release("packages")
def test_a_program_that_reads_after_the_end_gets_the_record_uncommitted(topic):
    topic.write([b"tea"])
    plain, member = (topic.start(f"consume {group} --from-beginning --max-messages 1") for group in ("", "--group @"))
    assert plain.wait(120) == member.wait(120) == 0

    assert plain.stdout.read() == member.stdout.read() == b"tea\n"
    assert b"is not committed" in member.stderr.read() and topic.committed() == 0


def test_an_applications_file_does_not_move_its_offsets(topic, tmp_path):
    topic.write(numbers(5))
    topic.side.commit(topic.name, (topic.name, 0, 2))
    (tmp_path / "app").write_text(f"group.id={topic.name}\nauto.offset.reset=earliest\n")

    output, errors = topic.run(f"consume --command-config {tmp_path}/app --max-messages 1")
    assert output == b"0\n" and "name it with --group" in errors and topic.committed() == 2
    assert topic.run(f"consume --command-config {tmp_path}/app --group @ --max-messages 1")[0] == b"2\n"
    assert topic.committed() == 3


def test_a_group_behind_the_logs_start_gets_the_records_that_remain(topic):
    topic.write(numbers(6))
    topic.side.commit(topic.name, (topic.name, 0, 1))
    delete_before(topic, 4)
    assert topic.run("consume --group @ --timeout-ms 1")[0].split() == numbers(4, 6)


# ---- exports ----


@pytest.mark.parametrize("fault", ["kill", pytest.param("pause", marks=pytest.mark.release)])
def test_an_export_that_loses_its_broker_fails(deploy, stack, fault):
    """The library holds less than these records. The last command has printed all, and only waits."""
    topic = Topic(deploy("embedded", **SETTINGS), stack)
    topic.write([b"x" * 900_000] * 50)
    timed = "--from-beginning --timeout-ms 100"
    lines = [timed, f"{timed} --include @", f"{timed} --group @", "--exit-at-end", "--partition 0 --offset 49 --timeout-ms 100"]
    consumers = [topic.start(f"consume --timeout 4000 {line}") for line in lines]
    for consumer in consumers:
        assert consumer.stdout.read(1) == b"x"

    getattr(topic.server, fault)()
    sinks = [stack.enter_context(subprocess.Popen(["wc", "-l"], stdin=one.stdout, stdout=subprocess.PIPE)) for one in consumers]
    for consumer in consumers:
        assert consumer.wait(120) == 1 and b"records may be missing" in consumer.stderr.read()
    assert [int(sink.stdout.read()) < 50 for sink in sinks] == [True] * 5
    topic.server.kill()


@both
def test_a_short_timeout_still_prints_all(server, stack):
    topic = Topic(server, stack, 3)
    topic.write(numbers(100), partition=1)
    assert topic.run("consume --from-beginning --timeout-ms 0")[0].split() == numbers(100)


def test_an_offset_outside_the_log_fails(topic):
    topic.write(numbers(6))
    delete_before(topic, 4)
    for offset in 3, 7:
        output, errors = topic.run(f"consume --partition 0 --offset {offset}", code=1)
        assert output == b"" and "starts at 4 and ends at 6" in errors
    for offset in 4, 6:
        assert topic.run(f"consume --partition 0 --offset {offset} -e")[0].split() == numbers(offset, 6)


@pytest.mark.parametrize("options", ["-e", "-e --partition 0", "--last 2"])
def test_an_export_needs_no_reset_policy(topic, tmp_path, options):
    topic.write(numbers(2))
    (tmp_path / "app").write_text("auto.offset.reset=none\n")
    assert topic.run(f"consume --command-config {tmp_path}/app {options}")[0].split() == numbers(2)


@both
@pytest.mark.parametrize("group", ["", "--group @"])
def test_the_ends_are_those_of_the_start(server, stack, group):
    """The first record fills the pipe, so the command is still running when the later ones arrive."""
    topic, old = Topic(server, stack, 3), [b"x" * 200_000, *numbers(10)]
    topic.write(old, partition=0)
    consumer = topic.start(f"consume --exit-at-end {group}")
    wait_until(lambda: unread_bytes(consumer.stdout))
    for partition in 0, 1:
        topic.write([b"late"], partition=partition)

    assert ends(consumer)[0].split() == old
    if group:
        assert topic.run(f"consume --exit-at-end {group}")[0] == b"late\n" * 2


@pytest.mark.parametrize("options", ["--topic @-typo --exit-at-end", "--include @-typo --last 1"])
def test_an_export_of_no_topic_fails_and_creates_none(topic, options):
    assert "sees no topic" in topic.run(f"consume {options}", code=1)[1]
    assert f"{topic.name}-typo" not in topic.side.topics()


@both
def test_the_last_records_count_for_each_partition(server, stack):
    topic = Topic(server, stack, 3)
    topic.write(numbers(10), partition=0)
    topic.write([b"only"], partition=1)
    assert sorted(topic.run("consume --last 3")[0].split()) == [*numbers(7, 10), b"only"]
    assert topic.run("consume --last 1 --partition 0")[0] == b"9\n"


def test_the_last_records_span_the_gaps_of_compaction(server, stack):
    topic = Topic(server, stack, **{"cleanup.policy": "compact", "segment.ms": "1", "min.cleanable.dirty.ratio": "0"})
    topic.side.write(topic.name, [{"key": b"again" if n % 97 and n > 20 else b"%d" % n, "value": b"%d" % n} for n in range(1000)])

    def is_compacted():
        topic.write([b"newest"], key=b"newest")
        return b"500" not in topic.values()

    wait_until(is_compacted, pause=0.2)
    topic.run("configs --alter --add-config min.compaction.lag.ms=3600000")

    def shows(count):
        """A last pass can still be running."""
        before = topic.values()
        printed = topic.run(f"consume --last {count}")[0].split()
        assert printed == before[-count:] or topic.values() != before
        return printed == before[-count:]

    kept_count = len(topic.values())
    for count in 1, kept_count - 25, kept_count - 10, kept_count, kept_count + 1:
        wait_until(lambda count=count: shows(count))


@both
def test_json_keeps_nulls_and_all_bytes(topic):
    now = int(time.time()) * 1000
    fields = [None, b"", b"null", 'caf\u00e9 "\\\n\0\x7f\U0001f375'.encode(), b'{"base64":"/w=="}', b"\xff", b"\xed\xa0\x80", bytes(range(256))]
    records = [{"key": one, "value": one, "headers": [("h", one), ("h", b"2")], "timestamp": now + n} for n, one in enumerate(fields)]
    topic.side.write(topic.name, [*records, {"value": b"plain", "timestamp": now}])

    def decoded(field):
        return base64.b64decode(field["base64"], validate=True) if isinstance(field, dict) else field if field is None else field.encode()

    *printed, last = map(json.loads, topic.run("consume --json --exit-at-end")[0].splitlines())
    assert last == {"topic": topic.name, "partition": 0, "offset": 8, "timestamp": now, "key": None, "headers": [], "value": "plain"}
    for record, line in zip(records, printed, strict=True):
        headers = [(header["key"], decoded(header["value"])) for header in line["headers"]]
        assert {"key": decoded(line["key"]), "value": decoded(line["value"]), "headers": headers, "timestamp": line["timestamp"]} == record


@pytest.mark.parametrize("server", ["0.12"], indirect=True)
def test_a_pattern_leaves_out_the_gateways_offsets(topic):
    topic.write([b"tea"])
    topic.side.commit("g" * 250, (topic.name, 0, 1))
    assert "__kafka_offsets" in topic.side.topics()
    assert topic.run("consume --include @|__.* --exit-at-end")[0] == b"tea\n"


# ---- groups of applications ----


@pytest.mark.parametrize(
    "settings",
    [{"partition.assignment.strategy": "cooperative-sticky", "heartbeat.interval.ms": 100}, {"group.protocol": "consumer"}],
    ids=["cooperative", "consumer"],
)
def test_the_command_shares_an_applications_group_and_takes_it_over(deploy, stack, settings):
    topic = Topic(deploy("embedded", GROUP_CONSUMER_HEARTBEAT_INTERVAL_MS=100, **SETTINGS), stack, 2)
    application = topic.side.consumer(topic.name, **settings)
    stack.callback(application.close)
    application.subscribe([topic.name])
    wait_until(lambda: application.poll(0.05) or len(application.assignment()) == 2)

    consumer = topic.start("consume --group @ --from-beginning --max-messages 3 --command-property heartbeat.interval.ms=100")
    wait_until(lambda: application.poll(0.05) or len(application.assignment()) == 1)
    theirs = application.assignment()[0].partition
    topic.write([b"first"], partition=1 - theirs)
    assert consumer.stdout.readline() == b"first\n"

    application.close()
    topic.write([b"second"], partition=theirs)
    assert consumer.stdout.readline() == b"second\n"
    topic.write([b"third"], partition=1 - theirs)
    assert ends(consumer)[0] == b"third\n"
    assert topic.side.positions(topic.name) == {(topic.name, theirs): 1, (topic.name, 1 - theirs): 2}
