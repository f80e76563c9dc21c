"""Drives tests/peers/iggy/standin: a stand-in for a cluster of Apache Iggy 0.10 in front of our Iggy listener."""

import collections
import contextlib
import dataclasses
import json
import os
import subprocess
import threading
from collections.abc import Iterator

from tests.support.network import Network, ip_of
from tests.support.peers import HOME, installed
from tests.support.server import ROOT_PASSWORD, ROOT_USER

PROGRAM = os.environ.get("IGGY_STANDIN_BIN", f"{HOME}/bin/iggy-standin")


@dataclasses.dataclass
class Counters:
    requests: collections.Counter  # by the command's name in Apache's crate, such as "message.send"
    refusals: collections.Counter  # by Iggy's error code, also in the sections of a fetch
    logins: int  # sessions that began; requests["user.login_register"] counts the attempts
    logouts: int
    ended: int  # sessions that have ended, by a logout, by silence or by a control
    unretired: int  # ended sessions that keep their place in the table, now
    stored_offsets: int  # executed writes of an offset, changed or not
    held_fetches: int  # replies under hold_fetches(), now
    replays: int  # repeated writes that got their first reply
    overlaps: int  # writes that were refused because the session had an uncommitted one
    invalid: list  # why requests were invalid
    uncommitted: int  # writes, now
    deleting: int  # topics whose deletion, or that of one of their groups, is pending now
    reading: int  # held reads of fetches, one for each partition, now
    sessions: int  # live ones, now
    deferred: int  # polls and fetches, now


