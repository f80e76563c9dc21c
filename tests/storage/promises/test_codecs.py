"""Clients without optional codecs read every topic of the bridge, as in 0.3.0 (D2-52)."""

import subprocess
import sys

import pytest

from tests.support.asks import connect, write
from tests.support.kwire import mktopic

CODECS = ["gzip", "snappy", "lz4", "zstd"]
WITHOUT_PACKAGES = """
import sys
sys.modules.update(dict.fromkeys(["snappy", "lz4", "lz4f", "lz4framed", "zstandard", "cramjam"]))
bootstrap, *topics = sys.argv[1:]
"""
READERS = {
    "kafka-python": """
sys.modules["compression.zstd"] = None  # as before Python 3.14; aiokafka does not start without it
import kafka
consumer = kafka.KafkaConsumer(*topics, bootstrap_servers=bootstrap, auto_offset_reset="earliest")
print(sum(len(record.value) for _, record in zip(range(400), consumer)))
""",
    "aiokafka": """
import asyncio, aiokafka
assert aiokafka.codec._has_zstd
aiokafka.codec._has_zstd = False
async def read():
    async with aiokafka.AIOKafkaConsumer(*topics, bootstrap_servers=bootstrap, auto_offset_reset="earliest") as consumer:
        return sum([len((await consumer.getone()).value) for _ in range(400)])
print(asyncio.run(read()))
""",
}


@pytest.mark.parametrize("client", READERS)
def test_a_python_client_without_further_packages_reads_all_codecs(client, deploy):
    bridge = deploy("0.12")
    with connect(bridge) as conn:
        for codec in CODECS:
            assert mktopic(conn, codec, 1, {"compression.type": codec}) == 0
            write(conn, codec, [b"an order, " * 30] * 100)

    command = [sys.executable, "-c", WITHOUT_PACKAGES + READERS[client], bridge.bootstrap, *CODECS]
    assert int(subprocess.check_output(command, timeout=120)) == 400 * 300
