"""Apache Kafka's own checkers, VerifiableProducer and VerifiableConsumer, report their events to a ledger."""

import functools
import json
import subprocess
from pathlib import Path

from tests.support.application import Application
from tests.support.java import OPTIONS, kafka_classes
from tests.support.peers import installed
from tests.support.steady import LOG4J

KEYS = 64  # records without a key would stay with one partition

# The tool turns off the retries of the Java client. With these settings it is a default producer again.
PRODUCER_SETTINGS = "enable.idempotence=true\nretries=2147483647\n"


class Verifiable(Application):
    """The producer writes a record every `pause` seconds, at most 1. Each group has one member, which is a
    process of its own and commits after each poll. The folder gets the events and logs."""

    def __init__(self, topic, bootstrap, folder, partitions, pause, ledger):
        super().__init__(topic, partitions, ledger)
        self.bootstrap, self.folder, self.processes = bootstrap, Path(folder), []

        settings = self.folder / f"{topic}.properties"
        settings.write_text(PRODUCER_SETTINGS, encoding="ascii")
        options = ["--command-config", settings, "--repeating-keys", KEYS, "--throughput", round(1 / pause)]
        self._start("VerifiableProducer", topic, options, self._note_producer)

    def _start(self, tool, name, options, note):
        command = ["java", *OPTIONS, *LOG4J, *kafka_classes(), f"org.apache.kafka.tools.{tool}"]
        command += ["--bootstrap-server", self.bootstrap, "--topic", self.topic, *map(str, options)]
        with (self.folder / f"{name}.log").open("wb") as log:
            process = subprocess.Popen(installed(command), stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=log)

        self.processes.append(process)
        self._listen(process, self.folder / f"{name}.events", lambda line: note(json.loads(line)))

    def join(self, name, protocol):
        assert name not in self.groups, "the events of two members would not arrive in their order"
        group = self._group(name, protocol)
        options = ["--group-id", name, "--group-protocol", protocol, "--verbose"]
        self._start("VerifiableConsumer", name, options, functools.partial(self._note_member, name))
        return group

    def _note_producer(self, event):
        match event["name"]:
            case "producer_send_success":
                self._acked(event["partition"], event["offset"], event["value"])
            case "producer_send_error":
                self._failed("producer", f"{event['exception']} {event['message']}")

    def _note_member(self, group, event):
        match event["name"]:
            case "record_data":
                self._read(group, event["partition"], event["offset"], event["value"])
            case "offsets_committed" if event["success"]:
                for one in event["offsets"]:
                    self._committed(group, one["partition"], one["offset"])
            case "offsets_committed":
                self._failed(group, str(event.get("error")))
            case "partitions_assigned":
                self.groups[group].assignments += 1

    def __exit__(self, *_):
        for process in self.processes:
            process.kill()
        for listener in self.listeners:
            listener.join()
