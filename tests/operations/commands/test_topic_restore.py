"""`restore DIR --topic NAME`, judged by confluent-kafka."""

import contextlib
import os
import re
import signal
import struct
import subprocess
import time
from pathlib import Path

import pytest
from confluent_kafka import TopicPartition
from confluent_kafka.admin import AclBinding, AclBindingFilter

from tests.operations.migration import sample_topics as samples
from tests.operations.migration.sample_topics import YEAR_MS, alter, fill, noise, now_ms, numbered, own_config
from tests.storage.durability.test_disk import Mount
from tests.storage.promises import folder as sample_folder
from tests.storage.promises.test_promises import OLDEST, SAMPLES, unpacked
from tests.support.builds import binary
from tests.support.deployment import deployment
from tests.support.joins import join_classic, join_consumer
from tests.support.kwire import CLOSED, Conn
from tests.support.migration import PATIENCE_S, Side
from tests.support.permissions import PASSWORD, Root
from tests.support.preload import compile_library
from tests.support.server import ROOT_PASSWORD, ROOT_USER, environment
from tests.support.wait import wait_until
from tests.support.wire import ident

TOPIC, NEIGHBOUR, GROUP = "orders.eu", "orders-eu", "billing"
SETTINGS = {"RETENTION_MS": "7d", "AUTO_CREATE_TOPICS": "false", "GROUP_INITIAL_REBALANCE_DELAY_MS": 0}
LISTENERS = "PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0"
OWN = {"message.timestamp.type": "LogAppendTime", "segment.ms": "86400000"}  # the import puts the first aside
PRODUCE, FETCH, COMMIT, CREATE, DELETE, COPY = 0, 1, 8, 19, 20, -1
IGGY_CREATE_PARTITIONS = 136
later = pytest.mark.release("upgrades")


def files_of(folder):
    return {path: (path.stat().st_mtime_ns, path.is_file() and path.read_bytes()) for path in [folder, *folder.rglob("*")]}


def seen(side, topic):
    """The records without their offsets, the own settings, and how many records lie before each committed offset."""
    parts = side.read(topic)
    committed = {(group, *place): offset for group in side.groups() for place, offset in side.positions(group).items()}
    return {
        "records": [[content for _, content in part] for part in parts],
        "settings": own_config(side, topic),
        "read": {
            (group, number): sum(offset < position for offset, _ in parts[number])
            for (group, name, number), position in committed.items()
            if name == topic
        },
    }


def rows(output, heading):
    """The cells of one table of the plan."""
    return [re.split(r" +(?!\()", line) for line in re.search(rf"(?m)^{heading} .*\n((?:.+\n)+)", output)[1].splitlines()]


