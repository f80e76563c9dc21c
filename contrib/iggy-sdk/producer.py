"""Writes records with Iggy's SDK, as the Kafka producer that it replaces would.

    producer.py iggy://USER:PASSWORD@HOST:PORT TOPIC java|librdkafka|sarama|platformatic [HEADER=VALUE]...

Each line of the input is KEY:VALUE, or only KEY for a tombstone. docs/MIGRATING.md names the partitioner
of each Kafka library.
"""

import asyncio
import os
import sys
import zlib
from collections.abc import Callable

from apache_iggy import HeaderKey, HeaderValue, IggyClient, Partitioning, SendMessage

STREAM = "kafka"


def murmur2(key: bytes) -> int:
    """All 32 bits of MurmurHash2, with Kafka's seed."""
    factor, mask, whole = 0x5BD1E995, 0xFFFFFFFF, len(key) // 4 * 4
    state = 0x9747B28C ^ len(key)
    for at in range(0, whole, 4):
        word = int.from_bytes(key[at : at + 4], "little") * factor & mask
        state = (state * factor ^ (word ^ word >> 24) * factor) & mask

    if whole < len(key):
        state = (state ^ int.from_bytes(key[whole:], "little")) * factor & mask
    state = (state ^ state >> 13) * factor & mask
    return state ^ state >> 15


def fnv1a_absolute(key: bytes) -> int:
    """The absolute value of FNV-1a, read as a signed number of 32 bits."""
    state = 0x811C9DC5
    for byte in key:
        state = (state ^ byte) * 0x01000193 & 0xFFFFFFFF
    return state if state < 2**31 else 2**32 - state


HASHES: dict[str, Callable[[bytes], int]] = {
    "java": lambda key: murmur2(key) & 0x7FFFFFFF,
    "librdkafka": zlib.crc32,
    "sarama": fnv1a_absolute,
    "platformatic": murmur2,
}


def message_of(key: bytes, value: bytes | None, headers: dict[str, bytes]) -> SendMessage:
    """The SDK refuses a key or a header value that does not have 1 to 255 bytes."""
    fields = {"kafka.v": b"\x01", "kafka.key": key} | {f"kafka.h.{name}": one for name, one in headers.items()}
    if not value:
        fields["kafka.value"] = b"null" if value is None else b"empty"
    return SendMessage(value or b"\x00", {HeaderKey.String(name): HeaderValue.Raw(one) for name, one in fields.items()})


async def main(url: str, topic: str, partitioner: str, *pairs: str) -> None:
    if partitioner not in HASHES:
        sys.exit(f"the partitioner is one of {', '.join(HASHES)}")
    headers = {name: value.encode() for name, _, value in (pair.partition("=") for pair in pairs)}

    client = IggyClient.from_connection_string(url)
    await client.connect()
    found = await client.get_topic(STREAM, topic)
    if found is None:
        sys.exit(f"the topic {topic} does not exist")

    for line in sys.stdin.buffer:
        key, colon, value = line.rstrip(b"\n").partition(b":")
        partition = Partitioning.partition_id(HASHES[partitioner](key) % found.partitions_count)
        await client.send_messages(STREAM, topic, partition, [message_of(key, value if colon else None, headers)])


asyncio.run(main(*sys.argv[1:]))
os._exit(0)  # some versions of the SDK abort when Python ends beside their threads
