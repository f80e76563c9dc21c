"""The commands topics and groups have the effect, output and success of Kafka's tools.

docs/reference/COMMANDS.md lists the intended differences.
"""

import contextlib
import datetime
import pathlib
import re
import shlex
import subprocess

import pytest
from confluent_kafka import ConsumerGroupState

from tests.support.builds import binary
from tests.support.deployment import deployment
from tests.support.gated import one_in
from tests.support.migration import Side
from tests.support.records import pack, unpack
from tests.support.server import environment
from tests.support.wait import wait_until

pytestmark = pytest.mark.needs("kafka")

CLASSES = {"topics": "TopicCommand", "groups": "consumer.group.ConsumerGroupCommand"}
OURS, THEIRS = "qq-", "zz-"
SETTINGS = {"GROUP_INITIAL_REBALANCE_DELAY_MS": 0}
SERVERS = {"embedded": {"kind": "embedded", **SETTINGS}, "bridge": {"kind": "cluster", **SETTINGS}, "kafka": {"kind": "kafka"}}
LINES = re.findall(r"^(\d) (.+?)(?: => (.+))?$", pathlib.Path(__file__).with_name("own_commands.txt").read_text(), re.M)
COMMITTED = {("log", 0): 2, ("log", 1): 1, ("log", 2): 0}


def wait_for_state(side, group, state):
    wait_until(lambda: side.admin.describe_consumer_groups([group])[group].result().state == state, f"{group} in {state}")


def member(side, group, protocol):
    side.commit(group, *((*partition, offset) for partition, offset in COMMITTED.items()))
    consumer = side.consumer(group, **{"group.protocol": protocol, "max.poll.interval.ms": 3_600_000})
    consumer.subscribe(["log"])
    wait_until(lambda: consumer.poll(0.02), f"a record for {group}")
    wait_for_state(side, group, ConsumerGroupState.STABLE)
    return contextlib.closing(consumer)


def prepare(side, folder):
    """Returns the values for the braces in the command lines."""
    start = datetime.datetime.now(datetime.timezone.utc).replace(microsecond=0) - datetime.timedelta(hours=1)
    times = [start + datetime.timedelta(minutes=minute) for minute in range(10)]
    side.create("log", 3)
    for partition, count in (0, 10), (1, 3):
        side.write("log", [{"partition": partition, "value": b"v", "timestamp": int(time.timestamp()) * 1000} for time in times[:count]])

    with member(side, "left", "consumer"):
        pass
    wait_for_state(side, "left", ConsumerGroupState.EMPTY)

    (folder / "one.csv").write_text('log,0,7\n"log",1,99\n')
    (folder / "negative.csv").write_text("log,1,0\nlog,0,-1\n")
    for prefix in OURS, THEIRS:
        (folder / f"{prefix}two.csv").write_text(f'{prefix}g,log,0,6\n"{prefix}h",log,1,2\n')

    india = times[4].astimezone(datetime.timezone(datetime.timedelta(hours=5.5)))
    return {"folder": folder, "minute_4_utc": f"{times[4]:%FT%T}.000", "minute_4_india": india.isoformat(timespec="milliseconds")}


def state_of(side, prefix):
    topics = {name: (count, sorted(side.config(name).items())) for name, count in side.topics().items() if name.startswith(prefix)}
    groups = {name: sorted(side.positions(name).items()) for name in side.groups() if name.startswith(prefix)}
    return repr([sorted(topics.items()), groups]).replace(prefix, "@")


def lines_of(text):
    """Without notes, the order of rows and settings, and the fields that librdkafka 2.0 lacks."""
    text = re.sub(f"{OURS}|{THEIRS}", "@", text)
    text = re.sub(r"(?im)^(note|warn): .*", "", text)
    text = re.sub(r"(TopicId|Elr): [^\t\n]*", r"\1:", text)
    text = re.sub(r"(?<=Configs: ).*", lambda found: ",".join(sorted(found[0].split(","))), text)
    return sorted(line.rstrip() for line in text.splitlines() if line.strip())


def agrees(difference, code, ours, their_code, theirs):
    if difference == "unsupported":
        return their_code == 0 and re.search("is not supported|Java and POSIX", ours)
    if difference == "wording":
        return their_code == code == 1
    if difference == "exit code":
        return their_code == 0 and "Error: " in theirs
    if difference == "consumer protocol":
        ours, theirs = ("\n".join(sorted(" ".join(line.split()) for line in lines_of(text))) for text in (ours, theirs))
        return their_code == 0 and re.fullmatch(re.escape(ours).replace(r"\?", r"\S+"), theirs)

    assert not difference
    return their_code == 1 if code == 2 else their_code == code and lines_of(ours) == lines_of(theirs)


@pytest.mark.parametrize("place", ["embedded", *one_in("packages", "bridge", ["bridge", "kafka"])])
def test_each_command_line_does_what_kafkas_tool_does(jvm, place, tmp_path, monkeypatch):
    heartbeats = "group.consumer.min.heartbeat.interval.ms=500\ngroup.consumer.heartbeat.interval.ms=500"
    monkeypatch.setenv("KEXTRA", f"offsets.topic.num.partitions=1\n{heartbeats}")
    monkeypatch.setenv("KHEAP", "-Xmx512m -XX:TieredStopAtLevel=1")
    wrong = []

    with deployment(**SERVERS[place]) as server:
        side = Side(server.bootstrap)
        values = prepare(side, tmp_path)

        def words(line, prefix):
            command, *options = shlex.split(line.replace("@", prefix).format(**values))
            return [command, "--bootstrap-server", f"PLAINTEXT://{server.bootstrap}", *options]

        with member(side, "classic", "classic"), member(side, "modern", "consumer"):
            for code, line, difference in LINES:
                output = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
                ours = subprocess.run([binary(), *words(line, OURS)], env=environment({}), timeout=120, check=False, **output)
                command, *options = words(line, THEIRS)
                their_code, printed = jvm.ask("run", f"org.apache.kafka.tools.{CLASSES[command]}", pack(b""), *options)
                theirs = unpack(printed).decode()

                if ours.returncode != int(code) or not agrees(difference, int(code), ours.stdout, int(their_code), theirs):
                    wrong.append(f"{line}\nours, {ours.returncode}:\n{ours.stdout}Kafka's, {their_code}:\n{theirs[:1000]}")

                # Kafka's broker applies changes of topics after the response, but in their order.
                if place == "kafka" and code == "0" and re.match("topics -+(create|alter|delete)", line):
                    side.create("barrier")
                    side.delete("barrier")
                if re.search("-(create|alter|delete|reset)", line):
                    assert state_of(side, OURS) == state_of(side, THEIRS), line

            assert side.positions("classic") == side.positions("modern") == COMMITTED
    assert not wrong, "\n".join(wrong)
