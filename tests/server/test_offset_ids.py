"""A committed offset belongs to one incarnation of its topic, whether a request has the topic's id or its name.

Apache Kafka passes the same tests, as far as they need no second gateway and no Iggy user.
"""

import pytest

from tests.support.deployment import deployment
from tests.support.joins import join_consumer
from tests.support.kwire import Conn, mktopic, rnd, topic_id
from tests.support.permissions import USERS, Root, error, log_in, topics
from tests.support.server import ROOT_PASSWORD, ROOT_USER
from tests.support.wait import wait_until

pytestmark = [pytest.mark.build("asan"), pytest.mark.main("embedded")]

UNKNOWN_PARTITION, DENIED, UNKNOWN_ID, STALE_MEMBER_EPOCH = 3, 29, 100, 113
ZERO_ID, OTHER_ID = "00" * 16, "7e" * 16
APACHE = pytest.mark.apache(build="asan")
LONG = "-" * 250  # such a group is kept in __kafka_offsets with every protocol


@pytest.fixture(
    scope="module",
    params=[
        pytest.param(("embedded", None), id="embedded"),
        pytest.param(("0.11", None), id="0.11"),
        pytest.param(("node", None), id="0.12"),
        pytest.param(("0.11", 1), id="0.11-cluster"),
        pytest.param(("node", 1), id="0.12-cluster"),
        pytest.param(("apache", None), id="apache", marks=APACHE),
        pytest.param(("apache", 1), id="apache-cluster-log", marks=APACHE),
        pytest.param(("kafka", None), id="kafka", marks=pytest.mark.release),
    ],
)
def server(request):
    kind, gateways = request.param
    with deployment(kind, gateways=gateways) as started:
        with Conn(started.bootstrap) as conn:  # Kafka loads its coordinators at the first request
            wait_until(lambda: error(conn.rq("FindCoordinator", 3, {"key": "g"})) == 0)
        yield started


@pytest.fixture
def conn(server):
    with Conn(server.bootstrap) as one:
        yield one


def create(conn, name, partitions=1):
    """Returns the topic's id."""
    assert mktopic(conn, name, partitions) == 0
    return topic_id(conn, name)


def recreate(conn, name):
    assert error(conn.rq("DeleteTopics", 4, {"names": [name], "timeout": 60_000})) == 0
    wait_until(lambda: error(conn.rq("Metadata", 12, {"topics": [{"name": name}]})) == UNKNOWN_PARTITION)
    return create(conn, name)


def commit_request(group, offsets, **member):
    """offsets: by (topic id, partition)."""
    entries = [{"id": topic, "parts": [{"p": p, "off": offset}]} for (topic, p), offset in offsets.items()]
    return {"group": group, "topics": entries} | member


def commit(conn, group, offsets, **member):
    """The error codes, in the order of `offsets`."""
    response = conn.rq("OffsetCommit", 10, commit_request(group, offsets, **member))
    codes = {(topic["id"], part["p"]): part["err"] for topic in response["topics"] for part in topic["parts"]}
    assert codes.keys() == offsets.keys()
    return [codes[place] for place in offsets]


def fetch(conn, group, places=None):
    """(offset, error code) by (topic id, partition). Without places: all offsets of the group."""
    entries = places and [{"id": topic, "parts": [p]} for topic, p in places]
    (found,) = conn.rq("OffsetFetch", 10, {"groups": [{"group": group, "topics": entries}]})["groups"]
    assert found["err"] == 0
    return {(one["id"], part["p"]): (part["off"], part["err"]) for one in found["topics"] for part in one["parts"]}


def fetch_by_name(conn, group, name):
    response = conn.rq("OffsetFetch", 7, {"group": group, "topics": [{"name": name, "parts": [0]}]})
    assert error(response) == 0
    return response["topics"][0]["parts"][0]["off"]


@pytest.fixture(params=["", LONG], ids=["short", "long"])
def group(request, conn):
    name = rnd("g") + request.param
    wait_until(lambda: error(conn.rq("OffsetFetch", 7, {"group": name, "topics": None})) == 0)
    return name


def test_ids_and_names_reach_the_same_offsets(conn, group):  # D12-1, D12-11
    names = rnd("a"), rnd("b")
    first, second = (create(conn, name, 2) for name in names)
    assert commit(conn, group, {(first, 0): 5, (first, 1): 6, (second, 0): 7}) == [0, 0, 0]
    assert [fetch_by_name(conn, group, name) for name in names] == [5, 7]

    assert error(conn.rq("OffsetCommit", 9, {"group": group} | topics(names[1], off=8))) == 0
    stored = {(first, 0): (5, 0), (first, 1): (6, 0), (second, 0): (8, 0)}
    assert fetch(conn, group) == stored
    assert fetch(conn, group, [*stored, (second, 1)]) == stored | {(second, 1): (-1, 0)}


def test_an_unknown_id_fails_alone(conn, group):  # D12-1, D12-12
    known = create(conn, rnd("t"))
    unknown = [(OTHER_ID, 0), (OTHER_ID, -1), (ZERO_ID, 0)]
    missing = [(known, 1), (known, -1)]
    expected = dict.fromkeys(unknown, (-1, UNKNOWN_ID)) | dict.fromkeys(missing, (-1, 0))
    assert fetch(conn, group, list(expected)) == expected

    codes = commit(conn, group, dict.fromkeys([*unknown, *missing, (known, 0)], 4))
    assert codes == [UNKNOWN_ID] * 3 + [UNKNOWN_PARTITION] * 2 + [0]
    assert fetch(conn, group, [*expected, (known, 0)]) == expected | {(known, 0): (4, 0)}
    assert fetch(conn, group) == {(known, 0): (4, 0)}


