"""An exact name means that topic or group, also where an option takes a regular expression."""

import pytest

from tests.operations.commands.command import run
from tests.support.deployment import deployment
from tests.support.migration import Move, Side

pytestmark = pytest.mark.build("asan")


@pytest.fixture(scope="module")
def side():
    with deployment("embedded") as server:
        found = Side(server.bootstrap)
        for name in "orders.eu", "orders-eu", "payments":
            found.create(name)
            found.write(name, [{"value": name.encode()}])
        yield found


@pytest.mark.parametrize(
    ("text", "names"),
    [
        ("orders.eu", "orders.eu"),
        (r"orders\.eu", "orders.eu"),
        ("orders.eu, payments", "orders.eu payments"),
        ("pay.*|orders.eu", "orders.eu payments"),
        ("(orders.eu)", "orders-eu orders.eu"),
        ("orders.e.*", "orders-eu orders.eu"),
    ],
)
def test_a_name_is_no_pattern(side, text, names):
    assert run(side, "topics", "--list", "--topic", text)[0].split() == names.split()


def test_a_change_or_a_repeated_deletion_spares_a_similar_topic(side):
    for name in "a.b", "a-b", "c":
        side.create(name)

    run(side, "topics", "--alter", "--topic", "a.b", "--partitions", "2")
    assert (side.topics()["a.b"], side.topics()["a-b"]) == (2, 1)
    assert "a-b" not in run(side, "topics", "--describe", "--topic", "a.b")[0]

    run(side, "topics", "--delete", "--topic", "a.b,c")
    output, errors = run(side, "topics", "--delete", "--topic", "a.b", code=1)
    assert "does not exist" in output and "parentheses" in errors
    assert run(side, "topics", "--delete", "--topic", "a.b", "--if-exists")[0] == ""
    assert side.topics().keys() & {"a.b", "a-b", "c"} == {"a-b"}


def test_consume_includes_no_similar_topic(side):
    output, errors = run(side, "consume", "--include", "orders.eu", "--exit-at-end")
    assert output == "orders.eu\n" and "parentheses" not in errors

    output, errors = run(side, "consume", "--include", "payment.", "--from-beginning", "--timeout-ms", "1")
    assert output == "" and "parentheses" in errors


def test_an_import_takes_and_excludes_only_the_names(side, deploy, tmp_path):
    for group in "shop.eu", "shop-eu":
        side.commit(group, ("orders.eu", 0, 1))
    move = Move(side, Side(deploy("embedded").bootstrap), tmp_path)

    move.run("--topics=orders.eu", "--groups=shop.*", "--exclude-groups=shop.eu")
    assert (list(move.target.topics()), move.target.groups()) == (["orders.eu"], ["shop-eu"])
