"""Binary values, signals, failures and the choice of the broker. tests/clients/tools compares the commands with Kafka's."""

import contextlib
import fcntl
import os
import random
import secrets
import signal
import subprocess
import termios

import pytest

from tests.operations.migration.secured import login, secured_server
from tests.support.authority import Authority, files_of
from tests.support.builds import binary
from tests.support.deployment import deployment
from tests.support.migration import Side
from tests.support.server import environment, reserve_port
from tests.support.wait import wait_until

pytestmark = pytest.mark.build("asan")


class Topic:
    """A new topic, whose name also serves for a group. The commands find its broker as the local one."""

    def __init__(self, server, stack, partitions=1, **config):
        self.server, self.stack, self.name, self.side = server, stack, secrets.token_hex(6), Side(server.bootstrap)
        self.side.create(self.name, partitions, config)

    def start(self, line, *more, local=None, **streams):
        command, *options = line.replace("@", self.name).split()
        words = ["env", "--default-signal", binary(), command, *["--topic", self.name] * ("--include" not in line), *options, *more]
        streams = dict.fromkeys(["stdin", "stdout", "stderr"], subprocess.PIPE) | streams
        process = subprocess.Popen(words, env=environment({"BIND_ADDR": local or self.server.bootstrap}), bufsize=0, **streams)
        self.stack.enter_context(process)
        self.stack.callback(process.kill)
        return process

    def run(self, line, *more, text=b"", code=0, **arguments):
        return ends(self.start(line, *more, **arguments), code, text)

    def write(self, values, **fields):
        self.side.write(self.name, [{"value": value, **fields} for value in values])

    def values(self):
        return [content[1] for partition in self.side.read(self.name) for _, content in partition]

    def committed(self):
        return self.side.positions(self.name).get((self.name, 0))


def ends(process, code=0, text=b""):
    """The rest of stdout, and stderr as a text."""
    output, errors = process.communicate(text, 120)
    assert process.returncode == code, errors
    return output, errors.decode()


def unread_bytes(pipe):
    return int.from_bytes(fcntl.ioctl(pipe, termios.FIONREAD, bytes(4)), "little")


@pytest.fixture(scope="module")
def server():
    with deployment("embedded", GROUP_INITIAL_REBALANCE_DELAY_MS=0) as running:
        yield running


@pytest.fixture
def stack():
    with contextlib.ExitStack() as entered:
        yield entered


@pytest.fixture
def topic(server, stack):
    return Topic(server, stack)


def test_the_quick_start_is_quiet_and_waits_for_no_rebalance(deploy, stack):
    topic = Topic(deploy("embedded", GROUP_INITIAL_REBALANCE_DELAY_MS=200_000), stack)
    topic.name = "greetings"

    assert topic.run("produce", text=b"hello\n") == (b"", "")
    assert topic.run("consume --from-beginning --max-messages 1") == (b"hello\n", "Processed a total of 1 messages\n")
    assert topic.side.groups() == []


@pytest.mark.parametrize("separator", [b"\n", b"\r\n--\r\n", b""], ids=["lf", "long", "whole"])
def test_binary_values_pass_unchanged(topic, separator):
    noise = random.Random(1).randbytes(200_000)
    values = [bytes(range(256)), b"", noise, b"\r\xff\0", b"ends in CR\r"]
    values = [noise + b"\r\n"] if separator == b"" else [value.replace(separator, b"") for value in values]
    text = b"".join(value + separator for value in values)
    option = [b"--property=line.separator=" + separator]

    topic.run("produce", *option, text=text)
    assert topic.values() == values
    assert topic.run(f"consume --from-beginning --max-messages {len(values)}", *option)[0] == text


@pytest.mark.parametrize("codec", ["gzip", "snappy", "lz4", "zstd"])
def test_a_codec_reaches_the_broker(topic, codec):
    """The record fits into the topic only if it is compressed."""
    small, text = Topic(topic.server, topic.stack, **{"max.message.bytes": "5000"}), b"a" * 20_000
    small.run("produce", text=text, code=1)
    small.run(f"produce --compression-codec {codec}", text=text)
    assert small.values() == [text]


