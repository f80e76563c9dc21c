#!/usr/bin/env python3
"""Checks that a running gateway and its Iggy server keep records and committed offsets.

The check creates a scratch topic and a scratch group, and deletes both. docs/CHECK.md explains the results.
"""

# The archive and the Debian package install this file alone, so it imports nothing from its package.
from __future__ import annotations

import argparse
import contextlib
import functools
import logging
import os
import platform
import re
import signal
import socket
import ssl
import struct
import subprocess
import sys
import tempfile
import textwrap
import threading
import time
import uuid
from collections.abc import Callable
from concurrent.futures import Future
from pathlib import Path
from typing import Any, NamedTuple

try:
    import confluent_kafka as kafka
    from confluent_kafka.admin import AdminClient, ConfigResource, NewTopic
except ImportError:
    kafka = None

NAME, VERSION = "iggy-gateway-kafka-check", "0.8.0"
PASSED, FAILED, USAGE, INCOMPLETE = range(4)
STATUSES = """exit status:
  0  all checks that ran have passed
  1  a check has failed
  2  an option or the client file is not valid, or confluent-kafka is missing
  3  the check could not finish, or could not delete its topic or group"""

CONNECT_S, CLEAN_UP_S = 10, 15
RECORDS = 100  # for each partition; Iggy saves a buffered partition at 1,024 messages or 1 MiB

# Each partition has a role before the kill. UNREAD gets no commit, which could make Iggy sync it, and no
# consumer, which would put its records into the gateway's page cache.
CONSUMED, UNREAD, EMPTY = PARTITIONS = range(3)

IN_FLIGHT = 5  # batches of an idempotent producer
PRODUCE, SASL_HANDSHAKE, INIT_PRODUCER_ID, SASL_AUTHENTICATE = (0, 3), (17, 1), (22, 0), (36, 0)  # key, version
RETRIABLE = {3, 5, 6, 7, 14, 15, 16, 19, 20, 56}  # Kafka's error codes

CONNECTION_KEYS = ("security.", "ssl.", "sasl.", "enable.ssl.", "enable.sasl.", "https.", "broker.address.")
JAVA_KEYS = ("sasl.jaas.", "sasl.login.", "ssl.truststore.", "ssl.keystore.type")
SHOWN_SETTINGS = ("iggy.protocol.version", "default.replication.factor", "flush.messages", "retention.ms",
                  "retention.bytes")

UNKNOWN_CAUSE = "No setting explains this. Please report it."
LOST_RECORDS = (
    "Iggy acknowledged records that it had not stored durably. A kill loses those of a buffered topic, and "
    "with Iggy 0.10 those of any topic that is not persisted, unless another replica stays up. Set "
    "IGGY_KAFKA_TOPIC_DURABILITY=persisted, and replace the existing topics (docs/BRIDGE.md). If the topic "
    "above has flush.messages=1, check that Iggy restarts with the same data directory.")
SKIPPED_RECORDS = (
    "After the kill, Iggy began the empty partition at offset {first}. The gateway treated the gap as "
    "retention, so the consumer jumped to the end. Set IGGY_KAFKA_FETCH_BELOW_START=read, or leave it unset.")
LOST_COMMIT = (
    "Iggy acknowledged a commit that it had not stored durably, so a group would repeat or skip records. Set "
    "IGGY_KAFKA_TOPIC_DURABILITY=persisted. It applies only to new topics, also for the internal ones "
    "(docs/BRIDGE.md).")
UNKNOWN_RETRY = (
    "A producer that loses a response could store its records twice. Please report it. With Iggy 0.10, set "
    "IGGY_KAFKA_JOIN_IDEMPOTENT_BATCHES=false meanwhile.")
REFUSED_WRITES = (
    "The broker has answered with NOT_ENOUGH_REPLICAS. A gateway does so for a topic that Iggy keeps in memory. "
    "Give all gateways the same IGGY_KAFKA_TOPIC_DURABILITY, or set IGGY_KAFKA_ACCEPT_VOLATILE=true.")


class Incomplete(Exception):
    """A step could not finish, so it has no verdict."""


class NotChecked(Exception):
    """A step cannot run with this client file. That does not change the exit status."""


