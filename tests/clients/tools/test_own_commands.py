"""The commands topics, groups, configs and acls have the effect, output and success of Kafka's tools.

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
from confluent_kafka.admin import ConfigResource

from tests import ROOT
from tests.operations.migration.secured import filled, login, secured_kafka, secured_server
from tests.support.builds import binary
from tests.support.deployment import deployment
from tests.support.gated import one_in
from tests.support.migration import Side
from tests.support.records import pack, unpack
from tests.support.server import ROOT_USER, environment
from tests.support.wait import wait_until

pytestmark = pytest.mark.needs("kafka")

CLASSES = {"topics": "TopicCommand", "groups": "consumer.group.ConsumerGroupCommand", "configs": "ConfigCommand", "acls": "AclCommand"}
OURS, THEIRS = "qq-", "zz-"
SETTINGS = {"GROUP_INITIAL_REBALANCE_DELAY_MS": 0}
SERVERS = {"embedded": {"kind": "embedded", **SETTINGS}, "bridge": {"kind": "cluster", **SETTINGS}, "kafka": {"kind": "kafka"}}
COMMITTED = {("log", 0): 2, ("log", 1): 1, ("log", 2): 0}


def command_lines(name):
    return re.findall(r"^(\d) (.+?)(?: => (.+))?$", pathlib.Path(__file__).with_name(name).read_text(), re.M)


def run_ours(words):
    streams = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
    done = subprocess.run([binary(), *words], env=environment({}), timeout=120, check=False, **streams)
    return done.returncode, done.stdout


def run_theirs(jvm, words):
    code, printed = jvm.ask("run", f"org.apache.kafka.tools.{CLASSES[words[0]]}", pack(b""), *words[1:])
    return int(code), unpack(printed).decode()


def wait_for_changes(kafka):
    """Kafka's broker applies changes after the response, but in their order."""
    kafka.create("barrier")
    kafka.delete("barrier")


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
    start = datetime.datetime.now(datetime.UTC).replace(microsecond=0) - datetime.timedelta(hours=1)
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
            for code, line, difference in command_lines("own_commands.txt"):
                our_code, ours = run_ours(words(line, OURS))
                their_code, theirs = run_theirs(jvm, words(line, THEIRS))
                if our_code != int(code) or not agrees(difference, our_code, ours, their_code, theirs):
                    wrong.append(f"{line}\nours, {our_code}:\n{ours}Kafka's, {their_code}:\n{theirs[:1000]}")

                if place == "kafka" and code == "0" and re.match("topics -+(create|alter|delete)", line):
                    wait_for_changes(side)
                if re.search("-(create|alter|delete|reset)", line):
                    assert state_of(side, OURS) == state_of(side, THEIRS), line

            assert side.positions("classic") == side.positions("modern") == COMMITTED
    assert not wrong, "\n".join(wrong)


# ---- the image's health checks ----

HEALTH_CHECKS = [
    ("kafka-broker-api-versions", "BrokerApiVersionsCommand", "", ""),
    ("kafka-cluster", "ClusterTool", "cluster-id", ""),
    ("kafka-metadata-quorum", "MetadataQuorumCommand", "", "describe --status"),
]


@pytest.mark.build("asan")
@pytest.mark.parametrize("settings", [{"kind": "embedded"}, {"kind": "0.12", "gateways": 2}], ids=["embedded", "gateways"])
def test_the_images_health_checks_print_what_kafkas_tools_print(jvm, deploy, settings):
    """Kafka's tool also lists the APIs that a broker lacks."""
    address = deploy(**settings).bootstrap
    wait_until(lambda: len(Side(address).admin.list_topics(timeout=60).brokers) == settings.get("gateways", 1))
    variables = environment({}) | {"PATH": f"{pathlib.Path(binary()).parent}:/usr/bin:/bin"}

    def lines(text):
        return sorted(line.rstrip(",") for line in text.splitlines() if "UNSUPPORTED" not in line)

    for script, name, before, after in HEALTH_CHECKS:
        words = [*before.split(), "--bootstrap-server", address, *after.split()]
        command = ["bash", "-c", f". {ROOT}/packaging/image/kafka-tool", f"{script}.sh", *words]
        ours = subprocess.run(command, env=variables, stdout=subprocess.PIPE, text=True, timeout=120, check=True).stdout
        code, theirs = jvm.ask("run", f"org.apache.kafka.tools.{name}", pack(b""), *words)
        assert int(code) == 0 and lines(ours) == lines(unpack(theirs).decode())