@pytest.mark.parametrize("acks", ["all", "1"])
def test_a_full_queue_keeps_every_line_and_their_order(topic, acks):
    values = [b"%d" % number + b"x" * 100 for number in range(5000)]
    text = b"".join(b"h:v\t" * (number % 700 == 0) + value + b"\n" for number, value in enumerate(values))
    tight = "--max-memory-bytes 1 --command-property max.request.size=20000 --timeout 0"

    topic.run(f"produce {tight} --request-required-acks {acks} --property parse.headers=true --property ignore.error=true", text=text)
    assert topic.values() == values


@pytest.mark.parametrize("partitions", [6, 70])
def test_each_partition_keeps_the_order_of_lines_with_different_keys(server, stack, partitions):
    topic, numbers = Topic(server, stack, partitions), range(20_000)
    text = b"".join(b"%d\n" % number if number % 3000 == 1 else b"key %d\t%d\n" % (number, number) for number in numbers)
    topic.run("produce --property parse.key=true --property ignore.error=true --command-property buffer.memory=1", text=text)

    stored = [[int(content[1]) for _, content in partition] for partition in topic.side.read(topic.name)]
    assert all(part and part == sorted(part) for part in stored) and sorted(sum(stored, [])) == list(numbers)


def test_a_thousand_lines_without_keys_share_a_partition(server, stack):
    """Each part is stored before the next one is sent, so the order does not depend on the input's speed."""
    topic, values = Topic(server, stack, 6), [b"%d" % number for number in range(1000)]
    producer = topic.start("produce --timeout 100")
    for end in range(250, 1001, 250):
        producer.stdin.write(b"\n".join(values[end - 250 : end]) + b"\n")
        wait_until(lambda end=end: len(topic.values()) == end)
    assert [len(partition) for partition in topic.side.read(topic.name) if partition] == [1000] and topic.values() == values

    ends(producer, text=b"more\n" * 20_000)
    assert sum(map(bool, topic.side.read(topic.name))) > 1


def test_a_line_that_is_too_large_is_named_and_the_others_are_stored(topic):
    errors = topic.run("produce", text=b"a\n" + b"x" * 3_000_000 + b"\nb\n", code=1)[1]
    assert "line 2 is not stored" in errors and "max.request.size" in errors and "failed: 1 of 3" in errors
    assert topic.values() == [b"a", b"b"]


def test_a_refused_line_is_reported_while_the_input_is_open(server, stack):
    topic = Topic(server, stack, **{"cleanup.policy": "compact"})
    producer = topic.start("produce --property parse.key=true --property ignore.error=true")
    producer.stdin.write(b"no key\n")
    assert b"line 1 is not stored" in producer.stderr.readline()

    ends(producer, 1, b"key\tvalue\n")
    assert topic.values() == [b"value"]


def test_without_its_broker_or_its_topic_the_producer_fails(deploy, stack):
    topic = Topic(deploy("embedded", AUTO_CREATE_TOPICS="false"), stack)
    assert "topics --create" in topic.run("produce --topic missing --max-block-ms 1500", text=b"a\n", code=1)[1]

    waiting = topic.start("produce --topic late")
    waiting.stdin.write(b"a\n")
    assert any(b"note: waiting for the topic" in line and b"topics --create" in line for line in waiting.stderr)
    topic.side.create("late")
    ends(waiting)

    producer = topic.start("produce --command-property delivery.timeout.ms=3000")
    producer.stdin.write(b"stored\n")
    wait_until(topic.values)
    topic.server.stop()
    assert "line 2 " in ends(producer, 1, b"lost\n")[1]
    assert "no response from the broker" in topic.run("produce --max-block-ms 200", text=b"a\n", code=1)[1]


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_a_signal_delivers_the_complete_lines_that_were_read(topic, number):
    producer = topic.start("produce --timeout 600000")
    producer.stdin.write(b"one\ntwo\nhalf a li")
    wait_until(lambda: unread_bytes(producer.stdin) == 0)

    producer.send_signal(number)
    assert producer.wait(120) == 128 + number
    assert topic.values() == [b"one", b"two"]


@pytest.mark.parametrize("ending", ["signal", "closed"])
def test_a_group_commits_no_record_that_is_still_in_the_pipe(topic, ending):
    topic.write([b"%02999d" % number for number in range(100)])
    consumer, count = topic.start("consume --group @ --from-beginning"), 3
    for _ in range(count):
        consumer.stdout.readline()
    assert consumer.stdout.read(1) == b"0"

    if ending == "signal":
        consumer.terminate()
    else:
        consumer.stdout.close()
    assert consumer.wait(120) == (143 if ending == "signal" else 1)
    assert topic.committed() == count and b"total of %d " % count in consumer.stderr.read()


