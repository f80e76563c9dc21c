"""A gateway in front of an Iggy server of ours: two processes, and what may stand between them."""

import functools
import os
import shutil
import tempfile

from tests.support.apache import APACHE_NODES, Apache
from tests.support.faults import Faults
from tests.support.server import ROOT_PASSWORD, ROOT_USER, Server
from tests.support.standin import Standin

GENERATIONS = ("0.11", "0.12")  # 0.12: the newest version
PINNED = {"0.12.2": 0x3002, "0.12.3": 0x3003}  # servers that take one version alone, as Iggy's do: the stable release and the edge builds
STANDINS = {"cluster": 3, "node": 1}  # the stand-in for Iggy 0.10, with so many nodes


class Bridge:
    """`server` holds the records and lets in Iggy clients of one generation, or of one of PINNED, only; `gateway` serves Kafka clients from it.
    between is made with the server's address and has an `address` of its own (faults.py), or is None. Settings are the gateway's.
    With one of STANDINS, `cluster` is the stand-in between the two, and an invalid request fails the test."""

    def __init__(self, generation, folder=None, between=None, server_settings=None, **settings):
        self.temporary = folder is None
        self.folder = folder or tempfile.mkdtemp(prefix="bridge-")
        if generation in PINNED:
            between = functools.partial(Faults, version=PINNED[generation])
            generation = "0.12"
        elif generation in STANDINS:
            between = functools.partial(Standin, nodes=STANDINS[generation])
            generation = "0.12"
        self.server = iggy_server(generation, self._folder("server"), **(server_settings or {}))
        self.between, self.proxy = between, None
        self.settings = {"IGGY_USERNAME": ROOT_USER, "IGGY_PASSWORD": ROOT_PASSWORD} | settings
        self.gateway = None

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

    @property
    def cluster(self):
        return self.proxy

    def start(self):
        self.server.start()
        try:
            self.proxy = self.between(self.server.iggy_address) if self.between else None
            self.gateway = gateway(self.proxy.address if self.proxy else self.server.iggy_address, self._folder("gateway"), **self.settings).start()
        except BaseException:
            self.server.kill()
            if self.proxy:
                self.proxy.close()
            raise
        return self

    def __enter__(self):
        return self if self.gateway else self.start()

    def __exit__(self, *error):
        """The gateway first: it ends whether or not its server is there."""
        try:
            self.gateway.__exit__(*error)
        finally:
            try:
                if self.proxy:
                    self.proxy.close()
            finally:
                self.server.__exit__(*error)
        if self.temporary:
            shutil.rmtree(self.folder, ignore_errors=True)


def iggy_server(kind, folder, **settings):
    """Our listener for one generation, or Apache's server for one of APACHE_NODES."""
    if kind in APACHE_NODES:
        return Apache(folder, APACHE_NODES[kind], **settings)
    return Server(str(folder), iggy=True, IGGY_LISTEN_VERSIONS=kind, **settings)


def gateway(address, folder=None, **settings):
    """A gateway in front of any Iggy server."""
    return Server(folder, BACKEND="iggy", IGGY_ADDR=address, INSTANCE_ID=1, **settings)
