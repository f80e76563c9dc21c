"""A request that a gateway has given up during a cut does not reach Iggy afterwards.

The kernel retransmits the bytes of a closed socket, unless that socket was reset.
"""

import contextlib
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from tests.bridge.kinds import protocol_of
from tests.bridge.network import probes
from tests.bridge.network.probes import SINGLE_SERVERS, TOPIC, commit_error, eventually, write_error, write_with_retries
from tests.support.application import RETRIED
from tests.support.asks import commits, connect, done, write
from tests.support.gateways import NOT_SERVED

pytestmark = [pytest.mark.release, pytest.mark.root, pytest.mark.parametrize("kind", SINGLE_SERVERS)]

SHORT_MS = 2000  # a request's timeout that ends before the gateway notices the cut


def with_operation(code):
    """Selects the packets that begin with such a request to Iggy: 52 bytes of IP and TCP, and 176 of its header."""
    return f'-p tcp -m string --algo bm --hex-string "|{code:02x}|" --from 228 --to 229'


SEND_MESSAGES, STORE_OFFSET, DELETE_TOPIC = map(with_operation, (160, 161, 134))  # src/iggy/commands.def


def queues(host):
    """(own port, peer's port, unacknowledged bytes, unread bytes) of each TCP socket, also of closed ones."""
    for line in Path(f"/proc/{host.holder.pid}/net/tcp").read_text().splitlines()[1:]:
        _, own, peer, _, sizes, *_ = line.split()
        yield tuple(int(number, 16) for number in (own[-4:], peer[-4:], *sizes.split(":")))


@contextlib.contextmanager
def overtaking(network, bridge):
    """Ends the cut of the first gateway. What its host has not delivered yet arrives only after the block."""
    sender, (receiver,) = bridge.gateway.host, bridge.iggy_hosts
    iggy_port = int(bridge.server.iggy_address.rpartition(":")[2])

    def sending_ports():
        return {own for own, peer, unsent, _ in queues(sender) if unsent and peer == iggy_port}

    def unread_ports():
        return {peer for _, peer, _, unread in queues(receiver) if unread}

    if held := sending_ports():
        network.drop(sender, receiver, f"-p tcp -m multiport --sports {','.join(map(str, held))}")
    else:
        network.heal()

    yield

    network.heal()
    eventually(lambda: not held & (sending_ports() | unread_ports()), "the end of the retransmissions")


def test_an_abandoned_commit_does_not_replace_a_later_one(kind, network, deploy, tmp_path):
    bridge = deploy(kind, tmp_path, network=network, THREADS=1)
    gateway = bridge.gateway
    probes.create(gateway)
    with connect(gateway) as conn:
        write(conn, TOPIC, [b"x"] * 100)
    for offset in 5, 10:
        eventually(lambda offset=offset: commit_error(gateway, "shop", offset) == 0, "a commit")

    network.drop(gateway.host, bridge.iggy_hosts, STORE_OFFSET if protocol_of(kind) == "0.12" else SEND_MESSAGES)
    assert commit_error(gateway, "shop", 20) in NOT_SERVED
    with overtaking(network, bridge):
        eventually(lambda: commit_error(gateway, "shop", 90) == 0, "a commit after the cut")

    assert gateway.stop() == 0
    with connect(gateway.start()) as conn:
        assert commits(conn, "shop") == {(TOPIC, 0): 90}


def test_a_commit_that_was_sent_late_fails_only_when_nothing_of_it_can_arrive(kind, network, deploy, tmp_path):
    bridge = deploy(kind, tmp_path, network=network, THREADS=1)
    gateway, (iggy_host,) = bridge.gateway, bridge.iggy_hosts
    probes.create(gateway)
    for group in "first", "latecomer":
        eventually(lambda group=group: commit_error(gateway, group, 0) == 0, "a commit")
    network.drop(gateway.host, iggy_host, "-p tcp -m string --algo bm --string latecomer")

    # The second commit waits behind the first for most of its time.
    with ThreadPoolExecutor() as pool:
        bridge.server.pause()
        first = pool.submit(commit_error, gateway, "first", 1)
        time.sleep(0.3)
        late = pool.submit(commit_error, gateway, "latecomer", 1)
        time.sleep(2)
        bridge.server.resume()

        assert late.result() in NOT_SERVED
        assert not gateway.host.retransmits([iggy_host])
        first.result()


def test_an_abandoned_deletion_spares_a_new_topic_of_that_name(kind, network, deploy, tmp_path):
    gateways = deploy(kind, tmp_path, gateways=2, network=network)
    probes.create(gateways[1])

    def deletion_error(node, timeout):
        with gateways.connect(node) as conn:
            return conn.rq("DeleteTopics", 5, {"names": [TOPIC], "timeout": timeout})["topics"][0]["err"]

    def is_abandoned():
        assert deletion_error(1, SHORT_MS) != 0
        return network.dropped(gateways.iggy_hosts[0])

    network.drop(gateways[1].host, gateways.iggy_hosts, DELETE_TOPIC)
    eventually(is_abandoned, "a deletion on its way")
    with overtaking(network, gateways):
        assert deletion_error(2, 30_000) == 0
        probes.create(gateways[2])
        write_with_retries(gateways[2], b"new")

    gateways.settle()
    assert write_error(gateways[2], b"last") == 0
    assert probes.values(gateways[2]) == [b"new", b"last"]


@pytest.mark.parametrize("producer", ["plain", "idempotent"])
def test_an_abandoned_batch_is_not_stored_behind_its_retry(kind, producer, network, deploy, tmp_path):
    bridge = deploy(kind, tmp_path, network=network, THREADS=1)
    gateway = bridge.gateway
    probes.create(gateway)
    with connect(gateway) as conn:
        pid = done(conn.rq("InitProducerId", 1))["pid"]

    def numbered(sequence):
        return {"pid": pid, "epoch": 0, "seq": sequence} if producer == "idempotent" else {}

    def is_abandoned():
        assert write_error(gateway, b"old", timeout=SHORT_MS, **numbered(1)) in RETRIED
        return network.dropped(bridge.iggy_hosts[0])

    write_with_retries(gateway, b"first", **numbered(0))
    network.drop(gateway.host, bridge.iggy_hosts, SEND_MESSAGES)
    eventually(is_abandoned, "a batch on its way")
    with overtaking(network, bridge):
        write_with_retries(gateway, b"old", **numbered(1))
        write_with_retries(gateway, b"new", **numbered(2))

    write_with_retries(gateway, b"last", **numbered(3))
    assert probes.values(gateway) == [b"first", b"old", b"new", b"last"]


def test_a_gateway_that_is_killed_during_a_cut_leaves_nothing_to_deliver(kind, network, deploy, tmp_path):
    bridge = deploy(kind, tmp_path, network=network, THREADS=1)
    gateway = bridge.gateway
    probes.create(gateway)
    write_with_retries(gateway, b"first")

    network.drop(gateway.host, bridge.iggy_hosts, SEND_MESSAGES)
    with connect(gateway) as conn:
        probes.send_batch(conn, b"old")
        eventually(lambda: network.dropped(bridge.iggy_hosts[0]), "a batch on its way")
        gateway.kill()
    with overtaking(network, bridge):
        write_with_retries(gateway.start(), b"new")

    write_with_retries(gateway, b"last")
    assert probes.values(gateway) == [b"first", b"new", b"last"]
