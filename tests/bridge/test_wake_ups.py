"""Which threads of a gateway a write wakes, if consumers wait by metadata (D2-41)."""

import contextlib
import re
import time
from pathlib import Path

from tests.support.asks import write
from tests.support.deployment import deployment
from tests.support.kwire import Conn, fetch, fetch_body, mktopic, perr

LOOPS, CONSUMERS, WRITES = 16, 64, 500
WAIT_MS = 60_000

# A loop with a waiting consumer asks Iggy 10 times a second, and wakes for the timer and for the answer.
TIMED_WAKE_UPS = LOOPS * 10 * 3


def wake_ups(gateway):
    threads = ""
    for path in Path(f"/proc/{gateway.pid}/task").glob("*/status"):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # the thread has ended
            threads += path.read_text()

    count = sum(map(int, re.findall(r"^voluntary_ctxt_switches:\s*(\d+)", threads, re.MULTILINE)))
    assert count > 0
    return count


def wake_ups_for_a_write(gateway, conn):
    """A slow machine makes the time longer, and so the figure smaller."""
    began, before = time.monotonic(), wake_ups(gateway)
    for _ in range(WRITES):
        write(conn, "busy", [b"v"])
    return (wake_ups(gateway) - before - (time.monotonic() - began) * TIMED_WAKE_UPS) / WRITES


def test_a_write_wakes_no_loop_whose_consumers_wait_for_other_partitions():
    with deployment("0.11", THREADS=LOOPS) as bridge, contextlib.ExitStack() as stack:
        writer, *consumers = (
            stack.enter_context(contextlib.closing(Conn(bridge.bootstrap, timeout=50)))
            for _ in range(1 + CONSUMERS)
        )
        assert mktopic(writer, "busy", 2) == 0 and mktopic(writer, "quiet") == 0
        write(writer, "busy", [b"v"])

        # After a first Fetch, each loop has its sessions with Iggy.
        for conn in consumers:
            assert perr(fetch(conn, [("quiet", 0, 0)], wait=0))["err"] == 0
        for conn in consumers:
            conn.send("Fetch", 11, fetch_body(11, [("quiet", 0, 0), ("busy", 1, 0)], wait=WAIT_MS))

        found = wake_ups_for_a_write(bridge.gateway, writer)
        print(f"wake-ups for a write: {found:.1f}")
        assert found <= 3

        write(writer, "quiet", [b"v"])
        for conn in consumers:
            assert perr(conn.recv())["rec"]
