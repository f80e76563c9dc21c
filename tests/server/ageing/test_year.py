"""A broker lives through a year, with no disconnection or warning that its settings do not explain.

The clocks of librdkafka do not move, so it would miss its heartbeats and re-authentications. Raw connections
therefore play the group members and the token holders that stay for the whole year."""

import contextlib
import logging.handlers
import re
import ssl
import time
from pathlib import Path

import pytest
from confluent_kafka import Consumer, Producer

from tests.clients.tls.clients import Trust
from tests.clients.tls.hangup import GOOD
from tests.support.asks import commits
from tests.support.authority import Authority, Certificate, files_of
from tests.support.joins import heartbeat, join_classic, join_consumer
from tests.support.kwire import CLOSED, Conn, fetch_all, mktopic
from tests.support.moved_clock import DAY, HOUR, wait_for_permissions
from tests.support.permissions import MANAGE_TOPICS, PASSWORD, Root, error, log_in, topics
from tests.support.server import ROOT_PASSWORD, ROOT_USER
from tests.support.tokens import SigningKey, accept, claims_of, key_set, oauth_settings, refuse
from tests.support.wait import wait_until

KINDS = [
    pytest.param("embedded", marks=pytest.mark.build("release", reason="the time of --all")),
    pytest.param("0.11", marks=pytest.mark.release("packages", builds=["release", "asan"])),
    pytest.param("any", marks=pytest.mark.release),  # the gateway chooses the newest protocol
]

