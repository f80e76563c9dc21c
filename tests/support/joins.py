"""Members of groups on a kwire connection. Each join returns the fields that name the member in a request."""

import struct

from tests.support.asks import done


def join_classic(conn, group, topic, instance=None, assignor="range", user_data=None, session_ms=600_000):
    """The only classic member of its group. As the leader, it assigns partition 0 to itself."""
    names = struct.pack(">hih", 0, 1, len(topic)) + topic.encode()
    protocols = [{"name": assignor, "meta": names + struct.pack(">i", -1)}]
    request = {"group": group, "inst": instance, "session": session_ms, "ptype": "consumer", "protos": protocols}
    joined = done(conn.rq("JoinGroup", 5 if instance else 3, request))

    member = {"group": group, "inst": instance, "member": joined["member"], "gen": joined["gen"]}
    tail = struct.pack(">i", -1) if user_data is None else struct.pack(">i", len(user_data)) + user_data
    assignment = {"member": joined["member"], "data": names + struct.pack(">ii", 1, 0) + tail}
    done(conn.rq("SyncGroup", 3, member | {"assigns": [assignment]}))
    return member


def join_consumer(conn, group, name, **fields):
    member = {"group": group, "member": name}
    joined = done(conn.rq("ConsumerGroupHeartbeat", 1, member | {"rebalance": 600_000, "owned": []} | fields))
    return member | {"epoch": joined["epoch"]}


def heartbeat(conn, member):
    """The error code."""
    api, version = ("Heartbeat", 3) if "gen" in member else ("ConsumerGroupHeartbeat", 1)
    return conn.rq(api, version, member)["err"]


def described(conn, group):
    """The group, by the request for its type."""
    (found,) = conn.rq("ConsumerGroupDescribe", 1, {"groups": [group]})["groups"]
    return conn.rq("DescribeGroups", 5, {"groups": [group]})["groups"][0] if found["err"] else found