class ProducerLog(logging.Logger):
    """librdkafka repeats a batch after NOT_ENOUGH_REPLICAS, and shows that error only in its debug log."""

    was_refused = False

    def handle(self, record: logging.LogRecord) -> None:
        self.was_refused |= "Not enough in-sync replicas" in record.getMessage()


class Record(NamedTuple):
    partition: int
    offset: int
    content: tuple[Any, ...]  # key, value, headers and timestamp


def say(label: str, text: str) -> None:
    with contextlib.suppress(OSError):  # a closed pipe must not prevent the clean-up
        print(f"{label:8}{text}", flush=True)


def reason_of(error: Exception) -> str:
    cause = error.args[0] if error.args else None
    return f"{cause.str()} ({cause.name()})" if isinstance(cause, kafka.KafkaError) else str(error)


def in_background(function: Callable[[], Any]) -> Future[Any]:
    """Some calls of the client have no time limit, and no signal interrupts them."""
    future: Future[Any] = Future()

    def run() -> None:
        try:
            future.set_result(function())
        except Exception as error:
            future.set_exception(error)

    threading.Thread(target=run, daemon=True).start()
    return future


def missing(expected: set[Record], received: set[Record]) -> str:
    assert expected
    count = len(expected - received)
    return f"{count} of {len(expected)} are missing or changed" if count else ""


# ---- Kafka's protocol, because librdkafka cannot be made to repeat a batch ----


def sized(data: bytes, length_bytes: int = 2) -> bytes:
    return len(data).to_bytes(length_bytes, "big") + data


def crc32c(data: bytes) -> int:
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = (crc >> 1) ^ (0x82F63B78 if crc & 1 else 0)
    return crc ^ 0xFFFFFFFF


def produce_request(topic: str, producer: bytes, sequence: int, value: bytes, time_ms: int) -> bytes:
    """A batch of one record for the partition UNREAD, with acks=all. producer: its id and epoch."""
    record = bytes([0, 0, 0, 1, 2 * len(value)]) + value + b"\0"  # without a key and headers
    assert len(record) < 64, "each length must be a varint of one byte"

    checked = struct.pack(">hiqq10siiB", 0, 0, time_ms, time_ms, producer, sequence, 1, 2 * len(record)) + record
    batch = bytes(8) + sized(struct.pack(">ibI", -1, 2, crc32c(checked)) + checked, 4)

    partitions = struct.pack(">ii", 1, UNREAD) + sized(batch, 4)
    return struct.pack(">hhii", -1, -1, CONNECT_S * 1000, 1) + sized(topic.encode()) + partitions


def tls_context(settings: dict[str, Any]) -> ssl.SSLContext:
    if settings.keys() & {"ssl.keystore.location", "ssl.certificate.pem", "ssl.key.pem"}:
        raise NotChecked("a client certificate needs ssl.certificate.location and ssl.key.location")

    ca = settings.get("ssl.ca.location")
    is_directory = ca and os.path.isdir(ca)
    context = ssl.create_default_context(cafile=None if is_directory else ca, capath=ca if is_directory else None,
                                         cadata=settings.get("ssl.ca.pem"))
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT  # as in librdkafka, and in Python before 3.13
    context.check_hostname = settings.get("ssl.endpoint.identification.algorithm") != "none"

    if certificate := settings.get("ssl.certificate.location"):
        context.load_cert_chain(certificate, settings.get("ssl.key.location"), settings.get("ssl.key.password", ""))
    return context


def exchange(connection: socket.socket, api: tuple[int, int], bodies: list[bytes]) -> list[bytes]:
    """Sends the requests together, and returns the bodies of their responses."""
    requests = [struct.pack(">hhi", *api, number) + sized(NAME.encode()) + body for number, body in enumerate(bodies)]
    connection.sendall(b"".join(sized(request, 4) for request in requests))

    with connection.makefile("rb") as stream:
        def read(size_bytes: int) -> bytes:
            if len(data := stream.read(size_bytes)) < size_bytes:
                raise ConnectionError("the broker has closed the connection")
            return data

        return [read(int.from_bytes(read(4), "big"))[4:] for _ in bodies]


