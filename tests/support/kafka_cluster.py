"""Several brokers of Apache Kafka, which a test can stop, kill and start again."""

import os
import shutil
import subprocess
from pathlib import Path
from typing import Any, Self

from tests import ROOT, TESTS
from tests.support.fetch_rules import kafka_ports
from tests.support.kwire import Conn, NoResponse
from tests.support.peers import HOME, need
from tests.support.server import free_ports
from tests.support.wait import wait_until

CONTROLLER = 0  # its node id
CLUSTER_ID = "AAAAAAAAAAAAAAAAAAAAAw"
PATIENCE_S = 240
LIBRARIES = Path(HOME, "kafka", "libs")

# These options make a start cheap.
JAVA = ["java", "-Xms200m", "-Xmx400m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData"]
JAVA += [f"-Dlog4j2.configurationFile={TESTS}/peers/kafka/log4j2.properties", "-cp", f"{LIBRARIES}/*"]

SETTINGS: dict[str, object] = {
    "controller.listener.names": "CONTROLLER",
    "listener.security.protocol.map": "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT",
    "auto.create.topics.enable": "false",
    "auto.leader.rebalance.enable": "false",
    "broker.heartbeat.interval.ms": 250,
    "broker.session.timeout.ms": 3000,
    "initial.broker.registration.timeout.ms": 1000 * PATIENCE_S,
    "replica.fetch.backoff.ms": 100,
    "group.initial.rebalance.delay.ms": 0,
    "offsets.topic.num.partitions": 6,
    "transaction.state.log.num.partitions": 1,
    "transaction.state.log.min.isr": 1,
    "log.cleaner.dedupe.buffer.size": 2_000_000,
    "log.index.size.max.bytes": 65536,
    "num.network.threads": 1,
    "num.io.threads": 2,
}
REPLICATED = ("default", "offsets.topic", "transaction.state.log")


def class_archive() -> Path:
    """The JVM's archive for class data sharing. It is valid for one JVM and one set of libraries."""
    changed = max(os.stat(path).st_mtime_ns for path in (shutil.which("java") or "java", LIBRARIES))
    return ROOT / "build" / f"kafka-classes-{changed}.jsa"


