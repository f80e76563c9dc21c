"""What a program accepts and serves, as lines of text: settings, API versions, Iggy commands, routes, metrics."""

import re
import shutil
import struct
import subprocess
from pathlib import Path

from tests.support.asks import commit, write
from tests.support.authority import Authority, files_of
from tests.support.bridge import gateway
from tests.support.deployment import deployment
from tests.support.kwire import fetch, mktopic
from tests.support.permissions import log_in
from tests.support.server import ROOT_PASSWORD, ROOT_USER, page
from tests.support.wire import Connection, Refusal, name

RELEASES = Path(__file__).parent / "releases"
PREFIX = "IGGY_KAFKA_"
ANY_PORT = "127.0.0.1:0"

# ---- settings ----

# A value that fits in no configuration so far begins a new one, from the first of these that accepts the value.
_TLS = {"TLS_CERT_FILE": "both.pem", "TLS_KEY_FILE": "both.pem", "TLS_CLIENT_CA_FILE": "both.pem"}
_PORTS = {"BIND_ADDR": ANY_PORT, "HTTP_ADDR": "off"}
_EMBEDDED = _PORTS | {"IGGY_LISTEN_ADDR": "off"}
_BRIDGE = _PORTS | {"BACKEND": "iggy", "IGGY_PASSWORD": "secret"}
_OAUTH = {
    "SASL_OAUTHBEARER_JWKS_ENDPOINT_URL": "https://127.0.0.1:1/keys",
    "SASL_OAUTHBEARER_EXPECTED_ISSUER": "example",
    "SASL_OAUTHBEARER_EXPECTED_AUDIENCE": "example",
}
_PLAIN_KEYS = "http://keys.test/keys"
BASES = [
    _EMBEDDED,
    _EMBEDDED | {"SASL_ENABLED": "true"},
    _EMBEDDED | {"SASL_ENABLED": "true"} | _OAUTH,
    _EMBEDDED | {"SASL_ENABLED": "true"} | _OAUTH | {"SASL_OAUTHBEARER_JWKS_ENDPOINT_URL": _PLAIN_KEYS},
    _EMBEDDED | {"SASL_ENABLED": "true"} | {key: value for key, value in _OAUTH.items() if "AUDIENCE" not in key},
    _EMBEDDED | _TLS | {"TLS_PRINCIPAL_MAPPING_RULES": "DEFAULT", "IGGY_LISTEN_ADDR": ANY_PORT},
    {"LISTENERS": f"PLAINTEXT://{ANY_PORT}", "HTTP_ADDR": "off", "IGGY_LISTEN_ADDR": "off"},
    _BRIDGE | {"IGGY_TLS_ENABLED": "true"},
    _PORTS | {"BACKEND": "iggy"},
    _PORTS | {"BACKEND": "stub"},
]

# Values that the help does not suggest, by the name or else the kind of a setting.
EXAMPLES = {
    "BIND_ADDR": [ANY_PORT],
    "HTTP_ADDR": [ANY_PORT, "off"],
    "IGGY_LISTEN_ADDR": [ANY_PORT, "off"],
    "INTERNAL_LISTENER": ["kafka.test:19093"],
    "IGGY_ADDR": ["127.0.0.1:8090", "localhost:8090", "[::1]:8090"],
    "LISTENERS": [f"PLAINTEXT://{ANY_PORT}", f"inner:PLAINTEXT://{ANY_PORT},SASL_PLAINTEXT://{ANY_PORT}"],
    "ADVERTISED_LISTENERS": ["PLAINTEXT://kafka.test:9092"],
    "LISTENER_SECURITY_PROTOCOL_MAP": ["OUTER:PLAINTEXT"],
    "TOPIC_DEFAULTS": ["max.message.bytes=2000000"],
    "FSYNC": ["acks", "always", "never", "interval:5"],
    "RETENTION_BYTES": ["-1", "1000000", "64KiB", "64MB", "1GiB", "1 gb"],
    "SASL_MECHANISMS": ["PLAIN", "SCRAM-SHA-256,SCRAM-SHA-512", "OAUTHBEARER"],
    "SASL_OAUTHBEARER_JWKS_ENDPOINT_URL": ["https://127.0.0.1:1/keys"],
    "SASL_OAUTHBEARER_PRINCIPAL_MAPPING_RULES": ["DEFAULT", "RULE:^system:serviceaccount:([^:]+):.*$/$1/"],
    "SASL_OAUTHBEARER_ALLOWED_URLS": [_PLAIN_KEYS],
    "TLS_PRINCIPAL_MAPPING_RULES": ["DEFAULT", "RULE:^CN=([^,]+).*$/$1/L,DEFAULT"],
    "TLS_CLIENT_AUTH_LISTENERS": ["kafka"],
    "TOPIC_MAP_PATH": ["topics.toml"],
    "FILE": ["both.pem"],
    "NUMBER": ["1234"],
}

