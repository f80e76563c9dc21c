"""Users and their permissions."""

import contextlib
from collections.abc import Iterator

from tests.server.iggy.differential.calls import ACTIVE, FIRST, FLAGS, INACTIVE, NEVER, ROOT, Consumer, Grants, Messages, Target
from tests.server.iggy.differential.script import Script
from tests.server.iggy.differential.steps.sessions import GUEST
from tests.support.server import ROOT_PASSWORD, ROOT_USER

LIMITED = "limited"  # a user, and the connection of that user
USERS = ("ann", "bob")
PASSWORD = "secret"


def random_grants(script: Script) -> Grants:
    return Grants(*(tuple(script.dice.sample(range(flags), script.one_of(0, 0, 1, 1, 2))) for flags in FLAGS))


@contextlib.contextmanager
def limited_user(script: Script, target: Target, grants: Grants | None) -> Iterator[None]:
    """Calls in the block come from a user with these permissions, and mostly go to this topic."""
    if not script.has_session:
        script.ask("create_user", LIMITED, PASSWORD, ACTIVE)
        script.has_session = script.succeeds("login", LIMITED, PASSWORD, on=LIMITED)

    script.ask("update_permissions", LIMITED, target, grants)

    script.connection, script.favorite = LIMITED, target
    yield
    script.connection, script.favorite = ROOT, None


def single_permission(script: Script) -> None:
    """Each command that needs a permission, as a user who has only one."""
    cases = [Grants(**{level: (flag,)}) for level, flags in zip(Grants._fields, FLAGS, strict=True) for flag in range(flags)]
    stream, reader, group = Target("guarded"), Consumer(1), "guarded"

    for grants in script.some(cases):
        script.ask("create_stream", stream)
        target = script.new_topic("guarded", stream=stream.stream)
        script.ask("send", target, Messages())
        script.ask("create_group", target, group)

        calls = [
            ("get_stats",), ("get_clients",), ("get_client", True), ("get_cluster_metadata",), ("get_users",), ("get_user", ROOT_USER),
            ("update_user", LIMITED, False, LIMITED, None), ("create_user", "ab", PASSWORD, ACTIVE),
            ("get_streams",), ("get_stream", stream), ("create_stream", stream), ("update_stream", stream, stream.stream),
            ("get_topics", stream), ("get_topic", target), ("create_topic", target, 1), ("update_topic", target, target.topic),
            ("poll", target, reader, FIRST, 0, 1), ("send", target, Messages()),
            ("store_offset", target, reader, 0), ("get_offset", target, reader), ("delete_offset", target, reader),
            ("get_groups", target), ("get_group", target, group), ("create_group", target, group), ("join_group", target, group),
            ("sync_group", target, group), ("leave_group", target, group), ("delete_group", target, group),
            ("create_partitions", target, 1), ("delete_partitions", target, 1), ("delete_segments", target, 0),
            ("purge_topic", target), ("purge_stream", stream), ("delete_topic", target), ("delete_stream", stream),
        ]  # fmt: skip
        with limited_user(script, target, grants):
            for call in calls:
                script.ask(*call)
        script.ask("discard", "stream", stream)


def missing_and_forbidden(script: Script) -> None:
    """Which of two errors a call gets."""
    target = script.new_topic("guarded")
    with limited_user(script, target, None):
        for missing in (target.at(1), target._replace(topic="missing"), target._replace(stream="missing")):
            for call in (("send", Messages()), ("store_offset", Consumer(1), 0), ("get_offset", Consumer(1)), ("poll", Consumer(1), FIRST, 0, 1)):
                script.ask(call[0], missing, *call[1:])
        script.ask("delete_offset", target, Consumer("missing", True))

        for call in (("get_user",), ("delete_user",), ("update_user", False, None, ACTIVE), ("change_password", False, PASSWORD, PASSWORD)):
            script.ask(call[0], "missing", *call[1:])
    script.ask("delete_topic", target)


