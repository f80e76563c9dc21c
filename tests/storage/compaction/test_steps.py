"""A crash, a power cut and a full disk at each step of compaction lose nothing and bring back no deleted key.

steps.c halts the cleaner before each system call that changes a file. There the test reads the log, and takes
each image that a crash or a power cut could leave of the partition's folder: {name: content}. Another server
then opens all images, as the partitions of one topic.
"""

import contextlib
import errno
import re
import socket
import subprocess
import threading
import time
from pathlib import Path

import pytest

from tests.storage.campaign.disk import LIBRARY, Disk
from tests.storage.durability.load import PATIENCE_S, connect, fetch
from tests.support.builds import binary
from tests.support.deployment import deployment
from tests.support.kwire import batch, batches, mktopic, perr, produce
from tests.support.server import page
from tests.support.wait import wait_until

GO, SKIP = 0, 255  # answers to steps.c
KEEP = {"retention.ms": "-1"}
COMPACT = {"cleanup.policy": "compact,delete", "retention.ms": str(200 * 365 * 86_400_000)}
COMPACT |= {"delete.retention.ms": "0", "min.cleanable.dirty.ratio": "0"}

# One batch for each segment. Retention keeps segments of the two times apart, so a pass writes two files, and
# the value of x is in another file than its tombstone. A second pass removes the tombstones.
OLD_MS, NEW_MS = 1_000, 1_700_000_000_000
SEGMENTS = [
    (OLD_MS, [(b"a", b"1"), (b"b", b"1"), (b"x", b"1")]),
    (OLD_MS, [(b"y", b"1"), (b"c", b"1")]),
    (OLD_MS, [(b"y", None), (b"d", b"1"), (b"a", b"2")]),
    (NEW_MS, [(b"x", None), (b"b", b"2")]),
    (NEW_MS, [(b"e", b"1"), (b"b", b"3")]),
    (NEW_MS, [(b"f", b"1")]),
]
WRITTEN = list(enumerate(record for _, records in SEGMENTS for record in records))
COMPACTED = [WRITTEN[offset] for offset in (4, 6, 7, 10, 11, 12)]


def folder_of(server, partition):
    return Path(server.data, "topics/1/1", str(partition))


def image_of(folder):
    return {path.name: path.read_bytes() for path in folder.iterdir()}


def leftovers(server, partition):
    return [path.name for path in folder_of(server, partition).iterdir() if path.suffix in (".new", ".merge")]


def server_with(images, settings):
    """A server that is not running. Its topic has a partition for each image."""
    server = deployment("embedded", HTTP_ADDR="127.0.0.1:0").start()
    with connect(server) as conn:
        assert mktopic(conn, "t", len(images), settings) == 0
    assert server.stop() == 0
    Path(server.data, "backup.list").unlink()  # the images are of crashes, which leave none

    for partition, image in enumerate(images):
        folder_of(server, partition).mkdir(parents=True)
        for name, content in image.items():
            (folder_of(server, partition) / name).write_bytes(content)
    return server


def read(conn, partition, start=0):
    """(offset, (key, value)) of all records from an offset on."""
    found, offset = [], start
    while offset < len(WRITTEN):
        part = fetch(conn, "t", partition, offset)
        assert (part["err"], part["hw"]) == (0, len(WRITTEN)), f"offset {offset} cannot be read"
        got = batches(part["rec"])
        found += [(one.off, (one.key, one.val)) for each in got for one in each["recs"] if one.off >= offset]
        offset = got[-1]["base"] + got[-1]["lod"] + 1
    return found


def state(records):
    return {key: value for key, value in dict(record for _, record in records).items() if value is not None}


def check(conn, partition):
    """For a log that does not change in the meantime."""
    found = read(conn, partition)
    assert found == sorted(set(found) & set(WRITTEN)) and state(found) == state(WRITTEN)
    for start in (3, 5, 10):  # where the segments began that are joined to others
        assert read(conn, partition, start) == [one for one in found if one[0] >= start], "old files are read"


def check_images(images):
    with server_with(images, KEEP).start() as server, connect(server) as conn:
        for partition, image in enumerate(images):
            print("image:", sorted(image))
            check(conn, partition)
            assert not leftovers(server, partition)


def wait_for_idle_cleaner(server):
    idle = "compaction_pending_partitions 0"
    wait_until(lambda: idle in page(server.http_address, "/metrics")[1], "the cleaner stays busy", PATIENCE_S)


def wait_for_compaction(server, count):
    with connect(server) as conn:
        for partition in range(count):
            wait_until(
                lambda p=partition: not leftovers(server, p) and read(conn, p) == COMPACTED,
                f"partition {partition} is not compacted",
                PATIENCE_S,
            )
    wait_for_idle_cleaner(server)


@contextlib.contextmanager
def stepping(server, preload, answer, disk=None):
    """Runs the server. answer(partition, step) decides about each step, for example "create .merge"."""
    errors, started = [], threading.Event()

    def serve():
        started.wait()
        while True:
            with listener.accept()[0] as asking, asking.makefile() as lines:
                asked = re.match(r"(\w+) .*topics/1/1/(\d+)/[-\d]*([.a-z]*)", lines.readline())
                if not asked:
                    return
                try:
                    asking.sendall(bytes([answer(int(asked[2]), f"{asked[1]} {asked[3] or 'folder'}")]))
                except Exception as error:
                    errors.append(error)

    with socket.create_server(("127.0.0.1", 0)) as listener:
        thread = threading.Thread(target=serve, daemon=True)
        thread.start()
        command = preload("storage/compaction/steps", DISK_STEPS=listener.getsockname()[1], **(disk.environment if disk else {}))
        if disk:
            command[1] += ":" + preload(LIBRARY)[1].removeprefix("LD_PRELOAD=")
        try:
            with server.start(command):
                started.set()
                yield
        finally:
            started.set()
            socket.create_connection(listener.getsockname()).close()
            thread.join()
            if errors:
                raise errors[0]


