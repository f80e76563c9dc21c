"""The Helm chart, judged by Helm. Its pods run as processes (pods.py), and ../systems gives it to Kubernetes."""

import base64
import json
import re
import socket
import subprocess
from pathlib import Path

import pytest
import yaml

from tests import ROOT
from tests.operations.packages.chart_values import EMBEDDED, FORMS, IGGY, IMAGE, SECURED, WITH_MTLS
from tests.operations.packages.pods import NAMESPACE, Cluster, of_kind, variables_of
from tests.support.deployment import deployment
from tests.support.manual import commands_under
from tests.support.peers import HOME, installed
from tests.support.server import ROOT_PASSWORD, ROOT_USER
from tests.support.wait import wait_until

pytestmark = [pytest.mark.release("packages"), pytest.mark.needs("helm")]

CHART = ROOT / "contrib/helm/iggy-gateway-kafka"
USER = {"user": {"username": ROOT_USER, "password": ROOT_PASSWORD}}
BOOTSTRAP = f"kafka.{NAMESPACE}.svc:9093"


def helm(*words, values):
    command = installed([f"{HOME}/helm/bin/helm", *words, f"--namespace={NAMESPACE}", "--values=-"])
    return subprocess.run(command, input=json.dumps(values), capture_output=True, text=True, check=False)


def rendered(values):
    done = helm("template", "kafka", CHART, values=values)
    assert done.returncode == 0, done.stderr
    return list(yaml.safe_load_all(done.stdout))


@pytest.fixture
def secrets(authority):
    """The certificate has the names that the notes of the chart ask for."""
    notes = helm("install", "kafka", CHART, "--dry-run=client", values=FORMS["iggy-secured"]).stdout
    notes += helm("install", "kafka", CHART, "--dry-run=client", values=FORMS["embedded-secured"]).stdout
    names = {name for line in re.findall(r"must be valid for (.*)\.", notes) for name in line.split(" and ")}

    certificate = authority.issue(",".join(f"DNS:{name}" for name in names))
    return USER | {
        "certificate": {"tls.crt": Path(certificate.cert).read_text(), "tls.key": Path(certificate.key).read_text()},
        "ca": {"ca.crt": Path(authority.ca).read_text()},
    }


def options(**settings):
    return [word for key, value in settings.items() for word in ("-X", f"{key.replace('_', '.')}={value}")]


def with_password(authority, password=ROOT_PASSWORD):
    return options(security_protocol="SASL_SSL", ssl_ca_location=authority.ca, ssl_endpoint_identification_algorithm="https",
                   sasl_mechanism="PLAIN", sasl_username=ROOT_USER, sasl_password=password)


def write(cluster, address, *security):
    cluster.kcat("-b", address, *security, "-P", "-t", "orders", lines="tea\n")


def read(cluster, address, *security):
    return cluster.kcat("-b", address, *security, "-G", "shop", "-X", "auto.offset.reset=earliest", "-c1", "orders").stdout


def advertised(cluster, address, *security):
    return sorted(re.findall(r"broker \d+ at (\S+)", cluster.kcat("-b", address, *security, "-L").stdout))


def assert_the_service_monitor_can_scrape(manifests, cluster):
    (monitor,) = (one["spec"] for one in of_kind(manifests, "ServiceMonitor"))
    (endpoint,) = monitor["endpoints"]
    (service,) = (one for one in of_kind(manifests, "Service") if endpoint["port"] in [port["name"] for port in one["spec"]["ports"]])
    labels = service["metadata"]["labels"]
    assert monitor["selector"]["matchLabels"].items() <= labels.items()
    assert f'job="{labels[monitor["jobLabel"]]}"' in (ROOT / "contrib/alerts.yaml").read_text()

    words = [cluster.secrets[part["name"]][part["key"]] for part in map(endpoint["basicAuth"].get, ("username", "password"))]
    header = {"Authorization": f"Basic {base64.b64encode(':'.join(words).encode()).decode()}"}
    for pod in cluster.pods:
        assert [pod.get(endpoint["scheme"], endpoint["port"], endpoint["path"], one) for one in (None, header)] == [401, 200]


# ---- rendering ----


def test_the_chart_has_the_version_of_the_program():
    chart = yaml.safe_load((CHART / "Chart.yaml").read_text())
    assert chart["version"] == chart["appVersion"] == re.search(r"kafka VERSION (\S+)", (ROOT / "CMakeLists.txt").read_text())[1]


@pytest.mark.parametrize("form", FORMS)
def test_helm_lint_accepts(form):
    linted = helm("lint", "--strict", CHART, values=FORMS[form])
    assert (linted.returncode, linted.stderr) == (0, ""), linted.stdout
    assert bool(of_kind(rendered(FORMS[form]), "PodDisruptionBudget")) == form.startswith("iggy")