class Standin:
    """Listens on `addresses` at once. A node is its place in that list. At first node 0 is the leader, and
    node (p + 1) % nodes is the primary of partition p. Any thread may call the methods.
    hosts: a Host of network.py for each node. tls: an Authority; clients then need TLS."""

    def __init__(self, upstream, nodes=3, commit_us=1000, user=ROOT_USER, password=ROOT_PASSWORD, hosts=(), tls=None):
        self.hosts = hosts or [None] * nodes
        command = [PROGRAM, upstream, user, password, str(commit_us)]
        command += [f"{host.ip}@{host.path}" if host else ip_of(host) for host in self.hosts]
        self.process = subprocess.Popen(installed(command), stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.lock = threading.Lock()
        self.addresses = [f"{ip_of(host)}:{port}" for host, port in zip(self.hosts, self._do("ports"), strict=True)]
        self.address = self.addresses[0]
        if tls:
            self._do("tls", **dataclasses.asdict(tls.issue()))

    def _do(self, command, **arguments):
        with self.lock:
            print(json.dumps({"do": command, **arguments}), file=self.process.stdin, flush=True)
            line = self.process.stdout.readline()
        assert line, f"the stand-in ended with {self.process.wait()}"
        return json.loads(line)

    def counters(self):
        found = self._do("counters")
        found["requests"] = collections.Counter(found["requests"])
        found["refusals"] = collections.Counter({int(code): n for code, n in found["refusals"].items()})
        return Counters(**found)

    def leader(self):
        return self._do("leader")

    def set_leader(self, node):
        self._do("set_leader", node=node)

    def primary(self, topic, partition, stream="kafka"):
        return self._do("primary", stream=stream, topic=topic, partition=partition)

    def move(self, topic, partition, node, stream="kafka"):
        self._do("move", stream=stream, topic=topic, partition=partition, node=node)

    def move_all(self):
        """Every partition that a request has named gets the next node as its primary."""
        self._do("move_all")

    def set_default_factor(self, factor: int) -> None:
        """For the topics that are created from now on without a replication factor."""
        self._do("default_factor", factor=factor)

    def stop(self, node, failover=True):
        """Closes the node's connections and its port. failover: other nodes take over its roles, if they
        are a quorum. A second call can add the failover."""
        self._do("stop", node=node, failover=failover)

    def hang(self, node, failover=True):
        """The node accepts connections and sends nothing. After start() it executes what has arrived."""
        self._do("hang", node=node, failover=failover)

    def start(self, node):
        self._do("start", node=node)

    def isolate(self, node: int, on: bool = True) -> None:
        """The node has lost its peers, which take over its roles after 3 s. It keeps naming the old leader and
        primaries, answers pings and reads of metadata, and leaves logins and writes unanswered. After the
        election, it answers no read of a partition either."""
        self._do("isolate", node=node, on=on)

    def follow(self, network: Network) -> None:
        """Isolates exactly the nodes that the network does not connect with a majority."""
        if self.process.poll() is None:
            for node, host in enumerate(self.hosts):
                self.isolate(node, 2 * sum(network.connects(host, peer) for peer in self.hosts) <= len(self.hosts))

    def election(self, on=True):
        """There is no leader. Logins, changes and requests to partitions get 58."""
        self._do("election", on=on)

    def lag(self, node, on=True):
        """The node's routes and counters stay as they are, except where it is the primary. As a follower it
        also lacks new topics, and for 500 ms refuses requests to partitions that name newer metadata."""
        self._do("lag", node=node, on=on)

    def cut(self):
        """Closes all connections. The sessions continue."""
        self._do("cut")

    def end_sessions(self):
        self._do("end_sessions")

    def limit_sessions(self, places: int) -> None:
        """The table of live and unretired sessions has so many places instead of 8,192. Without a free one, a new
        login gets 58."""
        self._do("limit_sessions", places=places)

    def hold_retirement(self, on: bool = True) -> None:
        """Ended sessions keep their places, as with many partitions, instead of for at most 200 ms. Meanwhile a login
        with the client id of such a session is evicted."""
        self._do("hold_retirement", on=on)

    @contextlib.contextmanager
    def restart(self) -> Iterator[None]:
        """All nodes are down during the block. Sessions and data stay."""
        for node in range(len(self.addresses)):
            self.stop(node, failover=False)
        yield
        for node in range(len(self.addresses)):
            self.start(node)

    def replay(
        self, topic: str, partitions: list[int] | None = None, end: int = 0, offset: int | None = None, stream: str = "kafka", is_counted: bool = True
    ) -> None:
        """Call it during restart(). Until end_replay(), these partitions (None: all) answer each write with 58. Their
        polls, fetches and counters show only the messages before `end`, and each of their stored offsets shows as
        `offset` (None: as missing). A further call lets the replay advance. The real server begins with the true end
        and offsets, while its counters show no message (is_counted=False), and then goes back."""
        self._do("replay", stream=stream, topic=topic, partitions=partitions, end=end, offset=offset, is_counted=is_counted)

    def end_replay(self, topic: str, partitions: list[int] | None = None, stream: str = "kafka") -> None:
        self._do("end_replay", stream=stream, topic=topic, partitions=partitions)

    def rewind(self, ops: int = 1_000_000) -> None:
        """The history of metadata goes back by so many operations, and all sessions and connections end. A request that
        names an operation of the future gets 58: at a partition at once, as a binding or a read of metadata after
        3 s. The data stay; Bridge.restore_iggy() also replaces them."""
        self._do("rewind", ops=ops)

    def expire(self, topic: str, partitions: list[int] | None = None, stream: str = "kafka") -> None:
        """Retention deletes all messages that these partitions (None: all) have now. After a single message, the
        counters are those of a new partition, while a fetch from 0 shows the next offset 1."""
        self._do("expire", stream=stream, topic=topic, partitions=partitions)

    def stall(self, topic: str, partition: int, on: bool = True, stream: str = "kafka") -> None:
        """Polls of this partition get no reply until the stall ends. In a fetch its read is held, as by hold_reads()."""
        self._do("stall", stream=stream, topic=topic, partition=partition, on=on)

    def lease(self, ms):
        """A session ends after this time without a request, instead of 36 s."""
        self._do("lease", ms=ms)

    def gap(self, topic, partition, size, stream="kafka"):
        """The partition skips `size` offsets before its next message. No send may be running."""
        self._do("gap", stream=stream, topic=topic, partition=partition, size=size)

    def keep_producers(self) -> None:
        """For a listener with earlier data: producers continue their sequences, as after a restart of Iggy."""
        self._do("keep_producers")

    def forget_producers(self) -> None:
        """All partitions drop their producers, as after a day without a batch. One with an uncommitted write goes
        right after that commit. Its next send gets 94, unless it has the sequence 0: then the producer is new."""
        self._do("forget_producers")

    def disk_fault(self, topic, partition, corrupt=False, offsets=range(1 << 63), stream="kafka") -> None:
        """Until mend_disks(), a read ends before these offsets. If it begins among their messages, a plain poll gets
        an empty page, and a deferred poll or a fetch gets 58, or with `corrupt` 4011."""
        place = {"stream": stream, "topic": topic, "partition": partition}
        self._do("disk_fault", **place, corrupt=corrupt, start=offsets.start, end=offsets.stop)

    def mend_disks(self) -> None:
        self._do("mend_disks")

    def fault(self, kind, what, count=1):
        """Hits the next `count` requests with the name `kind`. what: an error code, which they get without
        being executed; "unknown": executed, and answered with 57; "lost": executed, and the connection
        closes."""
        self._do("fault", kind=kind, what=what, count=count)

    def hold_commits(self, on=True):
        """Writes to partitions are admitted, and stay uncommitted."""
        self._do("hold_commits", on=on)

    def hold_changes(self, on=True):
        """The same for changes of metadata."""
        self._do("hold_changes", on=on)

    def hold_deletions(self, on=True):
        """Deletions of topics and groups stay pending, as when a partition has no quorum."""
        self._do("hold_deletions", on=on)

    def hold_reads(self, on: bool = True) -> None:
        """The reads of fetches do not finish, as on a slow disk. They keep their part of the session's budget,
        and get 11001 at their deadline."""
        self._do("hold_reads", on=on)

    def hold_fetches(self, on: bool = True) -> None:
        """Fetches look at their partitions and read them, but their replies wait. So a partition that is written to
        meanwhile has no section, although its message is acknowledged before the reply arrives."""
        self._do("hold_fetches", on=on)

    def age_reads(self, ms: int) -> None:
        """The reads that are held now come so much closer to their deadline."""
        self._do("age_reads", ms=ms)

    def step(self):
        """The writes that are held now commit. Later ones are held."""
        self._do("step")

    def close(self, invalid=0):
        """Fails unless exactly so many requests were invalid. A second call does nothing."""
        if self.process.stdin.closed:
            return
        with self.process:
            found = self.counters().invalid
        assert len(found) == invalid, f"invalid requests: {collections.Counter(found)}"

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()
