"""Members of both protocols that speak single requests, and a recording of the cluster log with such members.

Run with tests/python, this file makes the recording for the current
version of the format. Older recordings stay.
"""

import dataclasses
import json
import tarfile
import tempfile

from tests import TESTS
from tests.support.deployment import deployment
from tests.support.joins import join_classic, join_consumer
from tests.support.kwire import mktopic, perr, topic_id
from tests.support.wait import wait_until

RECORDINGS = TESTS / "golden" / "cluster-log"
LOG = {"stream": "kafka.meta", "topic": "cluster_log"}
TOPIC = "orders"
SESSION_MS = 600_000
SETTINGS = {"GROUP_INITIAL_REBALANCE_DELAY_MS": 0, "GROUP_CONSUMER_SESSION_TIMEOUT_MS": SESSION_MS}
PROTOCOLS = ("classic", "consumer")
SECONDS = 90
LOADING = 14


def ask(conn, api, version, body):
    """Repeats the request while the coordinator loads, as clients do."""

    def answered():
        answer = conn.rq(api, version, body)
        return (answer if "err" in answer else perr(answer))["err"] != LOADING and answer

    return wait_until(answered, api, SECONDS)


@dataclasses.dataclass
class Member:
    """The only member of its group, which reads the only partition of TOPIC."""

    group: str
    protocol: str
    instance: str | None = None
    member: str = "member"
    epoch: int = 0

    def _identity(self):
        return {"group": self.group, "member": self.member, "inst": self.instance}

    def join(self, conn):
        if self.protocol == "classic":
            joined = join_classic(conn, self.group, TOPIC, self.instance)
            self.member, self.epoch = joined["member"], joined["gen"]
        else:
            self.epoch = join_consumer(conn, self.group, self.member, inst=self.instance, topics=[TOPIC])[
                "epoch"
            ]
        self.check(conn)
        return self

    def check(self, conn):
        """The member has its epoch and its assignment."""
        if self.protocol == "classic":
            answer = ask(conn, "SyncGroup", 3, self._identity() | {"gen": self.epoch, "assigns": []})
            assert (answer["err"], TOPIC.encode() in answer["data"]) == (0, True), answer
        else:
            owned = [{"id": topic_id(conn, TOPIC), "parts": [0]}]
            full = {"epoch": self.epoch, "rebalance": SESSION_MS, "topics": [TOPIC], "owned": owned}
            answer = ask(conn, "ConsumerGroupHeartbeat", 1, self._identity() | full)
            assert (answer["err"], answer["epoch"], answer["assigned"]) == (
                0,
                self.epoch,
                {"parts": owned},
            ), answer

    def commit(self, conn, offset):
        """Returns the error code."""
        topics = [{"name": TOPIC, "parts": [{"p": 0, "off": offset, "meta": f"at {offset}"}]}]
        return perr(ask(conn, "OffsetCommit", 9, self._identity() | {"gen": self.epoch, "topics": topics}))[
            "err"
        ]

    def committed(self, conn):
        found = perr(
            ask(conn, "OffsetFetch", 7, {"group": self.group, "topics": [{"name": TOPIC, "parts": [0]}]})
        )
        assert (found["err"], found["meta"]) == (0, f"at {found['off']}"), found
        return found["off"]


def record(name):
    """Two gateways write, one of them stops, and the other is killed after its commits of offset 7."""
    members = [
        Member(f"Größe {kind} {static}", kind, static) for kind in PROTOCOLS for static in (None, "one")
    ]
    with tempfile.TemporaryDirectory() as folder:
        with deployment("0.12", folder, gateways=2, **SETTINGS) as gateways, gateways.connect(1) as first:
            assert mktopic(first, TOPIC, 1) == 0
            deleted = Member("deleted", "classic", member="", epoch=-1)
            for member in members:
                with gateways.connect(gateways.owner(member.group)) as conn:
                    assert member.join(conn).commit(conn, 9) == 0

            gateways.stop(2)
            gateways.settle()
            assert not any(member.commit(first, 7) for member in (*members, deleted))
            first.rq("DeleteGroups", 2, {"groups": [deleted.group]})
            gateways.kill(1)

        RECORDINGS.mkdir(exist_ok=True)
        with tarfile.open(RECORDINGS / f"{name}.tar.gz", "x:gz") as archive:
            archive.add(gateways.server.data, "server/data")
    text = json.dumps([dataclasses.asdict(member) for member in members], indent=1)
    (RECORDINGS / f"{name}.json").write_text(text + "\n", encoding="ascii")


if __name__ == "__main__":
    record("version-1")
