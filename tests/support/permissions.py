"""What users may do on a Kafka listener: at least one row for each API of src/kafka/api.def. The users are made by an Iggy client, on the server that
keeps the users: the embedded log, or the Iggy server behind a bridge."""
import struct

from tests.support.kwire import Conn, batch, fetch_body, mktopic
from tests.support.wire import VERSION, Client, ident, name

PASSWORD = "a-password"
NOT_SHOWN = -(2**31)

# Each user has rights on one topic of its own: t-NAME, but "other" on the topic elsewhere. "all" has every global right.
#        manage_topic, read_topic, poll_messages, send_messages
USERS = {"nothing": None, "other": (1, 0, 0, 0), "poll": (0, 0, 1, 0), "send": (0, 0, 0, 1), "manage": (1, 0, 0, 0), "all": ()}

MANAGE_TOPICS = b"\0" * 6 + b"\1" + b"\0" * 4  # of all streams, and nothing else


def permissions(everywhere=False, stream=0, topic=0, rights=()):
    """As Iggy's protocol has them: rights on one topic of a stream, or all that there are."""
    if everywhere:
        return b"\1" * 10 + b"\0"
    return b"\0" * 10 + b"\1" + struct.pack("<I", stream) + b"\0" * 6 + b"\1" + struct.pack("<I", topic) + bytes(rights) + b"\0\0"


class Root:
    """Manages users as Iggy's clients do. Where a server takes both protocols, `client` has 0.11."""

    def __init__(self, iggy_address):
        self.client = Client(iggy_address, first=VERSION)

    def rights_on(self, topic, rights, stream_name="kafka"):
        stream, found = self.client.stream(stream_name), self.client.topic(stream_name, topic)
        return permissions(stream=stream["id"], topic=found["id"], rights=rights)

    def create(self, user, granted=None):
        block = b"\0" if granted is None else b"\1" + struct.pack("<I", len(granted)) + granted
        self.client.call(141, name(user) + name(PASSWORD) + b"\1" + block)

    def permit(self, user, granted):
        self.client.call(145, ident(user) + b"\1" + struct.pack("<I", len(granted)) + granted)

    def delete(self, user):
        self.client.call(143, ident(user))

    def create_all(self, admin):
        """USERS, their topics, and the group "shared". admin: a Kafka connection that may do everything."""
        for topic in ("elsewhere", *(f"t-{user}" for user in USERS)):
            assert mktopic(admin, topic) == 0
        assert error(admin.rq("OffsetCommit", 8, {"group": "shared"} | topics("elsewhere", off=1))) == 0
        for user, rights in USERS.items():
            if user == "all":
                self.create(user, permissions(everywhere=True))
            else:
                self.create(user, rights and self.rights_on("elsewhere" if user == "other" else f"t-{user}", rights))


def log_in(bootstrap, user, password=PASSWORD, source=None):
    conn = Conn(bootstrap, timeout=60, source=source)
    conn.rq("SaslHandshake", 1, {"mech": "PLAIN"})
    assert conn.rq("SaslAuthenticate", 2, {"data": f"\0{user}\0{password}".encode()})["err"] == 0
    return conn


def error(answer):
    """The first error code in a response, at any depth; 0: there is none. Fails if no response came."""
    assert isinstance(answer, dict), answer
    return _first_code(answer)


def _first_code(field):
    if isinstance(field, dict):
        return field.get("err") or _first_code(list(field.values()))
    if isinstance(field, list):
        return next((code for code in map(_first_code, field) if code), 0)
    return 0


def topics(topic, **partition):
    return {"topics": [{"name": topic, "parts": [{"p": 0} | partition]}]}


def read_by_pattern(conn, group):
    """The ids of the topics that the only member of a group gets for the pattern .* (KIP-848)."""
    beat = {"group": group, "member": "m", "rebalance": 30000, "topics": None, "regex": ".*", "owned": []}
    answer = conn.rq("ConsumerGroupHeartbeat", 1, beat | {"epoch": 0})
    while not (answer["assigned"] and answer["assigned"]["parts"]):
        assert answer["err"] == 0
        answer = conn.rq("ConsumerGroupHeartbeat", 1, {"group": group, "member": "m", "epoch": answer["epoch"]})
    return {topic["id"] for topic in answer["assigned"]["parts"]}


def described(kind, which=None):
    return lambda topic: {"res": [{"type": kind, "name": which or topic}]}


def altered(kind, which=None):
    return lambda topic: {"res": [{"type": kind, "name": which or topic, "configs": []}], "validate": True}


