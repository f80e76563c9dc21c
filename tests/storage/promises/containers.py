"""What an override of compose.yaml and the values of the Helm chart result in. Needs root."""

import contextlib
import json
import re
import ssl
import subprocess
import tempfile
from pathlib import Path

import yaml

from tests.support.kwire import Conn, mktopic, rnd
from tests.support.network import on
from tests.support.peers import HOME, installed
from tests.support.server import Server

# ---- Compose ----

OTHER_PORTS = {"8090", "9096"}
USER = "iggy"  # also its password, and the name in the certificate of clients
CLIENTS = ["anonymous", "password", "tls", "tls password", "certificate", "certificate password"]
TLS = {"TLS_CERT_FILE": "{cert}", "TLS_KEY_FILE": "{key}"}
MTLS = TLS | {"TLS_CLIENT_CA_FILE": "{ca}"}
SASL = {"SASL_ENABLED": "true"}

# By release. A recording has those that worked, and {port} is the published port of the service.
OVERRIDES = {"0.8.0": [{}, TLS, SASL, MTLS | SASL]}


class Containers:
    """Runs the services of a checkout on a test host. Gateways get the embedded log: only listeners matter here."""

    def __init__(self, checkout, program, network, authority):
        self.image = dict(re.findall(r"IGGY_KAFKA_(\w+)=(\S+)", Path(checkout, "Containerfile").read_text()))
        self.services = yaml.safe_load(Path(checkout, "compose.yaml").read_text())["services"]
        self.program, self.host, self.ca = program, network.host("container"), authority.ca
        self.certificate = authority.issue(subject=f"/CN={USER}")

    def _settings(self, service, override):
        own = {name.removeprefix("IGGY_KAFKA_"): value for name, value in self.services[service]["environment"].items()}
        words = {"port": self.services[service]["ports"][0].split(":")[2], "ip": self.host.ip, "ca": self.ca}
        given = {name: value.format(**words, **vars(self.certificate)) for name, value in override.items()}
        return self.image | own | {"BACKEND": "embedded", "CLUSTER": "off", "ROOT_PASSWORD": USER} | given

    def _connect(self, port, client):
        conn = Conn(f"{self.host.ip}:{port}")
        if client.startswith(("tls", "certificate")):
            context = ssl.create_default_context(cafile=self.ca)
            if client.startswith("certificate"):
                context.load_cert_chain(self.certificate.cert, self.certificate.key)
            conn.s = context.wrap_socket(conn.s, server_hostname="localhost")
        return conn

    def _visit(self, port, client):
        """The advertised address, and whether the client may create a topic. None: it is refused."""
        with contextlib.suppress(OSError), self._connect(port, client) as conn:
            logs_in = [("SaslHandshake", 1, {"mech": "PLAIN"}), ("SaslAuthenticate", 2, {"data": f"\0{USER}\0{USER}".encode()})]
            for request in [*logs_in * client.endswith("password"), ("Metadata", 9, {"topics": []})]:
                answer = conn.rq_or_closed(*request)
                if not isinstance(answer, dict) or answer.get("err"):
                    return None

            (broker,) = answer["brokers"]
            rights = "may" if mktopic(conn, rnd("topic")) == 0 else "may not"
            return f"{broker['host'].replace(self.host.ip, '{ip}')}:{broker['port']}, {rights} create topics"
        return None

    def observe(self, service, override):
        """For each open port, what each client that it admits gets there."""
        settings = self._settings(service, override)
        with tempfile.TemporaryDirectory() as folder:
            server = Server(folder, program=self.program)
            with on(self.host):
                server.spawn(["env", "-i", *(f"IGGY_KAFKA_{name}={value}" for name, value in settings.items()),
                              f"IGGY_KAFKA_DATA_DIR={folder}/data"])
            try:
                server.wait_for_line("listening for Iggy clients")  # after all Kafka listeners
                sockets = self.host.run(["ss", "--tcp", "--listening", "--numeric", "--no-header"]).splitlines()
                ports = sorted({line.split()[3].rpartition(":")[2] for line in sockets} - OTHER_PORTS)
                return {port: {client: seen for client in CLIENTS if (seen := self._visit(port, client))} for port in ports}
            finally:
                server.kill()

    def record(self, release):
        """The other services differ only in their ports and names."""
        cases = [("kafka", one) for one in OVERRIDES[release]] + [("gateway", one) for one in OVERRIDES[release][:4]]
        cases += [(service, OVERRIDES[release][3]) for service in ("gateway-1", "gateway-2")]
        return [{"service": service, "override": one, "ports": self.observe(service, one)} for service, one in cases]


# ---- the chart ----

CHART = "contrib/helm/iggy-gateway-kafka"


def _facts_of(manifest):
    spec = manifest["spec"]
    yield "exists"
    yield from (f"{key} {json.dumps(spec[key], sort_keys=True)}" for key in ("selector", "serviceName", "replicas", "type") if key in spec)
    yield from (f"port {port['name']} {port['port']}" for port in spec.get("ports", []))
    yield from (f"claim {json.dumps([one['metadata']['name'], one['spec']], sort_keys=True)}" for one in spec.get("volumeClaimTemplates", []))

    pod = spec.get("template", {}).get("spec", {})
    for container in pod.get("containers", []):
        yield f"pulls {container.get('imagePullPolicy')}"
        yield from (f"{key} {json.dumps(one, sort_keys=True)}" for key in ("env", "volumeMounts") for one in container.get(key, []))
    for key in ("volumes", "tolerations", "imagePullSecrets"):
        yield from (f"{key} {json.dumps(one, sort_keys=True)}" for one in pod.get(key, []))
    yield from (f"{key} {json.dumps(pod[key], sort_keys=True)}" for key in ("nodeSelector", "affinity") if key in pod)


def chart_facts(checkout, values):
    """What an upgrade must not change in the manifests for these values."""
    command = installed([f"{HOME}/helm/bin/helm", "template", "kafka", Path(checkout, CHART), "--values=-"])
    manifests = yaml.safe_load_all(subprocess.check_output(command, input=json.dumps(values), text=True))
    return sorted(f"{one['kind']} {one['metadata']['name']}: {fact}" for one in manifests for fact in _facts_of(one))


def record_chart(checkout, forms):
    """The last case has all defaults, as `helm upgrade --reuse-values` passes them."""
    defaults = yaml.safe_load(Path(checkout, CHART, "values.yaml").read_text())
    defaults["image"]["repository"], defaults["embedded"]["superuserSecret"] = "gateway", "user"
    return [{"values": values, "facts": chart_facts(checkout, values)} for values in [*forms, defaults]]