def number_of_last(steps):
    """Which call of its kind the last step is. Syncs of the folder before the marker are for the producer states."""
    if steps[-1] != "sync folder":
        return steps.count(steps[-1])
    return steps[steps.index("create .merge") :].count(steps[-1]) if "create .merge" in steps else 0


def run_and_take_images(preload, image, skipped=None):
    """Compacts an image, and returns all steps and images. skipped: (step, n), whose nth call is left out."""
    server = server_with([image], COMPACT)
    disk, folder, steps, images = Disk(server.data, f"{server.folder}/disk"), folder_of(server, 0), [], []

    def answer(partition, step):
        with connect(server) as conn:
            check(conn, partition)

        for one in (image_of(folder), *disk.each_after_power_cut(folder)):
            if one not in images:
                images.append(one)

        steps.append(step)
        return SKIP if (step, number_of_last(steps)) == skipped else GO

    with stepping(server, preload, answer, disk):
        wait_for_compaction(server, 1)
    return steps, images


@pytest.fixture(scope="module")
def dirty():
    """The image before compaction."""
    with deployment("embedded") as server, connect(server) as conn:
        assert mktopic(conn, "t", 1, KEEP | {"segment.ms": "1"}) == 0
        for timestamp, records in SEGMENTS:
            time.sleep(0.003)  # more than segment.ms
            assert perr(produce(conn, [("t", 0, batch(records, ts=timestamp))], timeout=120_000))["err"] == 0
        assert server.stop() == 0

        # Upkeep may have begun one more segment.
        image = {name: one for name, one in image_of(folder_of(server, 0)).items() if int(name[:20]) < len(WRITTEN)}
    assert len(image) == 2 * len(SEGMENTS) + 1 and image[f"{0:020}.producers"] == b""
    return image


@pytest.fixture(scope="module")
def run(preload, dirty):
    return run_and_take_images(preload, dirty)


def test_a_crash_or_a_power_cut_at_each_step_keeps_the_state_of_every_key(run):
    steps, images = run
    print(f"{len(steps)} steps, {len(images)} images")
    assert steps.count("rename .log.new") == 4 and steps.count("delete .log") == 3
    check_images(images)


def test_a_backup_at_each_step_keeps_the_state_of_every_key(run, tmp_path):
    _, images = run
    with server_with(images, KEEP) as source:
        subprocess.run([binary(), "backup", tmp_path / "copy", f"--data-dir={source.data}"], env={}, check=True)

    with deployment("embedded", data=str(tmp_path / "copy")) as server, connect(server) as conn:
        for partition in range(len(images)):
            check(conn, partition)


@pytest.mark.release("packages")
def test_compaction_completes_after_a_crash_or_a_power_cut_at_each_step(run):
    _, images = run
    with server_with(images, COMPACT).start() as server:
        wait_for_compaction(server, len(images))


@pytest.mark.parametrize(
    "skipped",
    [
        pytest.param(("create .merge", 1), id="the marker"),
        pytest.param(("sync .log.new", 1), id="the sync of step 1", marks=pytest.mark.release),
        *(pytest.param(("sync folder", n), id=f"the sync of step {2 * n}", marks=pytest.mark.release) for n in (1, 2, 3)),
    ],
)
def test_the_check_fails_without(skipped, preload, dirty):
    _, images = run_and_take_images(preload, dirty, skipped)
    with pytest.raises(AssertionError, match="cannot be read|old files are read"):
        check_images(images)


@pytest.mark.parametrize(
    ("error", "is_whole"),
    [(errno.ENOSPC, False), *(pytest.param(one, True, marks=pytest.mark.release) for one in (errno.ENOSPC, errno.EIO))],
)
def test_a_disk_that_fails_from_each_step_on_loses_nothing_and_compaction_resumes(error, is_whole, preload, dirty, run):
    """In partition n, step n and all later ones fail. The short form has the steps of the first replacement."""
    steps, _ = run
    steps = [step for step in steps if not step.startswith("measure")]
    count = len(steps) if is_whole else steps.index("delete .merge") + 1
    server, done, repaired = server_with([dirty] * count, COMPACT), [0] * count, threading.Event()

    def answer(partition, step):
        if step.startswith("measure") or repaired.is_set():
            return GO
        done[partition] += 1
        return error if done[partition] > partition else GO

    with stepping(server, preload, answer), connect(server) as conn:
        wait_until(lambda: all(done[one] > one for one in range(count)), "a step is not reached", PATIENCE_S, pause=0.005)
        wait_for_idle_cleaner(server)
        for partition in range(count):
            check(conn, partition)

        server.pause()  # upkeep finishes replacements too, and its calls do not fail
        images = [image_of(folder_of(server, partition)) for partition in range(count)]
        server.resume()

        repaired.set()
        check_images(images)
        wait_for_compaction(server, count)


def test_a_nearly_full_disk_is_left_to_producers(preload, dirty):
    server, steps = server_with([dirty], COMPACT), []

    def answer(_, step):
        steps.append(step)
        return errno.ENOSPC if step.startswith("measure") else GO

    with stepping(server, preload, answer), connect(server) as conn:
        wait_until(lambda: "compaction failed" in server.log(), "no pass fails", PATIENCE_S)
        assert "write .log.new" not in steps and "delete .log.new" in steps
        assert read(conn, 0) == WRITTEN
        assert perr(produce(conn, [("t", 0, batch([(b"g", b"1")]))], timeout=120_000))["err"] == 0
