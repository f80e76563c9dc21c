"""The one rig that starts the servers of a comparison, all on 127.0.0.1. They are killed at the end, because their data are not needed."""

import contextlib
import functools
import os
import re
import select
import signal
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from tests.support import apache
from tests.support.authority import Authority, files_of
from tests.support.kwire import Conn, rnd
from tests.support.pidfd import pidfd_open, pidfd_send_signal
from tests.support.server import ROOT_PASSWORD, ROOT_USER, Server, free_ports, page

from . import ROOT
from .processes import wait_until

ADMIN_SECONDS = 120
LISTENERS = "PLAINTEXT://127.0.0.1:0,SSL://127.0.0.1:0"

# Kafka deletes the files of a deleted topic a minute later, which would be during another server's run.
KAFKA_SETTINGS = {"log.segment.delete.delay.ms": 50, "log.initial.task.delay.ms": 50, "ssl.keystore.type": "PEM"}


@dataclass(frozen=True)
class Listener:
    """A further listener of Kafka."""

    name: str
    protocol: str
    port: int
    advertised_port: int = 0  # 0: the same


@dataclass(frozen=True)
class Start:
    pid: int
    ms: float  # from the start of the process until its answer to a Metadata request


@dataclass(frozen=True)
class Gateway:
    """What a load needs to see the side of a bridge that faces Iggy."""

    pid: int
    iggy_pid: int
    iggy_address: str
    http_address: str
    neighbour: Callable[[], Subject]  # a second gateway for the same topics; the first call starts it

    def metrics(self) -> str:
        return page(self.http_address, "/metrics")[1]


@dataclass(frozen=True)
class Subject:
    """A server as a load sees it."""

    name: str  # one of options.SERVERS
    port: int
    pid: int  # of the process whose CPU time and memory count
    tls_port: int = 0
    topic_settings: dict[str, str] = field(default_factory=dict)
    late_deletions: Path | None = None  # the folder in which deleted partitions stay for a moment
    gateway: Gateway | None = None
    start_another: Callable[[contextlib.ExitStack, Path], Start] | None = None  # with its data in this new folder
    topic_prefix: str = "bench"

    @property
    def bootstrap(self) -> str:
        return f"127.0.0.1:{self.port}"

    def ask(self, api: str, version: int, **request: object) -> dict[str, Any]:
        """The part of the response about its only topic."""
        with contextlib.closing(Conn(self.bootstrap, timeout=ADMIN_SECONDS)) as conn:
            answer = conn.rq(api, version, request)
        if answer["topics"][0].get("err"):
            raise RuntimeError(f"{api} has failed: {answer}")
        return answer["topics"][0]

    def ends(self, topic: str, partitions: int, first: bool = False) -> list[int]:
        """The next offset of each partition, or its first one; -1 while the server does not serve the partition."""
        wanted = [{"p": partition, "ts": -2 if first else -1} for partition in range(partitions)]
        parts = self.ask("ListOffsets", 1, topics=[{"name": topic, "parts": wanted}])["parts"]
        return [-1 if part["err"] else part["off"] for part in sorted(parts, key=lambda part: part["p"])]

    def create_topic(self, partitions: int) -> str:
        topic = rnd(self.topic_prefix)
        configs = [{"name": name, "value": value} for name, value in self.topic_settings.items()]
        wanted = {"name": topic, "n": partitions, "rf": 1, "configs": configs}
        self.ask("CreateTopics", 2, topics=[wanted], timeout=ADMIN_SECONDS * 1000)
        wait_until("a new topic is served", lambda: min(self.ends(topic, partitions)) >= 0)
        return topic

    def delete_topic(self, topic: str) -> None:
        self.ask("DeleteTopics", 4, names=[topic], timeout=ADMIN_SECONDS * 1000)
        if folder := self.late_deletions:
            wait_until("the files of a topic are deleted", lambda: not any(folder.glob(f"{topic}-*")))


