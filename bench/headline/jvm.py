"""A JVM that serves all runs, so that its code stays compiled."""

import contextlib
import subprocess
from pathlib import Path

from compare import processes

from .costs import Figures


class Jvm:
    """Runs NAME.java. It is started again if it has ended."""

    def __init__(self, stack: contextlib.ExitStack, name: str) -> None:
        self.stack, self.name = stack, name
        self.process = self.start()

    def start(self) -> subprocess.Popen[str]:
        source = Path(__file__).with_name(f"{self.name}.java")
        command = processes.java_command(source, f"-ea:{self.name}")
        return processes.spawn(self.stack, *command, new_session=True)  # for the reason in services.py

    def ask(self, *words: object) -> Figures:
        if self.process.poll() is not None:
            self.process = self.start()
        print(*words, file=self.process.stdin, flush=True)

        line = processes.read_line(self.process)
        if line.startswith("error"):
            raise RuntimeError(f"a client has failed: {line.removeprefix('error ')}")
        return {key: float(value) for key, value in (word.split("=") for word in line.split())}
