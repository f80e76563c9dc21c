"""Single Kafka requests on a kwire connection, for tests that care only about their results."""

from tests.support.kwire import Conn, batch, list_offset, perr, produce

EARLIEST, LATEST = -2, -1
TOPIC_RESOURCE = 2


def connect(server):
    return Conn(server.bootstrap, timeout=60)


def done(answer):
    """The answer, which must have no error."""
    assert answer["err"] == 0, answer
    return answer


def write(conn, topic, values, partition=0, **batch_fields):
    """One batch; its offset."""
    records = batch([(None, value) for value in values], **batch_fields)
    answer = perr(produce(conn, [(topic, partition, records)], timeout=30000))
    assert answer["err"] == 0, answer
    return answer["base"]


def offset_at(conn, topic, time_ms, partition=0):
    answer = list_offset(conn, topic, partition, time_ms)
    assert answer["err"] == 0, answer
    return answer["off"]


def try_commit(conn, group, topic, offset, partition=0):
    """The answer for the partition, which can be an error."""
    topics = [{"name": topic, "parts": [{"p": partition, "off": offset}]}]
    return perr(conn.rq("OffsetCommit", 8, {"group": group, "topics": topics}))


def commit(conn, group, topic, offset, partition=0):
    answer = try_commit(conn, group, topic, offset, partition)
    assert answer["err"] == 0, answer


def commits(conn, group):
    """{(topic, partition): offset}"""
    answer = conn.rq("OffsetFetch", 7, {"group": group, "topics": None})
    assert answer["err"] == 0, answer
    return {(topic["name"], one["p"]): one["off"] for topic in answer["topics"] for one in topic["parts"]}


def offsets_of(conn, groups):
    """Each group's committed offset for partition 0 of the topic t, or None."""
    return {group: commits(conn, group).get(("t", 0)) for group in groups}


def setting(conn, topic, name):
    (answer,) = conn.rq("DescribeConfigs", 2, {"res": [{"type": TOPIC_RESOURCE, "name": topic}]})["res"]
    assert answer["err"] == 0, answer
    return next(one["value"] for one in answer["configs"] if one["name"] == name)


def cluster_id(conn):
    return conn.rq("Metadata", 12, {"topics": []})["cluster"]