class KafkaCluster:
    """A node is a broker's id, from 1. The controller is a further process, so any brokers can be down.
    Each topic has a replica on each broker, unless `settings`, which go into server.properties, say otherwise.
    `with` starts all brokers and waits until they are settled."""

    def __init__(self, folder: Path, count: int = 3, settings: dict[str, object] | None = None) -> None:
        self.folder, self.nodes = Path(folder), range(1, count + 1)
        self.settings = SETTINGS | {f"{kind}.replication.factor": count for kind in REPLICATED} | (settings or {})
        self.ports = {node: free_ports() for node in (CONTROLLER, *self.nodes)}
        self.bootstrap = ",".join(map(self.address, self.nodes))
        self.processes: dict[int, subprocess.Popen[bytes]] = {}

    def address(self, node: int) -> str:
        return f"127.0.0.1:{self.ports[node]}"

    def running(self) -> list[int]:
        return [node for node in self.nodes if node in self.processes]

    def _path(self, node: int, name: str) -> Path:
        return self.folder / f"kafka-{node}" / name

    def _format(self, node: int) -> None:
        data, properties = self._path(node, "data"), self._path(node, "server.properties")
        role, listener = ("controller", "CONTROLLER") if node == CONTROLLER else ("broker", "PLAINTEXT")
        own = {
            "node.id": node,
            "process.roles": role,
            "listeners": f"{listener}://{self.address(node)}",
            "controller.quorum.voters": f"{CONTROLLER}@{self.address(CONTROLLER)}",
            "log.dirs": data,
        }
        data.mkdir(parents=True)
        properties.write_text("".join(f"{key}={value}\n" for key, value in (self.settings | own).items()))

        # A broker needs only this file, which saves the start of a JVM.
        if node != CONTROLLER:
            (data / "meta.properties").write_text(f"version=1\ncluster.id={CLUSTER_ID}\nnode.id={node}\n")
            return

        tool = ["kafka.tools.StorageTool", "format", "-t", CLUSTER_ID, "-c", str(properties)]
        subprocess.run([*JAVA, *tool], check=True, stdout=subprocess.DEVNULL)

    def __enter__(self) -> Self:
        need("kafka")
        kafka_ports.update(self.ports.values())
        try:
            for node in self.ports:
                self._format(node)
                self.restart(node)
            self.settle()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        for node in list(self.processes):
            self.kill(node)
        kafka_ports.difference_update(self.ports.values())

    # ---- faults ----

    def stop(self, node: int) -> None:
        """SIGTERM: the broker hands over its partitions."""
        self.processes[node].terminate()
        self.processes[node].wait(PATIENCE_S)
        del self.processes[node]

        # The rename is atomic, so no other test's JVM reads half an archive.
        if (written := self._path(node, "classes.jsa")).exists():
            archive = class_archive()
            archive.parent.mkdir(exist_ok=True)
            os.replace(shutil.move(written, f"{archive}.{os.getpid()}"), archive)

    def kill(self, node: int) -> None:
        """The other brokers list this one until its session ends."""
        self.processes[node].kill()
        self.processes.pop(node).wait()

    def restart(self, node: int) -> None:
        """After stop() or kill(). Returns at once; settle() waits for the broker."""
        assert node not in self.processes
        command = list(JAVA)
        if class_archive().exists():
            command.append(f"-XX:SharedArchiveFile={class_archive()}")
        elif node == 1:
            command.append(f"-XX:ArchiveClassesAtExit={self._path(node, 'classes.jsa')}")

        command += ["kafka.Kafka", str(self._path(node, "server.properties"))]
        with self._path(node, "log").open("ab") as log:
            self.processes[node] = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def elect_preferred(self) -> None:
        """Moves each partition to its first replica, if that runs. The coordinators of groups move too."""

        def is_done() -> bool:
            nodes = self.running()
            self._ask(nodes[0], "ElectLeaders", 1, {"type": 0, "topics": None})
            parts = self._settled_partitions(nodes[0])
            return parts is not None and all(
                part["leader"] == part["replicas"][0] for part in parts if part["replicas"][0] in nodes
            )

        wait_until(is_done, "the election of the preferred leaders", PATIENCE_S, pause=0.2)

    # ---- what clients see ----

    def _ask(self, node: int, api: str, version: int, body: dict[str, Any]) -> dict[str, Any] | None:
        """None: the broker does not answer."""
        for other, process in self.processes.items():
            assert process.poll() is None, f"Kafka has ended: {self._path(other, 'log').read_text()[-2000:]}"

        try:
            with Conn(self.address(node), timeout=6) as conn:
                return conn.rq(api, version, body)
        except (OSError, NoResponse):
            return None

    def _settled_partitions(self, node: int) -> list[dict[str, Any]] | None:
        """All partitions, or None if the cluster is not settled in this broker's view."""
        nodes, view = set(self.running()), self._ask(node, "Metadata", 7, {"topics": None})
        if not view or {broker["id"] for broker in view["brokers"]} != nodes:
            return None

        parts = [part for topic in view["topics"] for part in topic["parts"]]
        return parts if all(nodes & set(part["replicas"]) <= set(part["isr"]) for part in parts) else None

    def settle(self) -> None:
        """Waits until the running brokers list exactly each other, and all their replicas are in sync."""

        def is_settled() -> bool:
            return all(self._settled_partitions(node) is not None for node in self.running())

        wait_until(is_settled, f"the brokers {self.running()} do not settle", PATIENCE_S, pause=0.2)

    def coordinator(self, group: str) -> int:
        """Waits until the group has one."""

        def found() -> int:
            answer = self._ask(self.running()[0], "FindCoordinator", 3, {"key": group})
            return answer["node"] if answer and not answer["err"] else 0

        return int(wait_until(found, f"a coordinator of {group}", PATIENCE_S, pause=0.2))
