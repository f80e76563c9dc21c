"""Records a session of an Iggy SDK into iggy.jsonl.gz, and extracts iggy_batches.jsonl.gz from that file.

The session replaces an earlier one of the same SDK and server. All other frames stay.
"""

import argparse
import contextlib
import json
import re
import socket
import struct
import tempfile
import threading
from collections.abc import Iterator
from typing import Any

from tests import ROOT
from tests.golden.files import GOLDEN, read, write
from tests.support import wire
from tests.support.apache import Apache
from tests.support.deployment import deployment
from tests.support.faults import BY_CODE, EVICTION, HEADER, REGISTER, REPLY, REQUEST
from tests.support.relay import Link
from tests.support.sdk import PASSWORD, SDKS, USER, Client, message

FRAMES, BATCHES = GOLDEN / "iggy.jsonl.gz", GOLDEN / "iggy_batches.jsonl.gz"
COMMANDS = re.findall(r"^COMMAND\((\w+), *(\d+), *(\w+),", (ROOT / "src/iggy/commands.def").read_text(), re.M)

# Positions in the header of a frame and of a batch, and sizes in src/iggy/commands.
KIND_AT, REQUEST_NUMBER_AT, OPERATION_AT, CODE_AT, REPLY_NUMBER_AT = 60, 168, 176, 196, 200
BATCH_SIZE_AT = 32
POLL_BYTES, CONTEXT_BYTES, SECTION_BYTES = 16, 24, 56

STREAM = {"stream": "recorded"}
TOPIC = STREAM | {"topic": "orders"}
GROUP = TOPIC | {"group": "readers"}
CONSUMER = TOPIC | {"partition": 1, "consumer": "gateway"}

Row = dict[str, Any]


def u32(data: bytes, at: int) -> int:
    return int(struct.unpack_from("<I", data, at)[0])


def command_of(request: bytes) -> str:
    for name, code, operation in COMMANDS:
        is_by_code = request[OPERATION_AT] == BY_CODE and u32(request, CODE_AT) == int(code)
        if is_by_code or operation == str(request[OPERATION_AT]):
            return str(name)
    raise ValueError(f"commands.def lacks operation {request[OPERATION_AT]}, code {u32(request, CODE_AT)}")


def summary(frame: bytes) -> str:
    kind = {REPLY: "Reply", EVICTION: "Eviction"}.get(frame[KIND_AT]) or f"Request {command_of(frame)}"
    return f"{kind} body={len(frame) - HEADER}"


class Tap(Link):
    """Keeps each frame before it forwards it, so a request always precedes its reply."""

    def __init__(self, server: str) -> None:
        self.frames: list[tuple[threading.Thread, bytes]] = []  # each connection has its own thread
        super().__init__([server])

    def _requests(self, source: socket.socket) -> Iterator[bytes]:
        return self._keep(threading.current_thread(), super()._requests(source))

    def _replies(self, source: socket.socket) -> Iterator[bytes]:
        return self._keep(threading.current_thread(), super()._replies(source))

    def _keep(self, connection: threading.Thread, frames: Iterator[bytes]) -> Iterator[bytes]:
        for frame in frames:
            self.frames.append((connection, frame))
            yield frame


def create_topic(client: Client) -> None:
    client.create_stream(name=STREAM["stream"])
    client.create_topic(**TOPIC, partitions=3)
    client.stream(**STREAM)
    client.topic(**TOPIC)
    client.update_topic(**TOPIC, expiry_us=3_600_000_000)


def send_and_poll(client: Client) -> None:
    headers = [("string", "attempt", "uint32", "1"), ("string", "trace", "raw", "000102")]
    messages = [message("first", headers), message("second", headers), message("third")]
    for target in ({"partition": 1}, {"key": b"customer-42".hex()}, "balanced"):
        client.send(**TOPIC, to=target, messages=messages)

    client.poll(**CONSUMER, how="first", count=10)
    client.poll(**CONSUMER, how="offset", value=1, count=1)  # a part of a batch
    client.store_offset(**CONSUMER, offset=2)
    client.get_offset(**CONSUMER)
    client.delete_offset(**CONSUMER)
    client.get_offset(**CONSUMER)

    client.create_group(**GROUP)
    client.join(**GROUP)
    client.poll_group(**GROUP, count=10, commit=True)
    client.group(**GROUP)
    client.leave(**GROUP)
    client.produce(**TOPIC, to={"partition": 2}, messages=messages)


