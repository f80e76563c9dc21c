"""Starts and stops one server."""

import json
import os
import select
import signal
import subprocess
import tempfile
from pathlib import Path
from typing import IO, Any

Setting = str | float | bool | Path | None

PROGRAM = Path(__file__).absolute().parent / "bin/iggy-gateway-kafka"
PREFIX = "IGGY_KAFKA_"
POLL_MS_MAX = 2**31 - 1

# --for-tests changes the defaults of these settings, unless they have an empty value.
TEST_DEFAULTS = {"bind_addr", "iggy_listen_addr", "http_addr", "data_dir", "fsync", "auto_create_topics",
                 "group_initial_rebalance_delay_ms", "shutdown_drain_timeout_secs"}


class ServerError(RuntimeError):
    """The server did not start, or failed later. The message ends with the server's log."""


def environment_for(settings: dict[str, Setting]) -> dict[str, str]:
    """The environment of this process, with the settings in place of its IGGY_KAFKA_* variables."""
    environment = {name: value for name, value in os.environ.items() if not name.upper().startswith(PREFIX)}
    environment["TMPDIR"] = tempfile.gettempdir()
    environment.pop("NOTIFY_SOCKET", None)  # the server must not speak for a service that runs the tests

    for name, value in settings.items():
        if isinstance(value, bool):
            value = "true" if value else "false"
        if value is not None:
            environment[PREFIX + name.upper()] = str(value)
        elif name in TEST_DEFAULTS:
            environment[PREFIX + name.upper()] = ""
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
        self._addresses: dict[str, Any] = {}
        self._final_log = ""

    @property
    def bootstrap_servers(self) -> str:
        """HOST:PORT for Kafka clients; with several listeners, that of the first."""
        return self._address("bootstrap_servers", "bind_addr")

    @property
    def iggy_address(self) -> str:
        """HOST:PORT for Iggy clients. Needs the setting `iggy_listen_addr`."""
        return self._address("iggy_address", "iggy_listen_addr")

    @property
    def http_address(self) -> str:
        """HOST:PORT of the console, health checks and metrics. Needs the setting `http_addr`."""
        return self._address("http_address", "http_addr")

    @property
    def log(self) -> str:
        """All that the server has logged since the last `start()`. Also available after the stop."""
        if not self._running:
            return self._final_log

        descriptor = self._running[1].fileno()
        return os.pread(descriptor, os.fstat(descriptor).st_size, 0).decode(errors="replace")

    def start(self) -> None:
        """Returns when all listeners serve clients. Raises ServerError if the server does not start."""
        if self._running:
            raise RuntimeError("the server is already running")

        # In its own session, the server outlives Ctrl-C until the tests have closed their clients.
        log = tempfile.TemporaryFile()
        process = subprocess.Popen([PROGRAM, "--for-tests"], env=environment_for(self._settings), stderr=log,
                                   stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, start_new_session=True)
        self._running = process, log
        self._wait_until_ready(process)

    def restart(self) -> None:
        """Stops the server and starts it again, with the same ports and data. Raises ServerError as `start`."""
        if not self._running:
            raise RuntimeError("the server is not running")

        process = self._running[0]
        process.send_signal(signal.SIGUSR1)
        self._wait_until_ready(process)

    def stop(self) -> None:
        """Ends a running server and deletes its temporary folder. Raises ServerError if it had failed."""
        if self._running and (status := self._end()):
            raise self._error(f"ended with exit status {status}")

    def __enter__(self) -> "KafkaServer":
        self.start()
        return self

    def __exit__(self, *exception: object) -> None:
        self.stop()

    def _wait_until_ready(self, process: subprocess.Popen[bytes]) -> None:
        assert process.stdout
        output = select.poll()
        output.register(process.stdout, select.POLLIN)

        try:
            if self._start_timeout <= 0 or not output.poll(min(self._start_timeout * 1000, POLL_MS_MAX)):
                raise self._error(f"was not ready after {self._start_timeout} s")
            if not (line := process.stdout.readline()):
                raise self._error(f"did not start (exit status {process.wait()})")
        except BaseException:
            self._end()
            raise
        self._addresses = json.loads(line)

    def _end(self) -> int:
        assert self._running
        process, log = self._running
        process.terminate()
        status = process.wait()

        assert process.stdout
        process.stdout.close()

        self._final_log = self.log
        self._running = None
        log.close()
        return status

    def _error(self, problem: str) -> ServerError:
        return ServerError(f"iggy-gateway-kafka {problem}. Its log:\n{self.log.rstrip()}")

    def _address(self, key: str, setting: str) -> str:
        if not self._addresses:
            raise RuntimeError("the server has not been started")

        if not self._addresses[key]:
            raise RuntimeError(f'this listener is off; the setting {setting}="127.0.0.1:0" opens it')
        return str(self._addresses[key])