def change_user(script: Script) -> None:
    user, is_numeric, status = script.one_of(*USERS), script.chance(0.2), script.one_of(ACTIVE, ACTIVE, INACTIVE)
    calls = [
        ("create_user", user, PASSWORD, status),
        ("create_user", user, PASSWORD, status, (), script.topic(), random_grants(script)),
        ("get_user", script.one_of(user, user, LIMITED, ROOT_USER), is_numeric),
        ("get_users",),
        ("update_user", user, is_numeric, script.one_of(None, user, LIMITED, ROOT_USER), script.one_of(None, status)),
        ("update_permissions", user, script.topic(), script.one_of(None, random_grants(script))),
        ("change_password", user, is_numeric, script.one_of(PASSWORD, "wrong"), PASSWORD),
        ("get_tokens",),
        ("delete_user", user, is_numeric),
    ]
    for call in script.some(calls):
        script.ask(*call)


def odd_users(script: Script) -> None:
    cases = {f"name of {size} bytes": ("u" * size, PASSWORD, ACTIVE) for size in (0, 2, 3, 50, 51)}
    cases |= {f"password of {size} bytes": ("odd", "p" * size, ACTIVE) for size in (0, 2, 3, 100, 101)}
    cases |= {f"name {text}": (text, PASSWORD, ACTIVE) for text in ("Ann Lee", "123", "größe", ROOT_USER.upper())}
    cases |= {f"status {status}": ("odd", PASSWORD, status) for status in (0, 3)}

    for case, (user, password, status) in script.some(list(cases.items())):
        if script.succeeds("create_user", user, password, status, case=case) and status == ACTIVE and 3 <= len(password) <= 100:
            script.ask("login", user, password, on=GUEST, case=case)
            script.ask("disconnect", GUEST)
        if user:
            script.ask("discard", "user", user)

    changes = {
        "root": ("delete_user", ROOT_USER),
        "root's permissions": ("update_permissions", ROOT_USER, script.topic(), None),
        "root's status": ("update_user", ROOT_USER, False, None, ACTIVE),
        "status 3": ("update_user", "odd", False, None, 3),
        "short name": ("update_user", "odd", False, "ab", None),
        "long name": ("update_user", "odd", False, "u" * 51, None),
        "short password": ("change_password", "odd", False, PASSWORD, "ab"),
        "long password": ("change_password", "odd", False, PASSWORD, "p" * 101),
    }
    for case, call in script.some(list(changes.items())):
        if "odd" in call:
            script.ask("create_user", "odd", PASSWORD, ACTIVE)
        script.ask(*call, case=case)
        script.ask("discard", "user", "odd")


def changes_under_a_session(script: Script) -> None:
    """What a user's session, password and token are worth after a change of that user."""
    for case in script.some(["inactive", "deleted", "renamed", "new password"]):
        user = later = f"user-{script.calls}"
        script.ask("create_user", user, PASSWORD, ACTIVE, (), script.topic(), Grants(tuple(range(10))))
        script.ask("login", user, PASSWORD, on=GUEST)
        script.ask("create_token", user, NEVER, on=GUEST)

        if case == "deleted":
            script.ask("delete_user", user)
        elif case == "new password":
            script.ask("change_password", user, False, PASSWORD, "another", on=GUEST)
        else:
            later = user + "-new" if case == "renamed" else user
            script.ask("update_user", user, False, later, INACTIVE if case == "inactive" else None)

        for call in (("get_streams",), ("get_me",), ("get_tokens",)):
            script.ask(*call, on=GUEST, case=f"session of a user: {case}")
        for call in script.some([("login", later, PASSWORD), ("login_with_token", user, later)]):
            script.ask("disconnect", GUEST)
            script.ask(*call, on=GUEST, case=case)

        script.ask("disconnect", GUEST)
        script.ask("delete_user", later)


def change_root(script: Script) -> None:
    """No step can follow."""
    script.ask("change_password", ROOT_USER, False, ROOT_PASSWORD, PASSWORD, case="root")
    script.ask("update_user", ROOT_USER, True, "admin", None, case="root's name")
    script.ask("update_user", 0, False, None, INACTIVE, case="inactive root")
