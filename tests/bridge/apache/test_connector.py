"""Apache's connector runtime copies Kafka records into PostgreSQL, where a message's id is the primary key."""

import contextlib
import json
import os
import subprocess
from pathlib import Path

import pytest
from confluent_kafka import Producer

from tests.bridge.apache import postgres
from tests.support import apache
from tests.support.asks import connect
from tests.support.deployment import deployment
from tests.support.kwire import mktopic
from tests.support.server import ROOT_PASSWORD, ROOT_USER
from tests.support.wait import wait_until

pytestmark = pytest.mark.apache

RECORDS, PARTITIONS = 100_000, 3
SECONDS = 300

RUNTIME = """\
http.enabled = false
telemetry.enabled = false
iggy = {{ address = "{address}", username = "{user}", password = "{password}" }}
connectors = {{ config_type = "local", config_dir = "{folder}/sinks" }}
"""
SINK = """\
type = "sink"
key = "orders"
name = "orders"
enabled = true
version = 0
path = "{library}"
streams = [{{ stream = "kafka", topics = ["orders"], schema = "json" }}]
plugin_config = {{ connection_string = "{url}", target_table = "orders", auto_create_table = true, payload_format = "json" }}
"""


def given(variable, name):
    path = Path(os.environ.get(variable) or apache.program().with_name(name))
    if not path.is_file():
        raise RuntimeError(f"{variable} must be the absolute path of Apache Iggy's {name}")
    return path.resolve()


@contextlib.contextmanager
def runtime(folder, address, url):
    """Yields a function that fails if the runtime has ended or dropped a message."""
    program = given("IGGY_CONNECTORS", "iggy-connectors")
    library = given("IGGY_POSTGRES_SINK", "libiggy_connector_postgres_sink.so")

    config, log = folder / "runtime.toml", folder / "runtime.log"
    (folder / "sinks").mkdir(parents=True)
    (folder / "sinks/orders.toml").write_text(SINK.format(library=library, url=url))
    config.write_text(RUNTIME.format(address=address, user=ROOT_USER, password=ROOT_PASSWORD, folder=folder))

    def check():
        text = log.read_text(errors="replace")
        assert process.poll() is None, text[-2000:]
        dropped = [line for line in text.splitlines() if "Failed to insert" in line or "Failed to decode" in line]
        assert not dropped[:3]
        return text

    (folder / ".env").touch()  # otherwise the runtime looks for one in all parent folders
    environment = {"IGGY_CONNECTORS_CONFIG_PATH": str(config), "NO_COLOR": "1"}
    with log.open("wb") as out, subprocess.Popen([program], stdout=out, stderr=out, cwd=folder, env=environment) as process:
        try:
            wait_until(lambda: "Started consuming messages" in check(), lambda: check()[-2000:])
            yield check
        finally:
            process.kill()


def order(number):
    return {"order": number, "city": "Zürich", "items": [number % 7, None]}


def send(brokers, numbers):
    """Each broker gets a producer, which writes to all partitions."""
    producers, errors = [Producer({"bootstrap.servers": one.bootstrap}) for one in brokers], []
    for number in numbers:
        producers[number % len(producers)].produce(
            "orders",
            json.dumps(order(number)),
            str(number),
            partition=number % PARTITIONS,
            headers=[("ce_specversion", "1.0"), ("ce_id", str(number)), ("ce_source", "/shop")],
            on_delivery=lambda error, _: errors.append(error),
        )

    assert not any(one.flush(SECONDS) for one in producers)
    assert set(errors) == {None}


@pytest.mark.parametrize("kind", ["apache", "embedded"])
def test_each_json_record_becomes_a_row(kind, tmp_path):
    settings = {"gateways": 0, "CLUSTER": "off"} if kind == "apache" else {}
    with deployment(kind, tmp_path, iggy=True, **settings) as servers, postgres.database() as url:
        for node in (1, 2) if kind == "apache" else ():
            servers.add(node).start()
        first = servers.brokers[0]
        assert mktopic(connect(first), "orders", PARTITIONS) == 0

        send(servers.brokers, range(RECORDS // 2))
        assert first.stop() == 0
        first.start()

        with runtime(tmp_path / "runtime", servers.iggy_server.iggy_address, url) as check:

            def count():
                check()
                return int(postgres.query(url, "SELECT count(*) FROM orders")[0][0])

            send(servers.brokers, range(RECORDS // 2, RECORDS))
            wait_until(lambda: count() >= RECORDS, lambda: f"{count()} rows", SECONDS, pause=1)

        rows = postgres.query(url, "SELECT payload FROM orders ORDER BY payload['order']")
        assert len(rows) == RECORDS
        for number, (payload,) in enumerate(rows):
            assert json.loads(payload) == order(number)
