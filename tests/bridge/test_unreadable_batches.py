"""Iggy 0.10 answers the read of a corrupt batch with CannotReadMessage, in the partition's section of a fetch."""

import re
import struct

import pytest

from tests.bridge.standin.rig import Requests, offsets_of
from tests.support import kwire
from tests.support.relay import HEADER, Relay, _frames
from tests.support.wait import wait_until

pytestmark = pytest.mark.build("asan")

VALUE = b"a corrupt value"
CANNOT_READ_MESSAGE, KAFKA_STORAGE_ERROR = 4011, 56
LINE = re.compile('topic="t" partition=0 offset=0 .*CannotReadMessage')


class Disk(Relay):
    """While is_corrupt is set, a fetch that would return VALUE is refused."""

    def __init__(self, target):
        self.is_corrupt = True
        super().__init__([target], lambda source: map(self._reply, _frames(source)))

    def _reply(self, frame):
        if not self.is_corrupt or VALUE not in frame or struct.unpack_from("<III", frame, HEADER) != (1, 0, 0):
            return frame

        body = struct.pack("<III48x", 1, 0, CANNOT_READ_MESSAGE)
        return frame[:48] + struct.pack("<I", HEADER + len(body)) + frame[52:HEADER] + body


def test_a_consumer_waits_gets_a_storage_error_and_continues_after_the_repair(deploy):
    bridge = deploy("0.12", between=Disk)
    client = Requests(bridge.bootstrap)

    with client.conn, kwire.Conn(bridge.bootstrap) as waiting:
        client.create("t")
        client.create("other")
        assert client.produce(0, recs=[(None, VALUE)])["err"] == 0

        # Java's consumer repeats a Fetch without a pause, so only the other topic's record may end this one.
        waiting.send("Fetch", 11, kwire.fetch_body(11, [("t", 0, 0), ("other", 0, 0)], wait=60_000))
        wait_until(lambda: LINE.search(bridge.gateway.log()), "the warning")
        wait_until(lambda: client.fetch(0, 0)["err"] == KAFKA_STORAGE_ERROR, "the error")
        client.fill(0, topic="other")

        parts = {topic["name"]: topic["parts"][0] for topic in waiting.response()["topics"]}
        assert (offsets_of(parts["t"]), offsets_of(parts["other"])) == ([], [0])

        bridge.proxy.is_corrupt = False
        wait_until(lambda: offsets_of(client.fetch(0, 0)) == [0], "the record")
