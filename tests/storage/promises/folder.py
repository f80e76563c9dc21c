"""Sample data folders: what a program stores in one, what clients then see, and which formats the files have."""

import ast
import contextlib
import hashlib
import os
import re
import shutil
import sqlite3
import struct
import subprocess
import tempfile
from pathlib import Path

import xxhash
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient

from tests.support.asks import EARLIEST, LATEST, cluster_id, commit, offset_at, write
from tests.support.deployment import deployment
from tests.support.joins import described, join_classic, join_consumer
from tests.support.kwire import Conn, batch, batches, fetch, mktopic, perr, produce
from tests.support.permissions import MANAGE_TOPICS, PASSWORD, Root, error, log_in, topics
from tests.support.preload import compile_library
from tests.support.server import ROOT_PASSWORD, ROOT_USER
from tests.support.wait import wait_until
from tests.support.wire import Connection, consumer, ident, name, short_text, tlv, to_partition

SAMPLES = Path(__file__).parent / "folders"
BACKUPS = Path(__file__).parent / "backups"  # of the samples with the same names
ENDS = ("killed", "stopped")  # a sample has one folder for each way in which its server ended
SECONDS = 60

FIRST_MS = 1_700_000_000_000
CENTURY_MS = 100 * 365 * 86_400_000
CODECS = ("none", "gzip", "snappy", "lz4", "zstd")
TOPICS = dict.fromkeys(CODECS) | {
    "compacted": {"cleanup.policy": "compact"},
    "segments": {"segment.bytes": "1048576", "retention.ms": str(CENTURY_MS), "max.message.bytes": "2000000"},
    "recreated": None,
}
CLEANED = "cleaned"  # a topic that has been compacted
JOURNALED = b"a record in the journal"
CLEANED_OFFSETS = [0, 4, 6, 7, 9, 11, 12]  # of the records that are left
GROUP, LONG_GROUP = "büro", "long" * 100
JOINED = ("classic", "mixed")  # groups with members
IGGY_READERS = {"consumer": consumer("reader"), "group": consumer("workers", 2)}

USERS = ("poller", "manager", "granted", "bound")  # each is active, and has PASSWORD
SCRAM = {"SCRAM-SHA-256": (1, "sha256"), "SCRAM-SHA-512": (2, "sha512")}

# The numbers of Kafka's protocol.
ANY, TOPIC, GROUP_ACL, CLUSTER, GROUP_CONFIG = 1, 2, 3, 4, 32
BROKER_CONFIG = 4
LITERAL, PREFIXED = 3, 4
ALL, READ, WRITE, DESCRIBE = 2, 3, 4, 8
DENY, ALLOW = 2, 3
OWN_SETTING = (1, 8)  # the sources of a setting of one topic, and of one group
SET_DEFAULT = (2, 3)  # of a default that was set for one broker, and for all

GRANTS = [(TOPIC, "gzip", LITERAL, "*", READ, ALLOW), (TOPIC, "zstd", LITERAL, "*", WRITE, ALLOW)]
BINDINGS = [
    (TOPIC, "s", PREFIXED, "*", ALL, ALLOW),
    (TOPIC, "snappy", LITERAL, "*", WRITE, DENY),
    (TOPIC, "*", LITERAL, "*", DESCRIBE, ALLOW),
    (TOPIC, "lz4", LITERAL, "127.0.0.1", READ, ALLOW),
    (TOPIC, "zstd", LITERAL, "192.0.2.1", READ, ALLOW),
    (TOPIC, "not-yet", LITERAL, "*", READ, ALLOW),
    (GROUP_ACL, GROUP, LITERAL, "*", READ, ALLOW),
    (CLUSTER, "kafka-cluster", LITERAL, "*", DESCRIBE, ALLOW),
]


def server_on(data, program=None):
    """Commits do not expire on this server, because a sample gets old."""
    settings = {"OFFSETS_RETENTION_MINUTES": 2**31 - 1, "ACCEPT_COMPACT": "true", "AUTO_CREATE_TOPICS": "false"}
    settings |= {"GROUP_INITIAL_REBALANCE_DELAY_MS": 0, "GROUP_CONSUMER_SESSION_TIMEOUT_MS": 600_000}
    settings |= {"ACCEPT_ANY_REPLICATION": "true"}
    listeners = "PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0"
    return deployment("embedded", data=str(data), program=program, iggy=True, LISTENERS=listeners, **settings)


# ---- formats ----


