"""Polls while the oldest messages of their partition are deleted."""

import contextlib
from concurrent.futures import ThreadPoolExecutor

from tests.support import wire
from tests.support.asks import connect, done, write
from tests.support.direct import FROM_FIRST
from tests.support.kwire import mktopic, perr
from tests.support.server import ROOT_PASSWORD, ROOT_USER

DELETIONS, POLLERS = 500, 4


def test_a_poll_for_the_first_message_finds_one_while_older_ones_are_deleted(deploy):
    server = deploy("embedded", iggy=True)
    with connect(server) as conn:
        assert mktopic(conn, "t") == 0
        write(conn, "t", [b"value"] * (DELETIONS + 1))

    def delete():
        with connect(server) as conn:
            for offset in range(1, DELETIONS + 1):
                done(perr(conn.rq("DeleteRecords", 1, {"topics": [{"name": "t", "parts": [{"p": 0, "off": offset}]}]})))

    def poll(deleting):
        with contextlib.closing(wire.Connection(server.iggy_address, seconds=60)) as iggy:
            iggy.login(ROOT_USER, ROOT_PASSWORD)
            while not deleting.done():
                assert iggy.poll("kafka", "t", 0, kind=FROM_FIRST, count=1)[-1], "the partition seems empty"

            deleting.result()
            return iggy.poll("kafka", "t", 0, kind=FROM_FIRST, count=1)[-1][0]["offset"]

    with ThreadPoolExecutor(POLLERS + 1) as pool:
        assert list(pool.map(poll, [pool.submit(delete)] * POLLERS)) == [DELETIONS] * POLLERS