def fetch_and_reconnect(client: Client, tap: Tap) -> None:
    client.poll(**CONSUMER, how="first", count=1, wait_ms=1000)
    client.fetch(**TOPIC, consumer="reader", partitions=3, count=12)

    tap.cut(silent=False)
    tap.mend()
    client.answers()  # the SDK binds its session to a new connection
    client.produce(**TOPIC, to={"partition": 2}, messages=[message("once")], idempotent=True)


def administer(client: Client) -> None:
    client.stats()
    client.options(scope="topic")
    client.create_user(name="recorded", password="secret1")
    client.users()
    client.delete_user(user="recorded")

    client.delete_topic(**TOPIC)
    client.topic(**TOPIC)
    client.refusal("send", **TOPIC, to={"partition": 0}, messages=[message("lost")])
    client.refusal("poll", **CONSUMER, how="first", count=1)
    client.refusal("delete_topic", **TOPIC)
    client.delete_stream(**STREAM)


def run_session(sdk: str, tap: Tap) -> None:
    with contextlib.closing(Client(sdk, tap.addresses[0])) as client:
        client.refusal("login", user=USER, password="not-the-password")

    with contextlib.closing(Client(sdk, tap.addresses[0])) as client:
        client.login(user=USER, password=PASSWORD)
        client.ping()
        create_topic(client)
        send_and_poll(client)
        if "fetch" in client.can:
            fetch_and_reconnect(client, tap)
        administer(client)
        client.logout()


def record(sdk: str, server: str, name: str) -> list[Row]:
    with contextlib.closing(Tap(server)) as tap:
        run_session(sdk, tap)

    connections = list(dict.fromkeys(connection for connection, _ in tap.frames))
    login = next(one for _, one in tap.frames if one[KIND_AT] == REQUEST and one[OPERATION_AT] == REGISTER)
    return [
        {
            "set": name,
            "scenario": "session",
            "version": u32(login, HEADER),
            "seq": number,
            "conn": connections.index(connection) + 1,
            "direction": "c2s" if frame[KIND_AT] == REQUEST else "s2c",
            "what": summary(frame),
            "hex": frame.hex(),
        }
        for number, (connection, frame) in enumerate(tap.frames)
    ]


def batches_in(body: bytes, command: str, is_request: bool, is_0_12: bool) -> bytes:
    if is_request:
        return body[4 + u32(body, 0) :] if command == "send_messages" else b""
    if command.startswith("poll_messages"):
        return body[POLL_BYTES + CONTEXT_BYTES * is_0_12 :]
    if command == "fetch_messages" and body:
        return body[4 + SECTION_BYTES * u32(body, 0) :]
    return b""


def extract_batches(rows: list[Row]) -> Iterator[Row]:
    commands: dict[tuple[int, int], str] = {}  # by connection and request number

    for row in rows:
        frame = bytes.fromhex(row["hex"])
        is_request, is_0_12 = frame[KIND_AT] == REQUEST, row["version"] > wire.VERSION
        key = row["conn"], u32(frame, REQUEST_NUMBER_AT if is_request else REPLY_NUMBER_AT)
        if is_request:
            commands[key] = command_of(frame)

        name = f"{row['set']}/{row['scenario']} frame {row['seq']}"
        rest = batches_in(frame[HEADER:], commands.get(key, ""), is_request, is_0_12)
        while rest:
            size = u32(rest, BATCH_SIZE_AT)
            assert 0 < size <= len(rest), name
            yield {"name": name, "producer": is_0_12, "sent": is_request, "hex": rest[:size].hex()}
            rest = rest[size:]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("sdk", choices=SDKS)
    parser.add_argument("--apache", action="store_true", help="use the program in IGGY_SERVER, not our listener")
    asked = parser.parse_args()
    name = f"{asked.sdk}-{'apache' if asked.apache else 'listener'}"

    with tempfile.TemporaryDirectory() as folder:
        server = Apache(folder) if asked.apache else deployment("embedded", folder, iggy=True)
        with server:
            session = record(asked.sdk, server.iggy_address, name)

    rows = [row for row in map(json.loads, read(FRAMES)) if row["set"] != name] + session
    for path, content in ((FRAMES, rows), (BATCHES, list(extract_batches(rows)))):
        write(path, [json.dumps(row) for row in content])


if __name__ == "__main__":
    main()