class Site:
    """A running broker, the place of its backup, and an empty TMPDIR."""

    def __init__(self, broker, folder, bootstrap=None):
        self.broker, self.folder, self.backup, self.scratch = broker, folder, folder / "backup", folder / "scratch"
        self.bootstrap, self.started = bootstrap or broker.bootstrap, []
        self.scratch.mkdir(exist_ok=True)

    @property
    def side(self):
        """New clients, which have not seen an earlier topic."""
        return Side(self.bootstrap)

    def back_up(self):
        subprocess.run([binary(), "backup", self.backup, f"--data-dir={self.broker.data}"], env={}, check=True)

    def origin(self):
        """The option with which another broker takes this one's backup."""
        return f"--from-cluster={self.side.admin.list_topics(timeout=PATIENCE_S).cluster_id}"

    def start(self, *options, topic=TOPIC, stderr=subprocess.STDOUT, **variables):
        address = [] if "--command-config" in options else ["--bootstrap-server", self.bootstrap]
        command = [binary(), "restore", self.backup, "--topic", topic, *address, *options]
        outputs = {"stdout": subprocess.PIPE, "stderr": stderr, "text": True}
        variables = environment({}) | {"TMPDIR": str(self.scratch)} | variables
        self.started.append(subprocess.Popen(command, env=variables, start_new_session=True, **outputs))
        return self.started[-1]

    def processes(self):
        """{pid: state} of all that a command has started. They have its TMPDIR."""
        found = {}
        for path in Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(OSError):
                if f"TMPDIR={self.scratch}".encode() in (path / "environ").read_bytes().split(b"\0"):
                    found[int(path.name)] = (path / "stat").read_text().rpartition(") ")[2][0]
        return found

    def finish(self, process, code):
        """The output, which ends only with the last process."""
        output = process.communicate(timeout=PATIENCE_S)[0]
        assert process.returncode == code, output
        assert not list(self.scratch.iterdir())
        wait_until(lambda: not self.processes(), "the end of all processes")
        return output

    def run(self, *options, code=0, **arguments):
        return self.finish(self.start(*options, **arguments), code)

    def refusal(self, *options, **arguments):
        """The output of an --execute that has changed nothing."""
        before = seen(self.side, TOPIC)
        output = self.run("--execute", *options, code=1, **arguments)
        assert "Nothing was changed" in output and seen(self.side, TOPIC) == before, output
        return output

    def stopped_at(self, library, *step, **arguments):
        """The process of an --execute, and the pid of that one of its processes which has stopped at this step."""
        sanitizer = f"{os.environ.get('ASAN_OPTIONS', '')}:verify_asan_link_order=0"
        process = self.start("--execute", LD_PRELOAD=library, ASAN_OPTIONS=sanitizer, STOP_AT=" ".join(map(str, step)), **arguments)

        def stopped():
            assert process.poll() is None, process.communicate()[0]
            return [pid for pid, state in self.processes().items() if state == "T"]

        return process, wait_until(stopped, "the step", PATIENCE_S)[0]


@pytest.fixture(scope="module")
def stop_at(tmp_path_factory):
    return compile_library("support/stop_at", tmp_path_factory.mktemp("stop_at"))


@contextlib.contextmanager
def started(folder, kind="embedded", **settings):
    folder.mkdir(exist_ok=True)
    with deployment(kind, folder, **(SETTINGS | settings)) as broker:
        site = Site(broker, folder, broker.listeners()["PLAINTEXT"] if "LISTENERS" in settings else None)
        try:
            yield site
        finally:
            for process in site.started:
                process.kill()


def prepare(site, records):
    """Both topics have changed since the backup, in which TOPIC is as `saved`."""
    side = site.side
    fill(side, TOPIC, records, 2, OWN)
    fill(side, NEIGHBOUR, numbered(3))
    samples.trim(side, TOPIC, 0, 2)
    side.commit(GROUP, (TOPIC, 0, 3, "note"), (TOPIC, 1, 1), (NEIGHBOUR, 0, 1))
    site.saved = seen(side, TOPIC)
    site.back_up()

    for topic in TOPIC, NEIGHBOUR:
        samples.write(side, topic, numbered(2, first=100))
        side.commit(GROUP, (topic, 0, 5))
    alter(side, TOPIC, {"retention.ms": "999999999"})
    site.neighbour = seen(side, NEIGHBOUR)
    return site


@pytest.fixture
def site(tmp_path):
    with started(tmp_path) as site:
        yield prepare(site, numbered(10, 2))


def assert_restored(site):
    assert seen(site.side, TOPIC) == site.saved
    assert seen(site.side, NEIGHBOUR) == site.neighbour


# ---- the plan and the result ----


