"""HTTP requests whose peer is not their origin: those of a proxy, and those of a web page in a browser."""

import base64
import itertools
import socket
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.support.deployment import deployment
from tests.support.kwire import mktopic
from tests.support.permissions import PASSWORD, Root, error, log_in
from tests.support.server import ROOT_PASSWORD, ROOT_USER, page
from tests.support.wait import wait_until

pytestmark = pytest.mark.build("asan")

FORWARDED = {"X-Forwarded-For": "127.0.0.9"}
PAGES = ("/metrics", "/api/v1/records?topic=t")
TOPIC, CLUSTER = 2, 4
ALL, DENY, ALLOW = 2, 2, 3
NUMBERS = itertools.count()


@pytest.fixture(scope="module")
def server():
    with deployment("embedded", iggy=True, SASL_ENABLED="true", HTTP_ADDR="127.0.0.1:0", HTTP_LOGIN="always") as running:
        assert mktopic(log_in(running.bootstrap, ROOT_USER, ROOT_PASSWORD), "t") == 0
        yield running


@pytest.mark.parametrize(
    ("hosts", "direct", "forwarded"),
    [
        ({"*": ALLOW}, 200, 200),
        ({"127.0.0.1": ALLOW, "127.0.0.9": ALLOW, "::/64": ALLOW}, 200, 403),
        ({"*": ALLOW, "127.0.1.0/24": DENY}, 200, 403),
    ],
    ids=["all hosts", "some hosts", "all but some"],
)
def test_a_forwarded_request_has_only_the_rights_that_every_host_has(server, hosts, direct, forwarded):
    user = f"user{next(NUMBERS)}"
    Root(server.iggy_address).create(user)
    acls = [
        {"type": kind, "name": name, "principal": f"User:{user}", "host": host, "op": ALL, "perm": permission}
        for kind, name in ((TOPIC, "t"), (CLUSTER, "kafka-cluster"))
        for host, permission in hosts.items()
    ]
    assert error(log_in(server.bootstrap, ROOT_USER, ROOT_PASSWORD).rq("CreateAcls", 3, {"acls": acls})) == 0

    for path in PAGES:
        assert page(server.http_address, path, f"{user}:{PASSWORD}")[0] == direct
        assert page(server.http_address, path, f"{user}:{PASSWORD}", **FORWARDED)[0] == forwarded


@pytest.mark.parametrize("path", PAGES)
def test_a_wrong_password_through_a_proxy_blocks_only_forwarded_logins(server, path):
    address, right = server.http_address, f"{ROOT_USER}:{ROOT_PASSWORD}"
    typos = []

    def is_blocked():
        if not typos or typos[-1].done():
            typos.append(pool.submit(page, address, path, f"{ROOT_USER}:typo{next(NUMBERS)}", **FORWARDED))
        return page(address, path, right, **{"X-Forwarded-For": "127.0.0.10"})[0] == 429

    def others_log_in_meanwhile():
        wait_until(is_blocked, pause=0.01)
        assert page(address, path, right)[0] == 200
        log_in(server.bootstrap, ROOT_USER, ROOT_PASSWORD).close()
        return page(address, path, right, **FORWARDED)[0] == 429

    with ThreadPoolExecutor(1) as pool:
        wait_until(others_log_in_meanwhile)
    for typo in typos:
        typo.result()


def test_under_a_domain_name_or_behind_a_proxy_the_well_known_password_opens_nothing(deploy):
    address = deploy("embedded", ROOT_PASSWORD="iggy", HTTP_ADDR="127.0.0.1:0", HTTP_LOGIN="always").http_address
    container = {"Host": "kafka:9096"}
    wait_until(lambda: page(address, "/metrics", "iggy:iggy")[0] == 200)
    assert page(address, "/metrics", "iggy:iggy", **container)[0] == 200

    for headers in ({"Host": "kafka.example"}, {"Host": "example."}, FORWARDED, FORWARDED | container):
        assert page(address, "/metrics", **headers)[0] == 401
        for path in ("/metrics", "/api/v1/topics"):
            status, text = page(address, path, "iggy:iggy", **headers)
            assert (status, "well known" in text) == (403, True)

    assert page(address, "/metrics", "iggy:wrong", **container)[0] == 401


def test_a_request_with_a_sign_of_a_proxy_is_not_local(deploy):
    address = deploy("embedded", iggy=True, HTTP_ADDR="127.0.0.1:0").http_address
    ip, port = address.split(":")

    def status(path, version, line):
        with socket.create_connection((ip, int(port)), 60) as proxy:
            proxy.sendall(f"GET {path} HTTP/{version}\r\nHost: {address}\r\nConnection: close\r\n{line}\r\n\r\n".encode())
            return int(proxy.makefile().readline().split()[1])

    login = "Authorization: Basic " + base64.b64encode(f"{ROOT_USER}:{ROOT_PASSWORD}".encode()).decode()
    for path in ("/metrics", "/api/v1/topics"):
        assert [status(path, version, "Accept: */*") for version in ("1.1", "1.0")] == [200, 401]
        assert status(path, "1.0", login) == 200
        for header in ("x-forwarded-port", "X-Real-IP", "True-Client-IP", "X-Envoy-Internal", "CF-Connecting-IP"):
            assert status(path, "1.1", f"{header}: 1") == 401
    assert status("/ready", "1.0", "Accept: */*") == 200
