"""A file system of its own for each node, which can lose what was not synced.

The preload libraries of tests/storage cannot do that here: Iggy writes and syncs through io_uring, not through libc.
"""

import contextlib
import subprocess
from collections.abc import Iterator
from pathlib import Path

from tests.storage.campaign.volumes import run, shut_down
from tests.support.wait import wait_until

IMAGE_BYTES = 8 << 30  # sparse


class Disk:
    """ext4 on a loop device. `data` is a link to a folder on it. Needs root."""

    def __init__(self, data: Path) -> None:
        self.image, self.path = data.with_suffix(".image"), data.with_suffix(".disk")
        with self.image.open("wb") as image:
            image.truncate(IMAGE_BYTES)
        run("mkfs.ext4", "-q", "-E", "lazy_itable_init=1,lazy_journal_init=1", self.image)
        self._mount()

        (self.path / "data").mkdir()
        run("sync", "--file-system", self.path)
        data.symlink_to(self.path / "data")

    def _mount(self) -> None:
        self.path.mkdir()
        run("mount", "-o", "loop,noinit_itable", self.image, self.path)

    def close(self) -> None:
        """The kernel closes the files of an io_uring only some time after the end of its process."""

        def is_unmounted() -> bool:
            return subprocess.run(["umount", self.path], capture_output=True, check=False).returncode == 0

        wait_until(is_unmounted, f"the unmounting of {self.path}", pause=0.1)
        self.path.rmdir()  # ends the copies of the mount in other mount namespaces

    @contextlib.contextmanager
    def without_power(self) -> Iterator[None]:
        """The node must not run. Nothing more reaches the image, from which the file system recovers after the block."""
        assert self.path.is_mount(), "this would stop the file system of the test"
        unsynced = self.path / "unsynced"
        unsynced.write_bytes(b"lost")
        shut_down(self.path)
        try:
            yield
        finally:  # the verdict on a stall starts the node
            self.close()
            self._mount()

        assert not (unsynced.exists() and unsynced.read_bytes() == b"lost"), "the cut has kept an unsynced write"
        unsynced.unlink(missing_ok=True)
