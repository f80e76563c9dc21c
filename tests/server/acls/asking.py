"""The requests that depend on a right, and their answers as short texts. A change needs ./record.

No request here changes the answer to another one.
"""

from tests.server.acls.bindings import EVERYTHING, USUAL
from tests.support.kwire import batch

# Topics have two partitions. The first two groups have offsets for partition 0, and "b" has a member.
TOPICS, GROUPS, MISSING = ("a", "ab", "abc", "b"), ("a", "abc", "b"), "abx"
SUBSCRIPTION = ["ab", "b"]
ASKED_TOPICS, ASKED_GROUPS = (*TOPICS, MISSING), (*GROUPS, MISSING)
CONFIG_TYPES = {"topic": (2, ASKED_TOPICS), "cluster": (4, ["1"]), "group": (32, ASKED_GROUPS)}
RECORDS = batch([(None, b"v")])


def named(names=ASKED_TOPICS, **fields):
    return [{"name": name} | fields for name in names]


def parts(names=ASKED_TOPICS, **fields):
    return named(names, parts=[{"p": 0} | fields])


# Each function below yields (question, oldest version, newest version, body). A question has the kind of
# resource, the API, and more words if that API is asked in several ways.


def operations():
    """The fields with authorized operations."""
    yield "topic Metadata operations", 8, 13, {"topics": named(), "tops": True}
    yield "group DescribeGroups operations", 3, 6, {"groups": ASKED_GROUPS, "ops": True}
    yield "cluster DescribeCluster operations", 0, 2, {"cops": True}
    yield "cluster InitProducerId", 0, 5, {}


def about_topics(ids):
    """ids: the id of each topic by its name. kwire sends the name or the id, as the version requires."""

    def with_ids(topics):
        return [topic | {"id": ids[topic["name"]]} for topic in topics]

    yield "topic Produce", 3, 13, {"acks": 1, "timeout": 60000, "topics": with_ids(parts(rec=RECORDS))}
    yield "topic Fetch", 4, 18, {"topics": with_ids(parts(p=1))}
    yield "topic ListOffsets", 1, 11, {"topics": parts(ts=-1), "timeout": 60000}
    yield "topic Metadata all", 1, 13, {"topics": None}
    yield "topic Metadata ids", 12, 13, {"topics": [{"id": one, "name": None} for one in ids.values()]}
    yield "topic DescribeTopicPartitions", 0, 0, {"topics": named()}
    yield "topic DescribeTopicPartitions all", 0, 0, {}
    yield "topic OffsetForLeaderEpoch", 2, 4, {"topics": parts()}
    yield "topic CreateTopics", 2, 7, {"topics": named(n=1, rf=1), "validate": True}
    yield "topic CreatePartitions", 0, 3, {"topics": named(count=3), "validate": True}
    yield "topic DeleteRecords", 0, 2, {"topics": parts(p=1)}
    yield "topic DeleteTopics missing", 1, 6, {"names": [MISSING], "topics": named([MISSING])}


def about_groups(dice):
    yield "group FindCoordinator", 4, 6, {"keys": ASKED_GROUPS}
    yield "group ListGroups", 0, 5, {}
    yield "group ConsumerGroupDescribe", 0, 1, {"groups": ASKED_GROUPS, "ops": True}
    yield "group DeleteGroups", 0, 3, {"groups": ["b", MISSING]}
    yield "group OffsetFetch all", 8, 9, {"groups": [{"group": one, "topics": None} for one in ASKED_GROUPS]}

    group = {"group": dice.pick(GROUPS[:2])}
    yield "group FindCoordinator one", 0, 3, {"key": group["group"]}
    yield "group OffsetCommit", 2, 9, group | {"topics": parts()}
    yield "group OffsetFetch", 2, 7, group | {"topics": named(parts=[0])}
    yield "group OffsetDelete", 0, 0, group | {"topics": parts(p=1)}

    # A member that does not exist gets error 25 after the check of its rights.
    member = group | {"member": "nobody"}
    yield "group JoinGroup", 0, 9, member | {"ptype": "consumer", "protos": [{"name": "range"}]}
    yield "group SyncGroup", 0, 5, member | {"ptype": "consumer", "proto": "range"}
    yield "group Heartbeat", 0, 4, member
    yield "group LeaveGroup", 0, 2, member
    beat = {"group": "b", "epoch": 1, "topics": [dice.pick(ASKED_TOPICS)]}
    yield "group ConsumerGroupHeartbeat", 0, 1, member | beat


def about_settings():
    for kind, (code, names) in CONFIG_TYPES.items():
        yield f"{kind} DescribeConfigs", 1, 4, {"res": named(names, type=code, keys=["retention.ms"])}
        yield f"{kind} AlterConfigs", 0, 2, {"res": named(names, type=code), "validate": True}
        yield f"{kind} IncrementalAlterConfigs", 0, 1, {"res": named(names, type=code), "validate": True}


def about_the_cluster():
    yield "cluster Metadata operations", 8, 10, {"cops": True}
    yield "cluster DescribeLogDirs", 3, 5, {"topics": []}
    yield "cluster DescribeAcls", 1, 3, EVERYTHING._asdict()
    yield "cluster CreateAcls", 1, 3, {"acls": [USUAL._replace(name="")._asdict()]}
    yield "cluster DeleteAcls", 1, 3, {"filters": [USUAL._replace(name="none")._asdict()]}
    yield "cluster DescribeClientQuotas", 0, 1, {}
    yield "cluster DescribeUserScramCredentials", 0, 0, {"users": named(["nobody"])}
    yield "cluster AlterUserScramCredentials", 0, 0, {"deletions": named(["nobody"], mech=1)}


def name_of(entry, ids):
    """The name of the topic, group or other resource in a request or in an entry of a response."""
    name = entry.get("name") or entry.get("group") or entry.get("key")
    return name or next((f"#{topic}" for topic in ids if ids[topic] == entry.get("id")), "")


def outcome(entry):
    """The error codes in a part of a response, and the fields that a missing right hides."""
    words = [str(entry["err"])] if "err" in entry else []
    words += sorted({str(one["err"]) for one in entry.get("parts", []) + entry.get("results", [])})
    words += [f"ops={entry[field]}" for field in ("ops", "cops") if entry.get(field, -1) >= 0]
    words += [field for field in ("members", "rec") if entry.get(field)]
    words += [f"configs_error={entry['~cerr']}"] if entry.get("~cerr") else []
    words += sorted(f"{topic['name']}={outcome(topic)}" for topic in entry.get("topics", ()))
    return " ".join(words + listing(entry)) or "listed"


def outcomes(question, body, answer, ids):
    """{name of a resource: outcome}. The name is empty for the cluster."""
    lists = ["groups", "coords", "res"] + ["topics"] * question.startswith("topic")
    entries = next((answer[field] for field in lists if field in answer), None)
    if entries is None or answer.get("err"):
        return {name_of(body, ids): outcome(answer)}
    return {name_of(entry, ids): outcome(entry) for entry in entries if not entry.get("internal")}


def listing(answer):
    """The bindings in a DescribeAcls response or in one result of DeleteAcls, sorted."""
    found = answer.get("acls") or [one | acl for one in answer.get("resources", ()) for acl in one["acls"]]
    return sorted(",".join(str(acl[field]) for field in EVERYTHING._fields) for acl in found)