@pytest.mark.parametrize(
    ("values", "message"),
    [
        ({}, "image.repository is required"),
        (EMBEDDED | {"replicas": 3}, "several pods need backend=iggy"),
        (EMBEDDED | {"iggy": IGGY["iggy"]}, "the values below iggy need backend=iggy"),
        (IMAGE, "backend=embedded needs embedded.superuserSecret"),
        (EMBEDDED | {"image": {"repository": "registry:5000/gateway:1"}}, "put those into image.tag"),
        (EMBEDDED | {"tls": None}, "tls"),
        (IMAGE | {"backend": "iggy"}, "backend=iggy needs iggy.addresses"),
        (IMAGE | {"backend": "iggy"}, "backend=iggy needs iggy.credentialsSecret"),
        (IGGY | {"embedded": {"superuserSecret": "user"}}, "need backend=embedded"),
        (IGGY | {"iggy": IGGY["iggy"] | {"tls": {"caSecret": "ca"}}}, "needs iggy.tls.enabled=true"),
        (IGGY | {"tls": {"clientCaSecret": "ca"}}, "need tls.secret"),
        (IGGY | {"external": {"domain": "a.example"}, "tls": {"secret": "a"}}, "external.domain needs tls.secret, and sasl.enabled"),
        (IGGY | WITH_MTLS | {"settings": {"TLS_CLIENT_AUTH": "none"}}, "for all listeners"),
        (IGGY | WITH_MTLS | {"settings": {"TLS_CLIENT_AUTH_LISTENERS": "kafka"}}, "for all listeners"),
        (IGGY | {"metrics": {"serviceMonitor": {"enabled": True}}}, "needs its credentialsSecret"),
        (IGGY | {"settings": {"NODE_ID": 1}}, "settings.NODE_ID is set by the chart"),
        (IGGY | {"settings": {"IGGY_PASSWORD": "a"}}, "settings.IGGY_PASSWORD is set by the chart"),
        (IGGY | {"settings": {"retention.ms": 1}}, "such as RETENTION_MS"),
        (IGGY | {"settings": {"SASL_OAUTHBEARER_JWKS_ENDPOINT_URL": "https://a.example"}}, "needs sasl.enabled=true"),
        (IGGY | {"external": {"type": "NodePort", "sourceRanges": ["10.0.0.0/8"]}}, "needs external.type=LoadBalancer"),
        (IGGY | {"external": {"type": "NodePort"}, "replicas": 11}, "at most 10 replicas"),
        (IGGY | {"external": {"firstNodePort": 30091}}, "firstNodePort"),
        (IGGY | {"ipv6": "auto"}, "ipv6"),
        (IGGY | {"replicaCount": 2}, "replicaCount"),
        (IGGY | {"backend": "bridge"}, "backend"),
        (IGGY | {"iggy": IGGY["iggy"] | {"addresses": ["iggy"]}}, "addresses"),
    ],
)
def test_missing_and_contradicting_values_are_named(values, message):
    done = helm("template", "kafka", CHART, values=values)
    assert (done.returncode, done.stdout) == (1, "")
    assert message in done.stderr


def test_no_replicas_and_a_numeric_tag_are_taken_literally():
    (stateful_set,) = of_kind(rendered(IGGY | {"replicas": 0, "image": {"repository": "registry:5000/gateway", "tag": 20301231}}), "StatefulSet")
    assert stateful_set["spec"]["replicas"] == 0
    assert stateful_set["spec"]["template"]["spec"]["containers"][0]["image"] == "registry:5000/gateway:20301231"


def test_settings_reach_the_pod_as_they_were_written():
    texts = {"TLS_PRINCIPAL_MAPPING_RULES": 'RULE:^CN="(.*)"$/$$(POD)$1/', "BROKER_RACK": "007"}
    settings = texts | {"RETENTION_BYTES": 1 << 40, "ACCEPT_COMPACT": False, "AUTO_CREATE_TOPICS": None}
    (stateful_set,) = of_kind(rendered(EMBEDDED | {"settings": settings}), "StatefulSet")

    variables = variables_of(stateful_set["spec"]["template"]["spec"]["containers"][0], "kafka-0", USER)
    assert [variables.get(f"IGGY_KAFKA_{name}") for name in settings] == [*texts.values(), str(1 << 40), "false", None]


def test_each_pod_advertises_the_node_port_of_its_service():
    manifests = rendered(IGGY | {"external": {"domain": "kafka.example", "insecure": True, "type": "NodePort"}})
    (container,) = of_kind(manifests, "StatefulSet")[0]["spec"]["template"]["spec"]["containers"]
    services = {one["metadata"]["name"]: one["spec"]["ports"][0] for one in of_kind(manifests, "Service")}

    for pod in "kafka-0", "kafka-2":
        listeners = variables_of(container, pod, USER)["IGGY_KAFKA_ADVERTISED_LISTENERS"]
        assert listeners.endswith(f"external://{pod}.kafka.example:{services[f'{pod}-external']['nodePort']}")


