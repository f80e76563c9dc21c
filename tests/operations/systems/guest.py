"""A virtual machine with Debian 13, systemd and Docker, and without a network card. Only root can make one.

qemu emulates the processor, so programs are ten to thirty times slower there. Scripts reach the guest through
qemu's guest agent. Files reach it on a second disk.
"""

import base64
import hashlib
import json
import shutil
import socket
import subprocess
import time
from contextlib import contextmanager
from pathlib import Path

from tests import ROOT
from tests.operations.packages.clean_root import CleanRoot, cached
from tests.support.peers import need_packages
from tests.support.wait import wait_until

# The last line has what the Debian package needs, under the names of Debian 13.
PACKAGES = """
    linux-image-cloud-amd64 systemd-sysv udev dbus qemu-guest-agent sudo procps iproute2
    apparmor docker.io docker-cli docker-compose openjdk-25-jre-headless python3 python3-confluent-kafka kcat curl
    adduser libargon2-1 libdeflate0 libjansson4 libjose0 libmicrohttpd12t64 libsnappy1v5 libuv1t64
""".split()

# Docker starts only where a test needs it. The units after "mask" only cost time.
PREPARE = """
    apt-get clean
    echo guest > /etc/hostname
    echo 127.0.0.1 localhost guest > /etc/hosts
    echo '/dev/vda /inputs ext4 ro 0 0' > /etc/fstab
    mkdir /inputs
    systemctl disable docker docker.socket containerd
    systemctl mask getty.target getty-static apt-daily.timer apt-daily-upgrade.timer dpkg-db-backup.timer fstrim.timer
"""

# With the last two, qemu can reuse the code and the addresses that it has translated.
KERNEL_OPTIONS = "root=/dev/nvme0n1 rootwait rw console=ttyS0 panic=-1 quiet mitigations=off norandmaps"

OUTSIDE_PORT = "/dev/virtio-ports/outside"


def _make_disk(files, disk, size):
    subprocess.run(["mke2fs", "-q", "-t", "ext4", "-d", files, disk, size], check=True)


def _make_system(folder):
    files = folder / "files"
    folder.mkdir()
    subprocess.run([ROOT / "tools/debian_root", files, "trixie"], check=True)

    root = CleanRoot(files)
    root.install(*PACKAGES)
    root.run(PREPARE)

    shutil.copy(files / "vmlinuz", folder / "kernel")
    _make_disk(files, folder / "disk", "8G")
    subprocess.run(["rm", "-rf", "--one-file-system", files], check=True)


class Guest:
    """`outside` is a file of the host. It gets what the guest writes to OUTSIDE_PORT, and survives a kill."""

    def __init__(self, folder, inputs):
        need_packages("guest")
        recipe = hashlib.sha256(f"{PACKAGES}{PREPARE}".encode()).hexdigest()[:12]
        self.system, self.folder = cached(f"guest-{recipe}", _make_system), folder
        self.outside, self.process = folder / "outside", None

        files = folder / "files"
        files.mkdir()
        for name, source in inputs.items():
            subprocess.run(["cp", "-rL", source, files / name], check=True)
        _make_disk(files, folder / "inputs", "2G")
        shutil.rmtree(files)
        subprocess.run(["cp", "--sparse=always", self.system / "disk", folder / "disk"], check=True)

    def boot(self):
        """Returns when systemd has started all units."""
        ours, theirs = socket.socketpair()
        command = f"""
            setpriv --pdeathsig KILL qemu-system-x86_64 -nodefaults -display none -nic none -no-reboot
            -machine q35 -accel tcg,thread=single -cpu Nehalem -smp 2 -m 4G -device virtio-rng-pci
            -drive file=disk,format=raw,if=none,id=system -device nvme,drive=system,serial=system
            -drive file=inputs,format=raw,if=virtio,readonly=on
            -serial file:console -device virtio-serial
            -chardev socket,id=agent,fd={theirs.fileno()} -device virtserialport,chardev=agent,name=org.qemu.guest_agent.0
            -chardev file,id=outside,path=outside,append=on -device virtserialport,chardev=outside,name=outside
        """.split()
        kernel = ["-kernel", self.system / "kernel", "-append", KERNEL_OPTIONS]
        with theirs:
            self.process = subprocess.Popen([*command, *kernel], cwd=self.folder, pass_fds=[theirs.fileno()])

        with ours:
            ours.settimeout(600)
            self.agent = ours.makefile("rw")

        # On a busy host, --wait can return before the start has ended.
        self.run("until [[ $(systemctl is-system-running --wait) =~ running|degraded ]]; do sleep 1; done")

    def kill(self):
        """As a power cut for the guest's memory. What it has given to its disk stays, also without a flush."""
        self.process.kill()
        self.process.wait()
        self.agent.close()

    def _ask(self, command, **arguments):
        print(json.dumps({"execute": command, "arguments": arguments}), file=self.agent, flush=True)
        line = self.agent.readline()
        assert line.startswith('{"return"'), line + (self.folder / "console").read_text(errors="replace")[-3000:]
        return json.loads(line)["return"]

    def run(self, script, check=True):
        """Runs a bash script as root in /root, until its first error."""
        command = ["-euo", "pipefail", "-c", f"cd\n{script}"]
        variables = ["HOME=/root", "PATH=/usr/sbin:/usr/bin", "DEBIAN_FRONTEND=noninteractive"]
        started = self._ask("guest-exec", path="/bin/bash", arg=command, env=variables, **{"capture-output": True})

        def ended():
            status = self._ask("guest-exec-status", pid=started["pid"])
            return status["exited"] and status

        began = time.monotonic()
        status = wait_until(ended, script, seconds=900, pause=0.3)
        print(f"{time.monotonic() - began:5.1f} s  {' '.join(script.split())[:100]}")

        output, errors = (base64.b64decode(status.get(f"{name}-data", "")).decode() for name in ("out", "err"))
        assert not status.get("out-truncated")
        assert not check or status.get("exitcode") == 0, f"{script}\n{output[-5000:]}{errors[-5000:]}"
        return subprocess.CompletedProcess(script, status.get("exitcode"), output, errors)

    def write(self, path, text):
        self.run(f"base64 -d <<< {base64.b64encode(text.encode()).decode()} > {path}")


@contextmanager
def running_guest(folder: Path, inputs):
    """inputs: {name in /inputs: a file or directory of the host}."""
    guest = Guest(folder, inputs)
    try:
        guest.boot()
        yield guest
    finally:
        if guest.process:
            guest.kill()
        for disk in "disk", "inputs":
            (folder / disk).unlink()