TOPIC = "events"
STEPS = [HOUR // 2] * 4 + [22 * HOUR] + [14 * DAY] * 26  # in minutes
LIFE_S = 20 * DAY * 60  # of tokens and of the sessions of members: longer than one step, shorter than two
CERTIFICATE_DAYS, RENEWAL_DAY = 190, 183

# Each client that stays has a user of its own, so that a busy one does not keep the user of an idle one alive.
USERS = "busy-plain", "busy-mtls", "idle-plain", "idle-mtls", "busy-oauth", "idle-oauth", "member"

SETTINGS = {
    "LISTENERS": "SASL_PLAINTEXT://127.0.0.1:0,SASL_SSL://127.0.0.1:0,SSL://127.0.0.1:0",
    "SASL_ENABLED": None,
    "TLS_CLIENT_AUTH_LISTENERS": "SSL",
    "TLS_PRINCIPAL_MAPPING_RULES": "RULE:^CN=(.*)$/$1/",
    "TLS_RELOAD_INTERVAL_SECS": 1,
    "IDLE_TIMEOUT_SECS": -1,
    "GROUP_INITIAL_REBALANCE_DELAY_MS": 0,
    "GROUP_MAX_SESSION_TIMEOUT_MS": LIFE_S * 1000,
    "GROUP_CONSUMER_SESSION_TIMEOUT_MS": LIFE_S * 1000,
    "THREADS": 2,
}


class Site:
    """The broker with its CA, its token provider and its users, and what the clients have written."""

    def __init__(self, clock, kind):
        self.clock, self.written, self.explained = clock, [], []
        self.authority = Authority(clock.folder, "root", days=1000)
        self.certificate = self.authority.issue(days=CERTIFICATE_DAYS).both
        self.key, keys = SigningKey(clock.folder, "key", "P-256"), clock.folder / "keys.json"
        keys.write_bytes(key_set(self.key.jwk()))

        files = files_of(Certificate(self.certificate, self.certificate), self.authority.ca)
        self.broker = clock.start(kind, **oauth_settings(keys.as_uri()) | files | SETTINGS)
        self.addresses = self.broker.listeners()
        self.expect_warning("Kafka clients log in without TLS")

        self.admin = clock.enter_context(log_in(self.broker.bootstrap, ROOT_USER, ROOT_PASSWORD))
        assert mktopic(self.admin, TOPIC) == 0
        root = Root(clock.iggy.iggy_address)
        for user in USERS:
            root.create(user, MANAGE_TOPICS)
        root.client.close()

        self.client_log = logging.handlers.BufferingHandler(capacity=10**6)
        self.logger = logging.Logger("librdkafka")
        self.logger.addHandler(self.client_log)

    def warnings(self):
        return [line for line in self.broker.lines() if re.match(r"\S+ +(warn|error)", line)]

    def expect_warning(self, text):
        self.explained.append(self.broker.wait_for_line(text))

    def token(self, user):
        now = self.clock.time()
        return self.key.sign(claims_of(sub=user, iat=now, exp=now + LIFE_S), "ES256")

    def connect(self):
        return self.clock.enter_context(Conn(self.broker.bootstrap))

    def client_settings(self, user):
        """For librdkafka, which reports the loss of an idle connection only in its debug log."""
        common = {"client.id": user, "logger": self.logger, "debug": "broker"}
        if user.endswith("mtls"):
            trust = Trust(self.authority.ca, self.authority.issue(days=1000, subject=f"/CN={user}"))
            return common | trust.librdkafka() | {"bootstrap.servers": self.addresses["SSL"]}

        common |= Trust(self.authority.ca).librdkafka()
        common |= {"bootstrap.servers": self.addresses["SASL_SSL"], "security.protocol": "sasl_ssl"}
        if user.endswith("plain"):
            return common | {"sasl.mechanism": "PLAIN", "sasl.username": user, "sasl.password": PASSWORD}
        token = self.token(user)
        return common | {"sasl.mechanism": "OAUTHBEARER", "oauth_cb": lambda _: (token, time.time() + LIFE_S)}

    def producer(self, user, settings=None):
        return Producer(self.client_settings(user) | (settings or {}))

    def write(self, producers):
        """One record from each. All are then read, because acks=0 has no other proof."""
        start = len(self.written)
        for producer in producers:
            self.written.append(b"%06d" % len(self.written))
            producer.produce(TOPIC, self.written[-1], timestamp=self.clock.time() * 1000)
        assert not any(producer.flush(60) for producer in producers)

        stored = fetch_all(self.admin, TOPIC, off=start, end=len(self.written), t=60)
        assert sorted(record.val for record in stored) == self.written[start:]

    def renew_certificate(self):
        """Key and certificate share a file, so the broker cannot see only one of them renewed."""
        renewed = self.authority.issue(days=1000)
        Path(renewed.both).replace(self.certificate)
        self.broker.wait_for_line(GOOD)

        host, port = self.addresses["SASL_SSL"].split(":")
        assert ssl.get_server_certificate((host, int(port))) == Path(renewed.cert).read_text()

    def read_all(self, user):
        """As a new group."""
        settings = {"group.id": "readers", "auto.offset.reset": "earliest"}
        with contextlib.closing(Consumer(self.client_settings(user) | settings)) as consumer:
            consumer.subscribe([TOPIC])
            return sorted(record.value() for record in consumer.consume(len(self.written), 60))

    def disconnections(self):
        lines = [record.getMessage() for record in self.client_log.buffer]
        return [line for line in lines if re.search("Disconnected|reset by peer|Broken pipe", line)]

    def check(self):
        assert (self.warnings(), self.disconnections()) == (self.explained, []), f"in minute {self.clock.minutes}"


def join_groups(conn):
    """A member for each group protocol. Each commits once, and then only sends heartbeats."""
    classic = join_classic(conn, "classic", TOPIC, session_ms=LIFE_S * 1000)
    modern = join_consumer(conn, "modern", "member", topics=[TOPIC])
    for member in classic, {"group": "modern", "member": "member", "gen": modern["epoch"]}:
        assert error(conn.rq("OffsetCommit", 9, member | topics(TOPIC, off=1))) == 0
    return classic, modern


@pytest.mark.parametrize("kind", KINDS)
def test_a_year_brings_no_disconnection_or_warning_without_a_reason(clock, kind):
    site = Site(clock, kind)
    idempotent = {"enable.idempotence": True}
    busy = [site.producer("busy-plain", {"acks": 0}), site.producer("busy-mtls", idempotent)]
    idle = [site.producer("idle-plain", idempotent), site.producer("idle-mtls")]
    clock.callback(busy.clear)
    clock.callback(idle.clear)
    site.write([*busy, *idle, site.producer("busy-oauth")])

    member_conn = clock.enter_context(log_in(site.broker.bootstrap, "member"))
    members = join_groups(member_conn)
    if kind == "0.11":
        site.expect_warning("the Iggy server keeps no offsets of external groups")

    renewing, sleeping, forgetful = (site.connect() for _ in range(3))
    first_token = site.token("idle-oauth")
    for conn in sleeping, forgetful:
        accept(conn, first_token)
    accept(renewing, site.token("busy-oauth"))

    for minutes in STEPS:
        clock.advance(minutes)
        wait_for_permissions(site.admin, TOPIC)
        site.write(busy)
        assert [heartbeat(member_conn, member) for member in members] == [0, 0]
        assert error(renewing.rq("ListOffsets", 6, topics(TOPIC, ts=-1))) == 0
        accept(renewing, site.token("busy-oauth"))

        if clock.minutes == RENEWAL_DAY * DAY:
            site.expect_warning("the TLS certificate expires soon")
            site.renew_certificate()
        site.check()

    # The idle clients go on where they were, and new clients find all records.
    assert clock.minutes == 365 * DAY
    accept(sleeping, site.token("idle-oauth"))
    assert error(sleeping.rq("ListOffsets", 6, topics(TOPIC, ts=-1))) == 0
    site.write([*idle, site.producer("busy-plain"), site.producer("busy-mtls")])
    assert site.read_all("busy-oauth") == site.written
    assert [commits(site.admin, member["group"]) for member in members] == [{(TOPIC, 0): 1}] * 2

    # An expired token ends a connection.
    assert forgetful.rq_or_closed("ApiVersions", 0, {}) == CLOSED
    site.expect_warning("the login has expired")
    refuse(site.connect(), first_token)
    site.expect_warning("refused the token")
    site.check()

    # So does the deletion of a user, which also shows that the test can see a disconnection.
    def is_disconnected():
        busy[0].produce(TOPIC, b"late")
        busy[0].poll(0.05)
        return site.disconnections()

    Root(clock.iggy.iggy_address).delete("busy-plain")
    wait_until(is_disconnected)
