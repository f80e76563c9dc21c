"""Neighbours that are many clients: members of groups, and clients that connect."""

import base64
import itertools
import os
import socket
import ssl
import struct
import threading
import time
from collections.abc import Callable
from typing import Any

from compare.servers import ADMIN_SECONDS

from tests.support import kwire

from .sites import Site
from .work import LATE_SECONDS_MAX, Work, discard_response, frame, repeat, together

MEMBERS, HEARTBEAT_SECONDS = 300, 0.2
REBALANCE_IN_PROGRESS, MEMBER_ID_REQUIRED = 27, 79

COMMITTERS, COMMITS_IN_FLIGHT, COMMITTED_PARTITIONS = 32, 5, 12
TLS_CLIENTS = 32

RETIRED_CLIENTS, PROOF_BYTES = 50, 32
RECONNECT_SECONDS = 1  # Java's reconnect.backoff.max.ms


class Member:
    """Of a group with the classic protocol."""

    def __init__(self, conn: kwire.Conn, group: str, topic: str) -> None:
        self.conn, self.joins_count = conn, 0
        self.me: dict[str, Any] = {"group": group, "member": ""}
        self.topics = struct.pack(">hih", 0, 1, len(topic)) + topic.encode()

    def join(self) -> dict[str, Any]:
        """Its user data differ each time, so that each join starts a rebalance."""
        self.joins_count += 1
        protocols = [{"name": "range", "meta": self.topics + struct.pack(">ii", 4, self.joins_count)}]
        request = {"session": 45_000, "rebalance": 60_000, "ptype": "consumer", "protos": protocols}

        joined = self.conn.rq("JoinGroup", 5, self.me | request)
        if joined["err"] not in (0, MEMBER_ID_REQUIRED, REBALANCE_IN_PROGRESS):
            raise RuntimeError(f"JoinGroup has failed with error {joined['err']}")

        self.me["member"] = joined["member"] or self.me["member"]
        return joined

    def take_part(self, is_restless: bool, goes_on: Callable[[], bool]) -> bool:
        """In one generation. True if this member has led a rebalance of all members.
        is_restless: it joins again in place of its first heartbeat."""
        joined = self.join()
        if joined["err"]:
            return False

        me = self.me | {"gen": joined["gen"]}
        assignments = [{"member": member["member"], "data": self.topics + struct.pack(">iii", 1, partition, -1)}
                       for partition, member in enumerate(joined["members"])]
        error = self.conn.rq("SyncGroup", 3, me | {"assigns": assignments})["err"]
        has_led_all = not error and len(assignments) == MEMBERS

        while not error and goes_on():
            time.sleep(HEARTBEAT_SECONDS)
            error = is_restless or self.conn.rq("Heartbeat", 3, me)["err"]
        return has_led_all


def rebalances(site: Site) -> Work:
    """One member joins again soon after each rebalance. The others follow at their next heartbeat."""
    topic = site.new_topic(MEMBERS)

    def work(deadline: float) -> float:
        group, has_rebalanced = kwire.rnd("crowd"), threading.Event()

        def goes_on() -> bool:
            return time.monotonic() < deadline + (0 if has_rebalanced.is_set() else LATE_SECONDS_MAX)

        def client(number: int) -> float:
            with site.connect() as conn:
                member, count = Member(conn, group, topic), 0
                while goes_on():
                    if member.take_part(number == 0, goes_on):
                        count += 1
                        has_rebalanced.set()

                conn.rq("LeaveGroup", 1, member.me)
                return count

        return together(MEMBERS, client)

    return work


def commit_request(group: str, topic: str, partitions: int, offset: int) -> bytes:
    parts = [{"p": partition, "off": offset} for partition in range(partitions)]
    return kwire.encode("OffsetCommit", 7, {"group": group, "topics": [{"name": topic, "parts": parts}]})


def is_committed(response: dict[str, Any]) -> bool:
    return not any(part["err"] for part in kwire.pparts(response).values())


def commits(site: Site) -> Work:
    """Each client has its own group, and commits without a pause, as commitAsync() after each record does."""
    topic = site.new_topic(COMMITTED_PARTITIONS)

    def client(number: int, deadline: float) -> float:
        offsets = range(2 * COMMITS_IN_FLIGHT)
        requests = itertools.cycle(commit_request(f"{topic}-{number}", topic, COMMITTED_PARTITIONS, n) for n in offsets)

        def commit() -> float:
            for request in itertools.islice(requests, COMMITS_IN_FLIGHT):
                conn.send("OffsetCommit", 7, request)
            return sum(is_committed(conn.response()) for _ in range(COMMITS_IN_FLIGHT))

        with site.connect() as conn:
            return repeat(deadline, commit)

    return lambda deadline: together(COMMITTERS, lambda number: client(number, deadline))


def tls_clients(site: Site) -> Work:
    """Each connection has a full handshake and one request."""
    context, request = ssl.create_default_context(cafile=site.ca), frame("ApiVersions", 0, {})

    def connect() -> float:
        with socket.create_connection(("127.0.0.1", site.subject.tls_port), ADMIN_SECONDS) as plain:
            plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            with context.wrap_socket(plain, server_hostname="localhost") as link:
                link.sendall(request)
                return discard_response(link) > 0

    return lambda deadline: together(TLS_CLIENTS, lambda _: repeat(deadline, connect))


def send_old_password(conn: kwire.Conn, mechanism: str, user: str, deadline: float) -> None:
    """Returns when the server has refused the login or closed the connection, or at the deadline."""

    def authenticate(text: str) -> bytes | None:
        conn.send("SaslAuthenticate", 1, {"data": text.encode()})
        answer = conn.recv(deadline - time.monotonic())
        return answer["data"] if isinstance(answer, dict) and not answer["err"] else None

    if mechanism == "PLAIN":
        accepted = authenticate(f"\0{user}\0old-password")
    else:
        # The proof of a wrong password looks random. To compute it, 50 clients would need both cores.
        challenge = authenticate(f"n,,n={user},r={kwire.rnd()}")
        proof = base64.b64encode(os.urandom(PROOF_BYTES)).decode()
        accepted = challenge and authenticate(f"c=biws,{challenge.decode().split(',')[0]},p={proof}")

    if accepted is not None:
        raise RuntimeError(f"the unknown user {user} has logged in")


def old_passwords(site: Site) -> Work:
    """Clients whose users do not exist. They have the bystander's address."""

    def retired(number: int, deadline: float) -> float:
        def attempt() -> float:
            with kwire.Probe(site.sasl_address) as conn:
                answer = conn.rq("SaslHandshake", 1, {"mech": site.mechanism})
                if has_begun := isinstance(answer, dict) and not answer["err"]:
                    send_old_password(conn, site.mechanism, f"retired-{number}", deadline)

            time.sleep(min(max(deadline - time.monotonic(), 0), RECONNECT_SECONDS))
            return has_begun

        time.sleep(RECONNECT_SECONDS * number / RETIRED_CLIENTS)
        return repeat(deadline, attempt)

    return lambda deadline: together(RETIRED_CLIENTS, lambda number: retired(number, deadline))