def open_connection(stack: contextlib.ExitStack, broker: Any, settings: dict[str, Any]) -> socket.socket:
    """Connects and authenticates with librdkafka's settings. The stack closes the connection."""
    protocol = settings.get("security.protocol", "").upper()
    if "SASL" in protocol and settings.get("sasl.mechanism", settings.get("sasl.mechanisms")) != "PLAIN":
        raise NotChecked("with SASL, that needs the mechanism PLAIN")

    connection = stack.enter_context(socket.create_connection((broker.host, broker.port), 2 * CONNECT_S))
    if protocol.endswith("SSL"):
        try:
            secured = tls_context(settings).wrap_socket(connection, server_hostname=broker.host)
        except (ssl.SSLError, FileNotFoundError) as error:
            raise NotChecked(f"Python's TLS fails with this client file ({error})") from None
        connection = stack.enter_context(secured)

    if "SASL" in protocol:
        token = "\0".join(["", settings["sasl.username"], settings["sasl.password"]]).encode()
        for api, body in (SASL_HANDSHAKE, sized(b"PLAIN")), (SASL_AUTHENTICATE, sized(token, 4)):
            if any(exchange(connection, api, [body])[0][:2]):
                raise ConnectionError("the authentication has failed")
    return connection


class Check:
    def __init__(self, options: argparse.Namespace) -> None:
        self.options = options
        self.name = f"{NAME}-{uuid.uuid4().hex[:12]}"  # of the topic and the group
        self.step = "connect"
        self.deadline = time.monotonic() + options.timeout
        self.signal_number = 0
        self.has_failed = self.has_group = self.awaits_restart = False
        self.creation: Future[Any] | None = None

        # Clients stay open until the exit: the end of a producer's session can make Iggy sync its partitions.
        self.producers: list[Any] = []
        self.consumers: list[Any] = []
        self.errors: list[Any] = []
        self.producer_log = ProducerLog(NAME)
        self.settings = options.command_config | {
            "bootstrap.servers": options.bootstrap_server, "client.id": NAME, "log_level": 0,
            "allow.auto.create.topics": False, "reconnect.backoff.max.ms": 1000,
        }
        self.admin = AdminClient(self.settings | {"error_cb": self.errors.append})

    # ---- waiting ----

    def on_signal(self, number: int, _frame: object) -> None:
        self.signal_number = number

    def pause(self, seconds: float = 0.01) -> None:
        """Every wait calls this, so the time limit and signals end each step."""
        time.sleep(seconds)
        if self.signal_number:
            raise Incomplete(f"interrupted by {signal.Signals(self.signal_number).name}")
        if time.monotonic() > self.deadline:
            raise Incomplete("the time limit has passed")

    def result(self, future: Future[Any]) -> Any:
        while not future.done():
            self.pause()
        return future.result()

    def ask_coordinator(self, request: Callable[[], Any]) -> Any:
        """The client gives up early while a coordinator loads or moves."""
        while True:
            try:
                return self.result(in_background(request))
            except kafka.KafkaException as error:
                if "COORD" not in error.args[0].name():
                    raise
            self.pause(0.2)

    # ---- steps ----

    def connect(self) -> None:
        answer = in_background(lambda: self.admin.list_topics(timeout=min(CONNECT_S, self.options.timeout / 2)))
        while not answer.done():
            self.pause()
            self.admin.poll(0)
            for error in self.errors:
                if error.name() in ("_AUTHENTICATION", "_SSL"):
                    raise Incomplete(f"{error.str()}. Check the credentials and the CA in --command-config")

        if answer.exception():
            causes = [error.str() for error in self.errors if error.name() != "_ALL_BROKERS_DOWN"]
            raise Incomplete(f"{causes[-1] if causes else 'no response'}. Check the address, security.protocol "
                             "in --command-config, and that the gateway reaches Iggy")

        say("cluster", answer.result().cluster_id)
        for number, broker in sorted(answer.result().brokers.items()):
            self.step = f"reach broker {number} at its advertised address {broker.host}:{broker.port}"
            say("broker", f"{number} at {broker.host}:{broker.port}: {self.describe('broker', str(number))}")

    def describe(self, kind: str, name: str) -> str:
        (answer,) = self.admin.describe_configs([ConfigResource(kind, name)]).values()
        try:
            entries = self.result(answer)
        except kafka.KafkaException as error:
            return f"settings unknown ({error.args[0].name()})"
        return " ".join(f"{key}={entries[key].value}" for key in SHOWN_SETTINGS if key in entries)

    def create_topic(self) -> None:
        self.step = "create the topic"
        topic = NewTopic(self.name, len(PARTITIONS), self.options.replication_factor)
        self.creation = self.admin.create_topics([topic])[self.name]
        self.result(self.creation)

        # Another broker can show the topic a moment later.
        describe = functools.partial(self.admin.list_topics, self.name)
        while not self.result(in_background(describe)).topics[self.name].partitions:
            self.pause(0.2)

        factor = "default" if self.options.replication_factor < 0 else self.options.replication_factor
        say("topic", f"{self.name}: replication factor {factor}, {self.describe('topic', self.name)}")

    def new_producer(self) -> Any:
        settings = {"enable.idempotence": True, "batch.num.messages": 25,
                    "debug": "msg", "log_level": 7, "logger": self.producer_log}
        self.producers.append(kafka.Producer(self.settings | settings))
        return self.producers[-1]

    def new_consumer(self, offset: int, *partitions: int) -> Any:
        """auto.offset.reset keeps its default, "latest", as in most applications."""
        settings = {"group.id": self.name, "enable.auto.commit": False, "enable.partition.eof": True}
        self.consumers.append(kafka.Consumer(self.settings | settings))
        self.consumers[-1].assign([kafka.TopicPartition(self.name, number, offset) for number in partitions])
        return self.consumers[-1]

    def produce(self, producer: Any, partition: int, count: int) -> set[Record]:
        """Returns the records with their acknowledged offsets."""
        self.step = "produce records"
        reports = []
        for number in range(count):
            key, value = uuid.uuid4().bytes, os.urandom(number) if number else None
            headers, timestamp = (("b", b"1"), ("a", b"%d" % number)), int(time.time() * 1000) - number
            content = key, value, headers, timestamp
            producer.produce(self.name, value, key, partition, headers=list(headers), timestamp=timestamp,
                             on_delivery=lambda *report, content=content: reports.append((*report, content)))

        while len(reports) < count:
            self.pause()
            producer.poll(0)

        for error, _, _ in reports:
            if error:
                raise kafka.KafkaException(error)
        return {Record(partition, message.offset(), content) for _, message, content in reports}

    def consume(self, consumer: Any, newest: set[Record]) -> set[Record]:
        """Reads until the consumer has passed these records. So a slow server is never reported as a loss."""
        self.step = "consume records"
        last = dict(sorted(record[:2] for record in newest))
        received = set()

        while last:
            self.pause(0)
            if (message := consumer.poll(0.05)) is None:
                continue

            partition, offset, error = message.partition(), message.offset(), message.error()
            if not error:
                content = message.key(), message.value(), tuple(message.headers() or ()), message.timestamp()[1]
                received.add(Record(partition, offset, content))
            elif error.name() == "_PARTITION_EOF":
                offset -= 1
            elif "AUTHORIZATION" in error.name():
                raise kafka.KafkaException(error)
            else:
                self.step = f"consume records (last error: {error.str()})"
                continue

            if partition in last and offset >= last[partition]:
                del last[partition]
        return received

    def kill(self) -> None:
        """The report has neither the command nor its output, which can contain secrets."""
        self.pause(0)
        self.step = "run --kill-command, so Iggy may be down"

        # A server that the command starts in the background would keep a pipe open.
        with tempfile.TemporaryFile() as output:
            process = subprocess.Popen(self.options.kill_command, shell=True, stdin=subprocess.DEVNULL,
                                       stdout=output, stderr=output, start_new_session=True)
            try:
                while process.poll() is None:
                    self.pause()
                if process.returncode != 0:
                    raise Incomplete(f"it ended with status {process.returncode}")
            except Incomplete:
                with contextlib.suppress(OSError):
                    if process.returncode is None:
                        os.killpg(process.pid, signal.SIGKILL)
                    os.write(sys.stderr.fileno(), os.pread(output.fileno(), 4096, 0))
                raise

        self.awaits_restart = True
        say("kill", "the command has succeeded")

    def verdict(self, claim: str, fault: str, advice: str) -> None:
        if not fault:
            say("ok", claim)
            return

        self.has_failed = True
        say("FAILED", f"{claim}: {fault}")
        for line in textwrap.wrap(advice, 100):
            say("", line)

    def run(self) -> None:
        self.connect()
        self.create_topic()

        producer, running = self.new_producer(), self.new_consumer(0, CONSUMED, EMPTY)
        early = self.produce(producer, CONSUMED, RECORDS)
        self.verdict("records arrive unchanged", missing(early, self.consume(running, early)), UNKNOWN_CAUSE)

        self.step, self.has_group = "commit an offset", True
        commit = kafka.TopicPartition(self.name, CONSUMED, max(record.offset for record in early) + 1)
        self.ask_coordinator(lambda: running.commit(offsets=[commit], asynchronous=False))

        # This write comes last, so that a periodic sync is unlikely to precede the kill.
        early |= self.produce(producer, UNREAD, RECORDS)
        if self.options.kill_command:
            self.kill()
        self.compare(running, early, commit.offset)

        try:
            self.verdict("a repeated batch is stored once and gets its offset", self.repeat(), UNKNOWN_RETRY)
        except NotChecked as reason:
            say("note", f"Retries were not checked: {reason}.")

    def compare(self, running: Any, early: set[Record], commit: int) -> None:
        is_killed = bool(self.options.kill_command)

        # More records than before take a partition that reuses offsets past the running consumer.
        producer = self.new_producer()
        late = [self.produce(producer, partition, 2 * RECORDS) for partition in PARTITIONS]
        newest = set().union(*late)
        self.awaits_restart = False

        fresh = self.new_consumer(kafka.OFFSET_BEGINNING, *PARTITIONS)
        stored = self.consume(fresh, newest)
        loss_advice = LOST_RECORDS if is_killed else UNKNOWN_CAUSE
        self.verdict("acknowledged records are kept", missing(early, stored), loss_advice)
        self.verdict("later records are stored", missing(newest, stored), UNKNOWN_CAUSE)

        received = self.consume(running, late[CONSUMED] | late[EMPTY])
        self.verdict("a running consumer gets the later records", missing(late[CONSUMED], received),
                     "This follows from the lost records." if early - stored else UNKNOWN_CAUSE)

        # The second consumer stands for a group that was stopped during the kill.
        received &= self.consume(self.new_consumer(0, EMPTY), late[EMPTY])
        first = min(record.offset for record in late[EMPTY])
        self.verdict("consumers get the first records of an empty partition", missing(late[EMPTY], received),
                     SKIPPED_RECORDS.format(first=first) if is_killed and first else UNKNOWN_CAUSE)

        self.step = "fetch the committed offset"
        (kept,) = self.ask_coordinator(lambda: fresh.committed([kafka.TopicPartition(self.name, CONSUMED)]))
        if kept.error:
            raise kafka.KafkaException(kept.error)

        fault = f"the group has {kept.offset if kept.offset >= 0 else 'none'} instead of {commit}"
        self.verdict("the committed offset is kept", fault if kept.offset != commit else "",
                     LOST_COMMIT if is_killed else UNKNOWN_CAUSE)

    # ---- retries ----

    def ask_leader(self, api: tuple[int, int], bodies: list[bytes], layout: str) -> list[tuple[Any, ...]]:
        """Uses a new connection. layout: the wanted fields of a response, of which the error code is the first."""
        def attempt() -> list[tuple[Any, ...]]:
            cluster = self.admin.list_topics(self.name)
            partition = cluster.topics[self.name].partitions.get(UNREAD)
            if not partition or partition.leader not in cluster.brokers:
                raise ConnectionError("the partition has no leader")

            with contextlib.ExitStack() as stack:
                connection = open_connection(stack, cluster.brokers[partition.leader], self.settings)
                return [struct.unpack_from(layout, body) for body in exchange(connection, api, bodies)]

        while True:
            try:
                results = self.result(in_background(attempt))
                code = next((result[0] for result in results if result[0]), 0)  # later errors follow from it
                if code not in RETRIABLE:
                    return results
                cause = kafka.KafkaError(code).name()
            except OSError as error:
                cause = str(error)

            self.step = f"repeat batches (last error: {cause})"
            self.pause(0.2)

    def repeat(self) -> str:
        """Acts as an idempotent producer that has lost the responses to its batches. Returns the fault, if any."""
        self.step = "repeat batches"
        ((code, producer),) = self.ask_leader(INIT_PRODUCER_ID, [struct.pack(">hi", -1, 0)], ">4xh10s")
        if code:
            raise Incomplete(kafka.KafkaError(code).name())

        time_ms, values = int(time.time() * 1000), [uuid.uuid4().bytes for _ in range(IN_FLIGHT + 2)]
        requests = [produce_request(self.name, producer, *batch, time_ms) for batch in enumerate(values)]
        send = functools.partial(self.ask_leader, PRODUCE, layout=f">{14 + len(self.name)}xhq")

        def store(bodies: list[bytes]) -> list[int]:
            codes, offsets = zip(*send(bodies), strict=True)
            if any(codes):
                raise Incomplete(kafka.KafkaError(next(filter(None, codes))).name())
            return list(offsets)

        # The gateway joins batches into one write only behind a confirmed batch of their producer.
        together = requests[1:-1]
        offsets = store(requests[:1]) + store(together)

        # Retries that are sent together can form the same write again, which Iggy recognizes by itself.
        results = send(together) + [send([body])[0] for body in together]
        for (code, offset), first in zip(results, offsets[1:] * 2, strict=True):
            if code or offset != first:
                return f"it got {kafka.KafkaError(code).name() if code else offset} instead of the offset {first}"

        # A second copy would lie before this last batch.
        offsets += store(requests[-1:])
        sent = {Record(UNREAD, at, (None, value, (), time_ms)) for at, value in zip(offsets, values, strict=True)}
        stored = self.consume(self.new_consumer(offsets[0], UNREAD), sent)
        return missing(sent, stored) or (f"{len(stored - sent)} are stored twice" if stored - sent else "")

    # ---- clean-up ----

    def delete_topic(self) -> None:
        assert self.creation
        try:
            self.result(self.creation)  # the deletion must not overtake the creation
        except kafka.KafkaException as error:
            if "AUTHORIZATION" in error.args[0].name():
                return
        self.result(self.admin.delete_topics([self.name])[self.name])

    def delete_group(self) -> None:
        if hasattr(self.admin, "delete_consumer_groups"):
            self.result(self.admin.delete_consumer_groups([self.name])[self.name])
            return

        # confluent-kafka 1 lacks that request. A group without members ends with the topic of its offsets.
        while self.result(in_background(lambda: self.admin.list_groups(self.name, timeout=CLEAN_UP_S))):
            self.pause(0.2)

    def delete(self, kind: str, request: Callable[[], None]) -> bool:
        while True:
            try:
                self.pause()
                request()
                return True
            except (Incomplete, kafka.KafkaException) as error:
                reason = reason_of(error)

            if re.search("UNKNOWN_TOPIC|GROUP_ID_NOT_FOUND", reason):
                return True
            if not re.search("COORD|TIMED_OUT|TRANSPORT|NOT_CONTROLLER|NOT_AVAILABLE", reason):
                say("ERROR", f"could not delete the {kind} {self.name}: {reason}. Please delete it.")
                return False
            time.sleep(0.2)

    def clean_up(self) -> bool:
        """Returns whether nothing is left. The clean-up has its own time limit, and a new signal ends it."""
        self.deadline, self.signal_number = time.monotonic() + CLEAN_UP_S, 0
        for producer in self.producers:
            producer.purge(blocking=False)

        is_topic_gone = not self.creation or self.delete("topic", self.delete_topic)
        is_group_gone = not self.has_group or self.delete("group", self.delete_group)
        return is_topic_gone and is_group_gone


