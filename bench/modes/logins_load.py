"""logins_load.py COMMAND HOST:PORT   many Kafka clients that log in by PLAIN, each with a connection of its own; prints one line of key=value

users   makes the users that the others need, at an Iggy listener
storm   CLIENTS connect at once, and try again until they are served
wrong   the median time of a correct login, alone and beside WRONG wrong ones from another address
"""

import asyncio
import statistics
import struct
import sys
import time

from tests.support.kwire import encode
from tests.support.permissions import PASSWORD, Root

CLIENTS, WRONG = 2000, 1000
USERS = {"storm": 20, "alone": 20, "beside": 20}  # of which the last two log in once each, so that the password is hashed each time


def frame(key, version, body):
    data = struct.pack(">hhih", key, version, 1, -1) + body
    return struct.pack(">i", len(data)) + data


HANDSHAKE = frame(17, 1, encode("SaslHandshake", 1, {"mech": "PLAIN"}))
METADATA = frame(3, 1, encode("Metadata", 1, {"topics": []}))


async def log_in(address, user, password=PASSWORD, source="127.0.0.1"):
    """Whether the server accepted it. False also when it closed the connection."""
    host, port = address.split(":")
    writer = None
    try:
        reader, writer = await asyncio.open_connection(host, int(port), local_addr=(source, 0))

        async def ask(request):
            writer.write(request)
            (length,) = struct.unpack(">i", await reader.readexactly(4))
            return await reader.readexactly(length)

        await ask(HANDSHAKE)
        answer = await ask(frame(36, 0, encode("SaslAuthenticate", 0, {"data": f"\0{user}\0{password}".encode()})))
        return answer[4:6] == b"\0\0" and bool(await ask(METADATA))
    except (OSError, asyncio.IncompleteReadError):
        return False
    finally:
        if writer:
            writer.close()


async def until_served(address, user):
    """The number of connections that this took."""
    count = 1
    while not await log_in(address, user):
        await asyncio.sleep(0.1)
        count += 1
    return count


async def storm(address):
    began = time.monotonic()
    counts = await asyncio.gather(*(until_served(address, f"storm-{number % USERS['storm']}") for number in range(CLIENTS)))
    return {"clients": CLIENTS, "users": USERS["storm"], "seconds": time.monotonic() - began, "connections": sum(counts)}


async def correct_logins(address, kind):
    """The median time in ms."""
    times = []
    for number in range(USERS[kind]):
        began = time.monotonic()
        assert await log_in(address, f"{kind}-{number}", source="127.0.0.2"), "a correct login was refused"
        times.append((time.monotonic() - began) * 1000)
    return statistics.median(times)


async def wrong(address):
    alone = await correct_logins(address, "alone")
    others = [asyncio.create_task(log_in(address, "storm-0", "wrong")) for _ in range(WRONG)]
    beside = await correct_logins(address, "beside")
    assert not any(await asyncio.gather(*others)), "a wrong login was accepted"
    return {"alone_ms": alone, "beside_ms": beside, "wrong": WRONG}


def users(address):
    root = Root(address)
    for kind, count in USERS.items():
        for number in range(count):
            root.create(f"{kind}-{number}")
    return {}


command, address = sys.argv[1:]
found = users(address) if command == "users" else asyncio.run({"storm": storm, "wrong": wrong}[command](address))
print(" ".join(f"{key}={value}" for key, value in found.items()))
