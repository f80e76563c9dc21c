"""wrong_passwords.py PROGRAM...   what wrong passwords cost another user at their address, and a guesser

Prints one line for each program, backend and case. All clients use PLAIN from one address, and the bridge stands in
front of our own Iggy listener. All cases run at the same time, each on servers of its own, because they mostly
wait. Takes about a minute. Needs the Python of tests/peers.
"""

import contextlib
import itertools
import random
import sys
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from compare.method import ratios, take_turns
from modes.rows import figure, row_text

from tests.support.kwire import CLOSED, Conn
from tests.support.permissions import PASSWORD, Root
from tests.support.server import ROOT_PASSWORD, ROOT_USER, Server

SECONDS, RETRY_SECONDS, SAMPLES = 45, 0.2, 15
ACCEPTED, REFUSED = 0, 58


@contextlib.contextmanager
def serve(program: str, backend: str) -> Iterator[str]:
    """Yields the address of a Kafka listener with logins, and with SAMPLES users."""
    with Server(program=program, iggy=True, SASL_ENABLED="true") as log:
        root = Root(log.iggy_address)
        for number in range(SAMPLES):
            root.create(f"user-{number}")

        if backend == "embedded":
            yield log.bootstrap
            return

        iggy = {"BACKEND": "iggy", "IGGY_ADDR": log.iggy_address, "IGGY_PASSWORD": ROOT_PASSWORD}
        with Server(program=program, SASL_ENABLED="true", **iggy) as gateway:
            yield gateway.bootstrap


def log_in(address: str, user: str, password: str) -> int | None:
    """Kafka's error code; None if the server closed the connection."""
    conn = Conn(address, timeout=60)
    conn.rq("SaslHandshake", 1, {"mech": "PLAIN"})
    answer = conn.rq("SaslAuthenticate", 2, {"data": f"\0{user}\0{password}".encode()})
    return None if answer == CLOSED else int(answer["err"])


@contextlib.contextmanager
def repeating(address: str, logins: list[tuple[str, str]]) -> Iterator[list[int | None]]:
    """Repeats each login in a thread of its own. Yields the growing list of results. "" is a new guess each time."""
    results: list[int | None] = []
    done = threading.Event()

    def repeat(user: str, password: str) -> None:
        time.sleep(random.uniform(0, RETRY_SECONDS))  # real clients are not in step
        while not done.wait(RETRY_SECONDS):
            results.append(log_in(address, user, password or f"guess-{random.random()}"))

    with ThreadPoolExecutor(len(logins)) as pool:
        clients = [pool.submit(repeat, *login) for login in logins]
        try:
            yield results
        finally:
            done.set()
        for client in clients:
            client.result()


def login_ms(address: str, user: str) -> float:
    """With retries, for at most SECONDS."""
    began = time.monotonic()
    while log_in(address, user, PASSWORD) != ACCEPTED and time.monotonic() < began + SECONDS:
        time.sleep(RETRY_SECONDS)
    return (time.monotonic() - began) * 1000


def neighbour(program: str, backend: str) -> str:
    """Each user logs in once, so each password is hashed. Two servers take turns, to see the same load."""
    with serve(program, backend) as quiet, serve(program, backend) as busy, repeating(busy, [(ROOT_USER, "old")] * 3):
        end, users = time.monotonic() + SECONDS, {quiet: itertools.count(), busy: itertools.count()}
        time.sleep(SECONDS / 3)

        def next_login(address: str) -> float:
            time.sleep(0.5)
            return login_ms(address, f"user-{next(users[address])}")

        rounds = itertools.takewhile(lambda _: time.monotonic() < end, range(SAMPLES))
        alone, beside = take_turns((quiet, busy), next_login, rounds).values()

    times = f"{figure(beside)} ms, alone {figure(alone)} ms, {len(alone)} rounds"
    return row_text("a login beside three old passwords of another user", ratios(beside, alone), "of one alone", times)


def same_user(program: str, backend: str) -> str:
    with serve(program, backend) as address, repeating(address, [("user-0", "old")] * 6):
        end, times = time.monotonic() + SECONDS, []
        while time.monotonic() < end:
            times.append(login_ms(address, "user-0"))
            time.sleep(1)
    return row_text("a login beside six old passwords of the same user", times, "ms", f"{len(times)} logins")


def guesses(connections: int, neighbours: int, program: str, backend: str) -> str:
    logins = [(ROOT_USER, "")] * connections + [("user-0", PASSWORD)] * neighbours
    with serve(program, backend) as address, repeating(address, logins) as results:
        time.sleep(SECONDS)
    title = f"guessing connections: {connections}, valid users: {neighbours}"
    return row_text(title, [results.count(REFUSED)], f"guesses in {SECONDS} s")


def main() -> None:
    if len(sys.argv) == 1 or sys.argv[1].startswith("-"):
        sys.exit(__doc__)

    cases: list[Callable[[str, str], str]] = [neighbour, same_user]
    cases += [partial(guesses, *clients) for clients in ((1, 0), (16, 0), (1, 1))]
    runs = [(case, program, backend) for case in cases for backend in ("embedded", "iggy") for program in sys.argv[1:]]
    with ThreadPoolExecutor(len(runs)) as pool:
        for line in pool.map(lambda run: f"{run[1]}, {run[2]}: {run[0](run[1], run[2])}", runs):
            print(line, flush=True)


if __name__ == "__main__":
    main()