@contextlib.contextmanager
def _catalog(data):
    """A copy, because SQLite changes the files that it opens."""
    with tempfile.TemporaryDirectory() as copy:
        for path in Path(data).glob("catalog.db*"):
            shutil.copy(path, copy)
        with contextlib.closing(sqlite3.connect(Path(copy, "catalog.db"))) as catalog:
            yield catalog


def columns(data):
    """{"table.column": the number of values}"""
    query = "SELECT t.name, c.name FROM sqlite_master t, pragma_table_info(t.name) c WHERE t.type = 'table'"
    with _catalog(data) as catalog:
        return {
            f"{table}.{column}": catalog.execute(f'SELECT count("{column}") FROM {table}').fetchone()[0]
            for table, column in catalog.execute(query).fetchall()
        }


def formats(data):
    """Each kind of file, version and catalog column in a data folder, as docs/internals/STORE.md has them."""
    found = {f"column {column}" for column in columns(data)}
    with _catalog(data) as catalog:
        found.add(f"catalog {catalog.execute('PRAGMA user_version').fetchone()[0]}")
        found |= {f"meta {key}" for (key,) in catalog.execute("SELECT key FROM meta")}
        if "column group_members.state" in found:
            rows = catalog.execute("SELECT name, state FROM group_members")
            found |= {f"group state {state[0]}" if group else "uptime row" for group, state in rows}

    for path in filter(Path.is_file, Path(data).rglob("*")):
        kind, content = re.sub(r"(?<=journal-)\w+|\d+", "N", str(path.relative_to(data))), path.read_bytes()
        found.add(f"file {kind}")
        if content.startswith(b"IGK"):
            found.add(f"{content[:4].decode()} {content[4]}")

        at = 0
        while content.startswith(b"IGKB", at):
            version, payload, length = struct.unpack_from("<BB2xI", content, at + 4)
            found.add(f"IGKB {version} with payload {payload}")
            at += 48 + length
    return found


# ---- storing ----


def _ask(conn, api, version, **body):
    answer = conn.rq(api, version, body)
    assert error(answer) == 0, answer


def _set(conn, kind, resource, key, value):
    setting = {"name": key, "op": 0, "value": str(value)}
    _ask(conn, "IncrementalAlterConfigs", 1, res=[{"type": kind, "name": resource, "configs": [setting]}])


