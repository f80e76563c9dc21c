"""The generator. A step is a function that makes a few calls with a Script."""

from collections.abc import Callable
from typing import Any

from tests.server.iggy.differential.calls import Call
from tests.server.iggy.differential.script import Script
from tests.server.iggy.differential.steps import deletions, groups, messages, sessions, topics, users

# The steps that a user with few permissions takes too, and how often each is chosen.
ORDINARY = {
    topics.change_stream: 3,
    topics.create_topic: 5,
    topics.change_topic: 5,
    topics.describe: 9,
    messages.send: 24,
    messages.poll: 22,
    messages.change_offset: 10,
    groups.change_group: 5,
    deletions.purge: 1,
    deletions.delete_no_segment: 0.5,
    sessions.describe_server: 3,
    users.change_user: 3,
}


def as_user(script: Script) -> None:
    """Ordinary steps, mostly on the topic for which the user has permissions."""
    with users.limited_user(script, script.topic(), users.random_grants(script) if script.chance(0.95) else None):
        for step in script.dice.choices(list(ORDINARY), k=6):
            step(script)


WEIGHTS = ORDINARY | {
    as_user: 4,
    topics.odd_names: 0.7,
    topics.odd_partition_counts: 0.5,
    topics.topic_options: 1.5,
    topics.other_options: 0.3,
    messages.send_in_turn: 0.5,
    messages.produce: 2,
    messages.poll_by_time: 6,
    messages.both_protocols: 0.4,
    messages.look_back: 1.5,
    messages.odd_messages: 1,
    messages.broken_batches: 0.05,
    groups.rebalance: 2,
    deletions.delete_segments: 0.5,
    deletions.retention: 0.1,
    sessions.other_commands: 0.1,
    sessions.without_login: 0.7,
    sessions.refused_logins: 0.1,
    sessions.tokens: 1,
    sessions.restart: 0.4,
    users.single_permission: 0.3,
    users.odd_users: 0.5,
    users.changes_under_a_session: 0.3,
}


# These show fixed differences, so only the tour takes them.
ONCE = (topics.fixed_differences, deletions.other_segments, users.missing_and_forbidden)


def play(seed: int, calls: int, answer: Callable[[Call], Any]) -> None:
    """Makes at least so many calls; the tour has its own length. answer: as for Script."""
    script = Script(seed, answer)
    topics.begin(script)

    if script.is_tour:
        for step in (*WEIGHTS, *ONCE, topics.remove_kafka_stream, users.change_root):
            step(script)
        return

    while script.calls < calls:
        (step,) = script.dice.choices(list(WEIGHTS), list(WEIGHTS.values()))
        (step if len(script.ends) >= 2 else topics.create_topic)(script)
