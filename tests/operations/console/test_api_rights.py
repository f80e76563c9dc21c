"""The console gives nobody more than the Kafka port does."""

import contextlib
import json
import os
import shutil
import signal
import ssl
import subprocess
import urllib.request

import pytest
from confluent_kafka import KafkaException
from confluent_kafka.admin import AclBinding, ConfigResource

from tests.operations.console.api_client import HTTP, Api, Clients, serving
from tests.support.authority import Authority, files_of
from tests.support.builds import binary
from tests.support.deployment import deployment
from tests.support.kwire import fetch_body
from tests.support.permissions import PASSWORD, Root, error, log_in, permissions
from tests.support.server import ROOT_PASSWORD, ROOT_USER, page
from tests.support.wait import wait_until

pytestmark = pytest.mark.build("asan")

ROOT = f"{ROOT_USER}:{ROOT_PASSWORD}"
LAGS = {"open": 2, "secret": 6}
ACLS = [
    ("TOPIC", "secret", "LITERAL", "User:denied", "127.0.0.1", "ALL", "DENY"),
    ("GROUP", "second", "LITERAL", "User:denied", "*", "ALL", "DENY"),
    ("TOPIC", "op", "PREFIXED", "User:hosts", "127.0.0.1", "READ", "ALLOW"),
    ("TOPIC", "secret", "LITERAL", "User:hosts", "127.0.0.2", "READ", "ALLOW"),
]


def succeeds(futures):
    with contextlib.suppress(KafkaException):
        return all(future.result() for future in futures.values())
    return False


def wait_for_listed_settings(api, name, are_shown):
    """A slow lookup leaves them out."""

    def shown():
        (row,) = [row for row in api.items("topics", search=name) if row["name"] == name]
        return {row[key] is not None for key in ("cleanup_policy", "retention_ms", "retention_bytes")}

    assert wait_until(lambda: shown() == {True}) if are_shown else shown() == {False}


def compare(server, user):
    """Returns the topics and groups that the user sees."""
    api, admin = Api(server, f"{user}:{PASSWORD}"), Clients(server, f"{user}:{PASSWORD}").admin
    listed = sorted(admin.list_topics(timeout=60).topics)
    topics = [name for name in LAGS if name in listed]
    with contextlib.closing(log_in(server.bootstrap, user)) as conn:
        groups = [g for g in ("first", "second") if not error(conn.rq("DescribeGroups", 5, {"groups": [g]}))]
        readable = [t for t in LAGS if not error(conn.rq("Fetch", 11, fetch_body(11, [(t, 0, 0)])))]
        sees_server = not error(conn.rq("DescribeLogDirs", 4, {"topics": []}))

    assert [row["name"] for row in api.items("topics")] == listed
    for name in LAGS:
        assert api.ask("records", topic=name)[0] == (200 if name in readable else 403)
        assert api.ask("records", topic=name, search="v")[0] == (200 if name in readable else 403)
        assert api.ask("ends", topic=name)[0] == (200 if name in readable else 403)
        status, topic = api.ask("topic", name=name)
        assert status == (200 if name in topics else 403)
        if name in topics:
            assert bool(topic["settings"]) == succeeds(
                admin.describe_configs([ConfigResource("topic", name)])
            )
            wait_for_listed_settings(api, name, bool(topic["settings"]))
            assert [row["name"] for row in topic["groups"]["items"]] == groups
            assert (topic["may_read"], bool(topic["size_bytes"])) == (name in readable, sees_server)
        else:
            assert api.items("groups", topic=name) == []

    lag = str(sum(LAGS[name] for name in topics))
    assert [(row["name"], row["lag"]) for row in api.items("groups")] == [(name, lag) for name in groups]
    for name in ("first", "second"):
        status, group = api.ask("group", id=name)
        assert status == (200 if name in groups else 403)
        assert status == 403 or [row["topic"] for row in group["partitions"]["items"]] == topics

    overview = api.get("overview")
    assert (overview["totals"]["topics"], overview["totals"]["groups"]) == (len(listed), len(groups))
    assert (overview["traffic"] is not None, overview["refused"] is not None) == (sees_server, sees_server)
    assert "secret" not in json.dumps(overview)
    return topics, groups


def check_hidden_members(server, kafka):
    login = f"reader:{PASSWORD}"
    with kafka.consumer("third", {"group.protocol": "consumer"}) as consumer:
        consumer.subscribe(list(LAGS))
        wait_until(lambda: consumer.poll(0) is None and consumer.assignment(), seconds=90)

        reader = Clients(server, login)
        assert not succeeds(reader.admin.describe_consumer_groups(["third"]))
        assert Api(server, login).get("group", id="third")["members"] is None
        assert Api(server, ROOT).get("group", id="third")["members"]["total"] == 1


def accepted_logins(server):
    lines = page(server.http_address, "/metrics")[1].splitlines()
    return int(next(line for line in lines if 'outcome="accepted"' in line).split()[-1])


