"""The servers that tests talk to: our binary on a data folder of its own, and an Apache Kafka broker to compare with."""

import base64
import os
import re
import shutil
import signal
import socket
import subprocess
import tempfile
import time
import urllib.error
import urllib.request
import weakref

from tests import TESTS
from tests.support import daemons
from tests.support.builds import binary
from tests.support.crashes import ServerProcess
from tests.support.fetch_rules import kafka_ports
from tests.support.network import ip_of, on
from tests.support.wait import wait_until

ROOT_USER, ROOT_PASSWORD = "iggy", "iggy-secret"
KAFKA_PORT, IGGY_PORT = 9092, 8090  # on a test host


def environment(variables):
    """Ours without any IGGY_KAFKA_ variable, and these. None: not set."""
    clean = {k: v for k, v in os.environ.items() if not k.startswith("IGGY_KAFKA_") and k != "NOTIFY_SOCKET"}
    return clean | {k if k == "NOTIFY_SOCKET" else "IGGY_KAFKA_" + k: v for k, v in variables.items() if v is not None}


def without_disk_warning(log: str) -> str:
    """A broker warns when less than 10 % of its disk is free, which depends on the machine and not on the test."""
    warning = '"the disk is almost full"'
    return re.sub(rf"(?m)^.*{warning}.*\n?", "", log) if warning in log else log


class JoinFailed(RuntimeError):
    """A gateway has ended in order, because it could not join its cluster."""


class Server:
    """Our binary. Settings are given without their prefix: Server(IDLE_TIMEOUT_SECS=1). iggy: it serves Iggy clients as well, and its first
    start makes the root user above. A setting of None is not set at all. options: its command line. Restart keeps ports and data.
    host: the Host of network.py on which it runs. Its address then replaces 127.0.0.1 in HTTP_ADDR."""

    def __init__(self, folder=None, data=None, iggy=False, program=None, options=(), host=None, **settings):
        self.program = program  # None: that of the test
        self.folder = folder or tempfile.mkdtemp(prefix="gateway-")
        self.temporary = folder is None
        self.data = data or os.path.join(self.folder, "data")
        self.log_path = os.path.join(self.folder, "log")
        self.options = options
        self.settings = {"AUTO_CREATE_TOPICS": "true"} | {key: None if value is None else str(value) for key, value in settings.items()}
        self.process, self.host, self.ip = None, host, ip_of(host)
        self.port, self.iggy_port = (KAFKA_PORT, IGGY_PORT) if host else (self._reserve(), self._reserve())
        self.iggy = iggy
        self.starts = []

    def _reserve(self) -> int:
        """A free port, which stays reserved as long as this object lives."""
        holder = reserve_port()
        weakref.finalize(self, holder.close)
        return holder.getsockname()[1]

    @property
    def bootstrap(self):
        return f"{self.ip}:{self.port}"

    @property
    def brokers(self):
        return [self]

    @property
    def iggy_server(self):
        return self if self.iggy else None

    @property
    def iggy_address(self):
        return f"{self.ip}:{self.iggy_port}"

    @property
    def http_address(self):
        """With HTTP_ADDR="127.0.0.1:0" or "0.0.0.0:0": where this start answers health checks, which it does before it serves clients."""
        return f"{self.ip}:{self._listening('health checks', time.monotonic() + 60)}"

    @property
    def pid(self):
        return self.process.pid

    def spawn(self, wrapper=()):
        """Starts it without waiting for it to listen; wrapper is a command that runs it."""
        variables = dict(self.settings)
        if "LISTENERS" not in self.settings:
            variables["BIND_ADDR"] = f"{self.ip}:{self.port}"
        if self.settings.get("BACKEND") != "iggy":
            variables["DATA_DIR"] = self.data
        # Two servers on one machine must not meet on a default port.
        if http := variables.setdefault("HTTP_ADDR", "off"):
            variables["HTTP_ADDR"] = http.replace("127.0.0.1", self.ip)
        if self.settings.get("BACKEND", "embedded") == "embedded" and "BRIDGE_ENABLED" not in self.settings:
            variables.setdefault("IGGY_LISTEN_ADDR", "off")
        if self.iggy:
            variables |= {"ROOT_USERNAME": ROOT_USER, "ROOT_PASSWORD": ROOT_PASSWORD}
            variables["IGGY_LISTEN_ADDR"] = self.iggy_address
        variables |= {key: None for key, value in self.settings.items() if value is None}

        command = [*wrapper, self.program or binary(), *self.options]
        if self.process:
            self.process.judge()  # before the next start writes to the same log
        with on(self.host):
            self.process = ServerProcess(command, self.log_path, environment(variables))
        self.log_start = self.process.log_start
        self.starts.append(self.process)
        return self

    def start(self, wrapper=(), seconds=120):
        """Returns when it listens. Each start has the same ports, unless a setting or an option asks for port 0."""
        self.spawn(wrapper)
        deadline = time.monotonic() + seconds
        self.port = self._listening("Kafka", deadline)
        if self.iggy:
            self.iggy_port = self._listening("Iggy", deadline)
        return self

    def _listening(self, side, deadline):
        while not (found := re.search(rf"listening for {side}.*?address\"?[=:]\"?(?:{re.escape(self.ip)}|0\.0\.0\.0):(\d+)", self.log())):
            if self.process.poll() is not None:
                self.process.expect_exit()  # the caller gets the exception
                failure = JoinFailed if self.process.returncode == 1 and "can't join the cluster" in self.log() else RuntimeError
                raise failure(f"ended with {self.process.returncode} before it listened: {self.log()[-2000:]}")
            if time.monotonic() > deadline:
                self.kill()
                raise RuntimeError(f"does not listen in time: {self.log()[-2000:]}")
            time.sleep(0.005)
        return int(found[1])

    def listeners(self):
        """With LISTENERS: the address of each listener by its name. start() has waited only for the first."""
        self.wait_for_line("listening for Kafka clients", (self.settings.get("LISTENERS") or "").count(",") + 1)
        found = re.findall(r"listening for Kafka clients.*?address=(127\.0\.0\.1:\d+).*listener=(\S+)", self.log())
        return {name: address for address, name in found}

    def log(self):
        """What it wrote since its last start, except for the warning about free disk space."""
        return without_disk_warning(self.whole_log())

    def whole_log(self) -> str:
        """For a test that controls the free space itself."""
        with open(self.log_path, encoding="utf-8", errors="replace") as file:
            file.seek(self.log_start)
            return file.read()

    def lines(self, text=""):
        """The lines of log() that contain the text, with their line ends."""
        return [line for line in self.log().splitlines(keepends=True) if text in line]

    def wait_for_line(self, text, count=1):
        """Waits for so many lines with the text, and returns the last of them. Fails at once if the process ends."""

        def line():
            status = self.process.poll()
            found = self.lines(text)[count - 1 :]
            assert found or status is None, f"ended with {status} without {text!r}: {self.log()[-2000:]}"
            return found and found[0]

        return wait_until(line, lambda: f"a line with {text!r}: {self.log()[-2000:]}", pause=0.01)

    def rss(self):
        """Resident memory in bytes."""
        with open(f"/proc/{self.pid}/status", encoding="ascii") as file:
            return int(re.search(r"VmRSS:\s+(\d+) kB", file.read())[1]) * 1024

    def descriptors(self):
        """Open file descriptors, sockets among them."""
        return len(os.listdir(f"/proc/{self.pid}/fd"))

    def pause(self):
        """SIGSTOP. Returns when all threads have stopped, which can take a while on a busy machine."""
        self.process.send_signal(signal.SIGSTOP)
        os.waitid(os.P_PID, self.pid, os.WSTOPPED)

    def resume(self):
        self.process.send_signal(signal.SIGCONT)

    def kill(self):
        self.process.kill()
        return self.process.wait()

    def stop(self, seconds=40):
        """SIGTERM; its exit status."""
        self.process.terminate()
        try:
            return self.process.wait(seconds)
        except subprocess.TimeoutExpired:
            self.kill()
            raise

    def __enter__(self):
        return self if self.process else self.start()

    def __exit__(self, error, *_):
        """An orderly end, so that a leak or a race that a sanitizer found shows as a status."""
        running = self.process and self.process.poll() is None
        if running and error:
            self.kill()
        elif running:
            status = self.stop()
            assert status == 0, f"ended with {status}: {self.log()[-2000:]}"
        if self.temporary:
            shutil.rmtree(self.folder, ignore_errors=True)

        # Scripts and benchmarks have no conftest.py.
        for process in () if error else self.starts:
            process.judge()
            assert not process.fault, process.fault


