"""Our Iggy port accepts what Apache's server accepts. That server is the control."""

import contextlib
import struct

import pytest

from tests.support.kwire import Conn, mktopic
from tests.support.permissions import Root
from tests.support.sdk import PASSWORD, USER, Client, message, payloads, sdk_for
from tests.support.wait import wait_until
from tests.support.wire import ident, name

pytestmark = pytest.mark.build("asan")

CREATE_TOPIC, DELETE_TOPIC, GET_TOPIC = 132, 134, 300
ORDERS = {"stream": "kafka", "topic": "orders"}


@pytest.fixture(params=["0.11", pytest.param("apache", marks=pytest.mark.apache)])
def bridge(request, deploy):
    made = deploy(request.param)
    made.kind = request.param
    return made


@pytest.fixture
def client(bridge):
    with contextlib.closing(Root(bridge.server.iggy_address).client) as made:
        yield made


def test_bytes_after_a_body_are_ignored(bridge, client):
    """Iggy's Node SDK appends a number of partitions."""
    with Conn(bridge.bootstrap) as conn:
        assert mktopic(conn, "orders") == 0

    client.call(DELETE_TOPIC, ident("kafka") + ident("orders") + struct.pack("<I", 1))
    assert not client.read(GET_TOPIC, ident("kafka") + ident("orders"))


def test_the_segment_size_0_is_the_default(client):
    option = b"\2" + struct.pack("<I", 12) + b"segment_size" + b"\x0c" + struct.pack("<IQ", 8, 0)
    client.call(CREATE_TOPIC, ident("kafka") + struct.pack("<I", 1) + name("orders") + option)
    assert client.read(GET_TOPIC, ident("kafka") + ident("orders"))


@pytest.fixture
def members(bridge, client, logs):
    """Two clients with Apache's SDK. The topic orders has two partitions of two messages, and a group."""
    client.call(CREATE_TOPIC, ident("kafka") + struct.pack("<I", 2) + name("orders"))
    with contextlib.ExitStack() as stack:
        made = [stack.enter_context(contextlib.closing(Client(sdk_for(bridge.kind), bridge.server.iggy_address, f"{logs}/members.err"))) for _ in range(2)]
        for member in made:
            member.login(user=USER, password=PASSWORD)

        made[0].create_group(**ORDERS, group="g")
        for partition in range(2):
            made[0].send(**ORDERS, to={"partition": partition}, messages=[message("first"), message("second")])
        yield made


@pytest.mark.protocol_0_11  # with 0.12, a partition first installs its owner
def test_a_new_member_gets_a_partition_when_the_old_one_has_committed_its_messages(members):
    old, new = members
    offset_of_group = {**ORDERS, "partition": 1, "consumer": "g", "kind": 2}
    old.join(**ORDERS, group="g")
    assert [len(old.poll_group(**ORDERS, group="g", count=10, commit=False)) for _ in range(2)] == [2, 2]

    new.join(**ORDERS, group="g")
    old.store_offset(**offset_of_group, offset=0)
    assert new.poll_group(**ORDERS, group="g", count=10, commit=True) == []
    assert new.group(**ORDERS, group="g")["members"] == [[], [0, 1]]
    assert new.refusal("delete_offset", **offset_of_group) == 5009

    old.store_offset(**offset_of_group, offset=1)
    new.send(**ORDERS, to={"partition": 1}, messages=[message("third")])
    found = wait_until(lambda: new.poll_group(**ORDERS, group="g", count=10, commit=True), "a message for the new member", seconds=20)
    assert payloads(found) == [b"third"]

    # This error makes the SDK's consumer recreate its group and join it.
    old.delete_group(**ORDERS, group="g")
    assert new.refusal("poll_group", **ORDERS, group="g", count=10, commit=True) == 5006
