"""acls_grant.py IGGY_ADDRESS SASL_ADDRESS USER COUNT: creates the user of acls.py, and COUNT bindings.

Two bindings allow reading and writing all topics. Half of the others apply to this user too, and have names
that resemble the benchmark's topics. Needs the Python of tests/peers.
"""

import itertools
import sys

from tests.server.acls.bindings import ALLOW, DENY, LITERAL, PREFIXED, READ, TOPIC, WRITE, Binding
from tests.support.kwire import mktopic
from tests.support.permissions import Root, error, log_in
from tests.support.server import ROOT_PASSWORD, ROOT_USER

PER_REQUEST = 1000


def bindings_of(user: str, count: int) -> list[Binding]:
    found = [Binding(TOPIC, "*", LITERAL, f"User:{user}", "*", op, ALLOW) for op in (READ, WRITE)]
    kinds = itertools.product((LITERAL, PREFIXED), (user, "*", "one", "two"), (READ, WRITE), (ALLOW, DENY))
    for number, (pattern, name, op, perm) in zip(range(len(found), count), itertools.cycle(kinds)):
        topic = f"bench-{number % 3}-{number}-other"
        found.append(Binding(TOPIC, topic, pattern, f"User:{name}", "*", op, perm))
    return found


def main(iggy_address: str, address: str, user: str, count: str) -> None:
    Root(iggy_address).create(user)
    root = log_in(address, ROOT_USER, ROOT_PASSWORD)
    assert mktopic(root, "first") == 0  # older programs grant on Iggy's stream, which the first topic creates

    acls = [one._asdict() for one in bindings_of(user, int(count))]
    for start in range(0, len(acls), PER_REQUEST):
        results = root.rq("CreateAcls", 3, {"acls": acls[start : start + PER_REQUEST]})["results"]
        if error(results):
            sys.exit(f"a binding was refused: {next(filter(error, results))}")


if __name__ == "__main__":
    main(*sys.argv[1:])
