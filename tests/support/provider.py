"""A real OAuth provider: npm's oidc-provider, on loopback (tests/peers/oidc/provider.js)."""

import base64
import json
import os
import ssl
import subprocess
import urllib.request
from pathlib import Path

from tests import TESTS
from tests.support.peers import HOME, need
from tests.support.tokens import AUDIENCE, SigningKey, oauth_settings

SECRET = "a-client-secret"


class Provider:
    """A token's name is the id of its client. authority: for HTTPS; None: HTTP. `key` signs."""

    def __init__(self, folder, clients, authority=None, lifetime_s=3600, port=0):
        need("oidc")
        self.folder, self.clients, self.authority, self.keys = folder, clients, authority, []
        settings = {"port": port, "audience": AUDIENCE, "lifetime": lifetime_s, "clients": clients, "secret": SECRET}
        if authority:
            settings |= vars(authority.issue())

        command = ["node", TESTS / "peers/oidc/provider.js", json.dumps(settings)]
        environment = os.environ | {"NODE_PATH": f"{HOME}/oidc/node_modules"}
        with Path(folder, "provider.log").open("wb") as log:
            pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": log}
            self.process = subprocess.Popen(command, env=environment, text=True, **pipes)

        self.issuer = self._line()
        self.keys_url, self.token_url = f"{self.issuer}/jwks", f"{self.issuer}/token"
        self.rotate()

    def _line(self):
        line = self.process.stdout.readline().strip()
        assert line, Path(self.folder, "provider.log").read_text()
        return line

    def tell(self, **command):
        """Returns the number of requests for the keys until now."""
        print(json.dumps(command), file=self.process.stdin, flush=True)
        return int(self._line())

    @property
    def key(self):
        return self.keys[0]

    def rotate(self):
        """A new key signs at once, before any server has seen it. The earlier ones stay published."""
        self.keys.insert(0, SigningKey(self.folder, f"key-{len(self.keys)}"))
        self.publish(self.keys)

    def publish(self, keys):
        self.tell(keys=[{"id": key.id, "file": key.file} for key in keys])

    def token(self, client):
        """By the client credentials flow."""
        headers = {"Authorization": "Basic " + base64.b64encode(f"{client}:{SECRET}".encode()).decode()}
        request = urllib.request.Request(self.token_url, b"grant_type=client_credentials", headers)
        trust = self.authority and ssl.create_default_context(cafile=self.authority.ca)
        with urllib.request.urlopen(request, timeout=60, context=trust) as response:
            return json.load(response)["access_token"]

    def server_settings(self, **more):
        trust = {"JWKS_CA_FILE": self.authority.ca} if self.authority else {}
        return oauth_settings(self.keys_url, self.issuer, **trust | more)

    def client_environment(self, client):
        """For the programs of tests/clients/steady."""
        trust = dict.fromkeys(("OAUTH_CA_FILE", "SSL_CERT_FILE", "NODE_EXTRA_CA_CERTS"), self.authority.ca)
        return trust | {"OAUTH_TOKEN_URL": self.token_url, "OAUTH_CLIENT_ID": client, "OAUTH_CLIENT_SECRET": SECRET}

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.communicate()
