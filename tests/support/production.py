"""A broker that follows the manual's production checklist, for the procedures that can destroy data.

A procedure is aimed at TOPIC. As a regular expression, that name also matches NEIGHBOUR. One group reads both.
"""

import contextlib
import os
import re
import shlex
import subprocess
from typing import NamedTuple

from confluent_kafka import KafkaError, KafkaException

from tests.support.authority import files_of
from tests.support.builds import binary
from tests.support.deployment import deployment
from tests.support.migration import PATIENCE_S, Side
from tests.support.server import ROOT_PASSWORD, ROOT_USER, Server
from tests.support.wait import wait_until

TOPIC, NEIGHBOUR, GROUP = "orders.eu", "orders-eu", "billing"
CLIENT_OPTION = "--command-config admin.properties"
LOADING = (KafkaError.COORDINATOR_LOAD_IN_PROGRESS, KafkaError.COORDINATOR_NOT_AVAILABLE, KafkaError.NOT_COORDINATOR)


class Topic(NamedTuple):
    records: list
    settings: dict  # the effective ones
    committed: int | None


class Production(contextlib.ExitStack):
    """A deployment, and its operator's shell in `folder`, which has config.toml and admin.properties.

    `with` starts and stops it. `words` maps the manual's examples and placeholders to this test's values.
    """

    def __init__(self, kind, folder, authority, data="iggy-kafka-data", **settings):
        super().__init__()
        self.folder, self.data, self.words = folder, folder / data, {}
        (folder / "bin").mkdir(parents=True)
        (folder / "bin/iggy-gateway-kafka").symlink_to(binary())

        self.login = {
            "security.protocol": "SASL_SSL",
            "ssl.ca.location": authority.ca,
            "sasl.mechanism": "PLAIN",
            "sasl.username": ROOT_USER,
            "sasl.password": ROOT_PASSWORD,
        }
        (folder / "admin.properties").write_text("".join(f"{key}={value}\n" for key, value in self.login.items()))
        (folder / "root.password").write_text(ROOT_PASSWORD)

        checklist = files_of(authority.issue()) | {
            "RETENTION_MS": "7d",
            "RETENTION_BYTES": "10GiB",
            "TOPIC_DEFAULTS": "max.message.bytes=5000000",
            "AUTO_CREATE_TOPICS": "false",
            "HTTP_ADDR": "127.0.0.1:0",
        }
        if kind == "embedded":
            checklist |= {"data": str(self.data), "ROOT_PASSWORD_FILE": folder / "root.password"}
        else:
            checklist |= {"SASL_ENABLED": "true", "TOPIC_DURABILITY": "persisted", "ADVERTISED_HOST": "127.0.0.1"}
        self.deployment = deployment(kind, folder, **(checklist | settings))

        # With these, a second broker that reads the same file cannot start, or sends its clients to this one.
        if kind == "embedded":
            listener = f"SASL_SSL://{self.deployment.bootstrap}"
            self.deployment.settings |= {"LISTENERS": listener, "ADVERTISED_LISTENERS": listener}

    def __enter__(self):
        (self.broker,) = self.enter_context(self.deployment).brokers
        self.words["127.0.0.1:9093"] = self.broker.bootstrap

        lines = [f'{key.lower()} = "{value}"\n' for key, value in self.broker.settings.items()]
        (self.folder / "config.toml").write_text("".join(lines))
        return self

    def clients(self):
        """New ones, which have not seen an earlier start or topic."""
        return Side(self.broker.bootstrap, **self.login)

    def create(self, config=None):
        clients = self.clients()
        clients.create(TOPIC, config=config or {"message.timestamp.after.max.ms": "86400000"})
        clients.create(NEIGHBOUR, config={"retention.ms": "-1"})

    def write(self, values, committed, **record):
        """Gives each value its own batch, in capitals for NEIGHBOUR. Then GROUP commits in both topics."""
        clients = self.clients()
        producer, errors = clients.producer(**{"batch.num.messages": 1}), []
        producer.list_topics(timeout=PATIENCE_S)  # otherwise the library asks for its producer id after 0.5 s

        for value in values:
            for topic, own in (TOPIC, value), (NEIGHBOUR, value.upper()):
                producer.produce(topic, own, own.hex(), on_delivery=lambda error, _: errors.append(error), **record)
        assert producer.flush(PATIENCE_S) == 0 and not any(errors), errors

        clients.commit(GROUP, (TOPIC, 0, committed), (NEIGHBOUR, 0, committed))

    def state(self):
        """{name: Topic} for those of the two topics that exist."""
        clients = self.clients()

        def answers():
            """A gateway loads its groups after its start, and librdkafka's admin client does not retry."""
            try:
                return [clients.positions(GROUP)]
            except KafkaException as error:
                assert error.args[0].code() in LOADING, error
                return []

        (offsets,) = wait_until(answers, "the coordinator", PATIENCE_S)
        names = {TOPIC, NEIGHBOUR} & set(clients.topics())
        return {name: Topic(clients.read(name)[0], clients.config(name), offsets.get((name, 0))) for name in names}

    def restart(self):
        assert self.broker.stop() == 0
        self.broker.start()

    def adapted(self, text):
        pattern = "|".join(map(re.escape, self.words))
        return re.sub(rf"(?<!\w)({pattern})(?!\w)", lambda found: str(self.words[found[0]]), text)

    def paste(self, *commands, **variables):
        """The last exit code. As in a terminal, a command that fails does not stop the next one."""
        variables["PATH"] = f"{self.folder}/bin:{os.environ['PATH']}"
        shell = ["bash", "-c", self.adapted("\n".join(commands))]
        return subprocess.call(shell, cwd=self.folder, env=variables, stdin=subprocess.DEVNULL, timeout=5 * PATIENCE_S)

    def administer(self, command):
        """Runs a line of `topics` or `groups` that names no broker."""
        assert self.paste(f"{command} --bootstrap-server {self.broker.bootstrap} {CLIENT_OPTION}") == 0

    def serve(self, command, address):
        """The started Server of this command line, in which a free port replaces `address`."""
        server = Server(AUTO_CREATE_TOPICS=None, BIND_ADDR=None, DATA_DIR=None, HTTP_ADDR=None, IGGY_LISTEN_ADDR=None)
        self.words[address] = server.bootstrap

        line = re.sub("--(config|data-dir) ", rf"\g<0>{self.folder}/", self.adapted(command))
        server.options = shlex.split(line)[1:]
        return self.enter_context(server)
