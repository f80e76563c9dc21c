"""Apache Iggy's own server, as one node or as a cluster. IGGY_SERVER names its program."""

import contextlib
import functools
import json
import mmap
import os
import re
import signal
import socket
import struct
import subprocess
import tempfile
import time
from pathlib import Path
from typing import NamedTuple

from tests import TESTS
from tests.support import builds, peers, wire
from tests.support.limits import with_all_open_files
from tests.support.network import ip_of, on
from tests.support.server import ROOT_PASSWORD, ROOT_USER, reserve_port
from tests.support.wait import wait_until

APACHE_NODES = {"apache": 1, "apache-cluster": 3}  # the kinds of Bridge that have this server
SECONDS = 90  # for a node to start or to end
STANDIN = TESTS / "bridge/apache/standin-server"
VERSION_VARIABLE = "TESTS_IGGY_VERSION"  # passes the result of version() to child processes

INCOMPATIBLE_PROTOCOL = 14  # the reason of an eviction
NEWEST_PROTOCOL_AT = 144  # in the header of that eviction
RELEASE_AT = 16  # in the reply to a login
TRANSIENT = (57, 58)

# As in docs/BRIDGE.md. With the first, glibc returns the memory of each login's password hash. Without the
# second, it would then also return the buffers of each poll, which doubles the CPU time of reads.
ALLOCATOR = {"MALLOC_MMAP_THRESHOLD_": "16777216", "MALLOC_TRIM_THRESHOLD_": "33554432"}

CONFIG = """\
http.enabled = false
quic.enabled = false
websocket.enabled = false
telemetry.enabled = false
tcp.address = "{address}"
{system}path = "data-{node}"
{system}logging.file_enabled = false
{system}sharding = {{ cpu_allocation = {shards}, pin_cores = false{inbox} }}
data_maintenance.messages.interval = "{cleaner}"
cluster.enabled = {clustered}
"""
TLS = 'tcp.tls = {{ enabled = true, self_signed = false, cert_file = "{0.cert}", key_file = "{0.key}" }}\n'
MEMBER = """
[[cluster.nodes]]
name = "node-{node}"
ip = "{ip}"
replica_id = {node}
ports = {{ tcp = {port}, tcp_replica = {replica_port} }}
"""


def program():
    path = Path(os.environ.get("IGGY_SERVER", ""))
    if not (path.is_file() and os.access(path, os.X_OK)):
        raise RuntimeError("IGGY_SERVER must be the absolute path of Apache Iggy's program iggy-server")
    return path.resolve()


def is_given() -> bool:
    return bool(os.environ.get("IGGY_SERVER"))


def is_standin() -> bool:
    return is_given() and program() == STANDIN.resolve()


class Version(NamedTuple):
    protocol: str  # such as 0.12.2
    release: str  # such as 0.9.0. Empty unless the protocol is 0.11, because a refusal does not name it

    @property
    def generation(self) -> str:
        """One of bridge.GENERATIONS. A later protocol counts as the newest of them."""
        return "0.11" if self.protocol.startswith("0.11.") else "0.12"


def ask_version(address: str) -> Version | None:
    """From the reply to a login with protocol 0.11, or from its refusal. None: the server is still starting."""
    with contextlib.closing(wire.Connection(address, SECONDS)) as connection:
        try:
            release, _ = wire.short_text(connection.login(ROOT_USER, ROOT_PASSWORD), RELEASE_AT)
            packed = connection.version
        except wire.Refusal as refusal:
            if refusal.code in TRANSIENT:
                return None
            if (refusal.how, refusal.code) != ("eviction", INCOMPATIBLE_PROTOCOL):
                raise RuntimeError(f"the server refuses the login, and names no protocol: {refusal}") from None
            release, (packed,) = "", struct.unpack_from("<I", connection.last, NEWEST_PROTOCOL_AT)

    return Version(f"{packed >> 20}.{packed >> 10 & 1023}.{packed & 1023}", release)


def version() -> Version:
    """The first call of a run starts a node, and asks it."""
    if VERSION_VARIABLE not in os.environ:
        with tempfile.TemporaryDirectory(prefix="iggy-version-") as folder, Apache(folder) as server:
            found = wait_until(lambda: ask_version(server.iggy_address), "a login", SECONDS)
            server.stop()
        os.environ[VERSION_VARIABLE] = json.dumps(found)

    return Version(*json.loads(os.environ[VERSION_VARIABLE]))


def _standin_environment() -> dict[str, str]:
    """Installs and builds first, because the start of a node has a time limit."""
    peers.need("standin")
    return {**os.environ, "IGGY_KAFKA_BIN": os.environ.get("IGGY_KAFKA_BIN") or builds.program("release")}


@functools.cache
def system_prefix() -> str:
    """Iggy 0.9.0 has moved the keys of the table `system` to the top, and refuses the old ones. Each program
    contains its default configuration as text."""
    with program().open("rb") as file, mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as content:
        return "system." if content.find(b"\n[system.sharding]\n") >= 0 else ""