def _store_with_codec(bootstrap, codec):
    keys, values = [None, b"", b"key", b"k" * 300], [None, b"", b"text " * 60]
    headers = [[], [("a", b"1")], [("b", None), ("a", b"1"), ("a", b"")]]
    producer, errors = Producer({"bootstrap.servers": bootstrap, "compression.type": codec}), []
    producer.list_topics(codec, SECONDS)

    for i in range(6):
        more = {"timestamp": FIRST_MS + i, "headers": headers[i // 2]}
        producer.produce(codec, values[i % 3], keys[i % 4], 0, lambda failed, _: errors.append(failed), **more)
    assert producer.flush(SECONDS) == 0 and errors == [None] * 6


def _store_topics(bootstrap, conn):
    for topic, settings in TOPICS.items():
        assert mktopic(conn, topic, 1, settings) == 0
    for codec in CODECS:
        _store_with_codec(bootstrap, codec)

    keyed = batch([(b"a", b"1"), (b"b", b"2")], ts=FIRST_MS)  # no key repeats, so compaction removes nothing
    assert perr(produce(conn, [("compacted", 0, keyed)]))["err"] == 0
    for i in range(3):
        write(conn, "segments", [bytes([i]) * 300_000] * 2, ts=FIRST_MS + 2 * i)
    _ask(conn, "DeleteRecords", 1, **topics("segments", off=3))

    _ask(conn, "CreatePartitions", 1, topics=[{"name": "lz4", "count": 3}])
    producer = conn.rq("InitProducerId", 1, {})["pid"]
    write(conn, "lz4", [b"idempotent"], 2, ts=FIRST_MS, pid=producer, epoch=0, seq=0)

    write(conn, "recreated", [b"old"] * 3)
    commit(conn, GROUP, "recreated", 3)
    _ask(conn, "DeleteTopics", 3, names=["recreated"])
    assert mktopic(conn, "recreated") == 0


def _store_groups(conn):
    for offset, topic in enumerate(CODECS):
        commit(conn, GROUP, topic, 6)  # the last commit counts, not the largest
        _ask(conn, "OffsetCommit", 8, group=GROUP, **topics(topic, off=offset, meta="note ü", epoch=0))
    _ask(conn, "OffsetDelete", 0, group=GROUP, **topics("snappy"))

    commit(conn, GROUP, "lz4", 1000, 1)  # beyond the end
    commit(conn, "deleted", "none", 1)
    _ask(conn, "DeleteGroups", 2, groups=["deleted"])

    _set(conn, GROUP_CONFIG, GROUP, "consumer.session.timeout.ms", 50000)


def _store_by_iggy(iggy):
    message = (7, FIRST_MS * 1000, b"from Iggy", tlv([((2, b"name"), (2, b"value"))]))
    iggy.send_messages("kafka", "none", to_partition(0), [message])
    iggy.call(128, name("second"))  # create_stream

    place = ident("kafka") + ident("none")
    iggy.call(139, place + name("workers"))  # create_group
    iggy.call(148, place + ident("workers"))  # join_group
    for offset, who in enumerate(IGGY_READERS.values(), 2):
        iggy.store_offset("kafka", "none", 0, offset, who)


def _store_cleaned(server, conn, iggy):
    """Compaction leaves a tombstone, and gaps between and within batches of both formats."""
    assert mktopic(conn, CLEANED, 1, {"cleanup.policy": "compact", "delete.retention.ms": str(CENTURY_MS)}) == 0

    def update(keys, value=b"value", **fields):
        data = batch([(key.encode(), value) for key in keys], ts=FIRST_MS, **fields)
        assert perr(produce(conn, [(CLEANED, 0, data)], timeout=SECONDS * 1000))["err"] == 0

    update("ax", codec="zstd")
    update("x", pid=conn.rq("InitProducerId", 1, {})["pid"], epoch=0, seq=0)
    update("xb")
    update("c")
    update("c", None)
    headers = [tlv([((2, b"kafka.key"), (1, key.encode()))]) for key in "dxex"]
    iggy.send_messages("kafka", CLEANED, to_partition(0), [(8, FIRST_MS * 1000, b"Iggy", one) for one in headers])
    update("xf")

    _set(conn, TOPIC, CLEANED, "max.compaction.lag.ms", 1)
    wait_until(lambda: "partition compacted" in server.log())
    left = batches(perr(fetch(conn, [(CLEANED, 0, 0)]))["rec"])
    assert [record.off for one in left for record in one["recs"]] == CLEANED_OFFSETS


def _store_since_catalog_7(server, iggy):
    conn = Conn(server.bootstrap, timeout=SECONDS)
    _store_cleaned(server, conn, iggy)
    _ask(conn, "CreateTopics", 4, topics=[{"name": "replicated", "n": 1, "rf": 3}])
    _set(conn, BROKER_CONFIG, "", "log.retention.ms", CENTURY_MS)
    _set(conn, BROKER_CONFIG, "1", "message.max.bytes", 3_000_000)
    commit(conn, LONG_GROUP, CLEANED, 5)


def _store_in_journal(server):
    """Returns the size that a segment had at its last sync. The server creates the journal in the background."""
    conn = Conn(server.bootstrap, timeout=SECONDS)
    assert mktopic(conn, "journaled") == 0
    synced = {}

    def is_in_journal():
        synced.update({path: path.stat().st_size for path in Path(server.data).rglob("*.log")})
        assert perr(produce(conn, [("journaled", 0, batch([(None, JOURNALED)], ts=FIRST_MS))], acks=-1))["err"] == 0
        return any(JOURNALED in path.read_bytes() for path in Path(server.data).glob("journal-*"))

    wait_until(is_in_journal, pause=0.002)
    return next((path.relative_to(server.data), size) for path, size in synced.items() if JOURNALED in path.read_bytes())


def _store_users(server, root):
    root.create("poller", root.rights_on("none", (0, 0, 1, 0)))
    root.create("manager", MANAGE_TOPICS)
    for user in ("granted", "bound", "deleted"):
        root.create(user)
    root.delete("deleted")
    root.client.call(141, name("inactive") + name(PASSWORD) + b"\2\0")  # create_user

    conn = log_in(server.listeners()["SASL_PLAINTEXT"], ROOT_USER, ROOT_PASSWORD)
    for mechanism, (number, digest) in SCRAM.items():
        salted = hashlib.pbkdf2_hmac(digest, PASSWORD.encode(), b"salt", 5000)
        keys = {"name": mechanism.lower(), "mech": number, "iter": 5000, "salt": b"salt", "salted": salted}
        _ask(conn, "AlterUserScramCredentials", 0, upsertions=[keys])

    has_bindings = "acls.name" in columns(server.data)
    for user, rows in {"granted": GRANTS, "bound": BINDINGS if has_bindings else []}.items():
        for row in rows:
            acl = dict(zip(("type", "name", "pattern", "host", "op", "perm"), row, strict=True))
            _ask(conn, "CreateAcls", 2, acls=[acl | {"principal": f"User:{user}"}])


def _store_members(server):
    conn = log_in(server.listeners()["SASL_PLAINTEXT"], ROOT_USER, ROOT_PASSWORD)
    for group in JOINED:
        commit(conn, group, "lz4", 0)  # so that the group is listed also without members
        join_classic(conn, group, "lz4", "first")
    join_consumer(conn, "mixed", "m", topics=["lz4"], regex="gz.*", inst="second", rack="r", assignor="range")


def _store_uptime(server):
    """A stop saves the uptime if offsets exist and the server has run for a minute."""
    commit(Conn(server.bootstrap, timeout=SECONDS), GROUP, "none", 0)
    assert server.stop() == 0

    with tempfile.TemporaryDirectory() as scratch:
        library, minutes = compile_library("support/later_date", scratch), Path(scratch, "minutes")
        sanitizer = f"ASAN_OPTIONS={os.environ.get('ASAN_OPTIONS', '')}:verify_asan_link_order=0"
        server.start(["env", f"LD_PRELOAD={library}", sanitizer, f"LATER_UPTIME={minutes}"])
        minutes.write_text(".")
        assert server.stop() == 0
    server.start()


def store(parent, program=None):
    """Makes the folders ENDS in parent, with the same content. Returns an access token of the root user."""
    with server_on(parent / "stopped", program) as server:
        conn = Conn(server.bootstrap, timeout=SECONDS)
        _store_topics(server.bootstrap, conn)
        _store_uptime(server)
        _store_groups(Conn(server.bootstrap, timeout=SECONDS))
        server.kill()

        server.start()
        write(Conn(server.bootstrap, timeout=SECONDS), "gzip", [b"after a crash"], ts=FIRST_MS)
        root = Root(server.iggy_address)
        _store_by_iggy(root.client)
        with _catalog(server.data) as catalog:
            (version,) = catalog.execute("PRAGMA user_version").fetchone()
        if version >= 7:
            _store_since_catalog_7(server, root.client)
        _store_users(server, root)
        _store_members(server)
        token, _ = short_text(root.client.call(146, name("token") + struct.pack("<Q", CENTURY_MS * 1000)), 0)
        segment, synced_bytes = _store_in_journal(server) if version >= 8 else (None, 0)
        server.kill()

        shutil.copytree(server.data, parent / "killed")
        if segment:  # as after a power cut, so the last record is only in the journal
            os.truncate(parent / "killed" / segment, synced_bytes)
        server.start()
    return token


def back_up(parent, program):
    """Copies the folders ENDS of parent with the command `backup`. Returns the parent of the copies."""
    copies = parent / "backups"
    copies.mkdir()
    for end in ENDS:
        subprocess.run([program, "backup", copies / end, f"--data-dir={parent / end}"], env={}, check=True)
    return copies


# ---- reading: each function yields (what, value) ----


def _short(data):
    return data if data is None or len(data) < 30 else hashlib.sha256(data).hexdigest()[:16]


def _settings(conn, kind, resource, sources=OWN_SETTING):
    (found,) = conn.rq("DescribeConfigs", 2, {"res": [{"type": kind, "name": resource}]})["res"]
    return sorted((one["name"], one["value"]) for one in found["configs"] if one["source"] in sources)


def _read_topics(bootstrap, conn):
    listed = conn.rq("Metadata", 12, {"topics": None})["topics"]
    listed = {one["name"]: one for one in listed if not one["internal"]}
    yield "cluster id", cluster_id(conn)
    yield "topics", sorted(listed)
    yield "defaults", _settings(conn, BROKER_CONFIG, "1", SET_DEFAULT)
    yield "replicas", sorted((topic, len(one["parts"][0]["replicas"])) for topic, one in listed.items())

    starts, count = [], 0
    for topic, one in sorted(listed.items()):
        yield f"topic {topic}", (one["id"], len(one["parts"]), _settings(conn, TOPIC, topic))
        for partition in range(len(one["parts"])):
            first, end, by_time = (offset_at(conn, topic, at, partition) for at in (EARLIEST, LATEST, FIRST_MS + 4))
            yield f"offsets of {topic}-{partition}", (first, end, by_time)
            starts.append(TopicPartition(topic, partition, first))
            count += len(CLEANED_OFFSETS) if topic == CLEANED else end - first

    settings = {"group.id": "unused", "enable.auto.commit": False, "check.crcs": True, "fetch.wait.max.ms": 10}
    with contextlib.closing(Consumer(settings | {"bootstrap.servers": bootstrap})) as reader:
        reader.list_topics(timeout=SECONDS)
        reader.assign(starts)
        records = reader.consume(count, SECONDS)
    assert [one.error() for one in records] == [None] * count
    for one in records:
        epoch = one.leader_epoch() or 0  # the first release has only epoch 0, and omits it for Iggy messages
        content = epoch, one.timestamp(), _short(one.key()), _short(one.value()), one.headers()
        yield f"record {one.offset()} of {one.topic()}-{one.partition()}", content


def _read_groups(conn):
    yield "groups", sorted(one["group"] for one in conn.rq("ListGroups", 4, {})["groups"])
    yield "settings of the group", _settings(conn, GROUP_CONFIG, GROUP)
    commits = conn.rq("OffsetFetch", 7, {"group": GROUP, "topics": None})["topics"]
    yield "commits", sorted((one["name"], one["parts"]) for one in commits)
    yield "commits of a long group id", conn.rq("OffsetFetch", 7, {"group": LONG_GROUP, "topics": None})["topics"]
    for group in JOINED:
        yield f"members of {group}", described(conn, group)


def _read_by_iggy(address, token):
    iggy = Connection(address, SECONDS)
    iggy.login(None, None, token=token)

    yield "Iggy users", iggy.read(32).hex()
    yield "Iggy tokens", iggy.read(41).hex()
    yield "Iggy stream", iggy.read(200, ident("second")).hex()
    yield "Iggy groups", iggy.read(601, ident("kafka") + ident("none")).hex()
    for user in USERS:
        yield f"Iggy permissions of {user}", iggy.read(31, ident(user)).hex()

    for kind, who in IGGY_READERS.items():
        yield f"Iggy offset of a {kind}", iggy.get_offset("kafka", "none", 0, who)
    for one in iggy.poll("kafka", "none", 0)[3]:
        yield f"Iggy message {one['offset']}", (one["id"], one["origin"], _short(one["payload"] + one["headers"]))


def _read_users(address):
    root = log_in(address, ROOT_USER, ROOT_PASSWORD)
    for one in root.rq("DescribeAcls", 2, {"type": ANY, "pattern": ANY})["resources"]:
        for acl in one["acls"]:
            if acl["principal"] in ("User:granted", "User:bound"):
                yield f"ACL {(one['type'], one['name'], one['pattern'], *acl.values())}", "listed"

    for mechanism in SCRAM:
        for user in (mechanism.lower(), "poller"):
            login = {"sasl.mechanism": mechanism, "sasl.username": user, "sasl.password": PASSWORD}
            admin = AdminClient(login | {"bootstrap.servers": address, "security.protocol": "SASL_PLAINTEXT"})
            yield f"topics of {user} by {mechanism}", sorted(admin.list_topics(timeout=SECONDS).topics)

    for user in USERS:
        conn = log_in(address, user)
        yield f"{user} reads", [one for one in CODECS if not error(fetch(conn, [(one, 0, 0)]))]
        yield f"{user} asks for commits", conn.rq("OffsetFetch", 7, {"group": GROUP, "topics": None})["err"]
        answers = {one: perr(produce(conn, [(one, 0, batch([(None, b"new")]))], acks=1)) for one in CODECS}
        yield f"{user} writes at", {one: answer["base"] for one, answer in answers.items() if not answer["err"]}


def with_ids(seen):
    """Programs up to 8c11f9c showed Kafka records with the id 0. The right ids are those of MAPPING.md."""
    corrected = dict(seen)
    topic_id = bytes.fromhex(ast.literal_eval(seen["topic none"])[0])

    for what, text in seen.items():
        if what.startswith("Iggy message ") and text.startswith("(0, "):
            offset = int(what.split()[-1])
            epoch, (_, time_ms), *_ = ast.literal_eval(seen[f"record {offset} of none-0"])
            high, low = divmod(xxhash.xxh3_128_intdigest(topic_id + struct.pack("<Ii", 0, epoch)), 2**64)
            right = 2**127 | (high + time_ms) % 2**64 << 64 | (low + offset) % 2**64
            corrected[what] = text.replace("0", str(right), 1)
    return corrected


def observe(server, token):
    """What clients of both ports see, as {what: text}. The last step appends records."""
    conn = Conn(server.bootstrap, timeout=SECONDS)
    seen = [
        *_read_topics(server.bootstrap, conn),
        *_read_groups(conn),
        *_read_by_iggy(server.iggy_address, token),
        *_read_users(server.listeners()["SASL_PLAINTEXT"]),
    ]
    return {what: str(value) for what, value in seen}
