"""The order of responses on different connections, as the kernel has noted it."""

import socket
import struct

SO_TIMESTAMPNS = 35


def note_arrivals(*sockets):
    """Before the requests."""
    for one in sockets:
        one.setsockopt(socket.SOL_SOCKET, SO_TIMESTAMPNS, 1)


def arrival(one):
    """When the next response began to arrive, or later. Waits for it, and leaves it in the socket."""
    _, ((_, _, stamp),), _, _ = one.recvmsg(1, 64, socket.MSG_PEEK)
    return struct.unpack("qq", stamp)