def test_the_plan_changes_nothing_and_execute_does_what_it_says(site):
    side = site.side
    side.commit("newer", (TOPIC, 1, 4))
    latest, files = seen(side, TOPIC), files_of(site.backup)

    plan = site.run()
    assert rows(plan, "PARTITION") == [["0", "2-6", "2-4", "0-2"], ["1", "0-4", "0-4", "0-4"]]
    assert rows(plan, "GROUP") == [[GROUP, "0", "5", "3", "1"], [GROUP, "1", "1", "1", "1"], ["newer", "1", "4", "-", "-"]]
    assert ["retention.ms", "999999999", "default (604800000)"] in rows(plan, "SETTING")
    assert all(text in plan for text in ("and then deleted", "offsets shift", "auto.offset.reset", "add --execute"))
    assert "--keep-expired" not in plan and seen(side, TOPIC) == latest

    # A client of the other topic stays a member, and reads on.
    with contextlib.closing(side.consumer("innocent")) as innocent:
        innocent.subscribe([NEIGHBOUR])
        assert len(innocent.consume(5, PATIENCE_S)) == 5
        member = innocent.memberid()

        assert "Restored orders.eu with 8 records and 2 committed offsets" in site.run("--execute")
        assert_restored(site)
        samples.write(side, NEIGHBOUR, [{"value": "next"}])
        assert innocent.poll(PATIENCE_S).value() == b"next" and innocent.memberid() == member

    assert site.side.positions(GROUP) == {(TOPIC, 0): 1, (TOPIC, 1): 1, (NEIGHBOUR, 0): 5}
    with contextlib.closing(site.side.consumer(GROUP)) as consumer:
        assert consumer.committed([TopicPartition(TOPIC, 0)], PATIENCE_S)[0].metadata == "note"
    assert files_of(site.backup) == files


CHEAP = (samples.shapes, samples.compacted, samples.trimmed)


