"""A gateway in front of an Iggy server of ours: two processes, and what may stand between them."""

import contextlib
import functools
import os
import shutil
import tempfile
from collections.abc import Iterator

from tests.support.apache import APACHE_NODES, Apache
from tests.support.authority import files_of
from tests.support.faults import Faults
from tests.support.losses import Losses
from tests.support.network import Host
from tests.support.server import ROOT_PASSWORD, ROOT_USER, Server
from tests.support.standin import Standin

GENERATIONS = ("0.11", "0.12")  # 0.12: the newest version
PINNED = {"0.12.2": 0x3002, "0.12.3": 0x3003}  # servers that take one version alone, as Iggy's do: the stable release and the edge builds
STANDINS = {"cluster": 3, "node": 1}  # the stand-in for Iggy 0.10, with so many nodes


class Bridge:
    """`server` holds the records and lets in Iggy clients of one generation, or of one of PINNED, only; `gateway` serves Kafka clients from it.
    between is made with the server's address and has an `address` of its own (faults.py), or is None. Settings are the gateway's.
    With one of STANDINS, `cluster` is the stand-in between the two, and an invalid request fails the test.
    network: each gateway has a `host` of this Network, and Iggy's nodes have `iggy_hosts`. iggy_tls: an Authority, for TLS to Iggy.
    crash_rules: the proxy `losses` stands directly in front of the server, for kill_iggy().
    front: like between, but in front of the stand-in too. It is then the `proxy`."""

    def __init__(self, generation, folder=None, between=None, server_settings=None, network=None, iggy_tls=None, crash_rules=False, front=None, **settings):
        assert not ((network or iggy_tls) and (between or front or crash_rules or generation in PINNED)), "a proxy has no host and no TLS"
        nodes = (STANDINS | APACHE_NODES).get(generation, 1)
        self.network = network
        self.iggy_hosts = [network.host(f"iggy-{node}") for node in range(nodes)] if network else []
        access = {"hosts": self.iggy_hosts, "tls": iggy_tls}

        self.temporary = folder is None
        self.folder = folder or tempfile.mkdtemp(prefix="bridge-")
        if generation in PINNED:
            between = functools.partial(Faults, version=PINNED[generation])
            generation = "0.12"
        elif generation in STANDINS:
            between = functools.partial(Standin, nodes=nodes, **access)
            generation, access = "0.12", {}
        self.server = iggy_server(generation, self._folder("server"), **access, **(server_settings or {}))
        self.between, self.proxy = between, None
        self.front, self.cluster = front, None
        self.has_crash_rules, self.losses = crash_rules, None
        self.settings = {"IGGY_USERNAME": ROOT_USER, "IGGY_PASSWORD": ROOT_PASSWORD} | settings
        if iggy_tls:
            self.settings |= {"IGGY_TLS_ENABLED": "true", "IGGY_TLS_CA_FILE": iggy_tls.ca, "IGGY_TLS_DOMAIN": "localhost"}
        self.gateway = None

    def _host(self, name: str) -> Host | None:
        return self.network.host(name) if self.network else None

    def _start_proxy(self) -> None:
        if self.has_crash_rules:
            self.losses = self.proxy = Losses(self.server.iggy_address)
        if self.between:
            self.proxy = self.between(self.losses.address if self.losses else self.server.iggy_address)
        if self.between and self.network:
            self.network.watchers.append(functools.partial(self.proxy.follow, self.network))

        self.cluster = self.proxy
        if self.front:
            self.proxy = self.front(self.proxy.address if self.proxy else self.server.iggy_address)

    def _close_proxy(self) -> None:
        with contextlib.ExitStack() as stack:
            for proxy in dict.fromkeys(filter(None, (self.losses, self.cluster, self.proxy))):
                stack.callback(proxy.close)

    @contextlib.contextmanager
    def iggy_outage(self) -> Iterator[None]:
        """With crash_rules: no gateway reaches the single node during the block, in which the server restarts."""
        standin = self.cluster if isinstance(self.cluster, Standin) else None
        if standin:
            assert len(standin.addresses) == 1, "the crash rules are those of a single node"
            standin.stop(0, failover=False)

        with self.losses.outage():
            yield

        if standin:
            standin.end_sessions()
            standin.start(0)

    @contextlib.contextmanager
    def iggy_killed(self, is_synced: bool = False, has_power: bool = False) -> Iterator[None]:
        """Iggy is down during the block. With crash_rules, it then starts as Losses.recover() describes."""
        with self.iggy_outage() if self.losses else contextlib.nullcontext():
            self.server.kill()
            yield
            self.server.start()
            if self.losses:
                self.losses.recover(is_synced, has_power)

    def kill_iggy(self, is_synced: bool = False, has_power: bool = False) -> None:
        """The same, and Iggy starts again at once."""
        with self.iggy_killed(is_synced, has_power):
            pass

    @contextlib.contextmanager
    def _iggy_stopped(self) -> Iterator[str]:
        """Iggy's single node is down during the block, which gets its data directory."""
        with self.cluster.restart() if isinstance(self.cluster, Standin) else contextlib.nullcontext():
            self.server.stop()
            yield str(self.server.folder / "data-0") if isinstance(self.server, Apache) else self.server.data
            self.server.start()

    def back_up_iggy(self) -> str:
        """Stops Iggy, copies its data directory, and starts it. Returns the copy."""
        with self._iggy_stopped() as data:
            return shutil.copytree(data, os.path.join(tempfile.mkdtemp(dir=self.folder), "backup"))

    def restore_iggy(self, backup: str | None = None) -> None:
        """Iggy returns with a result of back_up_iggy(), or with an empty data directory."""
        with self._iggy_stopped() as data:
            shutil.rmtree(data)
            if backup:
                shutil.copytree(backup, data)
            if isinstance(self.cluster, Standin):
                self.cluster.rewind()

    def _folder(self, name):
        path = os.path.join(self.folder, name)
        os.makedirs(path, exist_ok=True)
        return path

    @property
    def bootstrap(self):
        return self.gateway.bootstrap

    @property
    def brokers(self):
        return [self.gateway]

    @property
    def iggy_server(self):
        return self.server

    def _start_gateway(self) -> None:
        address = self.proxy.address if self.proxy else self.server.iggy_address
        self.gateway = gateway(address, self._folder("gateway"), host=self._host("gateway"), **self.settings).start()

    def start(self):
        self.server.start()
        try:
            self._start_proxy()
            self._start_gateway()
        except BaseException:
            self.server.kill()
            self._close_proxy()
            raise
        return self

    def __enter__(self):
        return self if self.gateway else self.start()

    def __exit__(self, *error):
        """The gateway first: it ends whether or not its server is there."""
        try:
            if self.gateway:
                self.gateway.__exit__(*error)
        finally:
            try:
                self._close_proxy()
            finally:
                self.server.__exit__(*error)
        if self.temporary:
            shutil.rmtree(self.folder, ignore_errors=True)


def iggy_server(kind, folder, hosts=(), tls=None, **settings):
    """Our listener for one generation, or Apache's server for one of APACHE_NODES."""
    if kind in APACHE_NODES:
        return Apache(folder, APACHE_NODES[kind], hosts=hosts, tls=tls, **settings)

    if tls:
        settings |= files_of(tls.issue()) | {"IGGY_LISTEN_TLS": "true"}
    return Server(str(folder), iggy=True, host=hosts[0] if hosts else None, IGGY_LISTEN_VERSIONS=kind, **settings)


def gateway(address, folder=None, **settings):
    """A gateway in front of any Iggy server."""
    return Server(folder, BACKEND="iggy", IGGY_ADDR=address, INSTANCE_ID=1, **settings)


def another_gateway(bridge, **settings):
    """A second gateway with the bridge's Iggy server and settings."""
    address = bridge.proxy.address if bridge.proxy else bridge.server.iggy_address
    return gateway(address, **(bridge.settings | settings))
