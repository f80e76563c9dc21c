"""With protocol 0.12, waiting batches share a write, and each retry still gets its offset (G-49, G-50)."""

import contextlib
import struct
import time

import pytest

from tests.bridge.retries.rig import CODE_AT, OPERATION_AT, SIZE_AT, STATUS_AT
from tests.support.asks import connect, offset_at, write
from tests.support.deployment import deployment
from tests.support.faults import BY_CODE, HEADER
from tests.support.kwire import batch, mktopic, perr
from tests.support.losses import DEFERRED_POLL, POLL, SEND
from tests.support.relay import Relay, _frames

pytestmark = [pytest.mark.build("asan"), pytest.mark.repeated("tsan")]

TOPIC, RECORDS, IN_FLIGHT = "joined-batches", 4, 5
OUT_OF_ORDER, FENCED, IGGYS_OUT_OF_ORDER = 45, 47, 92
REPLY_OPERATION_AT = 208
SYNC_SECONDS = 0.02


class SlowDisk(Relay):
    """Delays the reply to each write. With confirms_parts, it confirms a refused sequence without an offset."""

    def __init__(self, target):
        self.sends, self.polls, self.confirms_parts = 0, 0, False
        super().__init__([target], self._replies, self._requests)

    def _requests(self, source):
        for frame in _frames(source):
            if TOPIC.encode() in frame[: HEADER + 100]:
                self.sends += frame[OPERATION_AT] == SEND
                (code,) = struct.unpack_from("<I", frame, CODE_AT)
                self.polls += frame[OPERATION_AT] == BY_CODE and code in (POLL, DEFERRED_POLL)
            yield frame

    def _replies(self, source):
        for frame in map(bytearray, _frames(source)):
            if frame[REPLY_OPERATION_AT] == SEND:
                time.sleep(SYNC_SECONDS)

            if self.confirms_parts and struct.unpack_from("<I", frame, STATUS_AT) == (IGGYS_OUT_OF_ORDER,):
                frame[HEADER:] = bytes(4)  # no confirmations
                struct.pack_into("<I", frame, SIZE_AT, len(frame))
                struct.pack_into("<I", frame, STATUS_AT, 0)
            yield frame


@contextlib.contextmanager
def started(**settings):
    with deployment("0.12", gateways=1, between=SlowDisk, **settings) as gateways:
        with connect(gateways[1]) as conn:
            assert mktopic(conn, TOPIC) == 0
        yield gateways


def results(gateways, numbers, epoch=0):
    """Sends these batches together on a new connection. A retriable error repeats them."""
    while True:
        with connect(gateways[1]) as conn:
            for number in numbers:
                records = batch([(None, b"%d" % number)] * RECORDS, pid=7, epoch=epoch, seq=number * RECORDS)
                conn.send("Produce", 7, {"acks": -1, "timeout": 30_000, "topics": [{"name": TOPIC, "parts": [{"p": 0, "rec": records}]}]})
            found = [perr(conn.response()) for _ in numbers]

        if not any(one["err"] in (6, 7) for one in found):
            return [(one["err"], one["base"]) for one in found]


def stored(numbers):
    return [(0, number * RECORDS) for number in numbers]


def write_until_joined(gateways):
    """Returns the numbers of the last five batches, which have needed at most two writes."""
    for first in range(0, 1000, IN_FLIGHT):
        numbers, sends = range(first, first + IN_FLIGHT), gateways.proxy.sends
        assert results(gateways, numbers) == stored(numbers)
        if first > 0 and 0 < gateways.proxy.sends - sends <= 2:
            return numbers
    raise AssertionError("no batches were joined")


@pytest.mark.parametrize("confirms_parts", [False, True], ids=["refusal", "no-offset"])
def test_retries_of_joined_batches_get_their_offsets_behind_much_data_and_a_kill(confirms_parts):
    with started() as gateways:
        gateways.proxy.confirms_parts, polls = confirms_parts, gateways.proxy.polls
        numbers = write_until_joined(gateways)
        assert gateways.proxy.polls == polls + 1, "only the permission is checked"

        assert [results(gateways, [number])[0] for number in numbers] == stored(numbers)
        assert gateways.proxy.polls > polls + 1

        megabytes = 2 if confirms_parts else 48
        with connect(gateways[1]) as conn:
            for _ in range(megabytes):
                write(conn, TOPIC, [bytes(100_000)] * 10)
        gateways.kill(1)
        gateways.restart(1)

        end, new = numbers.stop * RECORDS + megabytes * 10, numbers.stop
        assert results(gateways, range(new - 3, new + 2)) == [*stored(numbers[2:]), (0, end), (0, end + RECORDS)]
        assert results(gateways, [new + 3]) == [(OUT_OF_ORDER, -1)]

        polls = gateways.proxy.polls
        assert results(gateways, [1], epoch=1) == [(OUT_OF_ORDER, -1)]
        assert gateways.proxy.polls - polls <= 3, "the search ends at the former epoch"

        assert results(gateways, [0], epoch=1) == [(0, end + 2 * RECORDS)]
        assert results(gateways, [new + 2]) == [(FENCED, -1)]
        with connect(gateways[1]) as conn:
            assert offset_at(conn, TOPIC, -1) == end + 3 * RECORDS


def test_without_joining_iggy_recognizes_each_retry():
    with started(JOIN_IDEMPOTENT_BATCHES="false") as gateways:
        numbers, polls = range(IN_FLIGHT), gateways.proxy.polls
        assert results(gateways, numbers) == stored(numbers)
        assert [results(gateways, [number])[0] for number in numbers] == stored(numbers)
        assert gateways.proxy.polls == polls
