"""The room in a slot of the cluster log: offsets go with their topic, and members leave them their half."""

import contextlib
import struct

import pytest

from tests.support.alerts import check_limit_alerts
from tests.support.asks import commit, commits
from tests.support.deployment import deployment
from tests.support.faults import BY_CODE, HEADER, REPLY
from tests.support.gateways import group_in, slot_of
from tests.support.joins import heartbeat
from tests.support.kwire import Conn, mktopic, pparts
from tests.support.limits import many_open_files
from tests.support.metrics import metrics, used_shares
from tests.support.permissions import Root, error
from tests.support.relay import Relay, _frames
from tests.support.wait import wait_until
from tests.support.wire import ident

pytestmark = pytest.mark.build("asan")

HALF = 4 << 20
LOADING, REFUSED = 14, -1
GET_TOPIC, DELETE_TOPIC, UNAUTHORIZED = 300, 134, 41
METADATA = "x" * 4096
FILLING = 600  # so many offsets with METADATA fit into a slot once, but not twice


class Lookups(Relay):
    """Denies the lookups of the topic `denied`, and holds those of "held-…" until `together` have come."""

    def __init__(self, target):
        self.denied, self.together = None, 0
        super().__init__([target], replies=_frames, requests=self._requests)

    def _requests(self, client):
        held = []
        for frame in _frames(client):
            is_lookup = frame[176] == BY_CODE and struct.unpack_from("<I", frame, 196)[0] == GET_TOPIC
            if is_lookup and self.denied and frame.endswith(ident(self.denied)):
                client.sendall(denial(frame))
            elif is_lookup and self.together and b"held-" in frame:
                held.append(frame)
                if len(held) == self.together:
                    self.together = 0
                    yield b"".join(held)
            else:
                yield frame


def denial(request):
    head = bytearray(HEADER)
    head[60], head[208] = REPLY, request[176]
    head[128:144], head[160:176], head[200:208] = request[144:160], request[128:144], request[168:176]
    struct.pack_into("<I", head, 48, HEADER)
    struct.pack_into("<I", head, 216, UNAUTHORIZED)
    return head


@pytest.fixture
def one():
    with deployment("0.12", gateways=1, between=Lookups, GROUP_INITIAL_REBALANCE_DELAY_MS=0) as started:
        yield started


@pytest.fixture
def conn(one):
    with one.connect(1) as first:
        yield first


def offsets(group, topic, count, metadata=METADATA):
    parts = [{"p": p, "off": 1, "meta": metadata} for p in range(count)]
    return {"group": group, "topics": [{"name": topic, "parts": parts}]}


def codes(answer):
    return [part["err"] for part in pparts(answer).values()]


def stored(conn, request):
    """The error codes of a commit that is repeated while the coordinator loads, as clients do."""
    found = []

    def answered():
        found[:] = codes(conn.rq("OffsetCommit", 8, request))
        return LOADING not in found

    wait_until(answered)
    return found


def delete(conn, topic):
    assert error(conn.rq("DeleteTopics", 4, {"names": [topic], "timeout": 60000})) == 0


def delete_in_iggy(gateways, topic):
    with contextlib.closing(Root(gateways.server.iggy_address).client) as client:
        client.call(DELETE_TOPIC, ident("kafka") + ident(topic))


def restarted(gateways, **settings):
    """A connection, for `with`."""
    gateways.stop(1)
    gateways.add(1, **settings).start()
    gateways.settle()
    return gateways.connect(1)


def slot_bytes(gateways):
    return metrics(gateways[1])["cluster_largest_slot_bytes"][()]


def test_the_lookups_of_a_commit_overlap(one, conn):
    names = [f"held-{n}" for n in range(32)]
    with contextlib.closing(Conn(one.server.bootstrap, timeout=60)) as direct:
        assert [mktopic(direct, name) for name in names] == [0] * len(names)

    one.proxy.together = len(names)
    topics = [{"name": name, "parts": [{"p": 0, "off": 1}]} for name in names]
    assert set(stored(conn, {"group": "sink", "topics": topics})) == {0}


