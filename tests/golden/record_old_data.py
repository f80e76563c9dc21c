"""tests/python record_old_data.py NAME...: records old-data/NAME.tar.xz with the release that the name ends with."""

import random
import sys
import tarfile
import tempfile
from pathlib import Path

from tests.bridge import test_full_tables as full
from tests.bridge.cluster import test_table_sizes as sizes
from tests.bridge.stored_settings import Admin
from tests.operations.migration.sample_topics import fill, numbered, trim, write, write_logs
from tests.server.iggy import test_poll_rules as polls
from tests.server.iggy.plain import Topic, connected
from tests.server.settings import settings_calls as calls
from tests.server.settings.test_embedded_defaults import update
from tests.storage.promises.record import without_owner
from tests.support import asks, releases
from tests.support.deployment import deployment
from tests.support.kwire import mktopic
from tests.support.migration import Move, Side

COMMITS = {"0.1.0": "9b780aa", "0.2.0": "2d23a3d", "0.3.0": "8c11f9c", "0.4.0": "505e5669", "0.5.0": "eb1382ec",
           "0.6.0": "bc2fb807", "0.7.0": "18bf62dd", "0.8.0": "efc60b8c"}
FOREVER = {"retention.ms": "-1"}


def compacted_log(program, folder):
    with deployment("embedded", data=str(folder / "data"), program=program, ACCEPT_COMPACT="true") as old:
        conn = asks.connect(old)
        asks.done(calls.create(conn, "compacted", {"cleanup.policy": "compact", "segment.ms": "1"}))
        update(conn, "compacted")
    return ["data"]


def compacted_in_iggy(program, folder):
    with deployment("0.11", folder, program=program, server_settings={"program": program}, ACCEPT_COMPACT="true") as bridge:
        admin = Admin(bridge.gateway)
        admin.create("table", {"cleanup.policy": "compact"})
        asks.write(admin.conn, "table", [b"no key"], ts=1000)
        print(admin.own("table"))
    return ["server/data"]


def untrimmed_tables(program, folder):
    with sizes.plain("0.11", folder=folder, server_settings={"program": program}) as gateways:
        old = sizes.start(gateways, 1, program)
        sizes.Workload(old).run([old])
    return ["server/data"]


def overfilled_offsets(program, folder):
    with deployment("0.11", folder, gateways=0, CLUSTER="off", server_settings={"program": program, "FSYNC": "never"}) as gateways:
        old = full.start(gateways, 1, program).conn
        topics = [{"name": f"t{n}", "parts": [{"p": 999, "off": 1}]} for n in range(20)]
        assert not any(mktopic(old, topic["name"], 1000) for topic in topics)
        assert full.fill(old, "", "t0", 1, 999)
        for n in range(1750):
            assert full.error(old.rq("OffsetCommit", 8, {"group": f"{n:05}", "topics": topics})) == 0
        assert old.rq("ListGroups", 4)["err"] == full.REFUSED
    return ["server/data"]


def mixed_times(program, folder):
    dice, value = random.Random(2), b"x" * 20_000
    first = releases.program(COMMITS["0.8.0"])
    with deployment("embedded", data=str(folder / "data"), iggy=True, program=first, SEGMENT_BYTES=1 << 20) as server:
        with connected(server) as client:
            topic = Topic(client, "kafka", "orders", message_expiry=100 * 365 * 86_400_000_000)
            polls.fill(server, topic, dice, 0, value)
        assert server.stop() == 0
        server.program = program
        with connected(server.start()) as topic.client:
            polls.fill(server, topic, dice, 0.5, value)
    return ["data"]


def unfinished_import(program, folder):
    sides = [deployment("embedded", data=str(folder / side), program=program, AUTO_CREATE_TOPICS="false") for side in ("source", "target")]
    with sides[0] as source, sides[1] as target:
        move = Move(Side(source.bootstrap), Side(target.bootstrap), folder)
        move.prefix, move.state, move.program = "", folder / "import.db", program
        is_first = program == releases.program(COMMITS["0.3.0"])

        fill(move.source, "orders", numbered(5), 2, FOREVER)
        trim(move.source, "orders", 0, 5)
        write(move.source, "orders", numbered(20, 2, 20))
        move.source.commit("shop", ("orders", 0, 10))
        fill(move.source, "gap", numbered(5), config=FOREVER)
        if is_first:
            move.source.create("logs", 1, FOREVER | {"retention.bytes": "40000"})
            write_logs(move.source, "logs", 2000)
        print(move.run())
        if not is_first:
            print(move.run("--verify-new"))

        write(move.source, "gap", numbered(5, first=5))
        move.source.commit("late", ("gap", 0, 8))
        trim(move.source, "gap", 0, 6)
        print(move.run(code=None), move.code)

        fill(move.source, "aside", numbered(5), config=FOREVER | {"message.timestamp.type": "LogAppendTime"})
        with move.following("--topics=aside") as process:
            process.kill()
        print(move.target.config("aside")["message.timestamp.type"])
    return ["source", "target", *(path.name for path in folder.glob("import.db*"))]


for name in sys.argv[1:]:
    kind, _, release = name.rpartition("-")
    with tempfile.TemporaryDirectory() as scratch:
        kept = globals()[kind.replace("-", "_")](releases.program(COMMITS[release]), Path(scratch))
        with tarfile.open(Path(__file__).parent / "old-data" / f"{name}.tar.xz", "w:xz") as archive:
            for one in kept:
                archive.add(Path(scratch, one), one, filter=without_owner)
