"""The commands produce and consume have the effect, output and success of Kafka's console tools.

docs/reference/COMMANDS.md lists the intended differences.
"""

import codecs
import pathlib
import re
import shlex
import struct
import subprocess

import pytest

from tests.support.builds import binary
from tests.support.deployment import deployment
from tests.support.gated import one_in
from tests.support.migration import Side
from tests.support.records import pack, unpack
from tests.support.server import environment

pytestmark = pytest.mark.needs("kafka")

CLASSES = {"produce": "ConsoleProducer", "consume": "consumer.ConsoleConsumer"}
OURS, THEIRS = "qq-", "zz-"
SETTINGS = {"GROUP_INITIAL_REBALANCE_DELAY_MS": 0}
SERVERS = {
    "embedded": {"kind": "embedded", **SETTINGS},
    "bridge": {"kind": "cluster", "ACCEPT_COMPACT": "true", **SETTINGS},
    "kafka": {"kind": "kafka"},
}
TEXT = pathlib.Path(__file__).with_name("record_commands.txt").read_text()
LINES = re.findall(r"^(\d) (.+?)(?: < ??(.*?))??(?: => (.+))?$", TEXT, re.M)

LOG = [
    {"key": b"a", "value": b"tea", "headers": [("h", b"1"), ("h", None), ("empty", b"")]},
    {"value": b"\0two\r\nlines\xff"},
    {"key": b"", "value": b""},
    {"key": b"\xfe", "value": None, "headers": [("trace", b"\x01")]},
    {"key": b"b", "value": b"null"},
]
COUNTS = [(b"milk", struct.pack(">q", 2**40)), (b"\xc3\xa9ta", struct.pack(">q", -2)), (b"tea", b"short"), (b"salt", bytes(8))]


def prepare(side, folder):
    for topic, partitions in ("log", 1), ("wide", 3), ("counts", 1), ("empty", 2):
        side.create(topic, partitions)
    side.create("stamped", config={"message.timestamp.type": "LogAppendTime"})
    side.write("log", LOG)
    side.write("wide", [{"partition": number, "value": b"in %d" % number} for number in range(3)])
    side.write("counts", [{"key": key, "value": value} for key, value in COUNTS])
    side.write("stamped", [{"value": b"appended"}])

    (folder / "app.properties").write_text("acks=all\nlinger.ms=20\nvalue.serializer=com.example.Serializer\n")
    for prefix in OURS, THEIRS:
        side.create(f"{prefix}keys", 7)
        side.create(f"{prefix}compact", config={"cleanup.policy": "compact"})
        side.create(f"{prefix}small", config={"max.message.bytes": "2000"})
        for topic in "a", "b":
            side.create(prefix + topic)
        (folder / f"{prefix}group.properties").write_text(f"group.id={prefix}file\nauto.offset.reset=earliest\n")


def effect_of(side, line, prefix):
    """The records of a producer's topic without their times, or the committed offsets of all groups."""
    if line.startswith("consume"):
        found = {name.removeprefix(prefix): side.positions(name) for name in side.groups() if name.startswith(prefix)}
        return {name: positions for name, positions in found.items() if positions}

    topics = [prefix + name for name in re.findall(r"--topic.@(\S+)", line) if prefix + name in side.topics()]
    return [[(offset, content[:3]) for offset, content in partition] for topic in topics for partition in side.read(topic)]


def agrees(difference, ours, their_code, theirs):
    """Kafka's tool prints its stdout and its stderr to one stream here."""
    if difference == "unsupported":
        return their_code == 0 and b"is not supported" in ours.stderr
    if difference == "exit code":
        return their_code == 0 and ours.stderr.startswith(b"error: ")
    if ours.returncode != 0:
        return their_code == 1 and ours.stderr and ours.stdout in theirs

    theirs = re.sub(rb"(?m)^(.* is deprecated .*|The consumer rebalance protocol .*)\n", b"", theirs)
    printed = ours.stdout + re.sub(rb"error: .* does not fit the deserializer.*\n", b"", ours.stderr)
    if difference == "order":
        return their_code == 0 and sorted(printed.splitlines()) == sorted(theirs.splitlines())

    assert not difference
    return their_code == 0 and printed == theirs


@pytest.mark.parametrize("place", ["embedded", *one_in("packages", "bridge", ["bridge", "kafka"])])
def test_each_command_line_does_what_kafkas_console_tool_does(jvm, place, tmp_path, monkeypatch):
    monkeypatch.setenv("KEXTRA", "offsets.topic.num.partitions=1\ngroup.initial.rebalance.delay.ms=0")
    monkeypatch.setenv("KHEAP", "-Xmx512m -XX:TieredStopAtLevel=1")
    values = {"folder": tmp_path, "serialization": "org.apache.kafka.common.serialization"}
    wrong = []

    with deployment(**SERVERS[place]) as server:
        side = Side(server.bootstrap)
        prepare(side, tmp_path)

        def words(line, prefix):
            command, *options = shlex.split(line.replace("@", prefix).format(**values))
            return [command, "--bootstrap-server", server.bootstrap, *options]

        assert len(LINES) == len(re.findall(r"^\d", TEXT, re.M))
        for code, line, escaped, difference in LINES:
            text = codecs.escape_decode(escaped.removeprefix(" ").replace("{large}", "x" * 3000))[0]
            ours = subprocess.run([binary(), *words(line, OURS)], input=text, env=environment({}), capture_output=True, timeout=120, check=False)
            command, *options = words(line, THEIRS)
            their_code, printed = jvm.ask("run", f"org.apache.kafka.tools.{CLASSES[command]}", pack(text), *options)

            if ours.returncode != int(code) or not agrees(difference, ours, int(their_code), unpack(printed)):
                wrong.append(f"{line}\nours, {ours.returncode}: {ours.stdout} {ours.stderr}\nKafka's, {their_code}: {unpack(printed)[:1000]}")
            if "@" in line:
                assert effect_of(side, line, OURS) == effect_of(side, line, THEIRS), line

        assert effect_of(side, "consume", OURS)["g"] == {("log", 0): 3}
        assert sum(map(len, effect_of(side, "produce --topic @keys", OURS))) == 10
    assert not wrong, "\n".join(wrong)
