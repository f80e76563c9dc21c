"""group.protocol=consumer: a group that must stay classic, an operator's removal, and a new assignor."""

import pytest
from confluent_kafka import Consumer

from tests.support.deployment import deployment
from tests.support.joins import described, heartbeat, join_classic
from tests.support.kwire import Conn, mktopic, rnd
from tests.support.wait import wait_until

# No session expires during a test.
SETTINGS = {
    "GROUP_CONSUMER_SESSION_TIMEOUT_MS": 600_000,
    "GROUP_CONSUMER_HEARTBEAT_INTERVAL_MS": 100,
    "GROUP_INITIAL_REBALANCE_DELAY_MS": 0,
}


class Group:
    """A new group, two topics with three partitions each, and static librdkafka consumers."""

    def __init__(self, bootstrap):
        self.bootstrap, self.conn = bootstrap, Conn(bootstrap, timeout=60)
        self.name, self.topics = rnd(), [rnd(), rnd()]
        self.consumers, self.errors = {}, []
        for topic in self.topics:
            assert mktopic(self.conn, topic, 3) == 0

    def start(self, instance, assignor=None):
        settings = {"bootstrap.servers": self.bootstrap, "group.id": self.name, "group.protocol": "consumer"}
        choice = {"group.remote.assignor": assignor} if assignor else {}
        self.consumers[instance] = Consumer(settings | choice | {"group.instance.id": instance})
        self.consumers[instance].subscribe(self.topics)

    def stop(self, instance):
        self.consumers.pop(instance).close()

    def poll(self):
        """The partition numbers of each consumer."""
        for consumer in self.consumers.values():
            if (message := consumer.poll(0.01)) is not None:
                self.errors.append(message.error().str())

        return sorted(sorted(part.partition for part in one.assignment()) for one in self.consumers.values())

    def wait_for_shares(self, *counts):
        wait_until(lambda: sorted(map(len, self.poll())) == list(counts), lambda: (self.poll(), self.errors))


@pytest.fixture(scope="module", params=["embedded", "0.12"])
def bootstrap(request):
    with deployment(request.param, **SETTINGS) as server:
        yield server.bootstrap


@pytest.fixture
def group(bootstrap):
    group = Group(bootstrap)
    yield group
    for instance in list(group.consumers):
        group.stop(instance)


def test_a_group_with_a_custom_assignor_refuses_the_consumer_and_goes_on(group):  # D11-112
    streams = join_classic(group.conn, group.name, group.topics[0], assignor="stream", user_data=b"tasks")
    before = described(group.conn, group.name)

    group.start("stray")
    wait_until(lambda: any(group.poll()) or group.errors)
    assert heartbeat(group.conn, streams) == 0
    assert described(group.conn, group.name) == before

    join = {"group": group.name, "member": "m", "rebalance": 1000, "topics": group.topics, "owned": []}
    refusal = group.conn.rq("ConsumerGroupHeartbeat", 1, join)
    assert refusal["err"] == 69
    assert "because an unsupported custom assignor is in use" in refusal["msg"]


@pytest.mark.parametrize("assignor, user_data", [("custom", b""), ("sticky", b"x"), ("cooperative-sticky", b"x")])
def test_a_group_that_needs_no_user_data_is_converted(group, assignor, user_data):  # D11-112
    join_classic(group.conn, group.name, group.topics[0], assignor=assignor, user_data=user_data)
    group.start("new")
    wait_until(lambda: any(group.poll()), lambda: group.errors)


def test_the_partitions_of_a_removed_member_get_a_new_owner(group):  # D11-51
    group.start("stays")
    group.start("goes")
    group.wait_for_shares(3, 3)
    group.stop("goes")

    answer = group.conn.rq("LeaveGroup", 5, {"group": group.name, "members": [{"member": "", "inst": "goes"}]})
    assert (answer["err"], answer["members"][0]["err"]) == (0, 0)
    group.wait_for_shares(6)


def test_static_members_that_restart_with_another_assignor_get_its_assignment(group):  # D11-92
    def restart(assignor):
        for instance in "ab":
            group.stop(instance)

        wait_until(lambda: {one["epoch"] for one in described(group.conn, group.name)["members"]} == {-2})
        for instance in "ab":
            group.start(instance, assignor)

    for instance in "ab":
        group.start(instance)
    group.wait_for_shares(3, 3)

    restart("range")
    wait_until(lambda: group.poll() == [[0, 0, 1, 1], [2, 2]], group.poll)

    restart(None)
    group.wait_for_shares(3, 3)
