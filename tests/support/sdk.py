"""An Iggy SDK in a process of its own, spoken to by a line protocol.

Each SDK has a small driver program (`python/driver.py`, `rust/`). It reads one JSON object per line and
answers with one. The drivers contain no expectations. Each process has one connection.

    {"call": "send", "stream": "s", "topic": "t", "to": {"partition": 1}, "messages": [{"payload": "6869"}]}
    {"ok": [1, 0]}

An error is `{"error": Iggy's code or null, "text": ...}`. Payloads are hexadecimal. A header is `[key kind,
key, value kind, value]`. A kind is `raw`, `string`, `bool`, `int8` to `uint128`, `float32` or `float64`. Raw
values are hexadecimal, others are text. `to` is `{"partition": N}`, `{"key": hex}` or `"balanced"`.

The calls, their arguments, and after "->" the value of `ok`:

    hello
        -> sdk, protocol, can
    connect; login; login_token; logout; ping
        address, ca (TLS with these roots, as localhost); user, password; token
    stats; cluster; me; options
        scope
        -> counts and pid; nodes; client, user; keys
    create_stream; streams; stream; rename_stream; purge_stream; delete_stream
        name; stream
        -> names; id, name, topics, messages or null
    create_topic; topics; topic; update_topic; purge_topic; delete_topic
        stream, topic, partitions, expiry_us, name
        -> names; id, name, messages, partitions, expiry_us or null
    add_partitions; drop_partitions; drop_segments
        stream, topic, count, partition
    send; produce (the high-level producer)
        stream, topic, to, messages, idempotent
        -> [partition, first offset]
    poll
        stream, topic, partition, consumer, how (first, last, next, offset, timestamp), value, count, commit,
        wait_ms
        -> messages: partition, offset, id, payload, headers (sorted), timestamp, origin
    poll_group; consume (the high-level consumer); fetch
        group, count, commit, on_read; partitions
        -> messages
    store_offset; get_offset; delete_offset
        stream, topic, partition, consumer, kind, offset
        -> the offset or null
    create_group; groups; group; delete_group; join; leave
        stream, topic, group
        -> names; id, name, members (their partitions) or null
    create_user; users; user; update_user; permit; change_password; delete_user
        name, password, active, permissions; user, old, new
        -> names; id, name, active, permissions or null
    create_token; tokens; delete_token
        name
        -> the token; names

The Python SDK has no methods for offsets, tokens and a few reads; its driver sends them through the SDK's
`send_binary_request`.
"""

import json
import os
import queue
import subprocess
import threading

from tests import TESTS
from tests.support import apache
from tests.support.peers import HOME, installed
from tests.support.server import ROOT_PASSWORD, ROOT_USER

SDKS = {
    "python-0.11": [f"{HOME}/iggy-py-0.11/bin/python", f"{TESTS}/peers/iggy/driver.py"],
    "python-0.12": [f"{HOME}/iggy-py-0.12/bin/python", f"{TESTS}/peers/iggy/driver.py"],
    "rust-0.12": [f"{HOME}/bin/iggy-judge"],
}
USER = os.environ.get("IGGY_USER", ROOT_USER)
PASSWORD = os.environ.get("IGGY_PASSWORD", ROOT_PASSWORD)
SECONDS = 30  # a driver gives up after 20 by itself


class Refused(Exception):
    """What the SDK reported: `code` is Iggy's number, None when the SDK has none for it."""

    def __init__(self, call, code, text):
        self.code, self.text = code, text
        super().__init__(f"{call}: {code}: {text}")


class Client:
    """One connection. Every call of the line protocol is a method: client.send(stream="s", ...)."""

    def __init__(self, sdk, address, error_log=os.devnull, **how):
        environment = dict(os.environ, PYTHONDONTWRITEBYTECODE="1")
        with open(error_log, "ab") as errors:
            self.process = subprocess.Popen(installed(SDKS[sdk]), stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=errors, env=environment, text=True)
        self.lines = queue.Queue()
        threading.Thread(target=self._read, daemon=True).start()
        self.can = set(self.hello()["can"])
        self.connect(address=address, **how)

    def _read(self):
        for text in self.process.stdout:
            self.lines.put(text)
        self.lines.put(None)

    def begin(self, call, **arguments):
        """Sends a call; end() waits for its answer, so that several clients can be busy at once."""
        self.pending = call
        self.process.stdin.write(json.dumps({"call": call, **arguments}) + "\n")
        self.process.stdin.flush()
        return self

    def end(self, seconds=SECONDS):
        text = self.lines.get(timeout=seconds)
        if text is None:
            raise RuntimeError(f"the driver ended (status {self.process.wait()}) in {self.pending}")
        answer = json.loads(text)
        if "ok" not in answer:
            raise Refused(self.pending, answer["error"], answer["text"])
        return answer["ok"]

    def __getattr__(self, call):
        if call.startswith("_"):
            raise AttributeError(call)
        return lambda **arguments: self.begin(call, **arguments).end()

    def refusal(self, call, **arguments):
        """Iggy's code of the error that the call must end with."""
        try:
            answer = self.begin(call, **arguments).end()
        except Refused as refused:
            return refused.code if refused.code is not None else refused.text
        return f"{call} was not refused but answered {answer}"

    def answers(self):
        """Whether the connection is alive."""
        try:
            self.ping()
            return True
        except Refused:
            return False

    def kill(self):
        """Without a farewell, as a machine that loses its power."""
        self.process.kill()
        self.process.wait()

    def close(self):
        try:
            self.process.stdin.close()
            self.process.wait(5)
        except (OSError, subprocess.TimeoutExpired):
            self.kill()


def sdk_for(kind):
    """The SDK for the Iggy server of this kind of deployment. No Python SDK that pip has speaks 0.12.2."""
    if kind in apache.APACHE_NODES:
        return "python-0.11" if apache.version().generation == "0.11" else "rust-0.12"
    return "python-0.12" if kind in ("0.12", "node", "cluster") else "python-0.11"


def message(payload, headers=(), id=None):
    """A message as send and produce take it; headers are (key kind, key, value kind, value), numbers as text, raw bytes as hex."""
    payload = payload if isinstance(payload, bytes) else payload.encode()
    found = {"payload": payload.hex(), "headers": [list(header) for header in headers]}
    return found if id is None else found | {"id": str(id)}


def payloads(messages):
    return [bytes.fromhex(found["payload"]) for found in messages]


def offsets(messages):
    return [found["offset"] for found in messages]
