"""A client library in its own process, spoken to by the driver protocol.

A driver reads one command per line from standard input, with fields separated by tabs. It answers `ok` with
fields, or `err` with a Kafka error number (or a word) and a text. Bytes are written as `x` and hex digits,
null as `-`.

A record is a line with six fields: partition, offset, timestamp in ms (`-`: the client chooses), key, value,
headers (`-`, or `xNAME=xVALUE,xNAME=-` in order).

The commands, with their effects and answers:

    hello
        words that say what the client can do, see below
    create TOPIC PARTITIONS FACTOR, delete TOPIC, grow TOPIC PARTITIONS
    trim TOPIC PARTITION OFFSET
        deletes the records before the offset (-1: all); the new start of the log
    topics
        NAME=PARTITIONS for every topic
    cluster
        the number of nodes, and yes if the controller is one of them
    produce TOPIC CODEC ACKS IDEMPOTENT COUNT, then COUNT records
        PARTITION:OFFSET for each record (offset -1: unknown). If all records have the partition -1, the
        library's partitioner chooses, and the answer's fields have no meaning. rskafka has no partitioner.
        With SINGLE_SENDS in the environment, KafkaJS and Platformatic send one record after the other
    backlog TOPIC COUNT
        hands COUNT records of 10 kB to a producer with the library's default settings. Their keys are 0, 1,
        2, ... Five of the drivers can do this
    consume TOPIC PARTITION OFFSET COUNT
        the number of records, then the records; ends after 15 s
    offset TOPIC PARTITION earliest|latest|max|MS
        the offset; -: none
    join GROUP TOPIC INSTANCE ASSIGNOR
        opens the group consumer of this driver; see below
    poll MOST MS
        the assigned partitions (0,1,2 or -), the number of records, then at most MOST records. Ends after MS
        at the latest
    commit
        commits what poll has returned, except for partitions that the member has lost; PARTITION:OFFSET of
        each commit
    rebalances
        how often the member got an assignment since it joined
    leave
        closes the group consumer
    commit-at GROUP TOPIC PARTITION OFFSET METADATA
        commits for a group without joining it
    committed GROUP TOPIC PARTITION
        the offset (-: none) and the metadata
    alter GROUP TOPIC PARTITION OFFSET
        sets the offset with the admin client
    list GROUP
        TOPIC:PARTITION=OFFSET for all commits of the group, sorted
    configure TOPIC KEY set|delete|append|subtract|replace VALUE
        changes a setting; replace uses AlterConfigs, which resets all others
    setting TOPIC KEY
        the value, then topic or default

`join` uses no auto commit, `auto.offset.reset=earliest`, a session timeout of SESSION_MS in the environment
(unless set: 6 s, static members 12 s), and a heartbeat every 0.5 s. INSTANCE `-` means not static. ASSIGNOR
is `default`, `cooperative`, `consumer` (`group.protocol=consumer`, with the server's times), or `pattern`
(the same, with a regular expression as TOPIC). For librdkafka and franz-go, a TOPIC that begins with `^` is a
regular expression with every ASSIGNOR.

The words of `hello` are

- for records: `codec:NAME`, `idempotent`, `acks0`, `time` (sets timestamps), `headers`, `null-header`,
  `repeat-header`, `empty-header`, `null-key`, `empty-key`, `tombstone`, `empty-value`;
- for consumers: `consume`, `commit` (`commit-at` and `committed`), `group`, `cooperative`, `static`,
  `consumer-protocol`, `pattern`;
- for the admin client: `create`, `delete`, `grow`, `topics`, `cluster`, `offset`, `offset-time`,
  `offset-max`, `alter` (and `list`), `configure` (and `setting`), `trim`.
"""

import os
import queue
import subprocess
import threading

from tests import ROOT
from tests.support.peers import installed
from tests.support.records import from_line, pack, to_line, unpack

SCENARIO_SECONDS = 180

# Kafka's names of the error numbers that scenarios meet.
ERROR_NAMES = {
    -1: "UNKNOWN_SERVER_ERROR",
    1: "OFFSET_OUT_OF_RANGE",
    3: "UNKNOWN_TOPIC_OR_PARTITION",
    10: "MESSAGE_TOO_LARGE",
    17: "INVALID_TOPIC_EXCEPTION",
    22: "ILLEGAL_GENERATION",
    24: "INVALID_GROUP_ID",
    25: "UNKNOWN_MEMBER_ID",
    27: "REBALANCE_IN_PROGRESS",
    35: "UNSUPPORTED_VERSION",
    36: "TOPIC_ALREADY_EXISTS",
    37: "INVALID_PARTITIONS",
    38: "INVALID_REPLICATION_FACTOR",
    40: "INVALID_CONFIG",
    42: "INVALID_REQUEST",
    82: "FENCED_INSTANCE_ID",
    87: "INVALID_RECORD",
    110: "FENCED_MEMBER_EPOCH",
    111: "UNRELEASED_INSTANCE_ID",
    113: "STALE_MEMBER_EPOCH",
}