def test_a_late_commit_does_not_reach_the_recreated_topic(conn, group):  # D12-1, D12-12
    name = rnd("t")
    old = create(conn, name)
    assert commit(conn, group, {(old, 0): 50}) == [0]

    new = recreate(conn, name)
    assert commit(conn, group, {(old, 0): 100}) == [UNKNOWN_ID]
    assert fetch(conn, group, [(old, 0), (new, 0)]) == {(old, 0): (-1, UNKNOWN_ID), (new, 0): (-1, 0)}

    assert commit(conn, group, {(new, 0): 3}) == [0]
    assert commit(conn, group, {(old, 0): -1}) == [UNKNOWN_ID]
    assert fetch(conn, group) == {(new, 0): (3, 0)}


def test_commits_by_id_and_by_name_keep_their_order(conn):  # D12-21
    name, group = rnd("t"), rnd("g")
    known = create(conn, name)

    # The lookup of the unknown id delays the first commit, and so does the creation of the group.
    conn.send("OffsetCommit", 10, commit_request(group, {(OTHER_ID, 0): 1, (known, 0): 1}))
    for offset in range(2, 20):
        conn.send("OffsetCommit", 10, commit_request(group, {(known, 0): offset}))
    conn.send("OffsetCommit", 9, {"group": group} | topics(name, off=20))

    assert [error(conn.response()) for _ in range(20)] == [UNKNOWN_ID] + [0] * 19
    assert fetch_by_name(conn, group, name) == 20


def test_an_earlier_epoch_counts_for_the_ids_that_the_member_has_kept():  # D11-95
    with deployment("embedded") as server, Conn(server.bootstrap) as conn:
        kept, other = create(conn, "kept"), create(conn, "other")
        worker = join_consumer(conn, "g", "worker", topics=["kept"])

        def beat():
            worker["epoch"] = conn.rq("ConsumerGroupHeartbeat", 1, worker)["epoch"]
            return worker["epoch"]

        def is_assigned():
            beat()
            (member,) = conn.rq("ConsumerGroupDescribe", 1, {"groups": ["g"]})["groups"][0]["members"]
            return member["assigned"]["parts"]

        wait_until(is_assigned)
        earlier = worker["epoch"]
        join_consumer(conn, "g", "newcomer", topics=["other"])
        wait_until(lambda: beat() > earlier)

        assert commit(conn, "g", {(kept, 0): 7}, member="worker", gen=earlier) == [0]
        assert commit(conn, "g", {(other, 0): 7}, member="worker", gen=earlier) == [STALE_MEMBER_EPOCH]


@pytest.mark.parametrize(
    "kind",
    ["embedded", "0.11", "0.12", pytest.param("apache", marks=APACHE)],
)
def test_an_id_gives_no_access_to_its_topic(kind):
    with deployment(kind, iggy=True, SASL_ENABLED="true") as server:
        admin, users = log_in(server.bootstrap, ROOT_USER, ROOT_PASSWORD), Root(server.iggy_server.iggy_address)
        own, secret = create(admin, "own"), create(admin, "secret")
        assert commit(admin, "g", {(secret, 0): 9}) == [0]
        users.create("alice", users.rights_on("own", USERS["poll"]))
        alice = log_in(server.bootstrap, "alice")

        places = [(own, 0), (secret, 0), (OTHER_ID, 0)]
        assert commit(alice, "g", dict.fromkeys(places, 1)) == [0, DENIED, UNKNOWN_ID]
        assert fetch(alice, "g", places) == dict(zip(places, [(1, 0), (-1, DENIED), (-1, UNKNOWN_ID)], strict=True))
        assert fetch(alice, "g") == {(own, 0): (1, 0)}
        assert fetch(admin, "g") == {(own, 0): (1, 0), (secret, 0): (9, 0)}


@pytest.mark.parametrize("kind", ["node", pytest.param("apache", marks=APACHE)])
def test_a_name_means_the_topic_that_another_gateway_has_just_recreated(kind):  # D2-50
    with deployment(kind, gateways=2) as gateways, gateways.connect(1) as owner, gateways.connect(2) as other:
        group = gateways.group_of(1)
        create(other, "t")

        def recreate_at_once():
            """Each step is fast, so that the owner's metadata are recent, and yet outdated."""
            fetch_by_name(owner, group, "t")
            assert error(other.rq("DeleteTopics", 4, {"names": ["t"]})) == 0
            created = other.rq("CreateTopics", 7, {"topics": [{"name": "t", "n": 1, "rf": 1}]})
            assert error(created) == 0
            return created["topics"][0]["id"]

        for offset in range(1, 6):
            new = recreate_at_once()
            assert error(owner.rq("OffsetCommit", 9, {"group": group} | topics("t", off=offset))) == 0
            assert fetch(owner, group, [(new, 0)]) == {(new, 0): (offset, 0)}

            recreate_at_once()
            assert fetch_by_name(owner, group, "t") == -1