def report(check: Check) -> int:
    """Runs the check, and returns the exit status."""
    say("tool", f"{NAME} {VERSION}, Python {platform.python_version()}")
    say("client", f"confluent-kafka {kafka.__version__}, librdkafka {kafka.libversion()[0]}, "
                  f"{check.settings.get('security.protocol', 'PLAINTEXT')}")

    is_complete = False
    try:
        check.run()
        is_complete = True
    except (Incomplete, kafka.KafkaException, OSError) as error:
        say("ERROR", f"could not {check.step}: {reason_of(error)}")
        if check.producer_log.was_refused:
            say("", REFUSED_WRITES)
        if check.awaits_restart:
            say("", "Check that --kill-command has started Iggy again. If Iggy starts slowly, raise --timeout.")
    finally:
        signal_number = check.signal_number
        is_complete &= check.clean_up()

    if not check.options.kill_command:
        say("note", "Durability was not checked: that needs --kill-command.")
    if is_complete and not check.has_failed:
        say("result", "passed")
        return PASSED

    say("note", "For a bug report, add the gateway's --version, and its log line with "
                "\"the Iggy server's version\".")
    say("result", "failed" if check.has_failed else "incomplete")
    if signal_number:
        return 128 + signal_number
    return FAILED if check.has_failed else INCOMPLETE


