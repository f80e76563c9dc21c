"""Containers of Containerfile's last stage, without Docker: a directory with this system's programs, under chroot.
All containers of a test share its network. ../systems runs the real image."""

import contextlib
import json
import os
import re
import secrets
import shlex
import shutil
import signal
import subprocess
from pathlib import Path

from tests import ROOT
from tests.support import effort
from tests.support.builds import PROGRAM, binary
from tests.support.compose import CONTAINERFILE, IMAGE
from tests.support.wait import wait_until

LAST_STAGE = CONTAINERFILE.rpartition("\nFROM ")[2].replace("\\\n", " ")
ENTRY_POINT = json.loads(re.search(r"^ENTRYPOINT (.*)", LAST_STAGE, re.M)[1])
HEALTH_CHECK = json.loads(re.search(r"^HEALTHCHECK .* CMD (.*)", LAST_STAGE, re.M)[1])
VARIABLES = {f"IGGY_KAFKA_{name}": value for name, value in IMAGE.items()} | {"PATH": "/usr/local/sbin:/usr/local/bin:/usr/bin"}
SYSTEM = [name for name in ("usr/bin", "usr/lib", "usr/lib64", "proc") if Path("/", name).is_dir()]
FILES = {
    "etc/passwd": "root:x:0:0::/:/bin/sh\ngateway:x:999:999::/:/bin/sh\n",
    "etc/group": "root:x:0:\ngateway:x:999:\n",
    "etc/hosts": "127.0.0.1 localhost kafka broker shop_kafka\n",
    "etc/nsswitch.conf": "hosts: files\n",
    "dev/null": "",
    "dev/urandom": "",
}


def inside(root, words, user="0", variables=VARIABLES, mounts=()):
    """The command that runs `words` in `root`. mounts: pairs of a source and a path in the container."""
    table = [(root, "", "bind"), *((f"/{name}", f"/{name}", "rbind,ro") for name in SYSTEM)]
    table += [(source, path, "bind") for source, path in [("/dev/null",) * 2, ("/dev/urandom",) * 2, *mounts]]
    steps = [shlex.join(["mount", "-o", options, str(source), f"{root}{path}"]) for source, path, options in table]

    script = "; ".join([*steps, "hostname kafka", 'exec chroot "$@"'])
    settings = [f"{name}={value}" for name, value in variables.items() if value is not None]
    return ["unshare", "--mount", "--uts", "sh", "-ec", script, "-", f"--userspec={user}", root, "env", "-i", *settings, *words]


def open_ports():
    return {line.split()[3] for line in subprocess.check_output(["ss", "-Hltn"], text=True).splitlines()}


def build_image(root):
    """The built programs become empty files, on which each container mounts those under test."""
    root.chmod(0o755)
    for name in (*SYSTEM, "usr/local/bin", "etc", "dev", "tmp"):
        (root / name).mkdir(parents=True)
    (root / "tmp").chmod(0o1777)
    for name in ("bin", "lib", "lib64"):
        (root / name).symlink_to(f"usr/{name}")
    for name, text in FILES.items():
        (root / name).write_text(text)

    for word, rest in re.findall(r"^(COPY|RUN) (.*)", LAST_STAGE, re.M):
        if word == "RUN":
            steps = [step for step in rest.split("&&") if not re.search(r"\bapt\b|useradd|/bin/sh\b", step)]
            subprocess.run(inside(root, ["sh", "-c", "&&".join(steps)]), check=True)
            continue

        *sources, target = rest.removeprefix("--from=build").split()
        for source in sources:
            path = root / (target[1:] + Path(source).name * target.endswith("/"))
            path.parent.mkdir(parents=True, exist_ok=True)
            if source.startswith("/"):
                path.touch()
            else:
                shutil.copy(ROOT / source, path)

    if "netcat-openbsd" in LAST_STAGE:  # no package is installed, so this stands for `nc -z HOST PORT`
        (root / "usr/local/bin/nc").write_text('#!/bin/bash\nexec < "/dev/tcp/$2/$3"\n')
        (root / "usr/local/bin/nc").chmod(0o755)
    return root


