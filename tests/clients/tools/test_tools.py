"""Kafka's own tools get the answers of commands.txt. In --release, Apache Kafka must give them too."""

import json
import pathlib
import re

import pytest

from tests.support.deployment import deployment
from tests.support.places import scram_login
from tests.support.records import pack, unpack
from tests.support.server import ROOT_PASSWORD, ROOT_USER

pytestmark = pytest.mark.needs("kafka")

HERE = pathlib.Path(__file__).parent
NO_DELAY = {"GROUP_INITIAL_REBALANCE_DELAY_MS": 0}
SERVERS = {
    "embedded": {"kind": "embedded", **NO_DELAY},
    "bridge": {"kind": "cluster", "NODE_ID": 1, **NO_DELAY},
    "logins": {"kind": "embedded", "iggy": True, "SASL_ENABLED": "true", **NO_DELAY},
    "gateways": {"kind": "cluster", "gateways": 3, **NO_DELAY},
    "kafka": {"kind": "kafka"},
}
LONG = [pytest.param(place, marks=pytest.mark.release) for place in ("logins", "gateways", "kafka")]
FILES = {
    "topics.json": {"version": 1, "topics": [{"topic": "tt"}]},
    "records.json": {"version": 1, "partitions": [{"topic": "tt", "partition": 0, "offset": 1}]},
}


def commands(place):
    """Each command with its exit status and the pattern of its output."""
    for command, block in re.findall(r"^(\w.*)\n((?: .*\n)+)", (HERE / "commands.txt").read_text(), re.M):
        answers = re.findall(r"^ +(?:([a-z,]+) )?(\d) (.*)", block, re.M)
        _, status, pattern = next((one for one in answers if place in one[0].split(",")), answers[0])
        yield command, status, pattern


def run(jvm, command):
    tool, *options = command.split()
    name = tool if tool == "AdminCall" else f"org.apache.kafka.tools.{tool}"
    status, printed = jvm.ask("run", name, pack(b""), *options)
    return status, " ".join(unpack(printed).decode().split())


@pytest.mark.parametrize("place", ["embedded", "bridge", *LONG])
def test_each_command_gets_its_answer(jvm, place, tmp_path):
    client = scram_login(ROOT_USER, ROOT_PASSWORD) if place == "logins" else {}
    client |= {"fetch.max.wait.ms": 20}  # a consumer's close waits for its last fetch
    (tmp_path / "client").write_text("".join(f"{key}={value}\n" for key, value in client.items()))
    for name, content in FILES.items():
        (tmp_path / name).write_text(json.dumps(content))

    wrong = []
    with deployment(**SERVERS[place]) as server:
        options = f"--bootstrap-server {server.bootstrap} --command-config @F/client"
        for command, expected, pattern in commands(place):
            status, text = run(jvm, command.replace("@B", options).replace("@F", str(tmp_path)))
            found = re.search(pattern, text)
            if status != expected or not found:
                wrong.append(f"{command}\n    {status} {text[:600]}")
            elif found.lastgroup == "plan":
                (tmp_path / "plan.json").write_text(found["plan"])
    assert not wrong, "\n".join(wrong)