def client_file(path: str) -> dict[str, str]:
    """Only the keys for the connection are used, because others, such as acks, could hide a fault."""
    try:
        text = Path(path).read_text(encoding="utf-8-sig")
    except OSError as error:
        raise argparse.ArgumentTypeError(f"{path}: {error.strerror}") from None
    except UnicodeError:
        raise argparse.ArgumentTypeError(f"{path} is not UTF-8 text") from None

    settings = {}
    for number, line in enumerate(map(str.strip, text.split("\n")), 1):
        if not line or line[0] in "#!":
            continue

        # No message quotes the line, which can contain a password.
        if not (pair := re.fullmatch(r"([\w.-]+)\s*=\s*([^\0]*)", line)):
            raise argparse.ArgumentTypeError(f"{path}, line {number}: expected KEY=VALUE")
        if pair[1].startswith(JAVA_KEYS):
            raise argparse.ArgumentTypeError(f"{path}, line {number}: {pair[1]} is for Java. Use librdkafka's "
                                             "keys, such as sasl.username, sasl.password and ssl.ca.location")
        if pair[1].startswith(CONNECTION_KEYS):
            settings[pair[1]] = pair[2]
    return settings


def positive(text: str) -> int:
    if not text.isdecimal() or not 1 <= int(text) <= 10_000:
        raise argparse.ArgumentTypeError("expected a number from 1 to 10000")
    return int(text)


