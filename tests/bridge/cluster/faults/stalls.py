"""Prints the evidence of a stall, because continuous integration keeps only a test's output."""

import contextlib
import time
from pathlib import Path

from tests.support.steady import Steady

LINE_LENGTH_MAX = 200


def print_end(path, count, without=()):
    lines = Path(path).read_text(encoding="utf-8", errors="replace").splitlines()
    lines = [line[:LINE_LENGTH_MAX] for line in lines if not any(text in line for text in without)]
    print(f"the end of {path}:", *lines[-count:], sep="\n  ")


def librdkafka_threads(pid):
    """(name, id, counts of context switches) of each."""
    for task in Path(f"/proc/{pid}/task").glob("*"):
        with contextlib.suppress(OSError):  # the thread has ended
            lines = (task / "status").read_text().splitlines()
            if "rdk:" in lines[0]:
                yield lines[0].split()[1], task.name, *(line for line in lines if "ctxt_switches" in line)


def print_blocked_threads(pid):
    """A deadlock leaves no line in the log. The thread rdk:main of a healthy client wakes up each second."""
    if before := set(librdkafka_threads(pid)):
        time.sleep(3)
        blocked = sorted(name for name, *_ in before.intersection(librdkafka_threads(pid)))
        print("threads of librdkafka that have not run for 3 s:", blocked)


def explain(run, folder):
    """While the clients still run."""
    for node, gateway in run.gateways.nodes.items():
        if gateway.process:
            print_end(gateway.log_path, 6 if node in run.started else 2)

    topics = {topic for _, topic, _ in run.standing}
    for client in (one for one in run.clients if one.topic in topics):
        for name in client.topic, *client.groups:
            if (log := folder / f"{name}.log").exists():
                print_end(log, 6)
                print_end(folder / f"{name}.events", 3, without=(" acked ",))
        if isinstance(client, Steady):
            print_blocked_threads(client.process.pid)
