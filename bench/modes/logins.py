"""bench/run --logins [--old OLD]: a crowd of clients with default settings, and the cost of OAuth when it is off.

The bridge is in front of our own Iggy listener. One Python thread plays all clients, on the server's cores.

OAUTHBEARER  1,000 connections authenticate at once at a new server, each with its own RS256 token from
             oidc-provider, whose keys come by HTTPS. The time lasts from the first connection to the last
             response. The goal is 5 s, also with a round trip of 20 ms to Iggy, which is then the server that
             IGGY_SERVER names, if any.
groups       10,000 classic groups with one member each join, 500 at a time, and each member then sends a
             heartbeat. The goal for the server's peak memory is 100 MB.
start        With --old: the time until the answer to Metadata, and the memory half a second later, without
             OAuth. Each round has 20 starts of each program in turn. The goal is 1.1 of the old program.
"""

import argparse
import contextlib
import itertools
import os
import resource
import statistics
import tempfile
import time
from pathlib import Path

from compare.method import Limit, ratios, take_turns
from compare.processes import memory_mb
from compare.servers import Servers

from tests.support.authority import Authority
from tests.support.deployment import deployment
from tests.support.kwire import Conn
from tests.support.permissions import Root
from tests.support.provider import Provider
from tests.support.relay import Distance
from tests.support.tokens import connect, first_message

from .rows import chosen, show

KINDS = {"log": "embedded", "bridge": "0.11"}
USERS, CLIENTS, GROUPS, JOINS_AT_ONCE, STARTS = 20, 1000, 10_000, 500, 20
IDLE_SECONDS, ROUND_TRIP_SECONDS = 0.5, 0.02


def ask_all(conns: list[Conn], api: str, version: int, bodies: list[dict]) -> list[dict]:
    for conn, body in zip(conns, bodies, strict=True):
        conn.send(api, version, body)

    answers = [conn.recv() for conn in conns]
    if failed := [answer for answer in answers if isinstance(answer, str) or answer["err"]]:
        raise RuntimeError(f"{api} has failed {len(failed)} times: {failed[0]}")
    return answers


def authenticate(kind: str, provider: Provider, tokens: list[str], is_distant: bool = False) -> float:
    way = {"between": lambda address: Distance(address, ROUND_TRIP_SECONDS)} if is_distant else {}
    with deployment(kind, iggy=True, **way, **provider.server_settings()) as running, contextlib.ExitStack() as stack:
        root = Root(running.iggy_server.iggy_address)
        for name in provider.clients:
            root.create(name)

        began = time.monotonic()
        conns = [stack.enter_context(connect(running.bootstrap)) for _ in tokens]
        ask_all(conns, "SaslHandshake", 1, [{"mech": "OAUTHBEARER"}] * len(conns))
        answers = ask_all(conns, "SaslAuthenticate", 2, [{"data": first_message(token)} for token in tokens])
        if not all(answer["life"] for answer in answers):
            raise RuntimeError("a token was refused")
        return time.monotonic() - began


def oauth(folder: Path, options: argparse.Namespace) -> None:
    with Provider(folder, [f"user-{number}" for number in range(USERS)], Authority(folder, "root")) as provider:
        tokens = [provider.token(name) for name in itertools.islice(itertools.cycle(provider.clients), CLIENTS)]
        for title, kind in KINDS.items():
            seconds = [authenticate(kind, provider, tokens) for _ in range(options.repeats)]
            show(f"OAUTHBEARER, {CLIENTS:,} clients, {title}", seconds, "s", goal=Limit(5))

        kind = "apache" if "IGGY_SERVER" in os.environ else "0.11"
        seconds = [authenticate(kind, provider, tokens, is_distant=True) for _ in range(options.repeats)]
        show(f"OAUTHBEARER, {CLIENTS:,} clients, bridge, 20 ms", seconds, "s", goal=Limit(5))


def join_groups(kind: str, count: int) -> float:
    """The peak memory in MB."""
    join = {"session": 600_000, "ptype": "consumer", "protos": [{"name": "range", "meta": bytes(40)}]}
    with deployment(kind) as running, contextlib.ExitStack() as stack:
        conns = [stack.enter_context(connect(running.bootstrap)) for _ in range(JOINS_AT_ONCE)]
        waves = []
        for first in range(0, count, JOINS_AT_ONCE):
            names = [f"group-{number}" for number in range(first, first + JOINS_AT_ONCE)]
            joined = ask_all(conns, "JoinGroup", 3, [join | {"group": name} for name in names])

            waves.append([{"group": name, "member": one["member"], "gen": one["gen"]}
                          for name, one in zip(names, joined, strict=True)])
            ask_all(conns, "SyncGroup", 3,
                    [one | {"assigns": [{"member": one["member"], "data": bytes(40)}]} for one in waves[-1]])

        for members in waves:
            ask_all(conns, "Heartbeat", 3, members)
        return memory_mb(running.brokers[0].pid, "VmHWM")


def groups(_: Path, options: argparse.Namespace) -> None:
    count = GROUPS // 5 if options.quick else GROUPS
    for title, kind in KINDS.items():
        show(f"groups, {count:,} with a member, {title}", [join_groups(kind, count)], "MB", goal=Limit(100))


def start(folder: Path, options: argparse.Namespace) -> None:
    def once(name: str) -> tuple[float, float]:
        with contextlib.ExitStack() as stack:
            own = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=folder)))
            started = Servers(stack, own, options.old).start_another(name, stack, own)
            time.sleep(IDLE_SECONDS)
            return started.ms, memory_mb(started.pid)

    rounds = [take_turns(["log", "old-log"], once, range(STARTS)) for _ in range(options.repeats)]
    for index, (title, unit) in enumerate((("time", "ms"), ("idle memory", "MB"))):
        new, old = ([statistics.median(one[index] for one in runs[name]) for runs in rounds] for name in ("log", "old-log"))
        detail = f"{statistics.median(new):.1f} {unit}"
        show(f"start, {title}", ratios(new, old), "of the old program", detail, goal=Limit(1.1))


def run(options: argparse.Namespace) -> None:
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))

    rows = {"OAUTHBEARER": oauth, "groups": groups} | ({"start": start} if options.old else {})
    with tempfile.TemporaryDirectory() as folder:
        for title in chosen(list(rows), options.only):
            rows[title](Path(folder), options)