def kill_kafka(pid_file: Path) -> None:
    """kafka-up.sh detaches the JVM, so it is not a child of this process."""
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        handle = pidfd_open(int(pid_file.read_text()))
        pidfd_send_signal(handle, signal.SIGKILL)
        select.select([handle], [], [])
        os.close(handle)


def spawn_kafka(stack: contextlib.ExitStack, folder: Path, port: int, settings: str = "",
                wrapper: tuple[str, ...] = ()) -> Start:
    """The time leaves out the formatting of the folder. wrapper: a command that runs Kafka."""
    stack.callback(kill_kafka, folder / "pid")
    with subprocess.Popen([*wrapper, f"{ROOT}/tests/peers/kafka-up.sh", str(port), folder], start_new_session=True,
                          env=os.environ | {"KEXTRA": settings}, stdout=subprocess.PIPE, text=True) as script:
        try:
            ready = re.search(r"pid=(\d+).*metadata_ms=(\d+)", script.communicate()[0])
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(script.pid, signal.SIGKILL)  # after a signal, also the JVM that formats the folder

    if not ready:
        raise RuntimeError("Kafka does not start")
    return Start(int(ready[1]), float(ready[2]))


def iggy_description() -> str:
    if not os.environ.get("IGGY_SERVER"):
        return "in front of our own Iggy listener, which syncs only for bridge-sync"

    version = subprocess.check_output([apache.program(), "--version"], text=True, env={})
    shards = int(os.environ.get("SHARDS", "1"))
    return f"in front of Apache Iggy's server {version.split()[-1]}, with {shards} shard" + "s" * (shards > 1)


