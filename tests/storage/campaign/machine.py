"""The server with its clocks, its volume and its failing calls, and the connections to it."""

import base64
import ctypes
import hashlib
import hmac
import mmap
import os
import re
import signal
import struct
import subprocess
import time

from tests.storage.campaign.model import Finding
from tests.support.builds import ASAN_OPTIONS
from tests.support.crashes import SANITIZER_STATUS
from tests.support.deployment import deployment
from tests.support.kwire import CLOSED, Conn, encode
from tests.support.server import ROOT_PASSWORD, ROOT_USER, ready

PATIENCE_S = int(os.environ.get("CAMPAIGN_PATIENCE_S", "60"))
CALLS = ("write", "short write", "sync", "open", "kill", "cut")  # enum call of preload.c
BUDGET_MIB = 32
SMALL_REQUEST_BYTES = 60_000
SLOW_CLIENT = "slow client"
UPKEEP_S = 61


class Fault(ctypes.Structure):
    _fields_ = [(name, ctypes.c_int64) for name in ("skip", "count", "failed")]


class Control(ctypes.Structure):
    """struct control of preload.c"""

    _fields_ = [
        *((name, ctypes.c_int64) for name in ("monotonic_s", "wall_s", "sync_us", "files_max", "lost_pages")),
        ("faults", Fault * len(CALLS)),
    ]


def log_in(conn, user, salted=None):
    """SCRAM-SHA-256 with this salted password, or as the root user. None: the connection has closed."""
    first = f"n={user},r=campaign"
    conn.rq_or_closed("SaslHandshake", 1, {"mech": "SCRAM-SHA-256"})
    answer = conn.rq_or_closed("SaslAuthenticate", 2, {"data": f"n,,{first}".encode()})
    if answer == CLOSED or answer["err"]:
        return None if answer == CLOSED else False

    challenge = answer["data"].decode()
    fields = dict(field.split("=", 1) for field in challenge.split(","))
    if not salted:
        salt = base64.b64decode(fields["s"])
        salted = hashlib.pbkdf2_hmac("sha256", ROOT_PASSWORD.encode(), salt, int(fields["i"]))

    last, key = f"c=biws,r={fields['r']}", hmac.digest(salted, b"Client Key", "sha256")
    signature = hmac.digest(hashlib.sha256(key).digest(), f"{first},{challenge},{last}".encode(), "sha256")
    proof = base64.b64encode(bytes(a ^ b for a, b in zip(key, signature, strict=True))).decode()
    answer = conn.rq_or_closed("SaslAuthenticate", 2, {"data": f"{last},p={proof}".encode()})
    return None if answer == CLOSED else answer["err"] == 0


