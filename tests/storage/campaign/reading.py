"""Reads everything from the server, and compares it with the model."""

from tests.storage.campaign.machine import log_in
from tests.storage.campaign.model import COMMIT_LOST, SENT, WRITTEN, Finding
from tests.storage.campaign.workload import GROUPS, TOPIC_RESOURCE, USERS, one_partition, salted_password
from tests.support import kwire
from tests.support.fetch_rules import Violation

OUT_OF_RANGE = 1
SET_FOR_TOPIC = 1
ANY = 1


class Unreadable(Finding):
    """A request has failed. Unlike other findings, this one is not silent."""

    def __init__(self, text):
        super().__init__("a read fails", text)


def ask(machine, api, version, body, name="admin"):
    """A jump of the clock can close a connection, so a request may have to be repeated."""
    for _ in range(3):
        try:
            if answer := machine.ask(api, version, body, name):
                return answer
        except Violation as violation:
            raise Finding("a Fetch response breaks a rule", str(violation)) from violation
    raise Unreadable(f"{api} gets no answer")


def good(result, what):
    if result["err"]:
        raise Unreadable(f"{what} gets error {result['err']}")
    return result


def compare_topics(machine, model):
    topics = [good(topic, "Metadata") for topic in ask(machine, "Metadata", 12, {"topics": None})["topics"]]
    model.compare_topics({topic["name"]: (topic["id"], len(topic["parts"])) for topic in topics})


def compare_settings(machine, model):
    for topic in model.visible_topics():
        answer = ask(machine, "DescribeConfigs", 2, {"res": [{"type": TOPIC_RESOURCE, "name": topic.name}]})
        configs = good(answer["res"][0], "DescribeConfigs")["configs"]
        found = {one["name"]: one["value"] for one in configs if one["source"] == SET_FOR_TOPIC}
        topic.settings.compare(found, "a change of the catalog is undone", f"settings of {topic.name}")


def compare_users(machine, model):
    results = good(ask(machine, "DescribeUserScramCredentials", 0, {}, "root"), "users")["results"]
    found = {one["user"]: one["keys"][0]["iter"] for one in results if one["user"] in USERS and one["keys"]}
    model.passwords.compare(found, "a change of the catalog is undone", "passwords")

    for user, iterations in found.items():
        conn = machine.connect("SASL_PLAINTEXT")
        if conn and log_in(conn, user, salted_password(iterations)) is False:
            raise Finding("a change of the catalog is undone", f"{user} can't log in")
        if conn:
            conn.close()

    resources = good(ask(machine, "DescribeAcls", 2, {"type": ANY, "pattern": ANY}, "root"), "ACLs")["resources"]
    acls = ((acl["principal"], one["name"], acl["op"], acl["perm"]) for one in resources for acl in one["acls"])
    found = {key: True for key in acls if key[0].removeprefix("User:") in USERS}
    model.acls.compare(found, "a change of the catalog is undone", "ACLs")


def read_commits(machine):
    """{(topic, partition): {group: (offset, metadata)}}"""
    found = {}
    for group in GROUPS:
        for topic in good(ask(machine, "OffsetFetch", 7, {"group": group, "topics": None}), group)["topics"]:
            for part in topic["parts"]:
                found.setdefault((topic["name"], part["p"]), {})[group] = (good(part, group)["off"], part["meta"])
    return found


def compare_commits(machine, model):
    found = read_commits(machine)
    for partition in model.partitions():
        commits = found.get((partition.topic.name, partition.index), {})
        partition.commits.compare(commits, COMMIT_LOST, str(partition))


def offset_at(machine, partition, time_ms):
    answer = ask(machine, "ListOffsets", 5, {"topics": one_partition(partition, ts=time_ms)})
    return good(kwire.perr(answer), f"ListOffsets of {partition}")["off"]


def read_partition(machine, partition):
    """(start, end, records). Retention can move the start during the read."""
    end = offset_at(machine, partition, -1)
    offset = start = offset_at(machine, partition, -2)
    records = []

    while offset < end:
        part = kwire.perr(ask(machine, "Fetch", 11, {"topics": one_partition(partition, off=offset)}))
        if part["err"] == OUT_OF_RANGE and offset_at(machine, partition, -2) > offset:
            return read_partition(machine, partition)

        batches = kwire.batches(good(part, f"Fetch of {partition} at {offset} of {end}")["rec"] or b"")
        if not batches:
            raise Finding("a read makes no progress", f"{partition} at {offset} of {end}")
        records += [record for batch in batches for record in batch["recs"] if record.off >= offset]
        offset = batches[-1]["base"] + batches[-1]["lod"] + 1
    return start, end, records


def is_readable(machine, partition, batch):
    """Whether the first record of a batch with a known offset can be read."""
    part = kwire.perr(ask(machine, "Fetch", 11, {"topics": one_partition(partition, off=batch.offset, max=1)}))
    batches = kwire.batches(part["rec"] or b"")
    return any(record.hdrs == batch.record(0)[2] for one in batches for record in one["recs"])


def compare_records(machine, model, learns):
    for partition in model.partitions():
        start, end, records = read_partition(machine, partition)
        if machine.is_shaky():
            partition.doubt_unsynced()

        found = partition.compare(start, end, records, max(machine.latest_ms, machine.now_ms()))
        for batch, offset in found.items() if learns else ():
            batch.offset = offset
            if batch.state == SENT:
                batch.state = WRITTEN
        if learns and not machine.is_shaky():
            partition.make_durable(end)  # what a reader has seen must survive a power cut


def compare_all(machine, model, learns=True):
    """learns: records that were found must stay from now on."""
    compare_topics(machine, model)
    compare_settings(machine, model)
    compare_users(machine, model)
    compare_commits(machine, model)
    compare_records(machine, model, learns)