# ---- configs and acls ----

SECURED = {"embedded": secured_server, "bridge": lambda: secured_server("0.12"), "kafka": lambda: secured_kafka(allows_everyone=False)}


def write_files(folder):
    (folder / "topic.properties").write_text("# of payments\ndelete.retention.ms = 3600000\ncompression.type: gzip\ncleanup.policy=delete\n")
    for user in ROOT_USER, "mover", "app", "guest":
        module = f'org.apache.kafka.common.security.plain.PlainLoginModule required username="{user}" password="{login(user)["sasl.password"]}";'
        (folder / user).write_text(f"security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config={module}\n")


def settings_and_acls(side, broker):
    """The synonyms of the broker's settings include the defaults of all brokers."""
    resources = [ConfigResource(*named) for named in [("topic", "orders"), ("topic", "pay.eu"), ("group", "later"), ("broker", str(broker))]]
    return side.acls() | {
        (resource.name, str(entry), entry.source, *map(str, entry.synonyms.values()))
        for resource, answer in side.admin.describe_configs(resources).items()
        for entry in answer.result().values()
    }


def agrees_on_access(difference, code, ours, their_code, theirs):
    ours, theirs = (text.replace("\n \t", "\n\t") for text in (ours, theirs))  # the first of several ACLs has a blank
    if difference == "unsupported":
        return code == 2 and "is not supported" in ours
    if difference and their_code == 0 and code == 1:
        return {"own ACLs": "only this user's own ACLs" in ours, "hidden topic": "doesn't exist" in theirs}[difference]
    if code == 1:
        questions = [line for line in lines_of(ours) if "(y/n)" in line]
        return their_code == 1 and set(questions) <= set(lines_of(theirs))
    return agrees("", code, ours, their_code, theirs)


@pytest.mark.parametrize("place", ["embedded", *one_in("packages", "bridge", ["bridge", "kafka"])])
def test_each_line_of_configs_and_acls_does_what_kafkas_tool_does(jvm, place, tmp_path):
    lines, wrong = command_lines("own_access_commands.txt"), []
    write_files(tmp_path)

    with SECURED[place]() as side:
        (broker,) = filled(side).admin.list_topics().brokers
        at_start = settings_and_acls(side, broker)

        def outcomes(run):
            for _, line, _ in lines:
                command, *options = shlex.split(line.format(folder=tmp_path, id=broker))
                user = [] if "--command-config" in options else ["--command-config", f"{tmp_path}/{ROOT_USER}"]
                printed = run([command, "--bootstrap-server", side.bootstrap, *user, *options])

                if place == "kafka" and printed[0] == 0 and re.search("-(alter|add|remove) ", line):
                    wait_for_changes(side)
                yield printed, settings_and_acls(side, broker) ^ at_start
            assert settings_and_acls(side, broker) == at_start

        both = list(outcomes(run_ours)), list(outcomes(lambda words: run_theirs(jvm, words)))

    for (code, line, difference), (ours, our_effect), (theirs, their_effect) in zip(lines, *both, strict=True):
        assert our_effect == their_effect, line

        # The Iggy backend has no ACLs and no compaction.
        expected = 0 if (place, difference) == ("kafka", "only on Kafka") else int(code)
        if (ours[0] != expected and place != "bridge") or not agrees_on_access(difference, *ours, *theirs):
            wrong.append(f"{line}\nours, {ours[0]}:\n{ours[1][:1000]}Kafka's, {theirs[0]}:\n{theirs[1][:1000]}")
    assert not wrong, "\n".join(wrong)
    assert place != "kafka" or any("password=null sensitive=true" in text for (_, text), _ in both[0])
