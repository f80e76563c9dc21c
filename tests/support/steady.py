"""Drives a program of tests/clients/steady, and reports its events to a ledger."""

import itertools
import os
import subprocess
import threading
from pathlib import Path

from tests import TESTS
from tests.support.application import Application, time_of_day
from tests.support.java import OPTIONS, kafka_classes
from tests.support.peers import HOME, installed

LOG4J = ["-Dkll=INFO", f"-Dlog4j2.configurationFile={TESTS}/peers/kafka/log4j2.properties"]
PYTHON_CLIENT = f"{TESTS}/clients/steady/librdkafka.py"
LIBRARIES = {
    "java": ["java", *OPTIONS, *LOG4J, *kafka_classes(f"{HOME}/steady"), "Steady"],
    "librdkafka": [f"{HOME}/py/bin/python", PYTHON_CLIENT],
    "franz-go": [f"{HOME}/bin/steady-franz"],
}
OLD_LIBRARIES = {  # only with the classic protocol
    f"librdkafka-{version}": [f"{HOME}/confluent-py-{version}/bin/python", PYTHON_CLIENT]
    for version in ("2.3.0", "2.6.1")
}
OLD_JAVA_CLASSES = f"{HOME}/steady:{HOME}/kafka39/libs/*:{HOME}/kafka/libs/*"  # the last folder adds log4j
COMMANDS = LIBRARIES | OLD_LIBRARIES | {"java-3.9": ["java", *OPTIONS, *LOG4J, "-cp", OLD_JAVA_CLASSES, "Steady"]}
COMMANDS["kafkajs"] = ["env", f"NODE_PATH={HOME}/js/node_modules", "node", f"{TESTS}/clients/steady/kafkajs.js"]
COMMANDS["sarama"] = [f"{HOME}/bin/steady-sarama"]
COMMANDS["kafka-python"] = [f"{HOME}/py/bin/python", f"{TESTS}/clients/steady/kafka_python.py"]
IDEMPOTENT = ("java", "franz-go", "kafka-python")  # by default


class Steady(Application):
    """The topic has the library's name, unless another is given. Its partitions get a record in turn, one
    every `pause` seconds. The folder gets the program's events and its log."""

    def __init__(self, library, bootstrap, folder, partitions, pause, ledger, topic=None, variables=None):
        super().__init__(topic or library, partitions, ledger)
        self.numbers, self.closing = itertools.count(), threading.Event()
        self.send_times = []  # the time of day, by value

        with Path(folder, f"{self.topic}.log").open("wb") as log:
            pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": log}
            command = COMMANDS[library]
            self.process = subprocess.Popen([*installed(command), bootstrap, self.topic], env=os.environ | (variables or {}), **pipes)
        self._listen(self.process, Path(folder, f"{self.topic}.events"), self._note)
        self.sender = threading.Thread(target=self._send, args=[pause])
        self.sender.start()

    def _command(self, line):
        self.process.stdin.write(f"{line}\n".encode())
        self.process.stdin.flush()

    def join(self, name, protocol):
        group = self._group(name, protocol)
        group.members.append(next(self.numbers))
        self._command(f"join {group.members[-1]} {name} {protocol}")
        return group

    def leave(self, name):
        """The oldest member leaves."""
        self._command(f"leave {self.groups[name].members.pop(0)}")

    def _send(self, pause):
        for value, partition in enumerate(itertools.cycle(self.partitions)):
            if self.closing.wait(pause):
                return
            self.send_times.append(time_of_day())
            self._command(f"send {partition} {value}")

    def _note(self, line):
        match line.split():
            case "acked", *numbers:
                self._acked(*map(int, numbers))
            case "read", group, *numbers:
                self._read(group, *map(int, numbers))
            case "committed", group, *numbers:
                self._committed(group, *map(int, numbers))
            case "assigned", group:
                self.groups[group].assignments += 1
            case "error", who, *text:
                self._failed(who, " ".join(text))
            case _:
                raise ValueError("unknown event")

    def __exit__(self, *_):
        self.closing.set()
        self.sender.join(10)
        self.process.kill()
        self.listeners[0].join()