class Container:
    """Starts a service of a Compose file. Its volumes are directories in `folder`."""

    def __init__(self, image, folder, service):
        self.image, self.folder, self.service = image, folder, service
        self.root = folder / secrets.token_hex(4)
        subprocess.run(["cp", "-a", image, self.root], check=True)
        self.user, self.variables = service.get("user", "999"), VARIABLES | service.get("environment", {})

        programs = {path.name: Path(binary()).with_name(path.name) for path in image.glob(f"usr/local/bin/{PROGRAM}*")}
        self.mounts = [(path, f"/usr/local/bin/{name}") for name, path in (programs | {PROGRAM: binary()}).items()]
        if "ln -sf bash /bin/sh" in LAST_STAGE:  # /bin is this system's, so a mount stands for the link
            self.mounts.append(("/usr/bin/bash", "/usr/bin/sh"))

        volumes = {"/data": secrets.token_hex(32)} | dict(reversed(entry.split(":")) for entry in service.get("volumes", []))
        for path, name in volumes.items():
            self._mount(folder, name, path)

        words = [word.replace("$$", "$") for word in service.get("entrypoint", ENTRY_POINT) + service.get("command", [])]
        with self.root.with_suffix(".log").open("w") as log:
            self.process = subprocess.Popen(self._inside(words), stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)

    def _mount(self, folder, name, path):
        """A new named volume is a copy of the image's directory. A new bind mount belongs to Kafka's user."""
        source, target = folder / name, self.root / path[1:]
        target.mkdir(parents=True, exist_ok=True)
        if path.startswith("/data/"):
            data = next(volume for volume, place in self.mounts if place == "/data")
            (data / path.removeprefix("/data/")).mkdir(exist_ok=True)

        self.mounts.append((source, path))
        if source.exists():
            return

        if name.startswith("./"):
            source.mkdir(0o755)
            os.chown(source, 1000, 1000)
        else:
            subprocess.run(["cp", "-a", target, source], check=True)

    def _inside(self, words):
        return inside(self.root, words, self.user, self.variables, self.mounts)

    def log(self):
        return self.root.with_suffix(".log").read_text()

    def says(self, pattern):
        wait_until(lambda: re.search(pattern, self.log()) or self.process.poll() is not None, self.log)
        assert re.search(pattern, self.log()), self.log()
        return self

    def ready(self):
        return self.says("listening for Kafka")

    def ends(self, code):
        assert self.process.wait(120) == code, self.log()
        return self.log()

    def execute(self, script):
        """The output of `docker exec`, which must succeed."""
        done = subprocess.run(self._inside(["sh", "-ec", script]), capture_output=True, text=True, timeout=120, check=False)
        assert done.returncode == 0, done.stdout + done.stderr + self.log()
        return done.stdout

    def _served(self):
        """The directory, the listeners and their protection."""
        self.says("listening for Iggy")
        return re.findall(r'listening for Kafka clients" (address=\S+) .*?(tls=\S+ logins=\S+) .*?(data_dir=\S+)', self.log())

    def _ineffective_variables(self):
        variables, log = self.service.get("environment", {}), self.log()
        if "KAFKA_* variables have no effect" in log:
            return [name for name in variables if name.startswith("KAFKA_")]

        said = r"have no effect:.* {0}\b|\b{0} (is a .*, and )?has no effect|has no effect.* together with {0}\b"
        return [name for name in variables if re.search(said.format(name), log)]

    def remove_and_check_warnings(self):
        """A broker must start alike without the variables of which its log says that they have no effect."""
        names = self._ineffective_variables()
        if not names or self.process.poll() is not None or "listening for Kafka" not in self.log():
            self.kill()
            return

        with contextlib.ExitStack() as stack:
            stack.callback(self.kill)
            served = self._served()
            self.kill()

            second = Container(self.image, self.folder, self.service | {"environment": self.service["environment"] | dict.fromkeys(names)})
            stack.callback(second.kill)
            assert served and second._served() == served, f"without {names}"

    def remove(self):
        """The second start is too costly for each container of --all."""
        if effort.tier() in ("release", "long"):
            self.remove_and_check_warnings()
        self.kill()

    def kill(self):
        if self.process.poll() is None:
            os.killpg(self.process.pid, signal.SIGKILL)
            self.process.wait()
