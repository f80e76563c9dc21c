"""Seeded random sets of ACL bindings and filters, and a list of unusual ones. A change needs ./record."""

import random
from typing import NamedTuple

SETS = 500

# The codes of Kafka's protocol.
UNKNOWN, ANY = 0, 1
TOPIC, GROUP, CLUSTER, TRANSACTIONAL_ID, DELEGATION_TOKEN, USER = range(2, 8)
MATCH, LITERAL, PREFIXED = 2, 3, 4
DENY, ALLOW = 2, 3
ALL, READ, WRITE, CREATE, DELETE, ALTER, DESCRIBE = range(2, 9)
CLUSTER_ACTION, DESCRIBE_CONFIGS, ALTER_CONFIGS, IDEMPOTENT_WRITE = range(9, 13)

# (user, source address). The second name and address begin with the first ones.
CLIENTS = [(user, host) for user in ("ali", "alice") for host in ("127.0.0.2", "127.0.0.20")]

# A value that is repeated is drawn more often. Topics and groups have the same names.
PRINCIPALS = ["User:ali"] * 8 + ["User:*"] * 4 + ["User:alice"] * 2 + ["User:ALI", "User:a*", "Group:ali"]
HOSTS = ["*"] * 14 + ["127.0.0.2"] * 4 + ["127.0.0.20"] * 2 + ["127.0.0.0/30", "127.0.0.16/28", "127.0.0.*"]
PATTERNS = [(name, LITERAL) for name in "* * * * a ab abc abn abx b A a*".split()]
PATTERNS += [(name, PREFIXED) for name in "a a a ab ab abc abcd b *".split()]
CLUSTER_PATTERNS = [("kafka-cluster", LITERAL)] * 7 + [("kafka-cluster", PREFIXED)]
OPERATIONS = [ALL, ALL, READ, READ, WRITE, *range(ALL, IDEMPOTENT_WRITE + 1)]


class Binding(NamedTuple):
    """A binding or a filter, with the field names of kwire. In a filter, None matches every text."""

    type: int
    name: str | None
    pattern: int
    principal: str | None
    host: str | None
    op: int
    perm: int

    def __str__(self):
        return ",".join(map(str, self))


EVERYTHING = Binding(ANY, None, ANY, None, None, ANY, ANY)
USUAL = Binding(TOPIC, "a", LITERAL, "User:ali", "*", READ, ALLOW)


class Dice:
    """Uses only random(), the one function whose sequence is the same in all versions of Python."""

    def __init__(self, seed):
        self.random = random.Random(seed).random

    def pick(self, values):
        return values[int(self.random() * len(values))]

    def binding(self, denials):
        """denials: the probability of DENY."""
        kind = self.pick([TOPIC] * 5 + [GROUP] * 4 + [CLUSTER] * 2)
        name, pattern = self.pick(CLUSTER_PATTERNS if kind == CLUSTER else PATTERNS)
        entry = [self.pick(values) for values in (PRINCIPALS, HOSTS, OPERATIONS)]
        return Binding(kind, name, pattern, *entry, DENY if self.random() < denials else ALLOW)

    def bindings(self):
        """A set, which may repeat a binding."""
        denials = self.pick([0, 0.15, 0.15, 0.4])
        return [self.binding(denials) for _ in range(self.pick([1, 3, 6, 12, 12, 20, 20, 30, 45]))]

    def filter(self, bindings):
        """Each field is open, or from one of the bindings, or random."""
        fields = zip(EVERYTHING, self.pick(bindings), self.binding(0.5), strict=True)
        found = Binding(*(self.pick([wide] * 5 + [near] * 4 + [far]) for wide, near, far in fields))
        if self.random() < 0.3:
            return found._replace(pattern=MATCH, name=self.pick(PATTERNS)[0])
        return found


def unusual():
    """Bindings that are invalid, or valid and rarely used. Each also serves as a filter."""
    values = {
        "type": [-1, UNKNOWN, ANY, CLUSTER, TRANSACTIONAL_ID, DELEGATION_TOKEN, USER, 8],
        "name": ["", " ", "a b!", "größe", "n" * 250],
        "pattern": [UNKNOWN, ANY, MATCH, 5],
        "principal": ["", "ali", "*", ":", "User:", ":ali", "user:ali", "User:a:b", "User:CN=a, O=b"],
        "host": ["", "name.invalid", "::1", "0:0:0:0:0:0:0:1", "127.0.0.256", "::1/128", "127.0.0.1/8"]
        + ["127.0.0.0/33", "127.0.0.0/", "::1/129", "/8", "::ffff:127.0.0.0/104"],
        "op": [UNKNOWN, ANY, 13, 14, 15, 16],
        "perm": [UNKNOWN, ANY, 4],
    }
    found = [USUAL._replace(**{field: value}) for field in values for value in values[field]]
    return found + [
        USUAL._replace(name="", pattern=PREFIXED),
        USUAL._replace(type=CLUSTER, name="*"),
        USUAL._replace(type=CLUSTER, name="kafka", pattern=PREFIXED),
    ]
