"""Probes of the requests that only the tools of administrators send."""

import struct
from functools import partial

from tests.server.probes.probes import B0, P
from tests.support.kwire import batch, produce

QUORUM = "__cluster_metadata"
ONE = struct.unpack(">q", struct.pack(">d", 1.0))[0]


def probe(name, function, *arguments):
    P("tools", name, partial(function, *arguments))


def ask(api, version, body, x):
    return x.rq(api, version, body)


def good_and_bad(x):
    return [
        {"name": x.topic(2), "parts": [0, 1, 2, -1]},
        {"name": x.name("t"), "parts": [0]},
        {"name": "a b", "parts": [0]},
    ]


def about_partitions(api, version, body, x):
    return x.rq(api, version, body | {"topics": good_and_bad(x)})


# ---- replicas and leaders ----


def reassign(version, replicas, resize, x):
    topics = [t | {"parts": [{"p": p, "replicas": replicas} for p in t["parts"]]} for t in good_and_bad(x)]
    return x.rq("AlterPartitionReassignments", version, {"resize": resize, "topics": topics})


def elect_all(x):
    name = x.topic(2)
    answer = x.rq("ElectLeaders", 2, {"topics": None})
    return answer["err"], [part for t in answer["topics"] if t["name"] == name for part in t["parts"]]


def move(version, path, x):
    path = path or x.rq("DescribeLogDirs", 4, {"topics": []})["dirs"][0]["dir"]
    return x.rq("AlterReplicaLogDirs", version, {"dirs": [{"path": path, "topics": good_and_bad(x)}]})


for wanted in ([1], None, [], [9], [1, 1]):
    probe(f"reassign to {wanted}", reassign, 0, wanted, True)
    probe(f"reassign to {wanted} with the same factor", reassign, 1, wanted, False)
probe("all reassignments", ask, "ListPartitionReassignments", 0, {"topics": None})
probe("some reassignments", about_partitions, "ListPartitionReassignments", 0, {})
for v, kind in ((0, 0), (1, 1), (2, 0), (2, 7)):
    probe(f"election v{v} of type {kind}", about_partitions, "ElectLeaders", v, {"type": kind})
probe("election of all", elect_all)
probe("move to the same folder", move, 2, None)
probe("move to another folder", move, 1, "/elsewhere")


# ---- producers and transactions ----


def producers(x):
    topics = good_and_bad(x)
    for pid, epoch, seq in ((7, 0, 0), (7, 0, 2), (8, 0, 0), (8, 3, 0), (7, 0, 9), (-1, -1, -1)):
        records = batch([(b"k", b"v")] * 2, ts=B0 + seq, pid=pid, epoch=epoch, seq=seq)
        produce(x.c, [(topics[0]["name"], 0, records)])

    answer = x.rq("DescribeProducers", 0, {"topics": topics})
    for part in answer["topics"][0]["parts"]:
        part["producers"].sort(key=lambda one: one["producer"])
    return answer


probe("producers", producers)
probe("transactions", ask, "ListTransactions", 0, {"pids": [1 << 40, 5]})
STATES = "Empty Ongoing PrepareCommit PrepareAbort CompleteCommit CompleteAbort Dead PrepareEpochFence ongoing"
probe("transactions by state", ask, "ListTransactions", 1, {"states": STATES.split(), "pids": [1 << 40]})
for pattern in ("none.*", "("):
    probe(f"transactions like {pattern}", ask, "ListTransactions", 2, {"pattern": pattern})


# ---- quotas and credentials ----

for filters in (
    [("user", 0, "nobody"), ("client-id", 1, None)],
    [("ip", 2, None)],
    [("ip", 2, None), ("user", 2, None)],
    [("user", 2, None), ("user", 2, None)],
    [("user", 0, None)],
    [("user", 1, "a")],
    [("user", 2, "a")],
    [("user", 3, None)],
    [("", 2, None)],
    [("planet", 2, None)],
):
    components = [dict(zip(("entity", "match", "name"), one, strict=True)) for one in filters]
    probe(f"quotas of {filters}", ask, "DescribeClientQuotas", 1, {"components": components})
for v, verb in enumerate(("set", "remove")):
    change = {"key": "producer_byte_rate", "value": ONE, "remove": verb == "remove"}
    entry = {"entity": [{"type": "client-id", "name": "c"}], "changes": [change]}
    probe(f"{verb} a quota", ask, "AlterClientQuotas", v, {"entries": [entry], "validate": True})
for names in ("", "abb"):
    users = [{"name": name} for name in names]
    probe(f"credentials of [{names}]", ask, "DescribeUserScramCredentials", 0, {"users": users})


# ---- the cluster ----


def quorum(version, x):
    """Without the offsets and times of Kafka's metadata log."""
    answer = x.rq("DescribeQuorum", version, {"topics": [{"name": QUORUM, "parts": [{"p": 0}]}]})
    (part,) = answer["topics"][0]["parts"]
    voters, nodes = ([one["id"] for one in some] for some in (part["voters"], answer.get("nodes", [])))
    return answer["err"], part["err"], part["leader"], voters, part["observers"], nodes


def resources(version, types, x):
    name, group = x.topic(2), x.name("g")
    setting = {"name": "consumer.session.timeout.ms", "value": "50000"}
    x.rq("IncrementalAlterConfigs", 1, {"res": [{"type": 32, "name": group, "configs": [setting]}]})
    x.topic(2)  # Kafka applies changes in order, so the setting is visible after this

    answer = x.rq("ListConfigResources", version, {"types": types})
    return answer["err"], sorted(one["type"] for one in answer["res"] if one["name"] in (name, group, "1"))


for v in range(3):
    probe(f"quorum v{v}", quorum, v)
for asked, parts in (("other", [0]), (QUORUM, [1]), (QUORUM, [0, 1])):
    body = {"topics": [{"name": asked, "parts": [{"p": p} for p in parts]}]}
    probe(f"quorum of {asked} {parts}", ask, "DescribeQuorum", 2, body)
probe("quorum of nothing", ask, "DescribeQuorum", 2, {})
for v, kinds in ((0, []), (1, []), (1, [2, 2]), (1, [4, 8, 16]), (1, [32]), (1, [2, 3])):
    probe(f"resources v{v} {kinds}", resources, v, kinds)
for v, updates in (
    (0, [("group.version", 1, 1)]),
    (1, [("group.version", 1, 1), ("none", 1, 1)]),
    (2, [("group.version", 1, 1)]),
    (2, [("group.version", 9, 1)]),
    (2, [("group.version", 0, 2)]),
    (2, [("group.version", 1, 9)]),
    (2, [("none", 0, 2)]),
    (2, []),
):
    changes = [dict(zip(("name", "level", "how"), one, strict=True)) for one in updates]
    probe(f"features v{v} {updates}", ask, "UpdateFeatures", v, {"updates": changes, "validate": True})
