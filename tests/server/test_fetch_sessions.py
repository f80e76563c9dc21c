"""Fetch sessions (D2-5) on both backends. `probes` compares the life of a session with Apache Kafka's answers."""

import contextlib

import pytest

from tests.support.asks import write
from tests.support.deployment import deployment
from tests.support.kwire import Conn, batch, fetch, fetch_body, mktopic, topic_id
from tests.support.wait import wait_until

pytestmark = [pytest.mark.build("asan"), pytest.mark.repeated("tsan")]

SECONDS = 60
UNKNOWN_TOPIC, NOT_FOUND, BAD_EPOCH, TOPIC_ID_ERROR = 3, 70, 71, 106


@pytest.fixture(scope="module", params=["embedded", "0.12"])
def bootstrap(request):
    with deployment(request.param) as server:
        yield server.bootstrap


class Session:
    """A connection with a session for all partitions of a new topic. `first` is the response that began it."""

    def __init__(self, bootstrap, topic, partitions, version=11):
        self.conn, self.name, self.version = Conn(bootstrap, timeout=SECONDS), topic, version
        assert mktopic(self.conn, topic, partitions) == 0
        self.topic = topic_id(self.conn, topic) if version >= 13 else topic
        self.id, self.epoch = 0, 0
        self.first = self.fetch(dict.fromkeys(range(partitions), 0))

    def body(self, offsets=None, forget=(), **fields):
        parts = [(self.topic, partition, offset) for partition, offset in (offsets or {}).items()]
        forgotten = [{"id" if self.version >= 13 else "name": self.topic, "parts": list(forget)}] if forget else []
        defaults = {"wait": 0, "sid": self.id, "sep": self.epoch, "forget": forgotten}
        self.epoch += 1
        return fetch_body(self.version, parts, **(defaults | fields))

    def fetch(self, *changes, **fields):
        answer = self.conn.rq("Fetch", self.version, self.body(*changes, **fields))
        assert answer["err"] == 0, answer
        self.id = answer["sid"]
        return parts_of(answer)

    def with_records(self, **fields):
        """The partitions that have records, in the next response that has any."""
        found = [part["p"] for part in self.fetch(wait=SECONDS * 500, **fields) if part["rec"]]
        assert found
        return found


def parts_of(answer):
    return [part for topic in answer["topics"] for part in topic["parts"]]


def numbers(parts):
    return [part["p"] for part in parts]


@pytest.mark.parametrize("version", [7, 12, 13, 18])
def test_a_response_names_only_partitions_with_news(bootstrap, version):
    session = Session(bootstrap, f"news-{version}", 5, version)
    assert session.id > 0 and numbers(session.first) == [0, 1, 2, 3, 4]
    assert session.fetch() == []

    write(session.conn, session.name, [b"a"], 3)
    assert session.with_records() == [3]
    assert session.with_records() == [3], "the offset stays until the client moves it"
    assert session.fetch({3: 1}) == []


def test_a_waiting_fetch_wakes_for_a_partition_that_it_does_not_name(bootstrap):
    session = Session(bootstrap, "waits", 3)
    session.conn.send("Fetch", 11, session.body(wait=SECONDS * 500))
    with contextlib.closing(Conn(bootstrap, timeout=SECONDS)) as other:
        write(other, "waits", [b"a"], 2)

    (part,) = parts_of(session.conn.recv())
    assert part["p"] == 2 and part["rec"]


def test_partitions_are_forgotten_and_added_again(bootstrap):
    session = Session(bootstrap, "forgets", 3)
    assert session.fetch(forget=[1, 77]) == []
    write(session.conn, "forgets", [b"a"], 1)
    assert session.fetch() == []

    (part,) = session.fetch({1: 0}, wait=SECONDS * 500)
    assert (part["p"], part["hw"]) == (1, 1)

    assert session.fetch(forget=[0, 1, 2]) == []
    assert session.id == 0, "a session without partitions ends"


def test_the_last_entry_of_a_repeated_partition_counts(bootstrap):
    session = Session(bootstrap, "repeats", 3)
    entries = [("repeats", partition, offset) for partition, offset in ((1, 50), (8, 0), (9, 0), (1, 0), (9, 0))]
    answer = fetch(session.conn, entries, wait=0, sid=session.id, sep=1, forget=[{"name": "repeats", "parts": [8]}])
    assert [(part["p"], part["err"]) for part in parts_of(answer)] == [(9, UNKNOWN_TOPIC)]


def test_an_error_is_in_every_response(bootstrap):
    session = Session(bootstrap, "errors", 2)
    for changes in ({9: 0}, {}):
        assert [(part["p"], part["err"]) for part in session.fetch(changes)] == [(9, UNKNOWN_TOPIC)]


def test_partitions_take_turns_under_the_limit_of_the_client(bootstrap):
    session = Session(bootstrap, "turns", 3)
    for partition in range(3):
        write(session.conn, "turns", [b"v" * 1000], partition)

    served = set()
    wait_until(lambda: served.update(session.with_records(max=1)) or served == {0, 1, 2}, pause=0.002)


def test_wrong_requests_are_refused_and_leave_the_session_alone(bootstrap):
    session = Session(bootstrap, "refusals", 2)
    with contextlib.closing(Conn(bootstrap, timeout=SECONDS)) as other:
        assert fetch(other, [], sid=session.id, sep=1)["err"] == NOT_FOUND

    assert fetch(session.conn, [], sid=session.id ^ 1, sep=1)["err"] == NOT_FOUND
    assert fetch(session.conn, [], sid=session.id, sep=2)["err"] == BAD_EPOCH
    assert fetch(session.conn, [], 13, sid=session.id, sep=1)["err"] == TOPIC_ID_ERROR
    assert session.fetch() == []


def test_requests_behind_a_waiting_one_get_no_session(bootstrap):
    session = Session(bootstrap, "pipelined", 1)
    bodies = [session.body(wait=SECONDS * 500), session.body(), session.body({0: 0}, sep=0)]
    for body in bodies:
        session.conn.send("Fetch", 11, body)

    # The last request of the connection ends the wait of the first.
    topics = [{"name": "pipelined", "parts": [{"p": 0, "rec": batch([(None, b"a")])}]}]
    session.conn.send("Produce", 7, {"acks": 1, "timeout": SECONDS * 1000, "topics": topics})

    answers = [session.conn.recv() for _ in bodies]
    assert [(answer["err"], answer["sid"]) for answer in answers] == [(0, 0), (BAD_EPOCH, 0), (0, 0)]


def test_sessions_beyond_their_share_of_memory_are_served_as_full_requests():
    parts = [("none", partition, 0) for partition in range(20_000)]
    with deployment("embedded", MEMORY_BUDGET="64MiB") as server, contextlib.ExitStack() as stack:
        conns = [stack.enter_context(contextlib.closing(Conn(server.bootstrap, timeout=SECONDS))) for _ in range(7)]
        answers = [fetch(conn, parts, sep=0) for conn in conns]
        assert [len(parts_of(answer)) for answer in answers] == [len(parts)] * 7
        assert answers[0]["sid"] > 0 and answers[-1]["sid"] == 0

        more = [("more", partition, 0) for partition in range(20_000)]
        assert fetch(conns[0], more, sid=answers[0]["sid"], sep=1)["err"] == NOT_FOUND

        for conn in conns[1:-1]:
            conn.close()
        wait_until(lambda: fetch(conns[-1], parts + more, sep=0)["sid"] > 0)