@pytest.mark.main("embedded")
@pytest.mark.parametrize("kind", ["embedded", "0.12"])
def test_each_user_sees_what_the_kafka_port_shows(kind):
    more = {} if kind == "embedded" else {"server_settings": HTTP}
    with serving(kind, SASL_ENABLED="true", **more) as (server, iggy):
        kafka, root, api = Clients(server, ROOT), Root(iggy.iggy_address), Api(server, ROOT)
        for name, lag in LAGS.items():
            kafka.create(name)
            kafka.send(name, [{"value": "v"}] * (lag + 1))
        for group in ("first", "second"):
            kafka.commit(group, *((name, 0, 1) for name in LAGS))
        root.create("reader", root.rights_on("open", (0, 0, 1, 0)))
        root.create("sender", root.rights_on("open", (0, 0, 0, 1)))
        api.refresh()

        assert compare(server, "reader") == (["open"], ["first", "second"])
        assert compare(server, "sender") == (["open"], [])
        if kind == "embedded":
            root.create("denied", permissions(everywhere=True))
            root.create("hosts")
            for future in kafka.admin.create_acls([AclBinding(*acl) for acl in ACLS]).values():
                future.result()
            assert compare(server, "denied") == (["open"], ["first"])
            assert compare(server, "hosts")[0] == ["open"]
            check_hidden_members(server, kafka)
        else:
            before = accepted_logins(iggy)
            for _ in range(40):
                api.get("topics")
            assert accepted_logins(iggy) - before < 20, "Iggy checks the password of every request"

        refused = [(row["user"], row["reason"]) for row in api.get("overview")["refused"]]
        assert any(user == "sender" and "Topic authorization failed" in reason for user, reason in refused)
        assert Api(server).ask("overview")[0] == 401
        assert Api(server, "sender:wrong").ask("overview")[0] == 401
        assert page(api.address, "/metrics")[0] == 200
        root.delete("reader")
        wait_until(lambda: Api(server, f"reader:{PASSWORD}").ask("topics")[0] == 401, seconds=90, pause=0.05)


def test_the_well_known_password_opens_nothing_under_a_foreign_host_name():
    with deployment("embedded", ROOT_PASSWORD="iggy", LISTENERS="SASL_PLAINTEXT://127.0.0.1:0", **HTTP) as server:
        assert page(server.http_address, "/api/v1/topics", "iggy:iggy", Host="rebound.example")[0] == 403
        assert page(server.http_address, "/api/v1/topics", "iggy:iggy")[0] == 200


def test_a_foreign_host_name_needs_a_login_and_the_page_has_a_strict_policy():
    with serving("embedded") as (server, _):
        address = server.http_address
        assert page(address, "/api/v1/topics", Host="rebound.example")[0] == 401
        assert page(address, "/api/v1/topics", ROOT, Host="rebound.example")[0] == 200
        assert f"http://{address}/" in server.log()
        with urllib.request.urlopen(f"http://{address}/", timeout=60) as answer:
            assert answer.headers["Content-Type"].startswith("text/html")
            assert answer.headers["Content-Security-Policy"].startswith(
                "default-src 'none'; script-src 'self';"
            )


def test_certificates_on_the_kafka_port_make_a_login_necessary(tmp_path):
    authority = Authority(str(tmp_path), "root")
    with serving("embedded", **files_of(authority.issue(), authority.ca)) as (server, _):
        assert Api(server).ask("topics")[0] == 401
        assert Api(server, ROOT).ask("topics")[0] == 200


def test_https_serves_the_console_and_health_checks_and_takes_a_new_certificate(tmp_path):
    old, new = Authority(str(tmp_path), "old"), Authority(str(tmp_path), "new")
    used, renewed = old.issue(), new.issue()

    with deployment("embedded", HTTP_TLS="true", **HTTP, **files_of(used)) as server:

        def is_ready(authority):
            context = ssl.create_default_context(cafile=authority.ca)
            url = f"https://{server.http_address}/api/v1/overview"
            with (
                contextlib.suppress(OSError),
                urllib.request.urlopen(url, context=context, timeout=60) as got,
            ):
                return json.load(got)["ready"]
            return False

        assert (is_ready(old), is_ready(new)) == (True, False)
        settings = server.settings | {"HTTP_ADDR": server.http_address}
        environment = {f"IGGY_KAFKA_{name}": value for name, value in settings.items()}
        assert subprocess.check_output([binary(), "--check-ready"], env=environment) == b"ready\n"

        shutil.copy(renewed.cert, used.cert)
        shutil.copy(renewed.key, used.key)
        os.kill(server.pid, signal.SIGHUP)
        wait_until(lambda: is_ready(new), seconds=90)

    os.truncate(used.key, 10)
    with deployment("embedded", HTTP_TLS="true", **HTTP, **files_of(used)).spawn() as server:
        assert server.process.wait(60) == 2
        assert "can't use the TLS files" in server.log()