@pytest.mark.parametrize("kinds", [CHEAP, pytest.param(tuple(set(samples.ON_LOG) - set(CHEAP)), marks=later)], ids=["some", "others"])
def test_each_kind_of_topic_returns_after_its_deletion(tmp_path, kinds):
    with started(tmp_path, RETENTION_CHECK_MS=100 if samples.compacted in kinds else 60000) as site:
        side, names = site.side, [kind.__name__ for kind in kinds]
        for kind in kinds:
            kind(side, kind.__name__)
        for number in range(3):
            side.commit(f"group-{number}", *((*place, end * number // 2) for place, end in samples.ends(side, "").items()))
        saved = {name: seen(side, name) for name in names}
        site.back_up()

        for name in names:
            side.delete(name)
            output = site.run("--execute", topic=name)
            assert seen(site.side, name) == saved[name], name
            assert "nothing is deleted" in output and ("offsets shift" in output) == (name in ("trimmed", "compacted"))

            planned = {(group, int(number)): int(offset) for group, number, _, _, offset in rows(output, "GROUP")}
            assert planned == saved[name]["read"]


def test_expired_records_get_a_warning_and_can_be_kept(tmp_path):
    with started(tmp_path / "old", RETENTION_MS=-1) as old:
        fill(old.side, TOPIC, numbered(4, timestamp=now_ms() - YEAR_MS))
        old.back_up()
        origin = old.origin()

    with started(tmp_path / "new", RETENTION_CHECK_MS=100) as site:
        site.backup = old.backup
        assert "4 of the 4 records are older than retention.ms" in site.run("--execute")
        assert own_config(site.side, TOPIC) == {}
        wait_until(lambda: site.side.read(TOPIC) == [[]], "a pass of retention")

        assert "Warning" not in site.run("--execute", "--keep-expired", origin)
        assert own_config(site.side, TOPIC) == {"retention.ms": "-1", "retention.bytes": "-1"}
        assert len(site.side.read(TOPIC)[0]) == 4


def test_a_topic_at_its_size_limit_follows_the_defaults_again(tmp_path):
    defaults = "log.cleanup.policy=[compact,delete],min.compaction.lag.ms=3600000"
    with started(tmp_path, RETENTION_BYTES=50_000, TOPIC_DEFAULTS=defaults) as site:
        fill(site.side, TOPIC, [one | {"key": "same"} for one in noise(100)])
        saved, settings = seen(site.side, TOPIC), site.side.config(TOPIC)
        site.back_up()

        assert "larger than retention.bytes" in site.run("--execute")
        assert seen(site.side, TOPIC) == saved and saved["settings"] == {}
        assert site.side.config(TOPIC) == settings


@pytest.mark.parametrize("end", sample_folder.ENDS)
@pytest.mark.parametrize("sample", [pytest.param(one, marks=[] if one == "backup-1" else later) for one in SAMPLES])
def test_a_topic_returns_from_each_earlier_release(tmp_path, sample, end):
    """The judge reads the sample from a broker that runs on another copy."""
    with sample_folder.server_on(unpacked(sample, tmp_path / "judged") / end) as old:
        side = Side(old.listeners()["PLAINTEXT"])
        names = {"none", "lz4", "segments", "compacted", "cleaned", "journaled"} if sample != "backup-1" else {"lz4"}
        saved = {name: seen(side, name) for name in names & set(side.topics())}

    with started(tmp_path, RETENTION_MS=-1) as site:
        site.backup = unpacked(sample, tmp_path) / end
        files = files_of(site.backup)
        for name, expected in saved.items():
            output = site.run("--execute", topic=name)
            assert seen(site.side, name) == expected, name
            if (sample, name) == (OLDEST, "compacted"):
                assert "will be compacted" in output
        assert saved and files_of(site.backup) == files


@later
@pytest.mark.parametrize("protocol", ["0.11", "0.12"])
def test_a_topic_returns_to_a_gateway_with_a_topic_map(site, tmp_path, protocol):
    (tmp_path / "map.toml").write_text(f'default_stream = "kafka"\n[topics."{TOPIC}"]\nstream = "sales"\ntopic = "eu"\n')
    with started(tmp_path / "gateway", protocol, TOPIC_MAP_PATH=tmp_path / "map.toml") as gateway:
        gateway.backup = site.backup
        (broker,) = gateway.broker.brokers
        variables = {f"IGGY_KAFKA_{key}": value for key, value in broker.settings.items() if value is not None}

        for _ in range(2):
            gateway.run("--execute", site.origin(), **variables)
            assert seen(gateway.side, TOPIC) == site.saved
            gateway.side.commit(GROUP, (TOPIC, 0, 2))


# ---- refusals ----


def test_a_wrong_command_line_or_backup_is_refused(site):
    assert "not a pattern" in site.run("--execute", code=2, topic="orders.*")
    assert "--topic is given twice" in site.run("--execute", "--topic", "orders-eu", code=2)
    assert "has no topic orders_eu" in site.refusal(topic="orders_eu")
    assert "in the stream kafka, not in shop" in site.refusal(IGGY_KAFKA_IGGY_STREAM="shop")
    assert "TMPDIR" in site.run("--execute", code=1, TMPDIR=str(site.folder / "missing"))
    assert "TMPDIR" in site.run("--execute", code=1, TMPDIR=str(site.backup / "topics"))

    backup, site.backup = site.backup, site.broker.data
    assert "is in use by a broker" in site.refusal()
    site.backup = backup

    for option in "--execute", "--keep-expired", "--bootstrap-server=127.0.0.1:1", "--command-config=f", "--timeout=1":
        command = [binary(), "restore", site.backup, f"--data-dir={site.folder}/other", option]
        done = subprocess.run(command, env={}, capture_output=True, text=True, check=False)
        assert done.returncode == 2 and f"{option.partition('=')[0]} needs --topic" in done.stderr
    assert not (site.folder / "other").exists()


def test_only_the_corruption_of_this_topic_prevents_its_restore(site):
    own, other = (next(site.backup.glob(f"topics/*/{number}/0/*.log")) for number in (1, 2))
    content = own.read_bytes()
    own.write_bytes(content.replace(b"v4", b"v5"))
    assert "is corrupt" in site.refusal()
    own.unlink()
    assert "is corrupt" in site.refusal()

    own.write_bytes(content)
    other.unlink()
    site.run("--execute")
    assert_restored(site)


@pytest.mark.root
def test_a_full_tmpdir_is_refused_and_a_read_only_backup_is_not(tmp_path):
    with started(tmp_path) as site, Mount(tmp_path / "medium", "size=16m") as medium:
        site.backup = tmp_path / "medium/backup"
        prepare(site, noise(2000) + noise(2, partition=1))
        medium.remount("ro")

        # The room ends in the copy, at the start of its broker, and before the import's state.
        with Mount(site.scratch, "size=1m") as scratch:
            for size in "1m", "2400k", "8m":
                scratch.remount(f"size={size}")
                assert "room" in site.refusal()

        assert "--keep-in" in site.refusal()
        site.run("--execute", f"--keep-in={tmp_path}")
        assert_restored(site)


@pytest.mark.parametrize(
    ("kind", "setting", "records"),
    [
        pytest.param("embedded", "MAX_FRAME_SIZE", 1, id="record"),
        pytest.param("embedded", "MAX_FRAME_SIZE", 100, id="batch", marks=later),
        pytest.param("0.12", "IGGY_MAX_MESSAGE_SIZE", 1, id="gateway", marks=later),
    ],
)
def test_records_above_a_limit_of_the_broker_are_found_before_the_deletion(tmp_path, kind, setting, records):
    with started(tmp_path / "old") as old:
        fill(old.side, TOPIC, noise(records, 400_000 // records))
        old.back_up()
        origin = old.origin()

    with started(tmp_path / "new", kind, **{setting: "256KiB"}) as site:
        site.backup = old.backup
        fill(site.side, TOPIC, numbered(3))
        assert re.search(f"is 262144. Raise .*IGGY_KAFKA_{setting}", site.refusal("--timeout=5000", origin))


def test_more_partitions_than_a_kafka_client_can_create_are_found_before_the_deletion(tmp_path):
    with started(tmp_path, iggy=True) as site:
        site.side.create(TOPIC, 1)
        Root(site.broker.iggy_address).client.call(IGGY_CREATE_PARTITIONS, ident("kafka") + ident(TOPIC) + struct.pack("<I", 1000))
        site.back_up()

        output = site.run("--execute", code=1)
        assert site.side.topics().get(TOPIC) == 1001
        assert "does not accept the topic" in output and "Nothing was changed" in output


def test_active_members_of_the_topics_groups_prevent_the_restore(site):
    conn = Conn(site.bootstrap)
    join_classic(conn, "uncommitted", TOPIC)
    join_consumer(conn, GROUP, "member", topics=[NEIGHBOUR])  # a commit for this group would be refused
    join_classic(conn, "innocent", NEIGHBOUR)
    join_consumer(conn, "harmless", "member", topics=[NEIGHBOUR])

    assert sorted(re.findall(r"the group (\w+) uses the topic", site.refusal())) == [GROUP, "uncommitted"]


def test_a_producer_prevents_the_restore(site, stop_at):
    process, client = site.stopped_at(stop_at, FETCH, 1)
    samples.write(site.side, TOPIC, numbered(1))
    latest = seen(site.side, TOPIC)

    os.kill(client, signal.SIGCONT)
    assert "producers still write" in site.finish(process, 1)
    assert seen(site.side, TOPIC) == latest


def test_each_missing_permission_is_found_before_the_deletion(tmp_path):
    operations = ("Read", "Write", "Create", "Delete", "DescribeConfigs", "AlterConfigs")
    needs = {f"{one} on the topic": ("topic", TOPIC, re.sub("(?<=.)C", "_C", one)) for one in operations}
    needs["Read on the group"] = ("group", GROUP, "read")

    with started(tmp_path, LISTENERS=LISTENERS, iggy=True) as site:
        prepare(site, numbered(10, 2))
        Root(site.broker.iggy_address).create("operator")
        address = site.broker.listeners()["SASL_PLAINTEXT"]
        login = {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN"}
        admin = Side(address, **login, **{"sasl.username": ROOT_USER, "sasl.password": ROOT_PASSWORD}).admin

        login |= {"bootstrap.servers": address, "sasl.username": "operator", "sasl.password": PASSWORD}
        (tmp_path / "client").write_text("".join(f"{key}={value}\n" for key, value in login.items()))

        def fields(kind, name, operation, permission):
            return kind, name, "literal", "User:operator", "*", operation, permission

        def add(*row):
            (answer,) = admin.create_acls([AclBinding(*fields(*row))]).values()
            answer.result()

        for need in needs.values():
            add(*need, "allow")
        for text, need in needs.items():
            add(*need, "deny")
            assert f"needs {text.removesuffix(' on the topic')}" in site.refusal("--command-config", tmp_path / "client"), text
            (answer,) = admin.delete_acls([AclBindingFilter(*fields(*need, "deny"))]).values()
            answer.result()

        site.run("--execute", "--command-config", tmp_path / "client")
        assert_restored(site)


# ---- the processes ----


def test_the_private_broker_has_one_loopback_port_and_no_known_password(tmp_path, stop_at):
    with started(tmp_path, LISTENERS=LISTENERS, iggy=True) as site:
        Root(site.broker.iggy_address).create("former")
        process, client = prepare(site, numbered(10, 2)).stopped_at(stop_at, FETCH, 1)

        sockets = {os.readlink(path) for pid in site.processes() for path in Path(f"/proc/{pid}/fd").iterdir()}
        table = [line.split() for name in ("tcp", "tcp6") for line in Path("/proc/net", name).read_text().splitlines()]
        ((host, port),) = (row[1].split(":") for row in table if row[3] == "0A" and f"socket:[{row[9]}]" in sockets)
        assert host == "0100007F"

        (directory,) = site.scratch.iterdir()
        password = re.search("password=(.+)", (directory / "client.properties").read_text())[1]
        assert directory.stat().st_mode & 0o077 == 0
        assert not any(password.encode() in Path(f"/proc/{pid}/cmdline").read_bytes() for pid in site.processes())

        address = f"127.0.0.1:{int(port, 16)}"
        with Conn(address) as conn:
            conn.send("Metadata", 9, {})
            assert conn.recv() is CLOSED

        for user, secret in (ROOT_USER, ROOT_PASSWORD), ("former", PASSWORD), ("restore", password), ("restore", ROOT_PASSWORD):
            with Conn(address) as conn:
                conn.rq("SaslHandshake", 1, {"mech": "PLAIN"})
                answer = conn.rq("SaslAuthenticate", 2, {"data": f"\0{user}\0{secret}".encode()})
                assert (answer["err"] == 0) == (secret == password), user

        os.kill(client, signal.SIGCONT)
        site.finish(process, 0)


# Before the deletion, the checks and the copy of the live topic send the same requests.
STEPS = {"copy": (COPY, 1), "plan": (FETCH, 1), "deleted": (DELETE, 1), "created": (CREATE, 1, DELETE)}
STEPS |= {"records": (PRODUCE, 2, DELETE), "commit": (COMMIT, 1, DELETE)}


def test_a_kill_at_any_step_leaves_nothing_behind_and_a_repetition_restores(tmp_path, stop_at):
    with started(tmp_path) as site:
        prepare(site, noise(1500) + noise(2, partition=1))
        latest = seen(site.side, TOPIC)

        for number, (step, place) in enumerate(STEPS.items()):
            process, _ = site.stopped_at(stop_at, *place)
            (os.killpg if number % 2 else os.kill)(process.pid, signal.SIGKILL)
            site.finish(process, -signal.SIGKILL)

            if step in ("copy", "plan"):
                assert seen(site.side, TOPIC) == latest
                continue
            if step == "deleted":
                wait_until(lambda: TOPIC not in site.side.topics(), "the deletion")
            if step == "records":
                wait_until(lambda: 0 < sum(map(len, site.side.read(TOPIC))) < 1500, "a part of the records")

            site.run("--execute")
            assert_restored(site)


def test_a_topic_that_a_client_creates_after_the_deletion_is_replaced_too(site, stop_at):
    process, client = site.stopped_at(stop_at, *STEPS["deleted"])
    wait_until(lambda: TOPIC not in site.side.topics(), "the deletion")
    site.side.create(TOPIC, 5)

    os.kill(client, signal.SIGCONT)
    site.finish(process, 0)
    assert_restored(site)


def test_a_producer_during_the_copy_fails_the_restore_without_advice_for_the_import(site, stop_at):
    process, client = site.stopped_at(stop_at, *STEPS["created"])
    wait_until(lambda: site.side.read(TOPIC) == [[], []] if TOPIC in site.side.topics() else False, "the new topic")
    samples.write(site.side, TOPIC, numbered(1))

    os.kill(client, signal.SIGCONT)
    errors = site.finish(process, 1).partition("Restoring")[2]
    assert "has records in it" in errors and "is not completely restored" in errors and " --" not in errors, errors

    site.run("--execute")
    assert_restored(site)


@later
def test_the_copy_shows_its_progress_and_outlasts_a_kill_of_the_broker(tmp_path, stop_at):
    """The records are more than the import sends ahead, and the pause is longer than the bar's interval."""
    terminal, device = os.openpty()
    with started(tmp_path) as site, open(terminal, "rb", buffering=0) as screen:
        prepare(site, noise(300, 100_000) + noise(2, partition=1))
        process, client = site.stopped_at(stop_at, *STEPS["records"], stderr=device)
        site.broker.kill()
        site.broker.start()
        time.sleep(1)

        os.kill(client, signal.SIGCONT)
        shown = b""
        os.close(device)
        with contextlib.suppress(OSError):  # the end of a terminal
            while True:
                shown += screen.read(4096)

        site.finish(process, 0)
        assert_restored(site)
        assert re.search(rb"Checking: +\d+%", shown) and re.search(rb"copying \[.*\d+%", shown), shown


def test_the_end_of_the_private_broker_ends_the_command(site, stop_at):
    latest = seen(site.side, TOPIC)
    process, client = site.stopped_at(stop_at, *STEPS["plan"])
    (broker,) = (pid for pid in site.processes() if os.readlink(f"/proc/{pid}/fd/2").endswith("broker.log"))

    os.kill(broker, signal.SIGKILL)

    # The client gets SIGTERM, which waits while it is stopped.
    wait_until(lambda: re.search(r"ShdPnd:\s+0*4000\n", Path(f"/proc/{client}/status").read_text()), "the signal")
    os.kill(client, signal.SIGCONT)
    assert "the broker that serves the backup has ended" in site.finish(process, 1)
    assert seen(site.side, TOPIC) == latest


def test_ctrl_c_leaves_the_topics_own_settings_and_says_what_to_do(tmp_path, stop_at):
    with started(tmp_path) as site:
        process, client = prepare(site, noise(1500) + noise(2, partition=1)).stopped_at(stop_at, *STEPS["records"])
        assert own_config(site.side, TOPIC)["message.timestamp.type"] == "CreateTime"

        os.killpg(process.pid, signal.SIGINT)
        os.kill(client, signal.SIGCONT)
        output = site.finish(process, 1)
        assert "is not completely restored" in output and "Restored" not in output
        assert own_config(site.side, TOPIC) == OWN


def test_the_next_run_deletes_the_copy_of_one_whose_processes_were_all_killed(site, stop_at):
    process, _ = site.stopped_at(stop_at, FETCH, 1)
    (directory,) = site.scratch.iterdir()
    foreign, link = site.scratch / "foreign", directory.with_name(directory.name[:-16] + "0" * 16)
    foreign.mkdir()
    (foreign / "file").touch()
    link.symlink_to(foreign)
    (directory / "link").symlink_to(foreign)

    # The copy of a running command stays.
    assert site.start().wait(PATIENCE_S) == 0 and (directory / "copy").exists()

    pids = list(site.processes())
    for number in signal.SIGSTOP, signal.SIGKILL:
        for pid in pids:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, number)
    process.communicate()
    wait_until(lambda: not site.processes(), "the end of all processes")
    assert directory.exists()

    assert site.start().wait(PATIENCE_S) == 0
    assert set(site.scratch.iterdir()) == {foreign, link} and (foreign / "file").exists()