JOIN = {"session": 10000, "rebalance": 10000, "member": "", "ptype": "consumer", "protos": [{"name": "range", "meta": b""}]}
MEMBER = {"gen": 1, "member": "nobody"}
BEAT = {"member": "m", "epoch": 0, "rebalance": 30000, "owned": []}
TOPIC, BROKER, GROUP = 2, 4, 32

NOBODY = {"type": 2, "name": "*", "principal": "User:nobody", "host": "*", "op": 3}

# As ROWS below, for the APIs about users. They are served where the users are the server's own.
USER_ROWS = [
    ("DescribeAcls", 3, lambda t: {"type": 1, "pattern": 1}, (0, 1, 1, 1, 1, 6), lambda a: len(a["resources"])),
    ("CreateAcls", 3, lambda t: {"acls": [NOBODY]}, (31, 31, 31, 31, 31, 0)),
    ("DeleteAcls", 3, lambda t: {"filters": [NOBODY]}, (31, 31, 31, 31, 31, 0)),
    ("DescribeUserScramCredentials", 0, lambda t: {}, (1, 1, 1, 1, 1, 7), lambda a: len(a["results"])),
    ("AlterUserScramCredentials", 0, lambda t: {"deletions": [{"name": "nobody", "mech": 1}]}, (31, 31, 31, 31, 31, 91)),
]

