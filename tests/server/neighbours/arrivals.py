"""The order of responses on different connections, as the kernel has noted it."""

import socket
import struct

from tests.support.wait import wait_until

SO_TIMESTAMPNS = 35


def note_arrivals(*sockets):
    """Before the requests. Linux begins with the stamps a moment after the first socket has asked for them."""
    with socket.socket(type=socket.SOCK_STREAM) as sender, socket.create_server(("127.0.0.1", 0)) as listener:
        sender.connect(listener.getsockname())
        with listener.accept()[0] as receiver:
            for one in (*sockets, receiver):
                one.setsockopt(socket.SOL_SOCKET, SO_TIMESTAMPNS, 1)
            wait_until(lambda: sender.send(b"x") and receiver.recvmsg(1, 64)[1], "a stamp")


def arrival(one):
    """When the next response began to arrive, or later. Waits for it, and leaves it in the socket."""
    _, ((_, _, stamp),), _, _ = one.recvmsg(1, 64, socket.MSG_PEEK)
    return struct.unpack("qq", stamp)