# ---- pods ----


@pytest.mark.root
def test_the_embedded_broker_serves_a_record_that_was_restored_in_maintenance(network, tmp_path):
    commands = commands_under("docs/KUBERNETES.md", "Backup and restore") + commands_under("docs/KUBERNETES.md", "Restore")
    backup, restore = ("cd /data; " + re.sub(r"kubectl exec .*? -- ", "", command) for command in commands if " exec " in command)
    ids = {"runAsUser": 1000720000, "runAsGroup": 0, "fsGroup": 1000720000}  # as on OpenShift
    manifests = rendered(EMBEDDED | {"metrics": {"public": True}, "podSecurityContext": ids})
    cluster = Cluster(manifests, USER, network, tmp_path)
    (pod,) = cluster.pods
    write(cluster, BOOTSTRAP)
    assert ROOT_USER in pod.execute("iggy-gateway-kafka users list")
    pod.execute(backup)
    cluster.kcat("-b", BOOTSTRAP, "-P", "-t", "orders", lines="later\n")
    assert pod.execute(f"({restore}) > /dev/null || echo refused") == "refused\n"

    pod.upgrade(rendered(FORMS["embedded-maintenance"]))
    assert not {"livenessProbe", "readinessProbe"} & set(pod.container)
    pod.execute(restore)
    assert pod.execute("iggy-gateway-kafka repair --apply").startswith("Nothing to repair in /data/log: 1 topic")

    pod.upgrade(manifests)
    pod.wait_for_probes()
    assert cluster.kcat("-b", BOOTSTRAP, "-C", "-t", "orders", "-e").stdout == "tea\n"
    assert read(cluster, BOOTSTRAP) == "tea\n"
    assert pod.get("http", "http", "/metrics") == 200
    assert not re.search("has no effect|is ignored", pod.log())


@pytest.mark.root
def test_the_embedded_broker_serves_both_listeners_with_tls_and_sasl(network, secrets, authority, tmp_path):
    manifests = rendered(FORMS["embedded-secured"])
    cluster, security = Cluster(manifests, secrets, network, tmp_path), with_password(authority)

    write(cluster, BOOTSTRAP, *security)
    assert read(cluster, "kafka-0.kafka.example:9094", *security) == "tea\n"
    assert advertised(cluster, BOOTSTRAP, *security) == [f"kafka-0.kafka-broker.{NAMESPACE}.svc:9093"]
    assert "Invalid username or password" in cluster.kcat("-b", BOOTSTRAP, *with_password(authority, "wrong"), "-L", check=False).stderr

    assert re.search(r"listening for Iggy clients.* address=0\.0\.0\.0:8090 .*tls=(on|true|yes)", cluster.pods[0].log())
    assert_the_service_monitor_can_scrape(manifests, cluster)


@pytest.mark.root
def test_a_client_ca_locks_out_clients_without_a_certificate(network, secrets, authority, tmp_path):
    cluster = Cluster(rendered(EMBEDDED | WITH_MTLS), secrets, network, tmp_path)
    anonymous, own = options(security_protocol="SSL", ssl_ca_location=authority.ca), authority.issue()
    security = anonymous + options(ssl_certificate_location=own.cert, ssl_key_location=own.key)

    write(cluster, BOOTSTRAP, *security)
    assert read(cluster, BOOTSTRAP, *security) == "tea\n"
    assert cluster.kcat("-b", BOOTSTRAP, *anonymous, "-L", check=False).returncode != 0


@pytest.mark.root
@pytest.mark.parametrize("iggy", ["0.11", pytest.param("apache", marks=pytest.mark.apache)])
def test_three_gateways_advertise_their_own_addresses_and_survive_a_stop(iggy, network, secrets, authority, tmp_path):
    with deployment(iggy, gateways=0, network=network, iggy_tls=authority) as servers:
        link = {"addresses": [servers.iggy_server.iggy_address], "credentialsSecret": "user", "tls": {"enabled": True, "caSecret": "ca"}}
        manifests = rendered(IGGY | SECURED | {"iggy": link, "settings": {"IGGY_TLS_DOMAIN": "localhost"}})
        cluster, security = Cluster(manifests, secrets, network, tmp_path), with_password(authority)

        inside = [f"kafka-{index}.kafka-gateways.{NAMESPACE}.svc:9093" for index in range(3)]
        outside = [f"kafka-{index}.kafka.example:9094" for index in range(3)]
        wait_until(lambda: advertised(cluster, BOOTSTRAP, *security) == inside, "three brokers")
        wait_until(lambda: advertised(cluster, outside[0], *security) == outside, "three external addresses")
        assert_the_service_monitor_can_scrape(manifests, cluster)

        write(cluster, outside[0], *security)
        cluster.pods[0].stop()
        assert read(cluster, BOOTSTRAP, *security) == "tea\n"
        for pod in cluster.pods[1:]:
            pod.stop()