def crash(server):
    """Kills it, and starts it again."""
    server.kill()
    server.start()


def page(address, path, login=None, **headers):
    """(status, text) of a page of a server's HTTP_ADDR. login: "user:password"."""
    if login:
        headers["Authorization"] = "Basic " + base64.b64encode(login.encode()).decode()
    try:
        with urllib.request.urlopen(urllib.request.Request(f"http://{address}{path}", headers=headers), timeout=60) as answer:
            return answer.status, answer.read().decode().rstrip("\n")
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode().rstrip("\n")


def ready(address):
    return page(address, "/ready")


class Kafka:
    """A one-node Apache Kafka, started by tests/peers/kafka-up.sh on free ports. port: from free_ports(), if KEXTRA must name it."""

    def __init__(self, folder=None, port=None):
        self.port = port
        self.folder = folder or tempfile.mkdtemp(prefix="kafka-")
        self.temporary = folder is None
        self.brokers, self.iggy_server = [], None

    def __enter__(self):
        port = self.port = self.port or free_ports()
        subprocess.run([os.path.join(TESTS, "peers", "kafka-up.sh"), str(port), self.folder], check=True, stdout=subprocess.DEVNULL)
        self.bootstrap = f"127.0.0.1:{port}"
        kafka_ports.add(port)
        return self

    def __exit__(self, *_):
        kafka_ports.discard(self.port)
        daemons.count(os.path.join(self.folder, "pid"))
        subprocess.run([os.path.join(TESTS, "peers", "kafka-down.sh"), self.folder, "--wipe"], stdout=subprocess.DEVNULL)
        if self.temporary:
            shutil.rmtree(self.folder, ignore_errors=True)


def reserve_port(host=None):
    """A socket that is bound and does not listen. A server can listen on its port, but the system gives the
    port to nobody else, also while the server is down."""
    with on(host):
        holder = socket.socket()
    holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    holder.bind((ip_of(host), 0))
    return holder


_port_locks = []


def free_ports():
    """A port below the range that the system hands out, with its neighbour free as well. No other call gets it, in any process, while this one lives."""
    for port in range(20000 + os.getpid() % 4000 * 2, 32000, 2):
        lock = socket.socket(socket.AF_UNIX)
        try:
            lock.bind(f"\0iggy-gateway-kafka-tests-{port}")
            for candidate in (port, port + 1):
                with socket.socket() as probe:
                    probe.bind(("127.0.0.1", candidate))
        except OSError:
            lock.close()
            continue

        _port_locks.append(lock)
        return port
    raise RuntimeError("no free ports")