class ClientError(Exception):
    """What the client reported: `name` is Kafka's name of the error, or the driver's word for it."""

    def __init__(self, code, text):
        self.name = ERROR_NAMES.get(int(code), f"ERROR_{code}") if code.lstrip("-").isdigit() else code
        super().__init__(f"{self.name}: {text}")


class Driver:
    """One driver process. Methods raise ClientError for what the server refused."""

    def __init__(self, command, error_log):
        environment = dict(os.environ, PYTHONDONTWRITEBYTECODE="1", PYTHONPATH=str(ROOT))
        self.process = subprocess.Popen(
            installed(command), stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=open(error_log, "ab"), env=environment, text=True, bufsize=1 << 20
        )
        self.lines = queue.Queue()
        threading.Thread(target=self._read, daemon=True).start()
        self.can = set(self.ask("hello"))

    def _read(self):
        for text in self.process.stdout:
            self.lines.put(text.rstrip("\n"))
        self.lines.put(None)

    def _next(self):
        text = self.lines.get(timeout=SCENARIO_SECONDS)
        if text is None:
            raise RuntimeError(f"the driver ended (status {self.process.wait()})")
        return text

    def ask(self, *fields, lines=()):
        self.process.stdin.write("\t".join(str(field) for field in fields) + "\n" + "".join(text + "\n" for text in lines))
        self.process.stdin.flush()
        status, *answer = self._next().split("\t")
        if status == "err":
            raise ClientError(answer[0], " ".join(answer[1:]))
        if status != "ok":
            raise RuntimeError(f"not a driver's answer: {status[:200]}")
        return answer

    def create(self, topic, partitions, factor=1):
        self.ask("create", topic, partitions, factor)

    def delete(self, topic):
        self.ask("delete", topic)

    def grow(self, topic, partitions):
        self.ask("grow", topic, partitions)

    def trim(self, topic, partition, offset):
        """Deletes what is before the offset; the low watermark."""
        (low,) = self.ask("trim", topic, partition, offset)
        return int(low)

    def topics(self):
        return {name: int(count) for name, count in (item.rsplit("=", 1) for item in self.ask("topics"))}

    def cluster(self):
        nodes, controller = self.ask("cluster")
        return int(nodes), controller == "yes"

    def produce(self, topic, records, codec="none", acks=-1, idempotent=False):
        lines = [to_line(record) for record in records]
        answer = self.ask("produce", topic, codec, acks, "yes" if idempotent else "no", len(lines), lines=lines)
        return [tuple(int(number) for number in item.split(":")) for item in answer]

    def consume(self, topic, partition, offset, count):
        (found,) = self.ask("consume", topic, partition, offset, count)
        return [from_line(self._next()) for _ in range(int(found))]

    def offset(self, topic, partition, where):
        (found,) = self.ask("offset", topic, partition, where)
        return None if found == "-" else int(found)

    def join(self, group, topic, instance=None, assignor="default"):
        self.ask("join", group, topic, instance or "-", assignor)

    def poll(self, most, milliseconds):
        """(partitions that are assigned, records): the group consumer's."""
        assigned, found = self.ask("poll", most, milliseconds)
        partitions = set() if assigned == "-" else {int(number) for number in assigned.split(",")}
        return partitions, [from_line(self._next()) for _ in range(int(found))]

    def commit(self):
        """Partition -> offset of what it committed."""
        return {int(partition): int(offset) for partition, offset in (item.split(":") for item in self.ask("commit"))}

    def rebalances(self):
        return int(self.ask("rebalances")[0])

    def leave(self):
        self.ask("leave")

    def configure(self, topic, key, how, value="-"):
        self.ask("configure", topic, key, how, value)

    def setting(self, topic, key):
        """(value, whether it was set for the topic)."""
        value, source = self.ask("setting", topic, key)
        return value, source == "topic"

    def commit_at(self, group, topic, partition, offset, metadata=""):
        self.ask("commit-at", group, topic, partition, offset, pack(metadata.encode()))

    def committed(self, group, topic, partition):
        """Offset, None for none, and metadata."""
        offset, metadata = self.ask("committed", group, topic, partition)
        return None if offset == "-" else int(offset), (unpack(metadata) or b"").decode()

    def alter(self, group, topic, partition, offset):
        self.ask("alter", group, topic, partition, offset)

    def list(self, group):
        return self.ask("list", group)

    def kill(self):
        self.process.kill()
        self.process.wait()

    def close(self):
        try:
            self.process.stdin.close()
            self.process.wait(5)
        except (OSError, subprocess.TimeoutExpired):
            self.kill()
