"""./run as a newcomer meets it, in a terminal: beside other programs on the default ports, twice in one folder, after a kill, until Ctrl-C."""
import contextlib
import fcntl
import os
import pty
import re
import select
import shutil
import socket
import subprocess
import tempfile
import termios
import time

import pytest

from tests import ROOT

RUN = ROOT / "run"
WAIT_SECS = 60
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith("IGGY_KAFKA_")} | {"TERM": "xterm"}


class Terminal:
    """./run in a terminal of its own, and what it has printed."""

    def __init__(self, folder, *options):
        self.text = ""
        self.screen, terminal = pty.openpty()
        self.process = subprocess.Popen([RUN, *options], cwd=folder, env=ENVIRONMENT, stdin=terminal, stdout=terminal, stderr=terminal,
                                        start_new_session=True, preexec_fn=lambda: fcntl.ioctl(0, termios.TIOCSCTTY, 0))
        os.close(terminal)

    def read(self, until=None):
        """Reads until a pattern appears, or to the end."""
        deadline = time.monotonic() + WAIT_SECS
        while not (until and re.search(until, self.text)):
            if not select.select([self.screen], [], [], max(0, deadline - time.monotonic()))[0]:
                fail(f"./run did not print {until or 'its last line'} in {WAIT_SECS} s", self)
            try:
                self.text += os.read(self.screen, 65536).decode().replace("\r\n", "\n")
            except OSError:  # every process of the terminal has ended
                if until:
                    fail(f"./run ended before it printed {until}", self)
                return

    def commands(self):
        """The commands that ./run tells the reader to try."""
        self.read(r"(?m)^    .* consume --.*\n")
        return re.findall(r"(?m)^    (.* --topic greetings.*)$", self.text)

    def status(self):
        self.read()
        return self.process.wait(WAIT_SECS)

    def ctrl_c(self):
        os.write(self.screen, b"\x03")
        if self.status() != 0 or '"stopped"' not in self.text:
            fail(f"Ctrl-C ended ./run with status {self.process.returncode}", self)


def fail(problem, terminal):
    pytest.fail(f"{terminal.text}\n{problem}")


def shell(command, terminal):
    done = subprocess.run(command, shell=True, env=ENVIRONMENT, capture_output=True, text=True, timeout=WAIT_SECS, check=False)
    if done.returncode != 0:
        fail(f"this command failed: {command}\n{done.stderr}", terminal)
    return done.stdout


def expect_hello(terminal):
    found = shell(terminal.commands()[1], terminal)
    if found != "hello\n":
        fail(f"the consumer printed {found!r} instead of hello", terminal)


def check_run(folder, terminals):
    def start(*options):
        terminals.append(Terminal(folder, *options))
        return terminals[-1]

    first = start()
    shell(first.commands()[0], first)
    expect_hello(first)
    if "log in as iggy with the password iggy" not in first.text:
        fail("./run did not name the password of the Iggy user", first)

    same_folder = start()
    if same_folder.status() != 1 or "--data-dir=" not in same_folder.text.splitlines()[-1]:
        fail("a second ./run in the same folder did not name --data-dir in its last line", same_folder)

    second = start("--data-dir=second")
    shell(second.commands()[0], second)
    expect_hello(second)
    second.ctrl_c()

    first.process.kill()
    first.process.wait()
    again = start()
    expect_hello(again)
    again.ctrl_c()

    reachable = start("--iggy-listen-addr=0.0.0.0:0", "--data-dir=third")
    reachable.commands()
    if "created the Iggy user iggy with the password" not in reachable.text or "with the password iggy" in reachable.text:
        fail("other machines can log in to the Iggy listener with a well-known password", reachable)
    reachable.ctrl_c()

    mistyped = start("--max-conections=3")
    if mistyped.status() != 2 or "did you mean --max-connections?" not in mistyped.text.splitlines()[-1]:
        fail("./run did not explain an unknown option in its last line", mistyped)


def test_smoke():
    folder = tempfile.mkdtemp(prefix="smoke-")
    terminals = []
    with contextlib.ExitStack() as others:
        others.callback(shutil.rmtree, folder)
        for port in (9093, 8090, 9096):
            with contextlib.suppress(OSError):  # another program uses the port already
                others.enter_context(socket.create_server(("127.0.0.1", port)))
        try:
            check_run(folder, terminals)
        finally:
            for terminal in terminals:
                terminal.process.kill()
                terminal.process.wait()
