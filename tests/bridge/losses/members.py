"""The only member of a group, with default settings. After OFFSET_OUT_OF_RANGE it therefore skips to the end."""

from abc import ABC, abstractmethod
from pathlib import Path

import confluent_kafka

from tests.support import java
from tests.support.wait import wait_until

TOPIC, GROUP = "orders", "readers"
SECONDS = 120

Record = tuple[int, int, str]  # partition, offset, value


class Member(ABC):
    def __init__(self) -> None:
        self.records: list[Record] = []
        self.positions: dict[int, int] = {}

    @abstractmethod
    def poll(self) -> None:
        """Updates `records` and `positions`."""

    def read_to(self, ends: dict[int, int]) -> list[Record]:
        """Waits until the member has read or skipped to these offsets. Returns all its records, by partition."""

        def has_arrived() -> bool:
            self.poll()
            return all(self.positions.get(partition, -1) >= end for partition, end in ends.items())

        wait_until(has_arrived, lambda: f"the positions {self.positions} reach {ends}", SECONDS)
        return sorted(self.records, key=lambda record: record[0])


class Librdkafka(Member):
    """The event at the end of a partition shows the position also where the member has read nothing."""

    def __init__(self, bootstrap: str, _folder: str) -> None:
        super().__init__()
        settings = {"bootstrap.servers": bootstrap, "group.id": GROUP, "enable.partition.eof": True, "log_level": 0}
        self.consumer = confluent_kafka.Consumer(settings)
        self.consumer.subscribe([TOPIC])

    def poll(self) -> None:
        for event in self.consumer.consume(1000, 0.02):
            if event.error():
                assert event.error().code() == confluent_kafka.KafkaError._PARTITION_EOF, event.error()
                self.positions[event.partition()] = event.offset()
            else:
                self.records.append((event.partition(), event.offset(), event.value().decode()))
                self.positions[event.partition()] = event.offset() + 1

    def close(self) -> None:
        self.consumer.close()


class Java(Member):
    def __init__(self, bootstrap: str, folder: str) -> None:
        super().__init__()
        source = str(Path(__file__).with_name("Member.java"))
        self.program = java.Java(folder, "member", ["kafka/libs/*"], source, bootstrap, TOPIC, GROUP)

    def poll(self) -> None:
        assert self.program.process.poll() is None, self.program.log()[-2000:]
        lines = [line.split() for line in self.program.output().split("\n")[:-1]]

        self.records = [(int(line[1]), int(line[2]), line[3]) for line in lines if line[0] == "record"]
        self.positions = {int(line[1]): int(line[2]) for line in lines if line[0] == "position"}

    def close(self) -> None:
        self.program.kill()


MEMBERS = {"librdkafka": Librdkafka, "java": Java}
