"""The batches of the command produce fit into the topic's max.message.bytes."""

import base64
import random

import pytest

from tests.bridge.kinds import APACHE
from tests.operations.commands.command import as_user, run, values
from tests.operations.migration.secured import secured_server
from tests.support.migration import Side

pytestmark = pytest.mark.build("asan")

# Such lines hardly shrink. With a long wait, a batch is sent because it is full.
LINES = [b"%d " % number + base64.b85encode(random.Random(number).randbytes(80)) for number in range(1000)]
PRODUCE = ["produce", "--timeout=1000"]


def store(side, topic, *options, lines=LINES):
    assert run(side, *PRODUCE, "--topic", topic, *options, content=b"\n".join(lines)) == ("", "")
    assert values(side, topic) == lines


@pytest.mark.parametrize("kind", ["embedded", "0.12", APACHE[0]])
def test_a_low_limit_keeps_all_lines_and_their_order(deploy, kind):
    side = Side(deploy(kind).bootstrap)
    choices = [[], ["--compression-codec=snappy"], ["--batch-size=500000", "--request-required-acks=1"]]
    for number, options in enumerate(choices):
        side.create(f"t{number}", config={"max.message.bytes": "10000"})
        store(side, f"t{number}", *options, lines=[*LINES, b"x" * 9900, *LINES[:10]])


@pytest.mark.parametrize("kind", ["embedded", "0.12", APACHE[0]])
def test_a_new_topic_has_the_limit_of_the_broker(deploy, kind):
    side = Side(deploy(kind, AUTO_CREATE_TOPICS="true", TOPIC_DEFAULTS="max.message.bytes=10000").bootstrap)
    store(side, "new")


def test_a_user_who_cannot_read_the_limit_gets_javas_batches(tmp_path):
    with secured_server() as side:
        side.set_acls("allow mover write topic t*")
        side.create("t1", config={"max.message.bytes": "16384"})
        store(side, "t1", as_user(tmp_path, "mover"))

        side.create("t2", config={"max.message.bytes": "5000"})
        errors = run(side, *PRODUCE, "--topic=t2", as_user(tmp_path, "mover"), content=b"\n".join(LINES[:60]), code=1)[1]
        assert "DescribeConfigs" in errors and "--batch-size" in errors

        side.create("t3", config={"max.message.bytes": "5000"})
        store(side, "t3", as_user(tmp_path, "mover"), "--batch-size=5000")