def test_a_commit_frees_the_room_of_deleted_topics(one, conn):
    assert mktopic(conn, "stays") == 0
    commit(conn, "g", "stays", 7)

    for topic, remove in (("a", conn), ("a", one), ("b", one), ("c", conn)):
        assert mktopic(conn, topic, FILLING) == 0
        assert set(stored(conn, offsets("g", topic, FILLING))) == {0}
        (delete if remove is conn else delete_in_iggy)(remove, topic)
    wait_until(lambda: commits(conn, "g") == {("stays", 0): 7})


def test_a_failed_lookup_frees_no_room(one, conn):
    assert [mktopic(conn, name, FILLING) for name in ("old", "new")] == [0, 0]
    assert set(stored(conn, offsets("g", "old", FILLING))) == {0}
    one.proxy.denied = "old"
    delete_in_iggy(one, "old")

    assert set(codes(conn.rq("OffsetCommit", 8, offsets("g", "new", FILLING)))) == {LOADING}
    assert slot_bytes(one) > FILLING * len(METADATA)
    one.proxy.denied = None
    assert set(stored(conn, offsets("g", "new", FILLING))) == {0}


def test_offsets_go_with_a_deleted_topic_but_not_with_a_hidden_one(one, tmp_path):
    topic_map = tmp_path / "topics.toml"
    topic_map.write_text('default_stream = "kafka"\n[topics.hidden]\nstream = "other"\ntopic = "place"\n')
    with restarted(one, TOPIC_MAP_PATH=topic_map) as conn:
        assert [mktopic(conn, name, 100) for name in ("hidden", "deleted")] == [0, 0]
        assert stored(conn, offsets("g", "hidden", 1, "only in the log")) == [0]

    with restarted(one) as conn:
        assert set(stored(conn, offsets("g", "deleted", 100))) == {0}
        wait_until(lambda: slot_bytes(one) > 100 * len(METADATA))
        delete_in_iggy(one, "deleted")

        # A list of groups reads the list of topics, which the gateway would otherwise do within a minute.
        wait_until(lambda: conn.rq("ListGroups", 4) and slot_bytes(one) < len(METADATA))

        assert mktopic(conn, "large", 1000) == 0
        assert REFUSED in stored(conn, offsets("g", "large", 1000))

    with restarted(one, TOPIC_MAP_PATH=topic_map) as conn:
        request = {"group": "g", "topics": [{"name": "hidden", "parts": [0]}]}
        wait_until(lambda: conn.rq("OffsetFetch", 7, request)["err"] == 0)
        (found,) = pparts(conn.rq("OffsetFetch", 7, request)).values()
        assert (found["off"], found["meta"]) == (1, "only in the log")


def test_one_commit_cannot_pass_the_limit_and_a_deletion_makes_room(one, conn):
    assert mktopic(conn, "t", 1000) == 0
    fitting = HALF // (217 + len("t") + len(METADATA) + 2 * len("g"))
    found = stored(conn, offsets("g", "t", 1000))
    assert found == sorted(found, reverse=True)
    assert set(found) == {0, REFUSED}
    assert fitting - 1 <= len(commits(conn, "g")) == found.count(0) <= fitting
    assert used_shares(one[1])["slot_offsets"] == 1

    late = offsets(group_in(slot_of("g")), "t", 1)
    with restarted(one) as again:
        assert stored(again, late) == [REFUSED]
        assert len(commits(again, "g")) == found.count(0)
        assert used_shares(one[1])["slot_offsets"] == 1

        assert error(again.rq("DeleteGroups", 2, {"groups": ["g"]})) == 0
        assert stored(again, late) == [0]
        wait_until(lambda: used_shares(one[1])["slot_offsets"] < 0.1)


def test_commits_in_flight_count_each_offset_once(conn):
    assert mktopic(conn, "t", FILLING) == 0
    assert stored(conn, offsets("g", "t", 1)) == [0]
    for _ in range(3):
        conn.send("OffsetCommit", 8, offsets("g", "t", FILLING))
    assert not any(REFUSED in codes(conn.recv()) for _ in range(3))


