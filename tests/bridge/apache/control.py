"""control.py ADDRESS USER PASSWORD TOPIC PARTITIONS: Iggy's SDK writes to the partitions in turn.

It prints `ack SECONDS PAYLOAD` or `error SECONDS TEXT` for each message; the clock is the monotonic one.
"""

import asyncio
import sys
import time

import apache_iggy as iggy

MESSAGES = 5000  # more than any scenario has time for


async def main(address, user, password, topic, partitions):
    login = iggy.AutoLogin.username_password(user, password)
    client = iggy.IggyClient(iggy.TcpConfig(server_address=address, auto_login=login))
    await client.connect()

    for number in range(MESSAGES):
        partition = iggy.Partitioning.partition_id(number % int(partitions))
        try:
            await client.send_messages("kafka", topic, partition, [iggy.SendMessage(f"s{number}")])
            print("ack", time.monotonic(), f"s{number}", flush=True)
        except RuntimeError as error:
            print("error", time.monotonic(), error, flush=True)
        await asyncio.sleep(0.3)


asyncio.run(main(*sys.argv[1:]))
