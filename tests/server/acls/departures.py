"""Where the server answers otherwise than Apache Kafka, on purpose. docs/reference/ACCESS.md lists each case."""

import ipaddress
from typing import NamedTuple

from tests.server.acls import bindings as acl
from tests.server.acls.bindings import ALL, ALLOW, CLIENTS, CLUSTER, DENY, TOPIC


class Difference(NamedTuple):
    client: str
    question: str
    resource: str
    kafka: str | None  # None: the response has no entry for the resource
    ours: str | None
    bindings: list

    def __str__(self):
        text = f"{self.question} '{self.resource}': Kafka {self.kafka!r}, ours {self.ours!r}"
        asker = self.client if self.client == "root" else "@".join(CLIENTS[int(self.client)])
        return f"{text}; {asker} with {' '.join(map(str, self.bindings))}"

    def operations(self, perm, kind, name=None):
        """The operations that bindings allow or deny to this client. name None: on any resource."""
        user, address = CLIENTS[int(self.client)]
        mine = [one for one in self.bindings if one.principal in ("User:*", f"User:{user}")]
        mine = [one for one in mine if (one.type, one.perm) == (kind, perm) and has_host(one, address)]
        found = {one.op for one in mine if name is None or is_wildcard(one) or names(one, name)}
        return set(acl.OPERATIONS) if ALL in found else found


def has_host(binding, address):
    if "/" in binding.host:
        return ipaddress.ip_address(address) in ipaddress.ip_network(binding.host)
    return binding.host in ("*", address)


def is_wildcard(binding):
    return (binding.name, binding.pattern) == ("*", acl.LITERAL)


def names(binding, resource):
    return resource.startswith(binding.name) if binding.pattern == acl.PREFIXED else resource == binding.name


def topic_denial_wins(d):
    """Create or Delete on the cluster does not override a denial on the topic."""
    api = d.question.split()[1]
    needs = {"CreateTopics": [acl.CREATE], "DeleteTopics": [acl.DELETE, acl.DESCRIBE]}.get(api)
    if not needs or not str(d.ours).startswith("29"):
        return False
    return needs[0] in d.operations(ALLOW, CLUSTER) and set(needs) & d.operations(DENY, TOPIC, d.resource)


def no_cluster_action(d):
    """ClusterAction is for other brokers, and does not replace Describe on a topic."""
    is_refused = (d.question, d.ours) == ("topic OffsetForLeaderEpoch", "29")
    return is_refused and acl.CLUSTER_ACTION in d.operations(ALLOW, CLUSTER)


def own_bindings(d):
    """Without Describe on the cluster, a user sees the bindings with that user's name."""
    if (d.question, d.kafka) != ("cluster DescribeAcls", "31") or acl.DESCRIBE in d.operations(DENY, CLUSTER):
        return False
    own = {str(one) for one in d.bindings if one.principal == f"User:{CLIENTS[int(d.client)][0]}"}
    return d.ours.split() == ["0", *sorted(own)]


def own_credentials(d):
    """Users may describe their own credentials, so only the entries of other users are refused."""
    return (d.question, d.kafka, d.ours) == ("cluster DescribeUserScramCredentials", "31 31", "0 31")


def open_quotas(d):
    """The server has no quotas, and every user may see the empty list."""
    return (d.question, d.kafka, d.ours) == ("cluster DescribeClientQuotas", "31", "0")


def invalid_code(d):
    """Where Kafka fails the whole request for one code, the answer is that for a code out of range."""
    valid = acl.USUAL._replace(name="valid")
    expected = {"acl CreateAcls": "42; 0", "acl DescribeAcls": "0", "acl DeleteAcls": f"42; 0 {valid}"}
    return d.kafka in ("closed", "-1; -1") and d.ours == expected[d.question]


RULES = [topic_denial_wins, no_cluster_action]
RULES += [own_bindings, own_credentials, open_quotas, invalid_code]


def reason_of(difference):
    """The name of the rule that explains a difference, or None."""
    return next((rule.__name__ for rule in RULES if rule(difference)), None)
