"""Logins, tokens, restarts, and what a server says about itself."""

from tests.server.iggy.differential.calls import FIRST, NEVER, OWN_TOKEN, Consumer, Messages, Target
from tests.server.iggy.differential.script import Script
from tests.support.server import ROOT_PASSWORD, ROOT_USER
from tests.support.wire import name

GUEST = "guest"  # a connection that lasts one step
HOUR_US = 3600 * 10**6
VIEWS = [
    ("ping",), ("get_me",), ("get_client", True), ("get_client", False), ("get_clients",), ("get_stats",), ("get_cluster_metadata",),
    *(("describe_options", scope) for scope in range(5)),
]  # fmt: skip
UNDECODED = {  # the code and the body
    "snapshot": (11, b"\1\1\4"),
    "old login": (38, name("ann") + name("secret") + bytes(8)),
    "old token login": (44, name("token")),
    "unknown": (9999, b""),
}


def describe_server(script: Script) -> None:
    for view in script.some(VIEWS):
        script.ask(*view, case=f"scope {view[1]}" if view[0] == "describe_options" else "")


def other_commands(script: Script) -> None:
    for case, (code, body) in script.some(list(UNDECODED.items())):
        script.ask("has_response", code, body, on=GUEST, case=f"{case} before a login")
        script.ask("disconnect", GUEST)

        script.ask("login_with_token", OWN_TOKEN, ROOT_USER, on=GUEST)
        script.ask("has_response", code, body, on=GUEST, case=case)
        script.ask("disconnect", GUEST)


def without_login(script: Script) -> None:
    """Before the login, or after the logout."""
    target = script.partition()._replace(is_numeric=False)
    calls = [
        ("ping",), ("get_me",), ("get_streams",), ("get_cluster_metadata",), ("describe_options", 1), ("get_tokens",),
        ("poll", target, Consumer(1), FIRST, 0, 1), ("get_offset", target, Consumer(1)),
    ]  # fmt: skip
    writes = [("send", target, Messages()), ("create_stream", Target("never")), ("logout",)]

    for call in script.some(calls):
        script.ask(*call, on=GUEST, case="before a login")
    for call in script.some(calls + writes):
        script.ask("login_with_token", OWN_TOKEN, ROOT_USER, on=GUEST)
        script.ask("logout", on=GUEST)
        script.ask(*call, on=GUEST, case="after a logout")
        script.ask("disconnect", GUEST)


def refused_logins(script: Script) -> None:
    """The log delays a refusal, and longer for each further one of a name. So each name occurs once."""
    cases = {
        "unknown user": (f"nobody-{script.calls}", "secret"),
        "protocol 0.10": (ROOT_USER, ROOT_PASSWORD, 10 << 10),
        "protocol 0.13": (ROOT_USER, ROOT_PASSWORD, 13 << 10),
        "empty name": ("", "secret"),
    }
    for case, arguments in script.some(list(cases.items())):
        script.ask("login", *arguments, on=GUEST, case=case)
        script.ask("disconnect", GUEST)

    script.ask("login_with_token", OWN_TOKEN, ROOT_USER, on=GUEST)
    script.ask("login_with_token", OWN_TOKEN, ROOT_USER, on=GUEST, case="second login")
    script.ask("get_me", on=GUEST, case="second login")
    script.ask("disconnect", GUEST)


def tokens(script: Script) -> None:
    cases = [("deploy", expiry_us) for expiry_us in (NEVER, HOUR_US, 0, NEVER - 1)] + [(token, NEVER) for token in ("abc", "x" * 30, "Größe 1")]
    for token, expiry_us in script.some(cases):
        case = f"expiry {expiry_us}"
        if script.succeeds("create_token", token, expiry_us, case=case):
            script.ask(*script.one_of(("create_token", token, NEVER), ("get_tokens",)), case=case)
            script.ask("login_with_token", token, ROOT_USER, on=GUEST, case=case)
            script.ask("disconnect", GUEST)
        script.ask("delete_token", token, case=case)

    if script.is_tour:
        script.ask("count_token_limit")
        script.ask("delete_token", "deploy")
        script.ask("login_with_token", "deploy", ROOT_USER, on=GUEST, case="deleted")
        script.ask("disconnect", GUEST)

        for size in (2, 31):
            script.ask("create_token", "x" * size, NEVER, case=f"name of {size} bytes")
            script.ask("discard", "token", "x" * size)

        script.ask("create_token", "brief", 1)
        script.ask("login_with_token", "brief", ROOT_USER, on=GUEST, case="expired")
        script.ask("disconnect", GUEST)
        script.ask("discard", "token", "brief")


def restart(script: Script) -> None:
    script.ask("restart")
    script.has_session = False