def test_a_full_disk_commits_nothing(topic):
    topic.write([b"tea"])
    with open("/dev/full", "wb") as full:
        assert "No space left" in topic.run("consume --group @ --from-beginning", stdout=full, code=1)[1]
    assert topic.committed() == 0


def test_a_closed_output_commits_nothing_and_fails_no_other_command(topic):
    topic.write([b"tea"])
    closed = {"preexec_fn": lambda: os.close(1)}
    assert "output cannot be written" in topic.run("consume --group @ --from-beginning --max-messages 1", code=1, **closed)[1]
    assert topic.committed() == 0

    topic.run("topics --describe", **closed)
    topic.run("consume --group @ --max-messages 1", stdout=subprocess.DEVNULL)
    assert topic.committed() == 1


def test_a_commit_that_fails_fails_the_command(deploy, stack):
    topic = Topic(deploy("embedded", GROUP_INITIAL_REBALANCE_DELAY_MS=0), stack)
    topic.write([b"first"])
    consumer = topic.start("consume --group @ --from-beginning --timeout 3000 --command-property auto.commit.interval.ms=600000")
    assert consumer.stdout.readline() == b"first\n"
    wait_until(lambda: topic.committed() is not None)
    topic.write([b"second"])
    assert consumer.stdout.readline() == b"second\n"

    topic.server.pause()
    consumer.terminate()
    assert b"waiting for the broker to confirm the commit" in consumer.stderr.readline()
    assert b"are not committed" in consumer.stderr.readline()
    topic.server.resume()
    ends(consumer, 1)


def test_two_members_print_each_record_once(server, stack):
    topic, line = Topic(server, stack, 2), "consume --group @ --from-beginning --command-property heartbeat.interval.ms=100"
    first = topic.start(line)
    for partition in 0, 1:
        topic.write([b"old"], partition=partition)
        assert first.stdout.readline() == b"old\n"

    def assignments():
        members = topic.side.admin.describe_consumer_groups([topic.name])[topic.name].result().members
        return [len(member.assignment.topic_partitions) for member in members]

    second = topic.start(line)
    wait_until(lambda: assignments() == [1, 1])
    for partition in 0, 1:
        topic.write([b"new"], partition=partition)
    for member in first, second:
        assert member.stdout.readline() == b"new\n"

    for member in first, second:
        member.terminate()
        assert ends(member, 143)[0] == b""
    assert list(topic.side.positions(topic.name).values()) == [2, 2] and assignments() == []


def test_a_group_gets_offsets_for_partitions_without_a_printed_record(server, stack):
    topic = Topic(server, stack, 2)
    topic.write([b"old"], partition=1)
    topic.run("consume --group @ --max-messages 0")
    assert topic.side.positions(topic.name) == {(topic.name, 0): 0, (topic.name, 1): 1}


def test_a_topic_that_appears_later_is_read_from_its_first_record(topic):
    consumer = topic.start("consume --include @-.* --max-messages 1")
    assert b"waiting for a topic that matches --include and that the user may see" in consumer.stderr.readline()

    topic.name += "-late"
    topic.write([b"first"])
    assert ends(consumer)[0] == b"first\n"


def test_an_address_that_the_user_wrote_wins_over_the_local_broker(deploy, topic, tmp_path):
    local, address, file = deploy("embedded"), topic.server.bootstrap, tmp_path / "client"
    file.write_text(f"bootstrap.servers={address}\n")
    both = [f"--bootstrap-server {address}", f"--command-config {file}", f"--command-property bootstrap.servers={address}"]

    for options in *both, f"--broker-list {address}", f"-producer.config={file}", f"--producer-property bootstrap.servers={address}":
        topic.run(f"produce {options}", text=b"tea\n", local=local.bootstrap)
    for options in *both, f"--consumer.config {file}":
        assert topic.run(f"consume {options} --from-beginning --max-messages 6", local=local.bootstrap)[0] == b"tea\n" * 6
    assert Side(local.bootstrap).topics() == {}

    with reserve_port() as closed:
        file.write_text(f"bootstrap.servers=127.0.0.1:{closed.getsockname()[1]}\n")
        topic.run(f"produce --broker-list {address} --producer.config {file}", local="wrong")