# The variables of Apache's gateway, which the help does not list.
OTHER_VARIABLES = {
    "AUTO_CREATE_TOPICS_ENABLED": "true",
    "AUTO_CREATE_TOPICS_PARTITIONS": "3",
    "TOPIC_RETENTION_MS": "1234",
    "TOPIC_RETENTION_BYTES": "4321",
    "FETCH_SLOTS": "4",
    "IDEMPOTENT_PRODUCERS": "true",
    "COORDINATOR_LOG": "false",
    "BROKERS": "1@127.0.0.1:9093",
}


class Settings:
    """Asks a program about its settings. folder gets the files that the values name."""

    def __init__(self, program, folder):
        self.program, self.folder = program, folder
        self.help = subprocess.check_output([program, "--help"], env={}, text=True)
        self.listed = re.findall(rf"^  --[a-z-]+=(\S+),\s+{PREFIX}(\w+)(?: \[(.*)\])?", self.help, re.M)

        shutil.copy(Authority(folder, "root").issue().both, folder / "both.pem")
        (folder / "topics.toml").write_text('default_stream = "kafka"\n[topics.a]\nstream = "s"\ntopic = "t"\n')

    def _check(self, settings, *options):
        environment = {PREFIX + key: value for key, value in settings.items()}
        command = [self.program, "--check-config", *options]
        return subprocess.run(command, env=environment, cwd=self.folder, capture_output=True, text=True)

    def refusal(self, settings):
        """Why the settings do not all take effect as variables, as options or as keys of the file; or None."""
        options = [f"--{key.lower().replace('_', '-')}={value}" for key, value in settings.items()]
        with open(self.folder / "settings.toml", "w") as file:
            for key, value in settings.items():
                print(key.lower(), "=", value if re.fullmatch(r"-?\d+|true|false", value) else repr(value), file=file)

        for way in ([settings], [{}, *options], [{}, "--config=settings.toml"]):
            done = self._check(*way)
            if done.returncode or "no effect" in done.stderr:
                return f"exit code {done.returncode}: {done.stderr}"
            for key, value in settings.items():
                shown = ".*" if key.endswith("PASSWORD") else re.escape(value)
                if not re.search(rf"^{PREFIX}{key}={shown} \((?!default)", done.stdout, re.M):
                    return f"{key}={value} is not in {done.stdout}"
        return None

    def _values(self, kind, key, default):
        choices = kind.split("|") if "|" in kind else [default] if default else EXAMPLES.get(kind, ["example"])
        limits = []
        if kind in ("NUMBER", "SIZE"):
            complaints = "".join(self._check(one | {key: "-2"}).stderr for one in (_EMBEDDED, _BRIDGE))
            limits = re.findall(r"(?:from|to|least) (-?\d\w*)", complaints)
        return dict.fromkeys(EXAMPLES.get(key, choices) + limits)

    def accepted(self):
        """A few configurations that together have the default, the choices and the limits of each setting."""
        found = []
        for kind, key, default in self.listed:
            for value in self._values(kind, key, default):
                with_room = [one for one in found if one.get(key, value) == value]
                if home := next((one for one in with_room if not self.refusal(one | {key: value})), None):
                    home[key] = value
                elif base := next((one for one in BASES if not self.refusal(one | {key: value})), None):
                    found.append(base | {key: value})
            assert any(key in one for one in found), f"{key} needs a value in EXAMPLES"
        return found

    def facts(self):
        yield from (f"option {option}" for option in re.findall(r"^  (--[a-z-]+)\S*  ", self.help, re.M))
        yield from (f"default {key}={default}" for _, key, default in self.listed)

        usual = set(self._check(_EMBEDDED).stdout.splitlines())
        for key, value in OTHER_VARIABLES.items():
            done = self._check(_EMBEDDED | {key: value})
            effects = sorted(line.split()[0] for line in set(done.stdout.splitlines()) - usual)
            if done.returncode == 0:
                yield " sets ".join([f"variable {key}={value}", *effects])


