"""The server and the SDKs. IGGY_SERVER=host:port (with IGGY_USER, IGGY_PASSWORD) judges a server that runs already, without the Kafka side."""

import itertools
import os
import tempfile

import pytest

from tests.support.deployment import deployment
from tests.support.sdk import PASSWORD, SDKS, USER, Client

_numbers = itertools.count(os.getpid() * 1000)


class Foreign:
    """A server that somebody else started."""

    def __init__(self, address):
        self.iggy_address, self.bootstrap = address, None


@pytest.fixture(scope="package")
def server():
    address = os.environ.get("IGGY_SERVER")
    if address and "/" not in address:  # a path is for ./test --apache
        yield Foreign(address)
        return
    with deployment("embedded", iggy=True, HTTP_ADDR="127.0.0.1:0") as ours:
        yield ours


@pytest.fixture(scope="package")
def logs():
    return os.environ.get("LOGS") or tempfile.mkdtemp(prefix="iggy-sdks-")


@pytest.fixture(params=list(SDKS))
def sdk(request):
    return request.param


@pytest.fixture
def connect(server, sdk, logs):
    """connect(): another client of this SDK, logged in as root unless told otherwise (user=None: not at all)."""
    clients = []

    def one(user=USER, password=PASSWORD, address=None):
        client = Client(sdk, address or server.iggy_address, f"{logs}/{sdk}.err")
        clients.append(client)
        if user is not None:
            client.login(user=user, password=password)
        return client

    yield one
    for client in clients:
        client.close()


@pytest.fixture(scope="package")
def roots():
    clients = {}
    yield clients
    for client in clients.values():
        client.close()


@pytest.fixture
def root(server, sdk, logs, roots):
    """This SDK's client, logged in as root; it stays for the whole run unless it ended or lost its server."""
    client = roots.get((server, sdk))
    if client is None or client.process.poll() is not None or not client.answers():
        client = roots[server, sdk] = Client(sdk, server.iggy_address, f"{logs}/{sdk}.err")
        client.login(user=USER, password=PASSWORD)
    return client


@pytest.fixture
def name():
    """A name that nothing else has."""
    return f"judge-{next(_numbers)}"


@pytest.fixture
def stream(root, name):
    """A stream of this test's own."""
    root.create_stream(name=name)
    yield name
    if root.process.poll() is None and root.answers() and root.stream(stream=name):
        root.delete_stream(stream=name)


@pytest.fixture
def topic(root, stream):
    """A topic "t" with three partitions in `stream`."""
    root.create_topic(stream=stream, topic="t", partitions=3)
    return "t"
