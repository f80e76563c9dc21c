"""The JVM of the clients. Except in a first run, one serves all runs, so that its code stays compiled."""

import contextlib
import subprocess
from pathlib import Path

from compare import processes

from .costs import Figures

# The heap of both perf-test scripts, and the options of kafka-run-class.sh.
SCRIPT_OPTIONS = ("-Xmx512M", "-server", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20", "-XX:InitiatingHeapOccupancyPercent=35",
                  "-XX:+ExplicitGCInvokesConcurrent", "-XX:MaxInlineLevel=15", "-Djava.awt.headless=true")


def source_of(name: str) -> Path:
    return Path(__file__).with_name(f"{name}.java")


def script_command(name: str, folder: Path) -> list[object]:
    """Compiles NAME.java into the folder, because a JVM that has compiled a source file is no longer cold."""
    subprocess.run(["javac", "-proc:none", "-cp", processes.KAFKA_CLASSES, "-d", folder, source_of(name)], check=True)
    return ["java", *SCRIPT_OPTIONS, *processes.JAVA_LOGGING, "-cp", f"{processes.KAFKA_CLASSES}:{folder}", name]


class Jvm:
    """Runs NAME.java. It is started again if it has ended."""

    def __init__(self, stack: contextlib.ExitStack, name: str, command: list[object] | None = None) -> None:
        self.stack, self.command = stack, command or processes.java_command(source_of(name), f"-ea:{name}")
        self.process = self.start()

    def start(self) -> subprocess.Popen[str]:
        return processes.spawn(self.stack, *self.command, new_session=True)  # for the reason in services.py

    def ask(self, *words: object) -> Figures:
        if self.process.poll() is not None:
            self.process = self.start()
        print(*words, file=self.process.stdin, flush=True)

        line = processes.read_line(self.process)
        if line.startswith("error"):
            raise RuntimeError(f"a client has failed: {line.removeprefix('error ')}")
        return {key: float(value) for key, value in (word.split("=") for word in line.split())}
