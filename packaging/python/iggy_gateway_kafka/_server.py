"""Starts and stops one server."""

import contextlib
import os
import re
import socket
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import IO

Setting = str | float | bool | Path | None

PACKAGE = Path(__file__).absolute().parent
PROGRAM = PACKAGE / "bin/iggy-gateway-kafka"
PREFIX = "IGGY_KAFKA_"
EXIT_CHECK_SECS = 0.02


class ServerError(RuntimeError):
    """The server did not start, or failed later. The message ends with the server's log."""


def environment_for(settings: dict[str, Setting], folder: Path) -> dict[str, str]:
    """The environment of this process, with the settings in place of its IGGY_KAFKA_* variables."""
    defaults: dict[str, Setting] = {
        "bind_addr": None if settings.get("listeners") else "127.0.0.1:0",
        "iggy_listen_addr": "off",
        "http_addr": "off",
        "data_dir": folder,
        "fsync": None if settings.get("data_dir") else "never",
        "auto_create_topics": True,
        "group_initial_rebalance_delay_ms": 0,
        "shutdown_drain_timeout_secs": 0,
    }

    environment = {name: value for name, value in os.environ.items() if not name.upper().startswith(PREFIX)}
    for name, value in (defaults | settings).items():
        if isinstance(value, bool):
            value = "true" if value else "false"
        if value is not None:
            environment[PREFIX + name.upper()] = str(value)
    return environment


class KafkaServer:
    """A server on a free port with a new data folder, for the length of a `with` block.

    The settings are those of `iggy-gateway-kafka --help`, such as `default_partitions=3`. None selects the
    program's default. `start_timeout` is in seconds. Any number of servers can run at once; each object is
    for one thread at a time.
    """

    def __init__(self, *, start_timeout: float = 60, **settings: Setting) -> None:
        self._settings = {name.lower(): value for name, value in settings.items()}
        self._start_timeout = start_timeout
        self._running: tuple[subprocess.Popen[bytes], IO[bytes]] | None = None
        self._start_log = self._final_log = ""

        if str(self._settings.get("log_level")).lower() in ("warn", "error"):
            raise ValueError("log_level must be info or debug, because the addresses are read from the log")

    @property
    def bootstrap_servers(self) -> str:
        """HOST:PORT for Kafka clients; with several listeners, that of the first."""
        return self._address("Kafka clients", "advertised", "bind_addr")

    @property
    def iggy_address(self) -> str:
        """HOST:PORT for Iggy clients. Needs the setting `iggy_listen_addr`."""
        return self._address("Iggy clients", "address", "iggy_listen_addr")

    @property
    def http_address(self) -> str:
        """HOST:PORT of the console, health checks and metrics. Needs the setting `http_addr`."""
        return self._address("health checks", "address", "http_addr")

    @property
    def log(self) -> str:
        """All that the server has printed since its last start. Also available after the stop."""
        if not self._running:
            return self._final_log

        descriptor = self._running[1].fileno()
        return os.pread(descriptor, os.fstat(descriptor).st_size, 0).decode(errors="replace")

    def start(self) -> None:
        """Returns when all listeners serve clients. Raises ServerError if the server does not start."""
        if self._running:
            raise RuntimeError("the server is already running")

        name = f"iggy-gateway-kafka-{os.urandom(8).hex()}"
        folder = Path(tempfile.gettempdir(), name)
        environment = environment_for(self._settings, folder) | {"NOTIFY_SOCKET": f"@{name}"}

        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notifications:
            notifications.bind(f"\0{name}")
            log = tempfile.TemporaryFile()

            # In its own session, the supervisor outlives a signal to the process group of the tests.
            supervisor = subprocess.Popen(
                [sys.executable, "-I", "-S", PACKAGE / "_supervisor.py", str(os.getpid()), folder, PROGRAM],
                env=environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)
            self._running = supervisor, log

            try:
                self._wait_until_ready(supervisor, notifications)
            except BaseException:
                self._end()
                raise
        self._start_log = self.log

    def stop(self) -> None:
        """Ends a running server and deletes its temporary folder. Raises ServerError if it had failed."""
        if self._running and (status := self._end()):
            raise self._error(f"ended with exit status {status}")

    def __enter__(self) -> "KafkaServer":
        self.start()
        return self

    def __exit__(self, *exception: object) -> None:
        self.stop()

    def _wait_until_ready(self, supervisor: subprocess.Popen[bytes], notifications: socket.socket) -> None:
        deadline = time.monotonic() + self._start_timeout
        notifications.settimeout(EXIT_CHECK_SECS)

        while supervisor.poll() is None:
            if time.monotonic() >= deadline:
                raise self._error(f"was not ready after {self._start_timeout} s")
            with contextlib.suppress(TimeoutError):
                if notifications.recv(64) == b"READY=1":
                    return
        raise self._error(f"did not start (exit status {supervisor.returncode})")

    def _end(self) -> int:
        assert self._running
        supervisor, log = self._running
        supervisor.terminate()
        status = supervisor.wait()

        self._final_log = self.log
        self._running = None
        log.close()
        return status

    def _error(self, problem: str) -> ServerError:
        return ServerError(f"iggy-gateway-kafka {problem}. Its log:\n{self.log.rstrip()}")

    def _address(self, listener: str, field: str, setting: str) -> str:
        if not self._start_log:
            raise RuntimeError("the server has not been started")

        # A field is name=value in the text format, and "name":"value" in JSON.
        found = re.search(rf'listening for {listener}.*?\b{field}"?[=:]"?([^\s"]+)', self._start_log)
        if not found:
            raise RuntimeError(f'this listener is off; the setting {setting}="127.0.0.1:0" opens it')
        return found[1]
