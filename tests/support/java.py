"""Programs on the JVM that a test starts, watches and kills."""

import os
import subprocess

from tests import TESTS
from tests.support.peers import HOME, installed
from tests.support.wait import wait_until

# What starts quickest: these programs run for seconds, many at a time.
OPTIONS = ["-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Xshare:auto"]


def kafka_classes(*folders):
    """The options for a class path with Kafka's libraries and these folders, for a command that goes to installed().
    The archive fits only if the libraries come first. The JVM's warnings about it would go to standard output."""
    path = ":".join([f"{HOME}/kafka/libs/*", *map(str, folders)])
    return [f"-XX:SharedArchiveFile={HOME}/jvm/kafka.jsa", "-Xlog:disable", "-cp", path]


class Java:
    """A process. `output()` is what it printed; what it logged (warnings and errors) stands in the file NAME.log beside."""

    def __init__(self, folder, name, classes, *command):
        log4j = f"-Dlog4j2.configurationFile={TESTS}/peers/kafka/log4j2.properties"
        self.name = name
        self.paths = [os.path.join(str(folder), f"{name}.{kind}") for kind in ("out", "log")]
        path = ":".join(os.path.join(HOME, part) for part in classes)
        with open(self.paths[0], "wb") as out, open(self.paths[1], "wb") as log:
            command = ["java", *OPTIONS, f"-Dkll={os.environ.get('KLL', 'WARN')}", log4j, "-cp", path, *command]
            self.process = subprocess.Popen(installed(command), stdin=subprocess.DEVNULL, stdout=out, stderr=log)

    def _read(self, path):
        with open(path, encoding="utf-8", errors="replace") as file:
            return file.read()

    def output(self):
        return self._read(self.paths[0])

    def log(self):
        return self._read(self.paths[1])

    def until(self, what, check, seconds=300):
        """What check returns once it is true. Fails at once when the program has ended."""

        def result():
            if not (value := check()) and self.process.poll() is not None:
                raise AssertionError(f"{self.name} ended with {self.process.returncode}, waiting for {what}: {self.log()[-2000:]}")
            return value

        return wait_until(result, lambda: f"{self.name}: {what}: {self.log()[-2000:]}", seconds, pause=0.05)

    def kill(self):
        """SIGKILL."""
        self.process.kill()
        self.process.wait()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.kill()