class Servers:
    """Starts each process when the first subject needs it. The stack ends them."""

    def __init__(self, stack: contextlib.ExitStack, folder: Path, old_program: str | None, cleaner_ms: int = 60_000,
                 is_persisted: bool = False, wrapper: tuple[str, ...] = ()) -> None:
        """cleaner_ms: between two checks of retention in the Iggy server. is_persisted: Iggy syncs each write
        to the topics of the gateways. wrapper: a command that runs our program."""
        self.stack, self.folder, self.old_program, self.cleaner_ms = stack, folder, old_program, cleaner_ms
        self.is_persisted, self.wrapper = is_persisted, wrapper
        self.authority = Authority(folder, "bench")
        self.certificate = self.authority.issue()
        self.pids: list[int] = []

    @contextlib.contextmanager
    def fresh(self, cleaner_ms: int = 60_000, is_persisted: bool = False, wrapper: tuple[str, ...] = ()) -> Iterator[Servers]:
        """Further servers, which end with the block, and whose data is then deleted."""
        with tempfile.TemporaryDirectory(dir=self.folder) as folder, contextlib.ExitStack() as stack:
            yield Servers(stack, Path(folder), self.old_program, cleaner_ms, is_persisted, wrapper)

    def start(self, name: str) -> Subject:
        """name: one of options.SERVERS."""
        if name.startswith("kafka"):
            settings = {"flush.messages": "1"} if name == "kafka-sync" else {}
            subject = replace(self.kafka, name=name, topic_settings=settings)
        else:
            subject = self.ours(name)[0] if name.endswith("log") else self.bridge(name)
        return replace(subject, start_another=functools.partial(self.start_another, name))

    def start_another(self, server: str, stack: contextlib.ExitStack, folder: Path) -> Start:
        """With one listener and without TLS. The caller's stack ends the process."""
        if server == "kafka":
            return spawn_kafka(stack, folder, free_ports())

        began = time.monotonic()
        settings = self.bridge_settings(folder.name) if server.endswith("bridge") else {}
        ours = Server(str(folder), program=self.program_of(server), **settings)
        stack.callback(lambda: ours.process and ours.kill())
        pid = ours.start().pid

        with contextlib.closing(Conn(f"127.0.0.1:{ours.port}", timeout=ADMIN_SECONDS)) as conn:
            conn.rq("Metadata", 12, {"topics": []})
        return Start(pid, (time.monotonic() - began) * 1000)

    def program_of(self, name: str) -> str | None:
        return self.old_program if name.startswith("old-") else None

    def subfolder(self, name: str) -> Path:
        (self.folder / name).mkdir()
        return self.folder / name

    def launch(self, server: Server) -> Server:
        self.stack.callback(lambda: server.process and server.kill())
        self.pids.append(server.start(self.wrapper).pid)
        return server

    def ours(self, name: str, **settings: str) -> tuple[Subject, Server]:
        settings |= files_of(self.certificate)
        settings = {"LISTENERS": LISTENERS, "AUTO_CREATE_TOPICS": "false"} | settings
        server = self.launch(Server(str(self.subfolder(name)), program=self.program_of(name), **settings))

        listeners = server.listeners()
        return Subject(name, port_of(listeners["PLAINTEXT"]), server.pid, port_of(listeners["SSL"])), server

    def bridge_settings(self, stream: str) -> dict[str, str]:
        login = {"IGGY_USERNAME": ROOT_USER, "IGGY_PASSWORD": ROOT_PASSWORD}
        # On one node of Iggy 0.10, the default is `persisted`.
        durability = {"TOPIC_DURABILITY": "persisted" if self.is_persisted else "replicated"}
        return {"BACKEND": "iggy", "IGGY_ADDR": self.iggy_address, "IGGY_STREAM": stream, **login, **durability}

    def bridge(self, name: str, **own: str) -> Subject:
        settings = self.bridge_settings(name) | own
        subject, server = self.ours(name, HTTP_ADDR="127.0.0.1:0", **settings)
        neighbour = functools.cache(lambda: self.ours(f"{name}-neighbour", **settings)[0])
        gateway = Gateway(server.pid, self.iggy[0], settings["IGGY_ADDR"], server.http_address, neighbour)
        return replace(subject, gateway=gateway)

    @property
    def iggy_address(self) -> str:
        return self.iggy[1]

    @functools.cached_property
    def iggy(self) -> tuple[int, str]:
        """The process id and the address of the server behind the gateways."""
        folder = self.subfolder("iggy")
        if not os.environ.get("IGGY_SERVER"):
            settings = {"FSYNC": "acks" if self.is_persisted else "never", "RETENTION_CHECK_MS": self.cleaner_ms}
            server = self.launch(Server(str(folder), iggy=True, **settings))
            return server.pid, server.iggy_address

        node = apache.Apache(folder, cleaner=f"{self.cleaner_ms} ms")
        self.stack.callback(node.kill)
        self.pids.append(node.start().processes[0].pid)
        return self.pids[-1], node.iggy_address

    def start_kafka(self, *more: Listener, settings: dict[str, object] | None = None, wrapper: tuple[str, ...] = ()) -> Subject:
        """At most once. It has the listeners PLAINTEXT and SSL, and its data in `late_deletions`."""
        folder, port, tls_port = self.subfolder("kafka"), free_ports(), free_ports()
        public = [Listener("PLAINTEXT", "PLAINTEXT", port), Listener("SSL", "SSL", tls_port), *more]
        every = [*public, Listener("CONTROLLER", "PLAINTEXT", port + 1)]
        own: dict[str, object] = {
            "listeners": ",".join(f"{one.name}://127.0.0.1:{one.port}" for one in every),
            "advertised.listeners": ",".join(f"{one.name}://127.0.0.1:{one.advertised_port or one.port}" for one in public),
            "listener.security.protocol.map": ",".join(f"{one.name}:{one.protocol}" for one in every),
            "ssl.keystore.location": self.certificate.both,
        }

        lines = "\n".join(f"{key}={value}" for key, value in (own | KAFKA_SETTINGS | (settings or {})).items())
        self.pids.append(spawn_kafka(self.stack, folder, port, lines, wrapper).pid)
        return Subject("kafka", port, self.pids[-1], tls_port, late_deletions=folder / "data")

    @functools.cached_property
    def kafka(self) -> Subject:
        return self.start_kafka()


def port_of(address: str) -> int:
    return int(address.rpartition(":")[2])
