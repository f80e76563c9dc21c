"""Behind one address, applications with old passwords lock out no other user (D13-46)."""

import contextlib
import socket

import pytest
from confluent_kafka import KafkaException, Producer

from tests.bridge.kinds import APACHE
from tests.server.test_passwords import ACCEPTED, BLOCKED, REFUSED, by_scram, set_password
from tests.support.metrics import metrics
from tests.support.moved_clock import MovedClock
from tests.support.server import ROOT_PASSWORD, ROOT_USER
from tests.support.wait import wait_until

RETIRED = [f"retired-{number}" for number in range(50)]
LOGINS = {"SASL_ENABLED": "true", "HTTP_ADDR": "127.0.0.1:0"}


def without_delay(conn, token):
    """A client that has closed its side gets its refusal at once."""
    conn.send("SaslAuthenticate", 2, {"data": token})
    if token.startswith(b"c="):
        conn.s.shutdown(socket.SHUT_WR)
    return conn.recv()


def try_all(server, users):
    return [by_scram(server, user, "old", exchange=without_delay) for user in users]


def test_a_block_of_the_address_spares_known_users_and_delays_new_ones_once(tmp_path):
    with MovedClock(tmp_path) as clock:
        server = clock.start("embedded", **LOGINS)
        for user in "known", "newcomer", "forgetful":
            set_password(server, user, "right", 256)
        assert by_scram(server, "known", "right") == ACCEPTED
        assert BLOCKED in try_all(server, RETIRED)

        # A client that guesses names makes the block of the address as long as it can be.
        for number in range(6):
            clock.advance(1)
            assert try_all(server, [f"guess-{number}", *RETIRED]) == [REFUSED] * 51

        # A right password, a wrong one and a name that does not exist look alike.
        assert by_scram(server, "newcomer", "right") == BLOCKED
        assert by_scram(server, "known", "right") == ACCEPTED
        assert try_all(server, ["forgetful", "unknown", "known"]) == [BLOCKED] * 3

        # These first refusals renew the block of the address, but not the newcomer's.
        clock.advance(1)
        assert try_all(server, ["forgetful", "unknown", *RETIRED]) == [REFUSED] * 52
        assert try_all(server, ["another"]) == [BLOCKED]
        assert by_scram(server, "newcomer", "right") == ACCEPTED


@contextlib.contextmanager
def stock_client(server, user, password):
    login = {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN", "sasl.username": user, "sasl.password": password}
    client = Producer({"bootstrap.servers": server.bootstrap, "log_level": 0} | login)
    client.produce("events", b"keeps it connecting")
    try:
        yield client
    finally:
        client.purge()
        client.close()


def is_admitted(client):
    try:
        return bool(client.list_topics(timeout=1))
    except KafkaException:
        return False


@pytest.mark.parametrize("kind", [*(pytest.param(one, marks=pytest.mark.release) for one in ("embedded", "0.11")), APACHE[0]])
def test_stock_clients_with_old_passwords_lock_nobody_out_also_after_a_restart(kind, deploy):
    server = deploy(kind, iggy=True, **LOGINS)
    (broker,) = server.brokers

    with contextlib.ExitStack() as retired:
        for user in RETIRED:
            retired.enter_context(stock_client(server, user, "old"))

        for is_last in False, True:
            wait_until(lambda: metrics(broker)["logins_total"][(("outcome", "refused"),)] >= 25, seconds=120, pause=0.3)
            with stock_client(server, ROOT_USER, ROOT_PASSWORD) as client:
                wait_until(lambda client=client: is_admitted(client), seconds=60)

            if not is_last:
                assert broker.stop() == 0
                broker.start()