def test_tls_and_sasl_come_from_the_file_and_the_command_line(deploy, topic, tmp_path):
    authority, file = Authority(tmp_path, "ca"), tmp_path / "client"
    topic.server = deploy("embedded", SASL_ENABLED="true", ROOT_PASSWORD="one tea", **files_of(authority.issue("IP:127.0.0.1")))
    settings = f"security.protocol=SASL_SSL ssl.ca.location={authority.ca} sasl.mechanism=PLAIN sasl.username=iggy".split()
    file.write_text("\n".join([*settings, "sasl.password=wrong-secret"]))

    errors = topic.run(f"produce --command-config {file}", text=b"lost\n", code=1)[1]
    assert "refuses the login" in errors and "wrong-secret" not in errors
    topic.run(f"produce --command-config {file}", "--command-property", "sasl.password=one tea", text=b"tea\n")

    options = [f"--consumer-property={setting}" for setting in [*settings, "sasl.password=one tea"]]
    assert topic.run("consume --from-beginning --max-messages 1", *options)[0] == b"tea\n"


@pytest.mark.parametrize("kind", ["embedded", "0.12"])
def test_a_refusal_names_the_missing_permission(topic, tmp_path, kind):
    """The user mover only writes the topic, app only reads it, and guest has no permission."""

    def run(user, line, code=1):
        (tmp_path / user).write_text("".join(f"{key}={value}\n" for key, value in login(user).items()))
        return topic.run(f"{line} --command-config {tmp_path / user}", text=b"tea\n", code=code, local=side.bootstrap)

    def refused(user, line, permission):
        errors = run(user, line)[1]
        assert "authorization failed" in errors and f"needs the permission {permission}" in errors and "Purged" not in errors

    with secured_server(kind) as side:
        side.create(topic.name)
        if kind == "embedded":
            side.set_acls(f"allow mover write topic {topic.name}", f"allow app read topic {topic.name}", "deny app all group closed")
            refused("app", "consume --group closed", "Read on the group")
        else:
            side.users.permit("mover", side.users.rights_on(topic.name, (0, 0, 0, 1)))
            side.users.permit("app", side.users.rights_on(topic.name, (0, 0, 1, 0)))
            refused("mover", "consume --group closed", "Read on the group")

        for line in "produce", "produce --request-required-acks 1":
            assert run("mover", line, 0) == (b"", "")
            refused("app", line, "Write on the topic")
        refused("app", "produce --sync", "Write on the topic")
        refused("guest", "produce", "Write on the topic")

        assert run("app", "consume --from-beginning --max-messages 2", 0)[0] == b"tea\n" * 2
        for user in "mover", "guest":
            refused(user, "consume", "Read on the topic")
        assert [len(partition) for partition in side.read(topic.name)] == [2]


@pytest.mark.parametrize(
    ("line", "code", "words"),
    [
        ("produce --line-reader X", 2, "--line-reader is not supported"),
        ("produce --property parse.keys=true", 2, "parse.keys is not supported"),
        ("produce --command-property secret", 2, "--command-property needs KEY=VALUE"),
        ("produce --request-required-acks some", 2, "acks"),
        ("produce --command-property ssl.nothing=secret", 2, "ssl.nothing"),
        ("consume --formatter kafka.NoOpMessageFormatter", 2, "NoOpMessageFormatter is not supported"),
        ("consume --value-deserializer my.Avro", 2, "my.Avro is not supported"),
        ("consume --include (", 2, "--include"),
        ("consume --last 0", 2, "--last needs a number from 1"),
        ("consume --last 1 --group g", 1, "--last excludes --group"),
        ("consume --json --property print.key=true", 2, "--json excludes"),
        ("consume --partition 1", 1, "has no partition 1"),
        ("produce --property parse.key=yes", 0, "parse.key is neither true nor false"),
    ],
)
def test_a_mistake_is_named(topic, line, code, words):
    output, errors = topic.run(line, code=code)
    assert output == b"" and words in errors and "secret" not in errors


def test_the_help_has_only_the_producers_own_timeout(topic):
    (line,) = [line for line in topic.run("produce --help")[0].splitlines() if b"--timeout" in line]
    assert b"batch" in line
