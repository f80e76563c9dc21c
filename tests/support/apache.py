"""Apache Iggy's own server, as one node or as a cluster. IGGY_SERVER names its program."""

import json
import os
import signal
import socket
import subprocess
import tempfile
import time
from pathlib import Path
from typing import NamedTuple

from tests.support import wire
from tests.support.limits import with_all_open_files
from tests.support.network import ip_of, on
from tests.support.server import ROOT_PASSWORD, ROOT_USER, reserve_port
from tests.support.wait import wait_until

APACHE_NODES = {"apache": 1, "apache-cluster": 3}  # the kinds of Bridge that have this server
SECONDS = 90  # for a node to start or to end
SEGMENTS = "streams/*/topics/*/partitions/*/*.log"  # in a data directory; the write-ahead logs have hard links to them
VERSION_VARIABLE = "TESTS_IGGY_VERSION"  # passes the result of version() to child processes

TRANSIENT = (wire.IN_DOUBT, wire.NOT_EXECUTED)

CONFIG = """\
http.enabled = false
quic.enabled = false
websocket.enabled = false
telemetry.enabled = false
tcp.address = "{address}"
path = "data-{node}"
logging.file_enabled = false
sharding.cpu_allocation = {shards}
sharding.pin_cores = false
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


class Version(NamedTuple):
    protocol: str  # such as 0.12.2
    release: str  # such as 0.10.0

    @property
    def generation(self) -> str:
        """One of bridge.GENERATIONS. A later protocol counts as the newest of them."""
        return "0.11" if self.protocol.startswith("0.11.") else "0.12"


def ask_version(address: str) -> Version:
    """From the reply to a login."""
    with wire.Client(address, SECONDS) as client:
        packed, release = client.version, client.release

    return Version(f"{packed >> 20}.{packed >> 10 & 1023}.{packed & 1023}", release)


def version() -> Version:
    """The first call of a run starts a node, and asks it."""
    if VERSION_VARIABLE not in os.environ:
        with tempfile.TemporaryDirectory(prefix="iggy-version-") as folder, Apache(folder) as server:
            found = ask_version(server.iggy_address)
            server.stop()
        os.environ[VERSION_VARIABLE] = json.dumps(found)

    return Version(*json.loads(os.environ[VERSION_VARIABLE]))


class Apache:
    """Nodes are numbered from 0, and node 0 is the first leader. Without a number, a method acts on all
    nodes, so this class can take the place of a Server. cleaner: how often retention is applied.
    hosts: a Host of network.py for each node. tls: an Authority; clients then need TLS, and trust `ca`.
    config: further lines of TOML with dotted keys. shards: of each node; by default SHARDS, or 1."""

    def __init__(self, folder, nodes=1, cleaner="1 m", hosts=(), tls=None, config=(), shards=None):
        self.hosts = hosts or [None] * nodes
        self.ca, self.certificate = (tls.ca, tls.issue()) if tls else (None, None)
        self.niceness = 0  # added to that of the test; without root, nice ignores a negative one
        self.program, self.folder, self.nodes, self.cleaner = program(), Path(folder), range(nodes), cleaner
        self.config, self.shards = list(config), shards or int(os.environ.get("SHARDS", "1"))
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
            shards=self.shards,
            cleaner=self.cleaner,
            clustered="true" if len(self.nodes) > 1 else "false",
        )
        own += "".join(f"{line}\n" for line in self.config)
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

        with (self.folder / f"node-{node}.log").open("ab") as log, on(self.hosts[node]):
            command = with_all_open_files(["nice", f"-n{self.niceness}", self.program, f"--replica-id={node}"])
            return subprocess.Popen(command, stdout=log, stderr=log, cwd=self.folder, env=environment)

    def _listens(self, node):
        with on(self.hosts[node]), socket.socket() as probe:
            return probe.connect_ex((ip_of(self.hosts[node]), self.ports[node])) == 0

    def log(self, node=0):
        return (self.folder / f"node-{node}.log").read_text(encoding="utf-8", errors="replace")

    def start(self, *nodes):
        """Returns when the nodes listen. If one does not start, all nodes are ended."""
        for node in sorted(nodes or self.nodes, reverse=True):  # a node dials those with higher numbers
            # The kernel closes the sockets of an io_uring only some time after the end of its process.
            wait_until(lambda node=node: not self._listens(node), "the end of the old listener", SECONDS, pause=0.02)
            self.processes[node] = self._spawn(node)
            deadline = time.monotonic() + SECONDS
            while not self._listens(node):
                if self.processes[node].poll() is not None or time.monotonic() > deadline:
                    self.kill()
                    raise RuntimeError(f"node {node} does not start: {self.log(node)[-2000:]}")
                time.sleep(0.02)
            self.away.discard(node)
        return self

    def _signal(self, nodes, number):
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
