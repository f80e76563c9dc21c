"""Which servers a row gets. Kafka stays, so that its code stays compiled. All others are new for each row."""

import contextlib
import functools
import hashlib
import os
from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from compare.loads import Loads
from compare.processes import wait_until
from compare.servers import ADMIN_SECONDS, LISTENERS, Listener, Servers, Subject

from tests.support.kwire import Conn, rnd
from tests.support.server import ROOT_PASSWORD, ROOT_USER, Server, free_ports

SCRAM, SCRAM_CODE, SCRAM_ITERATIONS = "SCRAM-SHA-256", 1, 4096
CHECK_MS = 500  # between two checks of retention and compaction
TOPICS_IN_REQUEST = 200

KAFKA_SETTINGS: dict[str, object] = {
    "sasl.enabled.mechanisms": SCRAM,
    "listener.name.sasl_plaintext.scram-sha-256.sasl.jaas.config": "org.apache.kafka.common.security.scram.ScramLoginModule required;",
    "log.retention.check.interval.ms": CHECK_MS,
    "log.cleaner.backoff.ms": CHECK_MS,
}

# As in Kafka's settings, a new group does not wait for more members.
OUR_SETTINGS = {"LISTENERS": f"{LISTENERS},SASL_PLAINTEXT://127.0.0.1:0", "HTTP_ADDR": "127.0.0.1:0",
                "GROUP_INITIAL_REBALANCE_DELAY_MS": "0"}


@dataclass
class Site:
    """A server with three listeners. Neighbours use those without a login, unless the login is their load."""

    subject: Subject
    sasl_address: str
    mechanism: str
    folder: Path  # has the files of the topics
    ca: str
    loads: Loads
    server: Server | None = None  # None: Kafka
    iggy_address: str = ""  # for Iggy clients
    iggy_pid: int = 0  # behind a gateway
    topics: list[str] = field(default_factory=list)  # of the neighbour

    def login(self) -> dict[str, Any]:
        """The settings of a client of librdkafka."""
        return {"bootstrap.servers": self.sasl_address, "security.protocol": "SASL_PLAINTEXT", "log_level": 0,
                "sasl.mechanism": self.mechanism, "sasl.username": ROOT_USER, "sasl.password": ROOT_PASSWORD}

    def connect(self) -> Conn:
        return Conn(self.subject.bootstrap, timeout=ADMIN_SECONDS)

    def new_topic(self, partitions: int, settings: dict[str, str] | None = None) -> str:
        self.topics.append(replace(self.subject, topic_settings=settings or {}).create_topic(partitions))
        return self.topics[-1]

    def new_topics(self, count: int) -> list[str]:
        """With one partition each."""
        names = [rnd("many") for _ in range(count)]
        self.topics += names

        with self.connect() as conn:
            for first in range(0, count, TOPICS_IN_REQUEST):
                wanted = [{"name": name, "n": 1, "rf": 1} for name in names[first : first + TOPICS_IN_REQUEST]]
                answer = conn.rq("CreateTopics", 2, {"topics": wanted, "timeout": ADMIN_SECONDS * 1000})
                if refused := [topic for topic in answer["topics"] if topic["err"]]:
                    raise RuntimeError(f"CreateTopics has failed: {refused[0]}")

        wait_until("the last topic is served", lambda: self.subject.ends(names[-1], 1)[0] >= 0)
        return names

    def delete_topics(self) -> None:
        names, self.topics = set(self.topics), []
        if names:
            self.subject.ask("DeleteTopics", 4, names=list(names), timeout=ADMIN_SECONDS * 1000)

        def are_deleted() -> bool:
            """Kafka names a folder after its topic, and the name of each topic has one hyphen."""
            return not any("-".join(path.name.split("-")[:2]) in names for path in self.folder.iterdir())

        if self.subject.late_deletions:
            wait_until("the files of the topics are deleted", are_deleted, pause=0.1)


class Sites:
    def __init__(self, stack: contextlib.ExitStack, folder: Path, old_program: str | None) -> None:
        """The stack ends Kafka."""
        self.servers = Servers(stack, folder, old_program)
        self.loads = Loads(stack, folder, "-")

    @functools.cached_property
    def kafka(self) -> Site:
        sasl = Listener("SASL_PLAINTEXT", "SASL_PLAINTEXT", free_ports())
        subject, data = self.servers.start_kafka(sasl, settings=KAFKA_SETTINGS), self.servers.folder / "kafka/data"
        site = Site(subject, f"127.0.0.1:{sasl.port}", SCRAM, data, self.servers.authority.ca, self.loads)
        add_user(site)
        return site

    def ours(self, servers: Servers, name: str, settings: dict[str, str]) -> Site:
        ca, settings = servers.authority.ca, OUR_SETTINGS | settings
        if name.endswith("log"):
            iggy_address = f"127.0.0.1:{free_ports()}"
            own = {"IGGY_LISTEN_ADDR": iggy_address, "ROOT_USERNAME": ROOT_USER, "ROOT_PASSWORD": ROOT_PASSWORD}
            mechanism, folder, iggy_pid = SCRAM, servers.folder / name / "data", 0
        else:
            iggy_pid, iggy_address = servers.iggy
            own, mechanism, folder = servers.bridge_settings(name), "PLAIN", servers.folder / "iggy"

        subject, server = servers.ours(name, **own, **settings)
        sasl_address = server.listeners()["SASL_PLAINTEXT"]
        return Site(subject, sasl_address, mechanism, folder, ca, self.loads, server, iggy_address, iggy_pid)

    @contextlib.contextmanager
    def open(self, name: str, settings: dict[str, str]) -> Iterator[Site]:
        """settings: for our servers. Nothing of the neighbour is left after the block."""
        with contextlib.ExitStack() as stack:
            if name == "kafka":
                stack.callback(self.kafka.delete_topics)
                yield self.kafka
                return

            servers = stack.enter_context(self.servers.fresh(int(settings.get("RETENTION_CHECK_MS", 60_000))))
            yield self.ours(servers, name, settings)


def add_user(kafka: Site) -> None:
    salt = os.urandom(16)
    salted = hashlib.pbkdf2_hmac("sha256", ROOT_PASSWORD.encode(), salt, SCRAM_ITERATIONS)
    user = {"name": ROOT_USER, "mech": SCRAM_CODE, "iter": SCRAM_ITERATIONS, "salt": salt, "salted": salted}

    with kafka.connect() as conn:
        (result,) = conn.rq("AlterUserScramCredentials", 0, {"upsertions": [user]})["results"]
    if result["err"]:
        raise RuntimeError(f"Kafka does not create a user: {result}")
