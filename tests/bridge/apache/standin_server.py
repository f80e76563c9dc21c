"""The stand-in for Iggy 0.10 in the place of Apache's server, with the configuration of support/apache.py.

    a node's address -> a relay in this process -> the stand-in -> our listener, with its data in data-NODE

The node with the highest number starts first, and serves the addresses of all nodes. The other processes only
wait. So signals work for the whole cluster, and not for one of its nodes. An invalid request ends the program,
which fails the test. After a kill, a single node has the crash rules of support/losses.py."""

import contextlib
import os
import pickle
import re
import signal
import socket
import struct
import sys
import threading
from collections.abc import Iterator
from pathlib import Path

from tests.support.losses import Losses
from tests.support.relay import Relay, _frames, port_of
from tests.support.server import Server
from tests.support.standin import Standin

ENDS_WITH_PARENT = ("setpriv", "--pdeathsig=KILL")
CHECK_SECONDS = 0.2
NO_FRAME = "a frame of "  # how the stand-in reports other bytes, such as the TLS handshake of a test

# In the directory of the node's configuration.
RUNNING_FILE = Path("running")  # only a kill leaves it
GAPS_FILE = Path("gaps.pickle")  # the effects of earlier kills


def configured_addresses() -> list[str]:
    config = Path(os.environ["IGGY_CONFIG_PATH"]).read_text(encoding="utf-8")
    return [f"{ip}:{port}" for ip, port in re.findall(r'ip = "(.*)"\n.*\nports = { tcp = (\d+)', config)]


def listed(address: str) -> bytes:
    """As in Iggy's list of nodes."""
    return struct.pack("<I9sH", 9, b"127.0.0.1", port_of(address))


def start_relays(standin: Standin, addresses: list[str]) -> list[Relay]:
    pairs = list(zip(standin.addresses, addresses, strict=True))

    def replies(source: socket.socket) -> Iterator[bytes]:
        for frame in _frames(source):
            shown = frame
            for inner, outer in pairs:
                shown = shown.replace(listed(inner), listed(outer))
            yield shown

    return [Relay([inner], replies, address=outer) for inner, outer in pairs]


@contextlib.contextmanager
def crash_rules(address: str) -> Iterator[str]:
    """Gives the address at which the listener shows the effects of all kills."""
    was_killed = RUNNING_FILE.exists()
    RUNNING_FILE.touch()

    if was_killed or GAPS_FILE.exists():
        losses = Losses(address)
        if GAPS_FILE.exists():
            losses.topics = pickle.loads(GAPS_FILE.read_bytes())
        if was_killed:
            with losses.outage():
                losses.recover()
            GAPS_FILE.write_bytes(pickle.dumps(losses.topics))

        with contextlib.closing(losses):
            yield losses.address
        GAPS_FILE.write_bytes(pickle.dumps(losses.topics))
    else:
        yield address

    RUNNING_FILE.unlink()


def serve(node: int, addresses: list[str]) -> None:
    stopping = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())

    listener = Server(os.getcwd(), f"data-{node}", iggy=True, IGGY_LISTEN_VERSIONS="0.12", FSYNC="never")
    is_restart = Path(listener.data).exists()
    rules = crash_rules if len(addresses) == 1 else contextlib.nullcontext

    with listener.start(ENDS_WITH_PARENT), rules(listener.iggy_address) as upstream:
        standin = Standin(upstream, len(addresses))
        if is_restart:
            standin.keep_producers()
        relays = start_relays(standin, addresses)

        while not stopping.wait(CHECK_SECONDS):
            invalid = [one for one in standin.counters().invalid if not one.startswith(NO_FRAME)]
            assert not invalid, f"invalid requests: {invalid}"
            assert listener.process.poll() is None, f"the listener has ended: {listener.log()[-1000:]}"

        for relay in relays:
            relay.close()


def main() -> None:
    node, addresses = int(sys.argv[1].removeprefix("--replica-id=")), configured_addresses()
    if node == len(addresses) - 1:
        serve(node, addresses)
    else:
        signal.pause()


if __name__ == "__main__":
    main()
