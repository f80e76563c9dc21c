"""The parts that neighbours share.

A neighbour is a function that prepares a site, and returns its Work. The work runs in a process of its own."""

import contextlib
import socket
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

from compare import processes
from compare.rows import Shape

from tests.support import kwire

from .sites import Site

# Runs at least until this monotonic time. Returns the amount that it has achieved, in the unit of its row.
Work = Callable[[float], float]

# A neighbour that has achieved nothing by the end of its run goes on for at most this long.
LATE_SECONDS_MAX = 30

BACKLOG = Shape(12, 250, 1000, backlog=128)  # 384 MB


def together(count: int, client: Callable[[int], float]) -> float:
    """The sum of so many clients, each in a thread. A client gets its number."""
    with ThreadPoolExecutor(count) as pool:
        return sum(pool.map(client, range(count)))


def repeat(deadline: float, step: Callable[[], float]) -> float:
    """The sum of the steps. There is at least one."""
    total = step()
    while time.monotonic() < deadline:
        total += step()
    return total


def new_backlog(site: Site) -> str:
    topic = site.new_topic(BACKLOG.partitions)
    site.loads.fill(site.subject, topic, BACKLOG)
    return topic


def run_raw(site: Site, verb: str, topic: str, shape: Shape, deadline: float, *arguments: object) -> float:
    """The MB of values that ../compare/raw.c has written or read."""
    place = [site.subject.port, "-", topic, shape.partitions]
    with contextlib.ExitStack() as stack:
        client = processes.spawn(stack, site.loads.raw, verb, *place, max(deadline - time.monotonic(), 0.1), *arguments)
        processes.read_line(client)  # it is connected
        return processes.figures_of(client)["records"] * shape.size / 1e6


def write(conn: kwire.Conn, topic: str, partition: int, batch: bytes) -> None:
    if error := kwire.perr(kwire.produce(conn, [(topic, partition, batch)], acks=1, timeout=30_000))["err"]:
        raise RuntimeError(f"Produce has failed with error {error}")


def receive(link: socket.socket, size: int) -> bytes:
    data = b""
    while len(data) < size:
        if not (more := link.recv(size - len(data))):
            raise RuntimeError("the server has closed a connection")
        data += more
    return data


def discard(link: socket.socket, size: int) -> None:
    """Reads a large response at little cost."""
    room = bytearray(min(size, 1 << 20))
    while size > 0:
        if not (count := link.recv_into(room, min(size, len(room)))):
            raise RuntimeError("the server has closed a connection")
        size -= count


def discard_response(link: socket.socket) -> int:
    """Of Kafka's protocol. Returns its size."""
    size = int.from_bytes(receive(link, 4), "big")
    discard(link, size)
    return size


def frame(api: str, version: int, request: dict[str, object]) -> bytes:
    """A request for a plain socket."""
    layout = kwire.APIS[api]
    header = layout.key.to_bytes(2, "big") + version.to_bytes(2, "big") + bytes(6) + b"\0" * (version >= layout.flex)
    body = header + kwire.encode(api, version, request)
    return len(body).to_bytes(4, "big") + body
