"""kafka-python as a steady client (README.md): kafka_python.py BOOTSTRAP TOPIC"""

import functools
import logging
import os
import sys
import threading

from kafka import ConsumerRebalanceListener, KafkaConsumer, KafkaProducer, OffsetAndMetadata
from kafka.errors import KafkaError

BOOTSTRAP, TOPIC = sys.argv[1].split(","), sys.argv[2]
POLL_MS = 60_000  # a poll that ends during a rebalance loses its result, and the member joins again
members: set[str] = set()


def say(*words: object) -> None:
    os.write(1, f"{' '.join(map(str, words))}\n".encode())  # one write, so that threads do not mix lines


class Listener(ConsumerRebalanceListener):
    def __init__(self, group: str) -> None:
        self.group = group

    def on_partitions_assigned(self, _places: object) -> None:
        say("assigned", self.group)

    def on_partitions_revoked(self, _places: object) -> None:
        pass


def read_and_commit(consumer: KafkaConsumer, group: str) -> None:
    ends = {}
    for place, records in consumer.poll(POLL_MS).items():
        for record in records:
            say("read", group, place.partition, record.offset, record.value.decode())
            ends[place] = OffsetAndMetadata(record.offset + 1, "", -1)
    if not ends:
        return

    consumer.commit(ends)
    for place, end in ends.items():
        say("committed", group, place.partition, end.offset)


def consume(member: str, group: str) -> None:
    consumer = KafkaConsumer(bootstrap_servers=BOOTSTRAP, group_id=group, enable_auto_commit=False, auto_offset_reset="earliest")
    consumer.subscribe([TOPIC], listener=Listener(group))

    while member in members:
        try:
            read_and_commit(consumer, group)
        except KafkaError as error:
            say("error", group, repr(error))
    consumer.close()


def main() -> None:
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(name)s %(message)s")
    producer = KafkaProducer(bootstrap_servers=BOOTSTRAP)
    assert producer.config["enable_idempotence"], "the default of version 3"

    for line in sys.stdin:
        match line.split():
            case "send", partition, value:
                sent = producer.send(TOPIC, value.encode(), partition=int(partition))
                sent.add_callback(lambda stored, value=value: say("acked", stored.partition, stored.offset, value))
                sent.add_errback(functools.partial(say, "error producer"))
            case "join", member, group, "classic":
                members.add(member)
                threading.Thread(target=consume, args=[member, group], daemon=True).start()
            case "leave", member:
                members.remove(member)
            case _:
                raise ValueError(line)
    os._exit(0)


main()
