"""Bindings give the same decisions and listings as on Apache Kafka 4.4.0 with its StandardAuthorizer.

./record made Kafka's answers. departures.py has the differences that docs/reference/ACCESS.md lists.
"""

import collections
import json
import lzma

import pytest

from tests.server.acls.bindings import CLIENTS, SETS, Dice
from tests.server.acls.departures import Difference, reason_of
from tests.server.acls.trial import RECORDING, Trial
from tests.support.deployment import deployment
from tests.support.permissions import Root

# How many answers each rule of departures.py explains in the random sets.
COUNTS = {
    "open_quotas": 342,
    "own_credentials": 254,
    "no_cluster_action": 240,
    "own_bindings": 226,
    "topic_denial_wins": 89,
}


@pytest.fixture(scope="module")
def kafka():
    return json.loads(lzma.decompress(RECORDING.read_bytes()))


@pytest.fixture
def trial():
    with deployment("embedded", iggy=True, SASL_ENABLED="true") as server:
        root = Root(server.iggy_address)
        for user in dict(CLIENTS):
            root.create(user)
        yield Trial(server.bootstrap)


def differences(theirs, ours, bindings=()):
    keys = [key for key in theirs | ours if theirs.get(key) != ours.get(key)]
    return [Difference(*key.split("|"), theirs.get(key), ours.get(key), bindings) for key in keys]


def counted(found):
    """How often each documented difference occurs. Fails with the smallest example of each other one."""
    wrong = collections.defaultdict(list)
    for one in found:
        if not reason_of(one):
            wrong[one.question].append(one)

    lines = [f"{len(some)} x {min(some, key=lambda one: len(one.bindings))}" for some in wrong.values()]
    if lines:
        pytest.fail("\n".join([*lines, "these answers differ from Kafka's"]), pytrace=False)
    return collections.Counter(map(reason_of, found))


def test_unusual_bindings_and_filters_are_answered_as_by_kafka(kafka, trial):
    assert counted(differences(kafka["unusual"], trial.unusual())) == {"invalid_code": 17}


@pytest.mark.release("packages", builds=["release", "asan"])
def test_random_sets_are_decided_and_listed_as_by_kafka(kafka, trial):
    found = []
    for seed in range(SETS):
        found += differences(kafka["sets"][seed], trial.answers(seed), Dice(seed).bindings())

    assert counted(found) == COUNTS
