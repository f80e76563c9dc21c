"""Neighbours that read."""

import os
import random
import socket
import struct
import time

from compare.loads import FETCH_BYTES
from compare.processes import drop_from_cache
from compare.servers import ADMIN_SECONDS

from tests.support import kwire, wire

from .sites import Site
from .work import BACKLOG, Work, discard, discard_response, frame, new_backlog, receive, repeat, run_raw, together, write

SLOW_CONSUMERS, LARGE_RECORD_BYTES = 24, 8_000_000
WORK_SECONDS_MAX = 8  # before a slow consumer reads; below WRITE_TIMEOUT_SECS
JAVA_RECEIVE_BUFFER_BYTES = 65536

DROP_GAP_SECONDS = 0.2  # less than a server needs for the whole backlog
SEGMENT_BYTES_MIN = 8_000_000  # the bystander's files are smaller

POLLERS, POLL_MESSAGES, MESSAGE_BYTES, MESSAGES_IN_SEND = 4, 320, 100_000, 10
CREATE_STREAM, CREATE_TOPIC, READ, POLL_CODE, BY_OFFSET = 128, 132, 2, 100, 1
RESPONSE_HEAD = struct.Struct("<48xI164xI36x")  # size, status

SEARCHERS, SEARCHED_PARTITIONS, SEARCHED_BATCHES, RECORDS_IN_BATCH = 8, 4, 200, 250
SEARCHED_MS = 6 * 86_400_000  # within Kafka's default retention


def slow_consumers(site: Site) -> Work:
    """Each sends its Fetch, and then works before it reads the response, as Java's consumer does."""
    topic = site.new_topic(1, {"max.message.bytes": str(2 * LARGE_RECORD_BYTES)})
    with site.connect() as conn:
        for _ in range(2):
            write(conn, topic, 0, kwire.batch([(None, os.urandom(LARGE_RECORD_BYTES))]))
    request = frame("Fetch", 4, kwire.fetch_body(4, [(topic, 0, 0, {"max": FETCH_BYTES})], max=50 << 20))

    def consume(number: int, deadline: float) -> float:
        def fetch() -> float:
            link.sendall(request)
            time.sleep(min(max(deadline - time.monotonic(), 0), WORK_SECONDS_MAX))
            return discard_response(link) // LARGE_RECORD_BYTES

        time.sleep(number / SLOW_CONSUMERS / 2)
        with socket.socket() as link:
            link.settimeout(ADMIN_SECONDS)
            link.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, JAVA_RECEIVE_BUFFER_BYTES)
            link.connect(("127.0.0.1", site.subject.port))
            return repeat(deadline, fetch)

    return lambda deadline: together(SLOW_CONSUMERS, lambda number: consume(number, deadline))


def cold_backlog(site: Site) -> Work:
    """The consumers read the backlog again and again, so its files keep leaving the page cache."""
    topic = new_backlog(site)
    files = [path for path in site.folder.rglob("*.log") if path.stat().st_size >= SEGMENT_BYTES_MIN]
    if len(files) < BACKLOG.partitions:
        raise RuntimeError(f"only {len(files)} files of the backlog were found")
    drop_from_cache(files)

    def consume(deadline: float) -> float:
        return run_raw(site, "consume", topic, BACKLOG, deadline, BACKLOG.stored, FETCH_BYTES)

    def drop(deadline: float) -> float:
        while time.monotonic() + DROP_GAP_SECONDS < deadline:
            drop_from_cache(files)
            time.sleep(DROP_GAP_SECONDS)
        return 0

    return lambda deadline: together(2, lambda number: (consume, drop)[number](deadline))


def fill_iggy_topic(client: wire.Client) -> None:
    client.call(CREATE_STREAM, wire.name("shop"))
    client.call(CREATE_TOPIC, wire.ident("shop") + struct.pack("<I", 1) + wire.name("images"))
    payload = os.urandom(MESSAGE_BYTES)

    for _ in range(POLL_MESSAGES // MESSAGES_IN_SEND):
        messages = [(random.getrandbits(127), time.time_ns() // 1000, payload, b"") for _ in range(MESSAGES_IN_SEND)]
        client.send_messages("shop", "images", wire.to_partition(0), messages)


def large_polls(site: Site) -> Work:
    """The clients log in before the run, because each login costs a password hash."""
    try:
        clients = [wire.Client(site.iggy_address, ADMIN_SECONDS) for _ in range(POLLERS)]
        fill_iggy_topic(clients[0])
        context = clients[0].context("shop", "images", 0)
    except (wire.Refusal, wire.Silence) as error:
        raise RuntimeError(f"an Iggy client has failed: {error!r}") from None

    place = wire.consumer(1) + wire.ident("shop") + wire.ident("images") + wire.maybe_partition(0)
    body = place + struct.pack("<BQI?", BY_OFFSET, 0, POLL_MESSAGES, False)

    def poll(client: wire.Client) -> float:
        client.begin(READ, body, POLL_CODE, context=context)
        size, status = RESPONSE_HEAD.unpack(receive(client.socket, wire.HEADER))
        if status:
            raise RuntimeError(f"a poll is refused with error {status}")

        discard(client.socket, size - wire.HEADER)
        return size // MESSAGE_BYTES * MESSAGE_BYTES / 1e6

    return lambda deadline: together(POLLERS, lambda number: repeat(deadline, lambda: poll(clients[number])))


def searches_by_time(site: Site) -> Work:
    """The records are older than their arrival, as after an import."""
    topic, first_ms = site.new_topic(SEARCHED_PARTITIONS), kwire.NOW - SEARCHED_MS
    gap_ms = SEARCHED_MS // SEARCHED_BATCHES
    records = b"".join(kwire.record(number, 0, None, os.urandom(1000)) for number in range(RECORDS_IN_BATCH))

    with site.connect() as conn:
        for number in range(SEARCHED_BATCHES):
            batch = kwire.batch([], ts=first_ms + number * gap_ms, body=records, cnt=RECORDS_IN_BATCH)
            for partition in range(SEARCHED_PARTITIONS):
                write(conn, topic, partition, batch)

    def searcher(number: int, deadline: float) -> float:
        dice = random.Random(number)

        def search() -> float:
            wanted = dice.randrange(SEARCHED_BATCHES)
            found = kwire.list_offset(conn, topic, number % SEARCHED_PARTITIONS, first_ms + wanted * gap_ms)
            return not found["err"] and found["off"] == wanted * RECORDS_IN_BATCH

        with site.connect() as conn:
            return repeat(deadline, search)

    return lambda deadline: together(SEARCHERS, lambda number: searcher(number, deadline))