# ---- protocols ----

IGGY_VERSIONS = {"0.11": 0x2C00, "0.12.0": 0x3000, "0.12.1": 0x3001, "0.12.2": 0x3002, "0.12.3": 0x3003}
BY_CODE, PING, CANCEL, INVALID_COMMAND = 2, 1, 108, 3
LOGIN_CODES = (15, 38, 44)  # these requests end a session


def _iggy_knows(server, iggy, operation, code):
    """The request has no body. A missing body and an unknown command get one error, but differ in the log."""
    server.log_start = Path(server.log_path).stat().st_size
    try:
        if code == CANCEL:  # has no response
            iggy.send(iggy.frame(operation, code=code, request=iggy.next))
            code = PING
        iggy.call(operation, code=code)
    except Refusal as refusal:
        assert refusal.how != "eviction", (operation, code)
        return refusal.code != INVALID_COMMAND or "a body can't be read" in server.log()
    return True


def _iggy_commands(server):
    for label, version in IGGY_VERSIONS.items():
        iggy = Connection(server.iggy_address, 60)
        login = struct.pack("<I", version) + name("tests") + name("1") + b"s" * 32 * (label != "0.11")
        try:
            answer = iggy.call(1, login + name(ROOT_USER) + name(ROOT_PASSWORD) + bytes(4), request=0, session=0)
        except Refusal:
            continue
        (iggy.session,) = struct.unpack_from("<Q", answer, 4)

        codes = [code for code in range(1, 700) if code not in (*LOGIN_CODES, CANCEL)] + [CANCEL]
        for operation, code in [(one, 0) for one in range(128, 170)] + [(BY_CODE, one) for one in codes]:
            if _iggy_knows(server, iggy, operation, code):
                yield f"Iggy {label} " + (f"codes: {code}" if code else f"operations: {operation}")


def _kafka_and_http(backend, server):
    conn = log_in(server.bootstrap, ROOT_USER, ROOT_PASSWORD)
    for api in conn.rq("ApiVersions", 0, {})["keys"]:
        yield from (f"{backend} API {api['key']}: {one}" for one in range(api["min"], api["max"] + 1))

    # Some metrics have labels only after traffic.
    assert mktopic(conn, backend) == 0
    write(conn, backend, [b"value"])
    fetch(conn, [(backend, 0, 0), ("missing", 0, 0)])
    commit(conn, "group", backend, 1)

    for route in ("/live", "/ready", "/metrics", "/metrics?detail=partitions"):
        status, text = page(server.http_address, route)
        yield f"{backend} route {route} answers {status}"
        for metric, kind in re.findall(r"^# TYPE (\w+) (\w+)", text, re.M):
            yield f"{backend} metric {metric}: {kind}"
            for labels in re.findall(rf"^{metric}(?:_count)?\{{(.*)\}}", text, re.M):
                yield from (f"{backend} metric {metric}: {label}" for label in re.findall(r'(\w+=)"', labels))


def facts(program, folder):
    """All but the accepted values. A fact of the form "SUBJECT: WORD" is one of several about its subject."""
    found = list(Settings(program, folder).facts())
    both = {"program": program, "HTTP_ADDR": ANY_PORT, "LISTENERS": f"SASL_PLAINTEXT://{ANY_PORT},SSL://{ANY_PORT}"}
    both |= files_of(Authority(folder, "server").issue())

    with deployment("embedded", iggy=True, LOG_LEVEL="debug", **both) as server:
        found += _kafka_and_http("embedded", server)
        with gateway(server.iggy_address, IGGY_PASSWORD=ROOT_PASSWORD, **both) as bridge:
            found += _kafka_and_http("bridge", bridge)
        found += _iggy_commands(server)
    return list(dict.fromkeys(found))


def folded(found):
    """One line for each subject."""
    subjects = {}
    for fact in found:
        subject, *word = fact.split(": ")
        subjects.setdefault(subject, []).extend(word)
    return [f"{subject}: {' '.join(words)}" if words else subject for subject, words in subjects.items()]


def unfolded(lines):
    for line in lines:
        subject, _, words = line.partition(": ")
        yield from [f"{subject}: {word}" for word in words.split()] or [subject]