# API, version, its body for the topic of a user, what each user gets in the order of USERS, and how that is read: the error code if nothing else is said.
ROWS = [
    ("Produce", 7, lambda t: {"acks": -1, "timeout": 5000} | topics(t, rec=batch([(b"k", b"v")])), (29, 29, 29, 0, 0, 0)),
    ("Fetch", 11, lambda t: fetch_body(11, [(t, 0, 0)], wait=0), (29, 29, 0, 29, 0, 0)),
    ("ListOffsets", 6, lambda t: topics(t, ts=-1), (29, 29, 0, 0, 0, 0)),
    ("Metadata", 9, lambda t: {"topics": [{"name": t}]}, (29, 29, 0, 0, 0, 0)),
    ("Metadata", 9, lambda t: {"topics": [{"name": "missing"}]}, (29, 29, 29, 29, 29, 3)),
    ("Metadata", 9, lambda t: {"topics": [{"name": "created"}], "auto": True}, (29, 29, 29, 29, 29, 0)),
    ("Metadata", 9, lambda t: {"topics": [{"name": t}], "tops": True}, (NOT_SHOWN, NOT_SHOWN, 264, 272, 3544, 3576), lambda a: a["topics"][0]["ops"]),
    ("Metadata", 9, lambda t: {"topics": None}, (0, 1, 1, 1, 1, 7), lambda a: len([topic for topic in a["topics"] if topic["name"] != "created" and not topic["internal"]])),
    ("OffsetCommit", 8, lambda t: {"group": t} | topics(t, off=1), (30, 29, 0, 30, 0, 0)),
    ("OffsetFetch", 7, lambda t: {"group": t, "topics": [{"name": t, "parts": [0]}]}, (30, 29, 0, 30, 0, 0)),
    ("OffsetFetch", 8, lambda t: {"groups": [{"group": t, "topics": None}]}, (30, 0, 0, 30, 0, 0)),
    ("FindCoordinator", 3, lambda t: {"key": t, "type": 0}, (30, 0, 0, 30, 0, 0)),
    ("FindCoordinator", 4, lambda t: {"keys": [t], "type": 0}, (30, 0, 0, 30, 0, 0)),
    ("JoinGroup", 4, lambda t: {"group": "join"} | JOIN, (30, 79, 79, 30, 79, 79)),
    ("Heartbeat", 3, lambda t: {"group": "none"} | MEMBER, (30, 25, 25, 30, 25, 25)),
    ("LeaveGroup", 2, lambda t: {"group": "none", "member": "nobody"}, (30, 25, 25, 30, 25, 25)),
    ("SyncGroup", 3, lambda t: {"group": "none", "assigns": []} | MEMBER, (30, 25, 25, 30, 25, 25)),
    ("DescribeGroups", 5, lambda t: {"groups": ["none"]}, (30, 0, 0, 30, 0, 0)),
    ("ListGroups", 4, lambda t: {}, (0, 0, 0, 0, 0, 0)),
    ("ListGroups", 4, lambda t: {}, (False, True, True, False, True, True), lambda a: "shared" in [group["group"] for group in a["groups"]]),
    ("SaslHandshake", 1, lambda t: {"mech": "PLAIN"}, (34,) * 6),
    ("ApiVersions", 3, lambda t: {"name": "a", "ver": "1"}, (0,) * 6),
    ("CreateTopics", 5, lambda t: {"topics": [{"name": "new", "n": 1, "rf": 1}], "validate": True}, (29, 29, 29, 29, 29, 0)),
    ("CreateTopics", 5, lambda t: {"topics": [{"name": t, "n": 1, "rf": 1}], "validate": True}, (29, 29, 29, 29, 29, 36)),
    ("DeleteRecords", 2, lambda t: topics(t, off=0), (29, 29, 29, 29, 0, 0)),
    ("InitProducerId", 4, lambda t: {}, (31, 0, 31, 0, 0, 0)),
    ("OffsetForLeaderEpoch", 4, lambda t: topics(t, epoch=0), (29, 29, 0, 0, 0, 0)),
    ("DescribeConfigs", 4, described(TOPIC), (29, 29, 29, 29, 0, 0)),
    ("DescribeConfigs", 4, described(BROKER, "1"), (31, 31, 31, 31, 31, 0)),
    ("DescribeConfigs", 4, described(GROUP), (30, 0, 0, 30, 0, 0)),
    ("AlterConfigs", 2, altered(TOPIC), (29, 29, 29, 29, 0, 0)),
    ("AlterConfigs", 2, altered(BROKER, "1"), (31, 31, 31, 31, 31, 0)),
    ("DescribeLogDirs", 3, lambda t: {"topics": None}, (31, 31, 31, 31, 31, 0)),
    ("SaslAuthenticate", 2, lambda t: {"data": b""}, (34,) * 6),
    ("CreatePartitions", 2, lambda t: {"topics": [{"name": t, "count": 5}], "validate": True}, (29, 29, 29, 29, 0, 0)),
    ("DeleteGroups", 2, lambda t: {"groups": ["none"]}, (30, 30, 30, 30, 30, 69)),
    ("IncrementalAlterConfigs", 1, altered(TOPIC), (29, 29, 29, 29, 0, 0)),
    ("IncrementalAlterConfigs", 1, altered(GROUP), (30, 30, 30, 30, 30, 0)),
    ("OffsetDelete", 0, lambda t: {"group": "none"} | topics(t), (30, 30, 30, 30, 30, 69)),
    ("DescribeCluster", 1, lambda t: {}, (0,) * 6),
    ("DescribeCluster", 1, lambda t: {"cops": True}, (0, 0, 0, 0, 0, 8096), lambda a: a["cops"]),
    ("ConsumerGroupHeartbeat", 0, lambda t: {"group": "consumers-" + t, "topics": [t]} | BEAT, (30, 29, 0, 30, 0, 0)),
    ("ConsumerGroupDescribe", 0, lambda t: {"groups": ["none"]}, (30, 69, 69, 30, 69, 69)),
    ("DescribeTopicPartitions", 0, lambda t: {"topics": [{"name": t}]}, (29, 29, 0, 0, 0, 0)),
    ("AlterReplicaLogDirs", 2, lambda t: {"dirs": [{"path": "/", "topics": [{"name": t, "parts": [0]}]}]}, (31, 31, 31, 31, 31, 57)),
    ("ElectLeaders", 0, lambda t: {"topics": [{"name": t, "parts": [0]}]}, (31, 31, 31, 31, 31, 84)),
    ("ElectLeaders", 2, lambda t: {"topics": None}, (31, 31, 31, 31, 31, 0)),
    ("AlterPartitionReassignments", 0, lambda t: topics(t, replicas=None), (31, 31, 31, 31, 31, 85)),
    ("ListPartitionReassignments", 0, lambda t: {"topics": None}, (31, 31, 31, 31, 31, 0)),
    ("DescribeClientQuotas", 1, lambda t: {}, (0,) * 6),
    ("AlterClientQuotas", 1, lambda t: {"entries": [{"changes": [{"key": "producer_byte_rate"}]}]}, (31, 31, 31, 31, 31, 42)),
    ("DescribeQuorum", 2, lambda t: topics("__cluster_metadata"), (31, 31, 31, 31, 31, 0)),
    ("UpdateFeatures", 2, lambda t: {"updates": [{"name": "group.version", "level": 1}]}, (31, 31, 31, 31, 31, 0)),
    ("DescribeProducers", 0, lambda t: {"topics": [{"name": t, "parts": [0]}]}, (29, 29, 0, 29, 0, 0)),
    ("ListTransactions", 0, lambda t: {}, (0,) * 6),
    ("ListConfigResources", 1, lambda t: {}, (31, 31, 31, 31, 31, 0)),
    ("DeleteTopics", 5, lambda t: {"names": ["missing"]}, (29, 29, 29, 29, 29, 3)),
    ("DeleteTopics", 5, lambda t: {"names": [t]}, (29, 29, 29, 29, 0, 0)),  # the last row, because the topics are gone
]
