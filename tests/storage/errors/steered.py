"""A server whose clocks a test can move, and the requests that the tests of errors share."""

import os
import time
from pathlib import Path

from tests.server.settings import settings_calls
from tests.storage.durability import test_disk
from tests.storage.durability.load import PATIENCE_S, stored
from tests.support.asks import done
from tests.support.kwire import NOW, Conn, batch, batches
from tests.support.server import Server, ready

STORAGE_ERROR = 56
HOUR_AGO_MS = NOW - 3_600_000
UPKEEP_MINUTES = 2  # more than its period


def one(value, key=None, **fields):
    """A batch with one record."""
    return batch([(key, value)], **fields)


def numbered(producer, sequence, value, key=None):
    return one(value, key, pid=producer, epoch=0, seq=sequence)


class SteeredServer(Server):
    """disk: where the data folder is. libraries: {name for `preload`: its variables}, for the next start.
    wrapper: a command that runs the server; the disk can have one too."""

    def __init__(self, folder, preload, disk=None, libraries=None, wrapper=(), **settings):
        usual = {"HTTP_ADDR": "127.0.0.1:0", "AUTO_CREATE_TOPICS": "false", "GROUP_INITIAL_REBALANCE_DELAY_MS": 0}
        usual |= {"IDLE_TIMEOUT_SECS": 2**31 - 1}
        super().__init__(str(folder), disk and f"{disk.path}/data", **usual | settings)
        self.preload, self.libraries = preload, libraries or {}
        self.wrapper = [*wrapper, *getattr(disk, "wrapper", ())]

        self.date, self.uptime = folder / "date", folder / "uptime"
        self.date.touch()
        self.uptime.touch()

    def spawn(self, wrapper=()):
        libraries = {"support/later_date": {"LATER_DATE": self.date, "LATER_UPTIME": self.uptime}} | self.libraries
        commands = [self.preload(name, **variables) for name, variables in libraries.items()]
        paths = ":".join(command[1].removeprefix("LD_PRELOAD=") for command in commands)
        variables = [variable for command in commands for variable in command[2:]]
        return super().spawn([*self.wrapper, "env", f"LD_PRELOAD={paths}", *variables, *wrapper])

    def start(self):
        super().start()
        self.conn = Conn(self.bootstrap, timeout=PATIENCE_S)
        return self

    def restart(self, end):
        """end: "stop" or "kill"."""
        getattr(self, end)()
        self.start()

    def end(self):
        """Only a stop lets the sanitizer find leaks. Prints the end of the log, which pytest shows after a failure."""
        if self.process:
            if self.process.poll() is None:
                self.process.expect_exit()  # a stop on a faulty disk can have any exit code
            self.stop(PATIENCE_S)
            print(self.log()[-3000:])

    # ---- time ----

    def set_date(self, minutes_ahead):
        os.truncate(self.date, minutes_ahead)

    def pass_minutes(self, minutes=UPKEEP_MINUTES):
        """On the monotonic clock only. The signals end the waits of the event loops, so their timers run."""
        self.pause()
        os.truncate(self.uptime, self.uptime.stat().st_size + minutes)
        self.resume()

    def upkeep_until(self, condition, what):
        deadline = time.monotonic() + PATIENCE_S / 2
        while not condition():
            assert time.monotonic() < deadline, what
            self.pass_minutes()
            time.sleep(0.05)

    # ---- what it shows ----

    def ready(self):
        return ready(self.http_address)[0]

    def complaints(self):
        return [line for line in self.log().splitlines() if line.split()[1] in ("warn", "error") and "request failed" not in line]

    def segments(self):
        return sorted(Path(self.data).glob("topics/*/*/*/*.log"))

    def journals(self):
        return set(Path(self.data).glob("journal-*"))

    # ---- requests ----

    def create(self, topic, partitions=1, **settings):
        named = {name.replace("_", "."): str(value) for name, value in settings.items()}
        done(settings_calls.create(self.conn, topic, named, partitions))

    def delete(self, topic):
        done(self.conn.rq("DeleteTopics", 3, {"names": [topic], "timeout": 120_000})["topics"][0])

    def trim(self, topic, offset):
        asked = {"topics": [{"name": topic, "parts": [{"p": 0, "off": offset}]}], "timeout": 120_000}
        done(self.conn.rq("DeleteRecords", 1, asked)["topics"][0]["parts"][0])

    def producer_id(self):
        return done(self.conn.rq("InitProducerId", 1, {}))["pid"]

    def send(self, topic, data, partition=0, acks=-1):
        """(error, offset)"""
        return test_disk.produce(self.conn, topic, partition, data, acks)

    def store(self, topic, data, partition=0, acks=-1):
        """The offset."""
        error, offset = self.send(topic, data, partition, acks)
        assert error == 0, f"error {error} for a batch to {topic}-{partition}"
        return offset

    def records(self, topic, partition=0, offset=0):
        found = stored(self.conn, topic, partition, offset)
        return [record for _, _, data in found for record in batches(data)[0]["recs"]]

    def values(self, topic, partition=0, offset=0):
        return [record.val for record in self.records(topic, partition, offset)]

    def leave_gaps(self, topic, partition=0):
        """Compaction removes a batch of this partition, whose topic has COMPACTED as its settings."""
        replaced = self.store(topic, one(b"replaced", b"gap"), partition)
        self.store(topic, one(b"latest", b"gap"), partition)

        def is_removed():
            self.set_date(self.date.stat().st_size + 1)
            return b"replaced" not in self.values(topic, partition, replaced)

        self.upkeep_until(is_removed, "the partition is not compacted")


COMPACTED = {"cleanup_policy": "compact", "max_compaction_lag_ms": 1000}
