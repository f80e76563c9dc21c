"""Many groups that have only a committed offset, as throwaway consumers leave them."""

import contextlib
import hashlib

from tests.support.asks import connect
from tests.support.kwire import perr

CONNECTIONS = 20
IN_FLIGHT = 100  # few enough for an Iggy server that syncs each new group


def store_groups(server, topic, count, name_bytes=46):
    """Each commits offset 0 of partition 0, in no order. Returns the sorted names."""
    names = [f"anonymous.{hashlib.sha256(b'%d' % number).hexdigest()[:32]}".ljust(name_bytes, "-") for number in range(count)]
    topics = [{"name": topic, "parts": [{"p": 0, "off": 0}]}]

    with contextlib.ExitStack() as stack:
        conns = [stack.enter_context(connect(server)) for _ in range(CONNECTIONS)] * (IN_FLIGHT // CONNECTIONS)
        for first in range(0, count, IN_FLIGHT):
            turn = list(zip(conns, names[first : first + IN_FLIGHT], strict=False))
            for conn, name in turn:
                conn.send("OffsetCommit", 2, {"group": name, "topics": topics})
            for conn, _ in turn:
                answer = perr(conn.recv())
                assert answer["err"] == 0, answer
    return sorted(names)
