"""Reads a topic with Iggy's SDK, from a Kafka group's committed offsets to the end.

    consumer.py iggy://USER:PASSWORD@HOST:PORT TOPIC [PARTITION:OFFSET]...

A partition without an offset is read from its start. Each line of the output is KEY:VALUE, or only KEY for a tombstone.
"""

import asyncio
import os
import sys

from apache_iggy import Consumer, IggyClient, PollingStrategy, ReceiveMessage

STREAM = "kafka"


def line_of(message: ReceiveMessage) -> bytes:
    fields = {name.value: field.value for name, field in (message.user_headers() or {}).items()}
    if "kafka.envelope" in fields:
        raise ValueError(f"offset {message.offset()} has an envelope")

    key: bytes = fields.get("kafka.key", b"")
    if fields.get("kafka.value") == b"null":
        return key
    return key + b":" + (b"" if fields.get("kafka.value") == b"empty" else bytes(message.payload()))


async def main(url: str, topic: str, *pairs: str) -> None:
    committed = {int(partition): int(offset) for partition, offset in (pair.split(":") for pair in pairs)}

    client = IggyClient.from_connection_string(url)
    await client.connect()
    found = await client.get_topic(STREAM, topic)
    if found is None:
        sys.exit(f"the topic {topic} does not exist")

    for partition in range(found.partitions_count):
        offset = committed.get(partition, 0)  # Kafka commits the offset to read next
        while messages := await client.poll_messages(
            STREAM, topic, partition_id=partition, consumer=Consumer.Single("example"),
            polling_strategy=PollingStrategy.Offset(offset), count=1000, auto_commit=False,
        ):
            sys.stdout.buffer.writelines(line_of(message) + b"\n" for message in messages)
            offset = messages[-1].offset() + 1
    sys.stdout.flush()


asyncio.run(main(*sys.argv[1:]))
os._exit(0)  # some versions of the SDK abort when Python ends beside their threads