def join_large(conn, group):
    """The only member of its group, with a megabyte of metadata."""
    protocols = [{"name": "large", "meta": bytes(1_000_000)}]
    request = {"group": group, "session": 600_000, "ptype": "other", "protos": protocols}
    joined = conn.rq("JoinGroup", 3, request)
    member = {"group": group, "member": joined["member"], "gen": joined["gen"]}
    assert (joined["err"], conn.rq("SyncGroup", 3, member | {"assigns": []})["err"]) == (0, 0)
    return member


def test_members_leave_half_of_the_slot_to_offsets(one):
    groups = [group_in(0, f"large{n}") for n in range(8)]
    with one.connect(1) as conn:
        assert mktopic(conn, "t", 900) == 0
        assert stored(conn, offsets(groups[0], "t", 1)) == [0]
        members = [join_large(conn, group) for group in groups]
        assert set(stored(conn, offsets(group_in(0), "t", 900))) == {0}
        assert [heartbeat(conn, member) for member in members] == [0] * 8
        assert "cannot save the members of a group" in one[1].log()
        assert used_shares(one[1])["slot_members"] == 1

    one.kill(1)
    one.restart(1)
    one.settle()
    with one.connect(1) as conn:
        assert [heartbeat(conn, member) for member in members] == [0] * 4 + [25] * 4
        wait_until(lambda: min(used_shares(one[1])[name] for name in ("slot_members", "slot_offsets")) > 0.9)
        check_limit_alerts(used_shares(one[1]), "slot_members", "slot_offsets")

        for member in members[:3]:
            assert conn.rq("LeaveGroup", 1, {"group": member["group"], "member": member["member"]})["err"] == 0
        wait_until(lambda: used_shares(one[1])["slot_members"] < 0.3)
        join_large(conn, groups[-1])
        wait_until(lambda: 0.4 < used_shares(one[1])["slot_members"] < 0.5)


def array(items):
    return struct.pack(">i", len(items)) + b"".join(items)


@pytest.mark.build("release", reason="the time for 1,000 members; the other tests run this code with sanitizers")
def test_a_group_of_1000_members_stores_10000_offsets():
    topics, group = [f"prod.payments.settlement-events.region-{n:02}" for n in range(40)], "settlement-workers"
    names = array([struct.pack(">h", len(topic)) + topic.encode() for topic in topics])
    protocols = [{"name": name, "meta": b"\0\0" + names + b"\xff" * 4} for name in ("range", "cooperative-sticky")]
    join = {"group": group, "session": 600_000, "rebalance": 600_000, "ptype": "consumer", "protos": protocols}

    with many_open_files(), deployment("0.12", gateways=1, MAX_CONNECTIONS=1100) as one, contextlib.ExitStack() as stack:
        conns = [stack.enter_context(one.connect(1)) for _ in range(1000)]
        assert [mktopic(conns[0], topic, 250) for topic in topics] == [0] * len(topics)

        # The group waits for each member id that it has given out, so all join one generation.
        ids = [conn.rq("JoinGroup", 4, join)["member"] for conn in conns]
        for conn, member in zip(conns, ids, strict=True):
            conn.send("JoinGroup", 4, join | {"member": member})
        ((code, generation),) = {(answer["err"], answer["gen"]) for answer in (conn.recv() for conn in conns)}
        assert code == 0

        members = [{"group": group, "member": member, "gen": generation} for member in ids]
        for conn, member in zip(conns, members, strict=True):
            conn.send("SyncGroup", 3, member | {"assigns": []})
        assert {conn.recv()["err"] for conn in conns} == {0}

        for n, (conn, member) in enumerate(zip(conns, members, strict=True)):
            parts = [{"p": n % 25 * 10 + p, "off": n} for p in range(10)]
            assert set(stored(conn, member | {"topics": [{"name": topics[n // 25], "parts": parts}]})) == {0}
        wait_until(lambda: metrics(one[1])["cluster_unmirrored_groups"][()] == 0)
        assert slot_bytes(one) > HALF

        one.kill(1)
        one.restart(1)
        one.settle()
        with one.connect(1) as conn:
            assert heartbeat(conn, members[-1]) == 0
            wait_until(lambda: conn.rq("OffsetFetch", 7, {"group": group, "topics": []})["err"] == 0)
            assert len(commits(conn, group)) == 10_000
