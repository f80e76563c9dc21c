"""The checker finds each violation, and accepts the unusual responses that Kafka gives."""

import socket
import struct

import pytest

from tests.support import fetch_rules, kwire
from tests.support.fetch_rules import Asked, Checker, Request, Rule, Violation
from tests.support.fetchers import Fetcher

pytestmark = pytest.mark.build(None)


def batch(base, end):
    return kwire.batch(n=end - base, base=base)


def part(p=0, rec=b"", hw=10, **fields):
    return {"p": p, "err": 0, "hw": hw, "lstable": hw, "lso": 0, "prr": -1, "rec": rec} | fields


def broken(*parts, count=1, acknowledged=0, limit=1000, bytes_max=1000, **request):
    """The request is for offset 5 of `count` partitions."""
    asked = {("t", p): Asked(5, limit, acknowledged) for p in range(count)}
    found = fetch_rules.broken(Request(asked, bytes_max, **request), [(("t", one["p"]), one) for one in parts])
    return {rule for rule, _ in found}


REST = batch(5, 10)
ONE_OF_TWO = [part(0, REST), part(1)]
CASES = {
    "empty": (Rule.EMPTY, [part(hw=6)], {}),
    "empty-at-any-limit": (Rule.EMPTY, [part(0), part(1)], {"count": 2, "bytes_max": 0}),
    "empty-with-room": (Rule.EMPTY, ONE_OF_TWO, {"count": 2, "batch_bytes_max": 200}),
    "above-the-end": (Rule.ABOVE_END, [part(rec=REST, hw=9)], {}),
    "records-without-end": (Rule.ABOVE_END, [part(rec=REST, hw=-1)], {}),
    "overlap": (Rule.ORDER, [part(rec=batch(5, 8) + batch(7, 9))], {}),
    "old-batch": (Rule.PROGRESS, [part(rec=batch(3, 5) + REST)], {}),
    "cut-records": (Rule.CUT, [part(rec=REST[:-1])], {}),
    "cut-header": (Rule.CUT, [part(rec=REST[:5])], {}),
    "stable": (Rule.STABLE, [part(rec=REST, lstable=11)], {}),
    "start": (Rule.START, [part(hw=5, lso=6)], {}),
    "timeout": (Rule.CODE, [part(err=7)], {}),
    "missing": (Rule.PARTITIONS, [], {}),
    "repeated": (Rule.PARTITIONS, [part(hw=5)] * 2, {}),
    "unrequested": (Rule.PARTITIONS, [part(1)], {"is_incremental": True}),
    "error-with-records": (Rule.DROPPED, [part(rec=REST, err=6)], {}),
    "replica-with-records": (Rule.DROPPED, [part(rec=REST, prr=2)], {}),
    "stale": (Rule.STALE_END, [part(hw=5)], {"acknowledged": 6}),
    "at-the-end": (None, [part(hw=5)], {"acknowledged": 5}),
    "error": (None, [part(err=6)], {}),
    "unknown-end": (None, [part(hw=-1)], {"acknowledged": 5}),
    "early-start-gap-and-cut-tail": (None, [part(rec=batch(3, 6) + batch(8, 9) + batch(9, 10)[:-1])], {}),
    "batch-without-records": (None, [part(rec=kwire.batch([], base=5, lod=4))], {}),
    "perhaps-full": (None, ONE_OF_TWO, {"count": 2}),
    "full": (None, ONE_OF_TWO, {"count": 2, "batch_bytes_max": 200, "bytes_max": 250}),
    "small-limit": (None, ONE_OF_TWO, {"count": 2, "batch_bytes_max": 200, "limit": 199}),
    "open-transaction": (None, [part(lstable=5)], {"is_read_committed": True}),
    "unchanged": (None, [], {"is_incremental": True}),
}


@pytest.fixture
def violations(monkeypatch):
    monkeypatch.setattr(fetch_rules, "violations", [])
    return fetch_rules.violations


@pytest.mark.parametrize("case", CASES)
def test_a_response_breaks_exactly_its_rule(case):
    rule, parts, request = CASES[case]
    assert broken(*parts, **request) == {rule} - {None}


def test_every_rule_has_a_case():
    assert {rule for rule, _, _ in CASES.values()} >= set(Rule)


def test_a_session_keeps_the_offsets_of_earlier_requests(violations):
    checker = Checker(0)

    def exchange(epoch, asked, answer, forget=()):
        request = kwire.fetch_body(11, asked, sid=epoch and 7, sep=epoch, iso=0, forget=forget)
        checker.check(request, {"sid": 7, "topics": [{"name": "t", "parts": [answer]}]})

    exchange(0, [("t", 0, 5)], part(rec=REST))
    exchange(1, [("t", 0, 10)], part())
    with pytest.raises(Violation, match=Rule.EMPTY.value):
        exchange(2, [], part(hw=11))
    with pytest.raises(Violation, match=Rule.PARTITIONS.value):
        exchange(3, [], part(), [{"name": "t", "parts": [0]}])


@pytest.mark.parametrize("client", ["kwire", "fetcher"])
def test_the_clients_of_the_tests_check_their_responses(client, violations):
    response = struct.pack(">iihiih1siihqqqiii", 1, 0, 0, 0, 1, 1, b"t", 1, 0, 0, 10, 10, 0, 0, -1, 0)
    with (
        socket.create_server(("127.0.0.1", 0)) as listener,
        kwire.Conn(f"127.0.0.1:{listener.getsockname()[1]}") as conn,
        listener.accept()[0] as server,
    ):
        server.sendall(struct.pack(">i", len(response)) + response)
        with pytest.raises(Violation, match=Rule.EMPTY.value):
            kwire.fetch(conn, [("t", 0, 5)]) if client == "kwire" else Fetcher(conn, "t", {0: 5}).fetch()

    assert len(violations) == 1