class Machine:
    def __init__(self, folder, volume, library, program):
        self.volume, self.boot_id = volume, folder / "boot_id"
        (folder / "control").write_bytes(bytes(ctypes.sizeof(Control)))
        with open(folder / "control", "r+b") as file:
            self.control = Control.from_buffer(mmap.mmap(file.fileno(), 0))
        self.faults = dict(zip(CALLS, self.control.faults, strict=True))

        environment = volume.environment | {
            "LD_PRELOAD": library,
            "ASAN_OPTIONS": f"{ASAN_OPTIONS}:exitcode={SANITIZER_STATUS}",
            "UBSAN_OPTIONS": f"exitcode={SANITIZER_STATUS}",
            "CAMPAIGN_CONTROL": folder / "control",
            "CAMPAIGN_VOLUME": volume.path,
            "CAMPAIGN_BOOT_ID": self.boot_id,
        }
        self.wrapper = ["env", *(f"{name}={value}" for name, value in environment.items())]
        self.server = deployment(
            "embedded",
            folder,
            data=str(volume.data),
            program=program,
            LISTENERS="PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0",
            HTTP_ADDR="127.0.0.1:0",
            ROOT_USERNAME=ROOT_USER,
            ROOT_PASSWORD=ROOT_PASSWORD,
            AUTO_CREATE_TOPICS="false",
            THREADS=2,
            IDLE_TIMEOUT_SECS=86400,
            MEMORY_BUDGET=f"{BUDGET_MIB}MiB",
            OFFSETS_RETENTION_MINUTES=100 * 365 * 24 * 60,
        )

        self.addresses, self.conns = {}, {}
        self.travelled_s = 0  # the sum of all jumps of the wall clock
        self.latest_ms = 0  # the latest time that it showed before a jump
        self.at_start = dict.fromkeys(CALLS, 0)
        self.new_boot()

    # ---- the process ----

    def new_boot(self):
        self.boot_id.write_text(os.urandom(16).hex())
        self.new_cache()

    def new_cache(self):
        self.syncs_failed_before = self.faults["sync"].failed
        self.device_has_failed = False

    def is_shaky(self):
        """Whether the page cache may have bytes that the kernel will never write."""
        return self.device_has_failed or self.faults["sync"].failed > self.syncs_failed_before

    def has_failed(self, *calls):
        """Since the last start."""
        return any(self.faults[call].failed > self.at_start[call] for call in calls)

    def start(self):
        """False: the process has ended instead."""
        self.disconnect()
        self.control.monotonic_s = 0
        self.at_start = {call: fault.failed for call, fault in self.faults.items()}
        self.server.spawn(self.wrapper).process.expect_crash()  # preload.c kills it; is_running judges its end

        deadline = time.monotonic() + PATIENCE_S
        while len(self.server.lines("listening for Kafka clients")) < 2:
            if not self.is_running():
                return False
            if time.monotonic() > deadline:
                raise Finding("the server hangs", "in its start")
            time.sleep(0.005)
        self.addresses = self.server.listeners()
        return True

    def is_running(self):
        status = self.server.process.poll()
        assert status != 99, self.server.log()[-500:]
        if status == SANITIZER_STATUS:
            raise Finding("a sanitizer reports a fault", self.server.log()[-6000:])
        if status is not None and status < 0 and status != -signal.SIGKILL:
            raise Finding("the server crashes", f"with signal {-status}")
        return status is None

    def stop(self):
        """Whether the stop was orderly."""
        self.disconnect()
        try:
            status = self.server.stop(PATIENCE_S)
        except subprocess.TimeoutExpired:
            raise Finding("the server hangs", "in its stop") from None
        return not self.is_running() and status == 0

    def kill(self):
        self.is_running()
        self.server.kill()
        self.disconnect()

    def complaints(self, levels="error"):
        """The lines of these levels since the last start."""
        return re.findall(rf"(?m)^\S+ ((?:{levels}) (?!.*(?:without TLS|unclean shutdown|a client's request failed)).*)", self.server.whole_log())

    def last_line(self):
        return self.server.log().strip().rpartition("\n")[2][25:]

    def ready(self):
        return ready(self.server.http_address)

    # ---- time ----

    def now_ms(self):
        return int(time.time() * 1000) + self.control.wall_s * 1000

    def jump(self, seconds):
        self.latest_ms = max(self.latest_ms, self.now_ms() + 1000)
        self.control.wall_s += seconds
        self.travelled_s += abs(seconds)

    def pass_time(self, seconds=UPKEEP_S):
        """Timers of the server become due. It is not known when their work ends."""
        self.jump(seconds)
        self.control.monotonic_s += seconds

    def attempts(self):
        """For a loop that waits for something. More and more time passes on the server between its rounds."""
        deadline, count = time.monotonic() + PATIENCE_S, 0
        while time.monotonic() < deadline:
            yield count
            count += 1
            self.pass_time()
            time.sleep(min(0.02 * count, 1))

    # ---- connections ----

    def connect(self, listener="PLAINTEXT"):
        """A new connection. None: the server has ended."""
        try:
            return Conn(self.addresses[listener], timeout=PATIENCE_S) if self.is_running() else None
        except OSError:
            return None

    def conn(self, name):
        """The connection of this client. The client "root" logs in."""
        if name not in self.conns:
            conn = self.connect("SASL_PLAINTEXT" if name == "root" else "PLAINTEXT")
            if not conn or (name == "root" and not log_in(conn, ROOT_USER)):
                return None
            self.conns[name] = conn
        return self.conns[name]

    def disconnect(self, *names):
        for name in names or list(self.conns):
            if name in self.conns:
                self.conns.pop(name).close()

    def send(self, name, api, version, body):
        data = encode(api, version, body)
        if len(data) > SMALL_REQUEST_BYTES:  # it would wait for the budget
            self.disconnect(SLOW_CLIENT)
        if conn := self.conn(name):
            conn.send(api, version, data)

    def hold_budget(self):
        """A client sends most of a request that takes nearly three quarters of the memory budget."""
        size = (BUDGET_MIB * 3 // 4 - 1) << 20
        if conn := self.conn(SLOW_CLIENT):
            conn.raw(struct.pack(">ihhih", size, 0, 8, 1, -1) + bytes(size - 100))

    def receive(self, name):
        """None: the connection has closed."""
        answer = self.conns[name].recv() if name in self.conns else CLOSED
        if answer == CLOSED:
            self.disconnect(name)
            return None
        if isinstance(answer, str):
            raise Finding("the server hangs", f"client {name}: {answer}")
        return answer

    def ask(self, api, version, body, name="admin"):
        self.send(name, api, version, body)
        return self.receive(name)
