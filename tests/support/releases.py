"""The programs of earlier releases, built from the history of this repository."""

import fcntl
import os
import subprocess

from tests import ROOT


def program(commit):
    """The variable RELEASED_BIN_<commit> can name a finished program."""
    if given := os.environ.get(f"RELEASED_BIN_{commit}"):
        return given

    folder = ROOT / "build" / commit
    folder.mkdir(parents=True, exist_ok=True)
    with (folder / ".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # suites run at the same time
        sources = subprocess.run(["git", "archive", commit], cwd=ROOT, stdout=subprocess.PIPE, check=True).stdout
        subprocess.run(["tar", "x"], cwd=folder, input=sources, check=True)
        subprocess.run(["tools/build", "release", "iggy-gateway-kafka"], cwd=folder, check=True)
    return str(folder / "build" / "release" / "iggy-gateway-kafka")
