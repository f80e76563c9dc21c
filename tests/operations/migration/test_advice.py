"""The advice of the import, followed literally: it reaches only the topic that it names, or warns of more."""

import shlex
import subprocess

import pytest

from tests.operations.migration.sample_topics import fill, numbered
from tests.operations.migration.secured import WholeMove, secured_server
from tests.operations.migration.test_gaps import open_gap
from tests.operations.migration.test_times import ANY_TIME, NANOSECONDS
from tests.support.builds import binary
from tests.support.migration import PATIENCE_S, lines_with
from tests.support.server import environment

pytestmark = pytest.mark.build("asan")

TWINS = ("pay.eu", "pay-eu")  # as a pattern, the first name matches both


def with_gaps(move):
    open_gap(move, dict.fromkeys(TWINS, 10))


def with_odd_times(move):
    for topic in TWINS:
        fill(move.source, topic, numbered(1, timestamp=NANOSECONDS), config=ANY_TIME)


@pytest.mark.parametrize(("kind", "cause"), [("embedded", with_gaps), ("0.12", with_odd_times)])
def test_the_printed_option_accepts_a_loss_in_no_other_topic(move_to, kind, cause):
    move, _ = move_to(kind)
    cause(move)
    option = shlex.split(lines_with(move.run(code=1), "error: topic pay.eu")[0].split("copy with ")[1])

    assert move.report(*option, code=1).names("stopped") - {"alerts"} == {"pay-eu"}


def test_starting_over_deletes_no_other_topic(whole):
    fill(whole.source, "pay.eu", numbered(2))
    for topic in TWINS:
        fill(whole.target, topic, numbered(1))

    assert "to start over" in whole.run(code=1)
    command = [binary(), "topics", "--delete", "--topic", "pay.eu", "--bootstrap-server", whole.target.bootstrap]
    subprocess.run(command, env=environment({}), timeout=PATIENCE_S, check=True)

    whole.run()
    assert set(whole.target.topics()) == set(TWINS)


@pytest.mark.parametrize(("topic", "message"), [("orders", "has moved on the target"), ("refunds", "only the target has a position")])
def test_the_advice_to_delete_a_group_warns_of_its_other_positions(whole, topic, message):
    for name in "orders", "refunds":
        fill(whole.source, name, numbered(5))
    whole.source.commit("shop", ("orders", 0, 2))
    whole.run()
    whole.target.commit("shop", (topic, 0, 4))

    copy, verification = whole.run(code=None), whole.run("--verify", code=1)
    assert message in copy and all("deletes its positions in all topics" in output for output in (copy, verification))

    whole.target.admin.delete_consumer_groups(["shop"])["shop"].result()
    assert "deletes its positions" not in whole.run()
    assert "Equal" in whole.run("--verify")


def test_a_topic_that_the_targets_user_cannot_see_names_the_permission(tmp_path):
    with secured_server() as source, secured_server() as target:
        source.create("orders")
        target.create("orders")
        move = WholeMove(source, target, tmp_path)
        granted = [f"allow mover {operation} topic orders" for operation in ("create", "describe_configs", "alter_configs")]

        target.set_acls(*granted)
        assert "the user needs Describe to" in move.run(*move.user("to", "mover"), "--timeout=1", code=1)

        target.set_acls(*granted, "allow mover describe topic orders")
        move.run(*move.user("to", "mover"))
