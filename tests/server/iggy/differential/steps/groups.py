"""Consumer groups. A membership lasts one step, so that no time limit of a server can end it."""

from tests.server.iggy.differential.calls import MEMBERS, NEXT, ROOT, Consumer, Target
from tests.server.iggy.differential.script import Script
from tests.server.iggy.differential.steps.messages import batch, change_offset_as, poll_as

GROUPS = ("billing", "audit")


def change_group(script: Script) -> None:
    """With one member at most."""
    target, group = script.topic(), script.one_of(*GROUPS)
    if script.chance(0.1):
        script.ask("get_groups", target)
    if script.chance(0.6):
        script.ask(script.one_of("create_group", "create_group", "delete_group", "get_group", "sync_group", "leave_group"), target, group)
        return

    if script.chance(0.7):
        script.ask("create_group", target, group, on=ROOT)
    is_member = script.chance(0.7) and script.succeeds("join_group", target, group)

    for _ in range(2):
        if script.chance(0.5):
            poll_as(script, script.partition(target), Consumer(group, True))
        else:
            change_offset_as(script, target if script.chance(0.1) else script.partition(target), Consumer(group, True))
    if is_member:
        script.ask("leave_group", target, group)


def _read(script: Script, target: Target, group: str, member: str) -> None:
    """As an SDK does, with or without a commit."""
    consumer, owned = Consumer(group, True), script.ask("sync_group", target, group, on=member)
    if not owned or isinstance(owned, str):
        return

    partition, commit = target.at(script.one_of(*owned)), script.one_of("automatic", "explicit", "none")
    found = script.ask("poll", partition, consumer, NEXT, 0, script.one_of(1, 100), commit == "automatic", on=member)
    if commit == "explicit" and "offsets" in found:
        script.ask("store_offset", partition, consumer, int(found["offsets"].split("-")[-1]), on=member)


def _act(script: Script, target: Target, group: str, members: set[str]) -> None:
    member = script.one_of(*MEMBERS)
    how = script.one_of(*4 * ["read"], "poll", "offset", "send", "leave", "lose", "resize", "join", script.one_of("me", "purge")) if member in members else "join"

    match how:
        case "join":
            script.ask("join_group", target, group, on=member)
            members.add(member)
        case "leave":
            script.ask("leave_group", target, group, on=member)
        case "lose":
            script.ask("lose_member", member, target, group)
        case "resize":
            script.ask(script.one_of("create_partitions", "delete_partitions"), target, 1)
        case "purge":
            script.ask("purge_topic", target)
        case "read":
            _read(script, target, group, member)
        case "poll" | "offset":
            (poll_as if how == "poll" else change_offset_as)(script, script.partition(target), Consumer(group, True), member)
        case "send":
            script.ask("send", script.partition(target), batch(script))
        case "me":
            script.ask("get_me", on=member, case="member")

    if how in ("leave", "lose"):
        members.remove(member)
    if how in ("join", "leave", "lose", "resize", "purge"):
        script.ask("get_group", target, group, case=f"after {how}")


def rebalance(script: Script) -> None:
    """Members join, read, commit, leave and lose their connections."""
    if not script.ends:
        return

    target, group, members = Target(*script.one_of(*sorted(script.ends))), script.one_of(*GROUPS), set()
    script.ask("create_group", target, group)
    for number in range(len(script.ends[target.names])):
        script.ask("send", target.at(number), batch(script))

    for _ in range(40 if script.is_tour else 14):
        _act(script, target, group, members)

    if script.chance(0.3):
        script.ask("delete_group", target, group, case="with members")
        script.ask("sync_group", target, group, on=MEMBERS[0], case="deleted")
    for member in sorted(members):
        script.ask("leave_group", target, group, on=member)
