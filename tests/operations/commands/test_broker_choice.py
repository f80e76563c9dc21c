"""A command uses the broker of its option, then that of its client file, and only then the local one."""

import subprocess

import pytest

from tests.operations.migration.secured import acl, login, secured_server
from tests.support.asks import connect, write
from tests.support.builds import binary
from tests.support.deployment import deployment
from tests.support.kwire import mktopic
from tests.support.server import ROOT_USER, environment

pytestmark = pytest.mark.build("asan")

PROVIDER = "config.providers=env\nconfig.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider\n"


def broker_with(topic):
    with deployment("embedded") as server:
        with connect(server) as conn:
            assert mktopic(conn, topic) == 0
            write(conn, topic, [b"tea"])
        yield server


@pytest.fixture(scope="module")
def local():
    yield from broker_with("of-local")


@pytest.fixture(scope="module")
def staging():
    yield from broker_with("of-staging")


@pytest.fixture
def run(local, staging, tmp_path):
    """The client file is `file` in the command's directory. STAGING in its text stands for that address."""

    def one(line, text, code=0, bind_addr=local.bootstrap):
        (tmp_path / "file").write_text(text.replace("STAGING", staging.bootstrap))
        variables = environment({"BIND_ADDR": bind_addr}) | {"BROKERS": staging.bootstrap, "EMPTY": ""}
        done = subprocess.run([binary(), *line.split()], cwd=tmp_path, env=variables, capture_output=True, text=True, timeout=120, check=False)
        assert done.returncode == code, done
        return done

    return one


@pytest.mark.parametrize("text", ["bootstrap.servers=STAGING", "metadata.broker.list = PLAINTEXT://STAGING", PROVIDER + "bootstrap.servers=${env:BROKERS}"])
def test_the_client_file_wins_over_the_local_broker(run, text):
    assert run("topics --list --command-config file", text).stdout == "of-staging\n"


def test_the_client_file_needs_no_valid_local_settings(run):
    assert run("topics --list --command-config file", "bootstrap.servers=STAGING", bind_addr="wrong").stdout == "of-staging\n"


@pytest.mark.parametrize("text", ["client.id=admin", "client.id=kafka-broker-stats"])
def test_a_file_without_an_address_means_the_local_broker(run, text):
    assert run("topics --list --command-config file", text).stdout == "of-local\n"


@pytest.mark.parametrize("text", ["bootstrap.servers=STAGING", PROVIDER + "bootstrap.servers=${env:NOT_SET}"])
def test_the_option_wins_over_the_client_file(run, local, text):
    assert run(f"topics --list --command-config file --bootstrap-server {local.bootstrap}", text).stdout == "of-local\n"


@pytest.mark.parametrize(
    "text",
    [
        "bootstrap.servers=",
        "bootstrap.servers=staging",
        PROVIDER + "bootstrap.servers=${env:NOT_SET}",
        "bootstrap.servers=STAGING\nmetadata.broker.list=localhost:1",
        "spring.kafka.bootstrap-servers=STAGING",
        "export KAFKA_BOOTSTRAP_SERVERS=STAGING",
        "KAFKA_BROKERS=STAGING",
        "BootstrapServers=STAGING",
        '{ "bootstrap.servers": "STAGING" }',
        PROVIDER + "bootstrap.servers=${env:EMPTY}:1",
    ],
)
def test_an_address_that_cannot_be_used_stops_the_command(run, text):
    assert "bootstrap.servers" in run("topics --delete --topic of-local --command-config file", text, code=2).stderr
    assert run("topics --list", "").stdout == "of-local\n"


def test_configs_changes_the_broker_of_its_client_file(run, staging):
    run("configs --alter --broker-defaults --add-config log.retention.ms=86400000 --command-config file", "bootstrap.servers=STAGING")

    assert "86400000" in run(f"configs --describe --broker-defaults --bootstrap-server {staging.bootstrap}", "").stdout
    assert "86400000" not in run("configs --describe --broker-defaults", "").stdout


def test_acls_changes_the_broker_of_its_client_file(run):
    with secured_server() as side:
        settings = login(ROOT_USER) | {"bootstrap.servers": side.bootstrap}
        text = "".join(f"{key}={value}\n" for key, value in settings.items())
        run("acls --add --allow-principal User:app --operation Read --topic a --command-config file", text)
        assert side.acls() == {acl("allow app read topic a")}


def test_import_copies_to_the_broker_of_its_client_file(run, staging, deploy):
    target = deploy("embedded")
    run(f"import --from={staging.bootstrap} --to-config=file", f"bootstrap.servers={target.bootstrap}")

    assert run(f"topics --list --bootstrap-server {target.bootstrap}", "").stdout == "of-staging\n"
    assert run("topics --list", "").stdout == "of-local\n"
