"""A minimal Debian 12 without a compiler, in a folder. Only root can make one."""

import fcntl
import os
import shutil
import subprocess
from contextlib import contextmanager
from pathlib import Path

from tests import ROOT
from tests.support.peers import need_packages

CACHE = Path(os.environ.get("XDG_CACHE_HOME", Path.home() / ".cache")) / "iggy-gateway-kafka"

# The kernel hands ELF files for ARM64 (machine 0xb7, at byte 18) to qemu. Since Linux 6.7, a user namespace
# has such rules of its own, so those of the machine do not change.
RUN_ARM64 = r"""mount -t binfmt_misc none /proc/sys/fs/binfmt_misc
printf %s ':arm64:M:18:\xb7\x00::/usr/bin/qemu-aarch64:' > /proc/sys/fs/binfmt_misc/register
"""


class CleanRoot:
    def __init__(self, path):
        self.path = path

    def run(self, script, network=False, check=True, arm64=False):
        """Run a bash script as root, until its first error. Its processes and mounts end with the script.

        Without `network` the script has a loopback interface of its own, so that all default ports are free.
        With `arm64` it can start programs for ARM64, if the root has qemu-user.
        """
        enter = 'mount -t proc proc "$0/proc" && exec chroot "$0" bash -euo pipefail -c "$1"'
        command = ["unshare", "--mount", "--pid", "--fork", "--kill-child"]
        variables = {"PATH": "/usr/sbin:/usr/bin", "HOME": "/root", "DEBIAN_FRONTEND": "noninteractive"}
        if network:
            variables |= {name: value for name, value in os.environ.items() if name.endswith("_proxy")}
        else:
            command.append("--net")
            enter = f"ip link set lo up && {enter}"
        if arm64:
            command.append("--map-root-user")
            script = RUN_ARM64 + script

        result = subprocess.run([*command, "sh", "-c", enter, self.path, script], env=variables, text=True,
                                stdin=subprocess.DEVNULL, capture_output=True, timeout=900, check=False)
        assert not check or result.returncode == 0, result.stdout + result.stderr
        return result

    def install(self, *packages):
        """Install packages by their names, or by the paths of their files in the root."""
        options = "-y --no-install-recommends -o DPkg::Options::=--force-unsafe-io"
        return self.run(f"apt-get update && apt-get install {options} {' '.join(packages)}", network=True)


def beside_a_source(program, commands, *options):
    """A script for CleanRoot.run. During the commands a server with these options listens on 127.0.0.1:9092.
    Its topic "old" has the record "tea". kcat trusts the authority in /authority.pem, if that file exists."""
    own = "--bind-addr=127.0.0.1:9092 --http-addr=127.0.0.1:9097 --iggy-listen-addr=off"
    return f"""
        {program} {own} --data-dir="$(mktemp -d)" --auto-create-topics {" ".join(options)} >&2 &
        source=$!
        until {program} {own} --check-ready >&2; do kill -0 $source; sleep 0.1; done
        tls=$(test ! -e /authority.pem || echo -X security.protocol=SSL -X ssl.ca.location=/authority.pem)
        echo tea | kcat -b 127.0.0.1:9092 $tls -P -t old
        {commands}
        kill $source
        wait $source"""


def cached(name, make):
    """The directory of this name in the cache. If it is missing, make(path) creates it under another name."""
    CACHE.mkdir(parents=True, exist_ok=True)
    with (CACHE / f"{name}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (CACHE / name).exists():
            need_packages("long")
            partial = CACHE / f"{name}.partial"
            shutil.rmtree(partial, ignore_errors=True)
            make(partial)
            partial.rename(CACHE / name)
    return CACHE / name


def debian_12():
    """The cached root, which must not change."""

    def make(path):
        subprocess.run([ROOT / "tools/debian_root", path], check=True)
        CleanRoot(path).run("apt-get clean && apt-get update", network=True)

    return cached("debian-12", make)


@contextmanager
def clean_root(path):
    """A new root at `path`, which is deleted afterwards."""
    try:
        subprocess.run(["cp", "-aT", debian_12(), path], check=True)
        yield CleanRoot(path)
    finally:
        subprocess.run(["rm", "-rf", "--one-file-system", path], check=True)
