"""The advice of the commands, followed literally: the cause is gone, and nothing else has changed."""

import re
import shlex
import subprocess
from pathlib import Path

import pytest

from tests.operations.commands.test_configs_and_acls import connection, run
from tests.operations.commands.test_users import operator_of
from tests.operations.migration.secured import Secured, acl, login
from tests.support.builds import binary
from tests.support.deployment import deployment
from tests.support.permissions import PASSWORD
from tests.support.server import ROOT_USER, environment

pytestmark = pytest.mark.build("asan")

SETTINGS = Path(__file__).parents[3] / "src/kafka/configs/configs.def"


@pytest.fixture(scope="module")
def broker():
    with deployment("embedded", iggy=True, SASL_ENABLED="true") as running:
        yield running


@pytest.fixture(scope="module")
def side(broker):
    clients = Secured(broker.bootstrap, None)
    clients.create("orders")
    return clients


@pytest.fixture
def root(side, tmp_path):
    return connection(tmp_path / "root", side.bootstrap, login(ROOT_USER))


def paste(output, start, *more, **placeholders):
    """Gives a shell the command in the output that begins with these words."""
    line = re.search(f"iggy-gateway-kafka ({start}.*)", output)[1]
    for placeholder, value in placeholders.items():
        line = line.replace(placeholder, value)

    script = f"{shlex.quote(binary())} {line} {shlex.join(map(str, more))}"
    return subprocess.run(["sh", "-c", script], env=environment({}), capture_output=True, text=True, timeout=120, check=True).stdout


def test_each_setting_with_two_names_gets_a_note_with_the_other_one(root):
    rows = re.findall(r'^(?:KEPT|CONFIG)\("([^"]+)"(.*?)\)$', SETTINGS.read_text(), re.DOTALL | re.MULTILINE)
    pairs = {(name, found[1]) for name, rest in rows if (found := re.search(r'"([a-z]+(?:\.[a-z0-9]+)+)"', rest))}
    assert ("segment.ms", "log.roll.ms") in pairs

    for entity, wrong in ("--broker-defaults", pairs), ("--topic orders", {pair[::-1] for pair in pairs}):
        notes = run(f"configs --alter {entity} --add-config", ",".join(f"{key}=1" for key, _ in wrong), *root, code=1).stderr
        assert set(re.findall(r"note: (\S+) is a setting .*, use (\S+)", notes)) == {(key, other) for key, other in wrong if key != other}


def test_the_name_in_the_note_sets_and_deletes_the_default_of_topics(side, root):
    before = side.config("orders")
    key = run("configs --alter --broker-defaults --add-config retention.ms=7654321", *root, code=1).stderr.split()[-1]
    assert run(f"configs --alter --broker-defaults --add-config {key}=7654321", *root).stderr == ""
    assert "retention.ms=7654321" in run("configs --describe --all --topic orders", *root).stdout

    key = run("configs --alter --broker-defaults --delete-config retention.ms", *root).stderr.split()[-1]
    run(f"configs --alter --broker-defaults --delete-config {key}", *root)
    assert side.config("orders") == before


def test_an_empty_entry_in_a_list_of_brokers_is_skipped(side, tmp_path):
    file = connection(tmp_path / "file", None, login(ROOT_USER) | {"bootstrap.servers": f"{side.bootstrap},"})[2:]
    for more in [], ["--bootstrap-server", f",{side.bootstrap}, "]:
        assert run("topics --list", *file, *more).stdout == "orders\n"


def test_an_empty_variable_gets_no_advice_that_turns_off_tls(side, tmp_path):
    """Without the reference, the value is empty, which means PLAINTEXT."""
    options = connection(tmp_path / "file", side.bootstrap, {"security.protocol": "${env:EMPTY}"})
    done = subprocess.run(
        [binary(), "topics", "--list", *options], env=environment({}) | {"EMPTY": ""}, capture_output=True, text=True, timeout=120, check=False
    )
    assert "write the value itself" in done.stderr and "remove" not in done.stderr


@pytest.mark.parametrize("name", ["shop$1", "o'neil", "o'neil\"s"])
def test_the_printed_grant_is_for_the_new_user(broker, tmp_path, name):
    operator = operator_of(broker, tmp_path)
    output = operator.run(f"add {name}", password=PASSWORD)

    assert f"The user {name} at" in paste(output, "users grant", *operator.command[2:])
    assert shlex.split(re.search("--allow-principal (.*) --producer", output)[1]) == [f"User:{name}"]
    operator.run(f"delete {name}")


def test_the_printed_removal_takes_only_the_acl_of_the_deleted_user(broker, side, root, tmp_path):
    operator = operator_of(broker, tmp_path)
    operator.run("add app$1", password=PASSWORD)
    side.set_acls("allow app$1 read topic orders", "allow app read topic orders")
    output = operator.run("delete app$1")

    assert "principal=User:app$1, host=*, operation=READ" in paste(output, "acls --list", *root)
    paste(output, "acls --remove", *root, "--force", OPERATION="READ", TOPIC="orders")
    assert side.acls() == {acl("allow app read topic orders")}
