"""bench/run --logins: what logins and TLS cost, and how logins behave when thousands come at once.

The first two rows follow a restart, so the server has no accepted password in its cache. --only leaves them out.
About 5 minutes.

at once           2,000 clients of 20 users connect and log in by PLAIN, and try again until they are served
a correct login   the median of 20 users, alone and beside 1,000 wrong logins from another address
produce, consume  Three listeners of one server take turns, each time on a new topic. CPU time is for one record.
"""

import argparse
import sys
import tempfile

from compare import ROOT

from tests.support.authority import Authority, files_of
from tests.support.server import ROOT_PASSWORD, ROOT_USER, Server

from .kbench import Row, Target, client, compare_targets
from .rows import chosen, show

LISTENERS = "PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0,SASL_SSL://127.0.0.1:0"
SASL = "sasl.mechanism=PLAIN", f"sasl.username={ROOT_USER}", f"sasl.password={ROOT_PASSWORD}"


def targets_of(server: Server, authority: Authority) -> list[Target]:
    listeners = server.listeners()

    def target(name: str, protocol: str, *login: str) -> Target:
        login += (f"security.protocol={protocol.lower()}",)
        return Target(listeners["PLAINTEXT"], server.pid, name, secured=listeners[protocol], login=login)

    return [
        target("plaintext", "PLAINTEXT"),
        target("with a login", "SASL_PLAINTEXT", *SASL),
        target("login and TLS", "SASL_SSL", f"ssl.ca.location={authority.ca}", *SASL),
    ]


def many(server: Server) -> None:
    load = sys.executable, ROOT / "bench/modes/logins_load.py"
    client(*load, "users", server.iggy_address)
    server.stop()
    address = server.start().listeners()["SASL_PLAINTEXT"]

    storm = client(*load, "storm", address)
    title = "{clients:,.0f} clients of {users:.0f} users at once".format(**storm)
    show(title, [storm["seconds"]], "s until all are served", f"{storm['connections']:,.0f} connections")

    found = client(*load, "wrong", address)
    title = f"a correct login beside {found['wrong']:,.0f} wrong ones"
    show(title, [found["beside_ms"]], "ms", f"alone {found['alone_ms']:.0f} ms")


def run(options: argparse.Namespace) -> None:
    small, large = (500_000, 150_000) if options.quick else (4_000_000, 1_000_000)
    sizes = ("100 B", 100, small), ("1 KiB", 1024, large)
    rows = [Row(f"{kind} {name}", kind, size, count) for kind in ("produce", "consume") for name, size, count in sizes]
    rows = chosen(rows, options.only, lambda row: row.title)

    with tempfile.TemporaryDirectory() as folder:
        authority = Authority(folder, "bench")
        with Server(iggy=True, LISTENERS=LISTENERS, **files_of(authority.issue())) as server:
            if not options.only:
                many(server)
            for row in rows:
                compare_targets(row, targets_of(server, authority), "plaintext", options.repeats)