# ---- address families and the password file ----

WITH_IGGY_LISTENER = IMAGE | {"embedded": {"superuserSecret": "user", "iggyListener": True}}
EXTERNAL = {"external": {"domain": "kafka.example", "insecure": True}}


def accepts(ip, port):
    try:
        socket.create_connection((ip, port), 60).close()
    except ConnectionRefusedError:
        return False
    return True


def assert_serves(cluster, address=BOOTSTRAP):
    write(cluster, BOOTSTRAP)
    assert cluster.kcat("-b", address, "-C", "-t", "orders", "-c1").stdout == "tea\n"


def iggy_and_gateway(network, folder, families=("IPv4",), password=ROOT_PASSWORD, **values):
    """A pod with the embedded log is the Iggy server."""
    secrets = {"user": {"username": ROOT_USER, "password": password}}
    (iggy,) = Cluster(rendered(WITH_IGGY_LISTENER | {"fullnameOverride": "iggy"}), secrets, network, folder / "iggy", families).pods
    values |= {"replicas": 1, "iggy": {"addresses": [iggy.address("iggy")], "credentialsSecret": "user"}}
    return iggy, Cluster(rendered(IGGY | values), secrets, network, folder / "kafka", families)


@pytest.mark.root
@pytest.mark.parametrize(
    ("families", "values", "has_ipv6"),
    [("IPv6", {}, True), ("IPv4,IPv6", {}, False), ("IPv4,IPv6", {"ipv6": None}, False), ("IPv6,IPv4", {"ipv6": True}, True)],
    ids=["only IPv6", "dual stack", "values of 0.5.0", "on request"],
)
def test_listeners_accept_ipv6_only_without_ipv4_or_on_request(families, values, has_ipv6, network, tmp_path):
    cluster = Cluster(rendered(WITH_IGGY_LISTENER | EXTERNAL | values), USER, network, tmp_path, families.split(","))
    (pod,) = cluster.pods
    assert_serves(cluster, "kafka-0.kafka.example:9094")
    assert ROOT_USER in pod.execute("iggy-gateway-kafka --check-ready; iggy-gateway-kafka users list")

    for ip in pod.ips:
        assert [accepts(ip, port) for port in pod.ports.values()] == [has_ipv6 or "." in ip] * 4, ip


@pytest.mark.root
def test_a_gateway_and_its_iggy_server_need_only_ipv6(network, tmp_path):
    _, cluster = iggy_and_gateway(network, tmp_path, ["IPv6"])
    assert_serves(cluster)
    assert cluster.pods[0].execute("iggy-gateway-kafka topics --list").split() == ["orders"]


@pytest.mark.root
@pytest.mark.parametrize("password", ["first\nsecond", "ended\n"], ids=["inside", "at-the-end"])
def test_a_password_with_a_line_break_is_used_whole(network, tmp_path, password):
    _, cluster = iggy_and_gateway(network, tmp_path, password=password)
    assert_serves(cluster)


@pytest.mark.root
def test_a_gateway_follows_the_password_of_its_secret(network, tmp_path):
    iggy, cluster = iggy_and_gateway(network, tmp_path, podSecurityContext={"fsGroup": None})
    (gateway,) = cluster.pods

    # The stop ends the sessions that have used the old password.
    iggy.stop()
    iggy.execute(f"echo rotated > /data/new; iggy-gateway-kafka users passwd {ROOT_USER} --password-file /data/new")
    cluster.secrets["user"]["password"] = "rotated\n"
    gateway.update_secrets()
    iggy.start()
    iggy.wait_for_probes()

    gateway.wait_for_probes()
    assert_serves(cluster)

    # Until the gateway has recovered, its refused login blocks this address (D13-23).
    assert ROOT_USER in gateway.execute("iggy-gateway-kafka users list")


@pytest.mark.root
def test_an_injected_password_wins_over_the_text_of_its_secret(network, tmp_path):
    _, cluster = iggy_and_gateway(network, tmp_path)
    (gateway,) = cluster.pods
    gateway.stop()

    cluster.secrets["user"]["password"] = "vault:iggy#password"
    gateway.update_secrets()
    gateway.container["args"] = ["env", f"IGGY_KAFKA_IGGY_PASSWORD={ROOT_PASSWORD}", "entrypoint"]
    gateway.start()
    gateway.wait_for_probes()
    assert_serves(cluster)
