"""The program of the last release, built from the history of this repository, and data that releases have stored."""

import fcntl
import os
import subprocess
import tarfile

from tests import ROOT

LAST_RELEASE = "efc60b8c"  # 0.8.0
OLD_DATA = ROOT / "tests" / "golden" / "old-data"


def last_program():
    """The variable RELEASED_BIN can name a finished program."""
    if given := os.environ.get("RELEASED_BIN"):
        return given

    folder = ROOT / "build" / LAST_RELEASE
    folder.mkdir(parents=True, exist_ok=True)
    with (folder / ".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # suites run at the same time
        sources = subprocess.run(["git", "archive", LAST_RELEASE], cwd=ROOT, stdout=subprocess.PIPE, check=True).stdout
        subprocess.run(["tar", "x"], cwd=folder, input=sources, check=True)
        subprocess.run(["tools/build", "release", "iggy-gateway-kafka"], cwd=folder, check=True)
    return str(folder / "build" / "release" / "iggy-gateway-kafka")


def unpack(sample, folder):
    """A sample of OLD_DATA. Returns the folder."""
    with tarfile.open(OLD_DATA / f"{sample}.tar.xz") as archive:
        archive.extractall(folder)
    return folder
