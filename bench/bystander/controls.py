"""Controls use the disk or Iggy without the broker. A delay that they share with the bystander is not the broker's."""

import contextlib
import functools
import os
import tempfile
import time
from collections.abc import Callable
from multiprocessing.connection import Connection

from tests.support import wire

from .children import Child
from .clients import VALUE_BYTES, Window
from .sites import Site

CONTROLS = DISK, IGGY = "disk", "Iggy"
GAP_SECONDS = 0.02
PAGE = bytes(4096)

Step = Callable[[], object]


def disk_step(site: Site) -> Step:
    """Overwrites one page and syncs it, which is the least that a durable write needs."""
    descriptor, path = tempfile.mkstemp(dir=site.folder.parent)
    os.unlink(path)

    def step() -> None:
        os.pwrite(descriptor, PAGE, 0)
        os.fdatasync(descriptor)

    return step


def iggy_step(site: Site) -> Step:
    """Writes one message to a topic like the bystander's, in its own session. The stream has the gateway's name."""
    topic, client = site.subject.create_topic(1), wire.Client(site.iggy_address)
    body = wire.Topic(client, topic, site.subject.name).send_body(0, bytes(VALUE_BYTES))
    client.at_partition(site.subject.name, topic, 0, wire.SEND, body)  # waits until the new partition is open
    context = client.context(site.subject.name, topic, 0)

    def step() -> None:
        client.call(wire.SEND, body, context=context)

    return step


def serve(window: Window, prepare: Callable[[], Step], pipe: Connection) -> None:
    """Each delay counts from the planned time. One step serves all that were planned before it began."""
    step = prepare()
    step()
    pipe.send("ready")

    while pipe.recv():
        delays_ms, began, ended = [], 0.0, 0.0
        for planned in window.plan(GAP_SECONDS):
            if planned > began:
                time.sleep(max(planned - time.monotonic(), 0))
                began = max(time.monotonic(), planned)
                step()
                ended = time.monotonic()
            delays_ms.append(round((ended - planned) * 1000, 1))
        pipe.send(delays_ms)


class Controls:
    """They run while the window is open. The stack ends them."""

    def __init__(self, stack: contextlib.ExitStack, site: Site, window: Window) -> None:
        steps = {DISK: disk_step} | ({IGGY: iggy_step} if site.iggy_pid else {})
        self.children = {}
        for name, step in steps.items():
            prepare = functools.partial(step, site)
            self.children[name] = Child(stack, f"the control of {name}", functools.partial(serve, window, prepare))
            self.children[name].answer()

    def start(self) -> None:
        for child in self.children.values():
            child.pipe.send("start")

    def delays_ms(self) -> dict[str, list[float]]:
        """After the window has ended."""
        return {name: child.answer() for name, child in self.children.items()}