def not_empty(text: str) -> str:
    if not text.strip():
        raise argparse.ArgumentTypeError("the value is empty")
    return text


def main() -> None:
    parser = argparse.ArgumentParser(NAME, description=__doc__, epilog=STATUSES, allow_abbrev=False,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    option = parser.add_argument
    option("--bootstrap-server", metavar="HOST:PORT", type=not_empty, required=True,
           help="the gateway, or several with commas")
    option("--command-config", metavar="FILE", type=client_file, default={},
           help="librdkafka's properties for TLS and SASL, as for kcat -F")
    option("--replication-factor", metavar="N", type=positive, default=-1,
           help="of the scratch topic (default: the broker's)")
    option("--kill-command", metavar="COMMAND", type=not_empty,
           help="a shell command that ends Iggy with SIGKILL, and starts it again. Only for a trial Iggy: the "
                "kill can lose records of all topics. Without it, durability is not checked")
    option("--timeout", metavar="SECONDS", type=positive, default=45,
           help=f"for the whole check (default: %(default)s). The clean-up takes at most {CLEAN_UP_S} more")
    option("--version", action="version", version=f"{NAME} {VERSION}")
    options = parser.parse_args()

    if kafka is None:
        parser.exit(USAGE, f"{NAME}: {sys.executable} lacks the Kafka client. Run \"pip install "
                           "confluent-kafka\", or \"apt install python3-confluent-kafka\".\n")
    try:
        check = Check(options)
    except kafka.KafkaException as error:
        parser.error(f"argument --command-config: {reason_of(error)}")

    for number in signal.SIGINT, signal.SIGTERM, signal.SIGHUP:
        signal.signal(number, check.on_signal)

    # A normal exit would close the clients, which can wait for an unreachable broker.
    os._exit(report(check))


if __name__ == "__main__":
    main()
