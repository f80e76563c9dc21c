"""DescribeLogDirs: an admin client sees the path, the disk, and what each partition takes."""
import os
import pathlib

import pytest

from tests.support.deployment import deployment
from tests.support.kwire import Conn, batch, mktopic, produce
from tests.support.metrics import log_dir

pytestmark = pytest.mark.build("asan")


def file_sizes(server):
    """What the files with records take, in ascending order."""
    return sorted(path.stat().st_size for path in pathlib.Path(server.data).rglob("*.log"))


def test_sizes_are_those_of_the_files_also_after_a_restart():
    with deployment("embedded") as server:
        admin = Conn(server.bootstrap)
        mktopic(admin, "letters", 3)
        mktopic(admin, "parcels")
        for partition, count in ((1, 1), (2, 5)):
            for _ in range(count):
                produce(admin, [("letters", partition, batch([(b"k", b"v" * 1000)]))])
        found, sizes = log_dir(server.bootstrap)
        assert (found["error_code"], found["log_dir"]) == (0, os.path.realpath(server.data))
        disk = os.statvfs(server.data)
        assert found["total_bytes"] == disk.f_blocks * disk.f_frsize >= found["usable_bytes"] > 0
        assert set(sizes) == {("letters", 0), ("letters", 1), ("letters", 2), ("parcels", 0)}
        assert sizes["letters", 0] == 0 and sorted(size for size in sizes.values() if size) == file_sizes(server)
        assert sizes["letters", 2] == 5 * sizes["letters", 1] > 5000

        some = {"letters": [2, 0, 7], "nothing": [0]}
        assert log_dir(server.bootstrap, some)[1] == {place: sizes[place] for place in (("letters", 0), ("letters", 2))}
        server.stop()
        server.start()
        assert log_dir(server.bootstrap)[1] == sizes