class Apache:
    """Nodes are numbered from 0, and node 0 is the first leader. Without a number, a method acts on all
    nodes, so this class can take the place of a Server. cleaner: how often retention is applied.
    hosts: a Host of network.py for each node. tls: an Authority; clients then need TLS, and trust `ca`."""

    def __init__(self, folder, nodes=1, cleaner="1 m", hosts=(), tls=None):
        assert not (is_standin() and (tls or len(hosts) > 1)), "TLS or several hosts need the marker real_iggy"
        self.hosts = hosts or [None] * nodes
        self.ca, self.certificate = (tls.ca, tls.issue()) if tls else (None, None)
        self.inbox = 1024  # messages that can wait in a node; only for 0.9.0-edge.5, whose default this is
        self.niceness = 0  # added to that of the test; without root, nice ignores a negative one
        self.program, self.folder, self.nodes, self.cleaner = program(), Path(folder), range(nodes), cleaner
        self.processes = {}
        self.away = set(self.nodes)  # not started, or ended or paused by the test

        self.holders = [reserve_port(host) for host in 2 * self.hosts]
        ports = [holder.getsockname()[1] for holder in self.holders]
        self.ports, self.replica_ports = ports[:nodes], ports[nodes:]
        self.addresses = [f"{ip_of(host)}:{port}" for host, port in zip(self.hosts, self.ports, strict=True)]
        self.iggy_address = self.addresses[0]

    def _config(self, node):
        own = CONFIG.format(
            address=self.addresses[node],
            node=node,
            system=system_prefix(),
            shards=int(os.environ.get("SHARDS", "1")),
            cleaner=self.cleaner,
            inbox=f", inbox_capacity = {self.inbox}" if system_prefix() else "",  # 0.9.0 has 65,536
            clustered="true" if len(self.nodes) > 1 else "false",
        )
        if self.certificate:
            own += TLS.format(self.certificate)
        return own + "".join(
            MEMBER.format(node=other, ip=ip_of(host), port=self.ports[other], replica_port=self.replica_ports[other])
            for other, host in enumerate(self.hosts)
        )

    def _spawn(self, node):
        config = self.folder / f"node-{node}.toml"
        config.write_text(self._config(node), encoding="utf-8")

        # The server reads every variable IGGY_*, so it inherits none.
        environment = {
            "IGGY_CONFIG_PATH": str(config),
            "IGGY_ROOT_USERNAME": ROOT_USER,
            "IGGY_ROOT_PASSWORD": ROOT_PASSWORD,
            "NO_COLOR": "1",
        }
        if is_standin():
            environment = _standin_environment() | environment
        else:
            environment |= ALLOCATOR

        with (self.folder / f"node-{node}.log").open("ab") as log, on(self.hosts[node]):
            command = with_all_open_files(["nice", f"-n{self.niceness}", self.program, f"--replica-id={node}"])
            return subprocess.Popen(command, stdout=log, stderr=log, cwd=self.folder, env=environment)

    def _listens(self, node):
        with on(self.hosts[node]), socket.socket() as probe:
            return probe.connect_ex((ip_of(self.hosts[node]), self.ports[node])) == 0

    def log(self, node=0):
        return (self.folder / f"node-{node}.log").read_text(encoding="utf-8", errors="replace")

    def _cut_broken_journal(self, node):
        """A node of a cluster can refuse its own journal of metadata (tests/bridge/apache/README.md). It gets the rest from the others."""
        broken = re.search(r"interior WAL corruption at pos (\d+)", self.log(node)[-2000:])
        journal = self.folder / f"data-{node}/metadata/journal.wal"
        if not broken or len(self.nodes) == 1 or journal.stat().st_size <= int(broken[1]):
            return False

        print(f"node {node} refuses its journal of metadata, which is now cut at {broken[1]}", flush=True)
        os.truncate(journal, int(broken[1]))
        return True

    def start(self, *nodes):
        """Returns when the nodes listen. If one does not start, all nodes are ended."""
        for node in sorted(nodes or self.nodes, reverse=True):  # a node dials those with higher numbers
            self.processes[node] = self._spawn(node)
            deadline = time.monotonic() + SECONDS
            while not self._listens(node):
                has_ended = self.processes[node].poll() is not None
                if has_ended and self._cut_broken_journal(node):
                    self.processes[node] = self._spawn(node)
                elif has_ended or time.monotonic() > deadline:
                    self.kill()
                    raise RuntimeError(f"node {node} does not start: {self.log(node)[-2000:]}")
                time.sleep(0.02)
            self.away.discard(node)
        return self

    def _signal(self, nodes, number):
        assert not (is_standin() and 0 < len(nodes) < len(self.nodes)), "a fault of one node needs the marker real_iggy"
        nodes = nodes or list(self.processes)
        self.away = self.away - set(nodes) if number == signal.SIGCONT else self.away | set(nodes)
        for node in nodes:
            self.processes[node].send_signal(number)
        return [self.processes[node] for node in nodes]

    def kill(self, *nodes):
        for process in self._signal(nodes, signal.SIGKILL):
            process.wait()

    def stop(self, *nodes):
        for process in self._signal(nodes, signal.SIGTERM):
            process.wait(SECONDS)

    def pause(self, *nodes):
        for process in self._signal(nodes, signal.SIGSTOP):
            os.waitid(os.P_PID, process.pid, os.WSTOPPED)

    def resume(self, *nodes):
        self._signal(nodes, signal.SIGCONT)

    def running(self):
        return [node for node in self.nodes if node not in self.away]

    def __enter__(self):
        return self if self.processes else self.start()

    def __exit__(self, *_):
        ended = [node for node in self.running() if self.processes[node].poll() is not None]
        self.kill()
        for holder in self.holders:
            holder.close()
        assert not ended, f"node {ended[0]} ended by itself: {self.log(ended[0])[-2000:]}"
