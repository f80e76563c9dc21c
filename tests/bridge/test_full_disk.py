"""While Iggy's disk is full, producers and consumers get errors that they retry (F-2)."""

import struct

import pytest

from tests.bridge.load import create
from tests.support.application import read_log
from tests.support.asks import commits, connect, try_commit, write
from tests.support.bridge import GENERATIONS
from tests.support.deployment import deployment
from tests.support.faults import _reply
from tests.support.kwire import batch, perr, produce
from tests.support.relay import Relay, _frames
from tests.support.wait import wait_until

pytestmark = pytest.mark.build("asan")

WRITES = (160, 161)  # the operations SendMessages and StoreConsumerOffset
CODES = (4010, 10006, 99999)  # CannotAppendMessage, CannotWriteToFile, and one of a newer server
NOT_LEADER, LOADING, NOT_COORDINATOR, STORAGE_ERROR = 6, 14, 16, 56


class FullDisk(Relay):
    """Refuses all writes with `code`, unless that is None."""

    def __init__(self, address):
        self.code = None
        super().__init__([address], _frames, self._refuse)

    def _refuse(self, source):
        for frame in _frames(source):
            if (code := self.code) and frame[176] in WRITES:
                source.sendall(_reply(frame, struct.unpack_from("<Q", frame, 168)[0], code))
            else:
                yield frame


@pytest.mark.parametrize("generation", GENERATIONS)
def test_records_and_commits_get_retriable_errors_until_there_is_room(generation):
    with deployment(generation, between=FullDisk) as bridge, connect(bridge) as conn:
        create(bridge.bootstrap, "t", 1)
        write(conn, "t", [b"before"])
        wait_until(lambda: try_commit(conn, "g", "t", 0)["err"] == 0)

        for code in CODES:
            bridge.proxy.code = code
            errors = [perr(produce(conn, [("t", 0, batch())], v=version))["err"] for version in (3, 4, 12)]
            assert errors == [NOT_LEADER, STORAGE_ERROR, STORAGE_ERROR]
            assert try_commit(conn, "g", "t", 1)["err"] == NOT_COORDINATOR

        bridge.gateway.wait_for_line("its disk may be full")
        assert not bridge.gateway.lines("refused")

        bridge.proxy.code = None
        write(conn, "t", [b"after"])
        assert try_commit(conn, "g", "t", 2)["err"] == 0
        assert commits(conn, "g") == {("t", 0): 2}
        assert list(read_log(bridge.bootstrap, "t", 0)) == [(0, b"before"), (1, b"after")]


def test_a_commit_to_the_cluster_log_gets_a_retriable_error_until_there_is_room():
    with deployment("0.11", between=FullDisk, CLUSTER="on") as bridge, connect(bridge) as conn:
        create(bridge.bootstrap, "t", 1)
        wait_until(lambda: try_commit(conn, "g", "t", 0)["err"] == 0)

        bridge.proxy.code = CODES[-1]
        assert try_commit(conn, "g", "t", 1)["err"] in (LOADING, NOT_COORDINATOR)
        bridge.gateway.wait_for_line("its disk may be full")

        bridge.proxy.code = None
        wait_until(lambda: try_commit(conn, "g", "t", 2)["err"] == 0)
        assert commits(conn, "g") == {("t", 0): 2}
