"""contrib/kubernetes.yaml without Kubernetes: its variables and probes on real gateways."""

import re
import subprocess

import pytest
import yaml

from tests import ROOT
from tests.operations.packages import pods
from tests.support.builds import binary
from tests.support.compose import check_topics_of_connect
from tests.support.deployment import deployment
from tests.support.server import ROOT_PASSWORD, ROOT_USER, page
from tests.support.wait import wait_until

MANIFESTS = list(yaml.safe_load_all((ROOT / "contrib/kubernetes.yaml").read_text()))
BUDGET, SERVICE, HEADLESS, STATEFUL_SET = (manifest["spec"] for manifest in MANIFESTS)
(CONTAINER,) = STATEFUL_SET["template"]["spec"]["containers"]


def variables_of(index):
    return pods.variables_of(CONTAINER, f"kafka-{index}", {"iggy-login": {"username": ROOT_USER, "password": ROOT_PASSWORD}})


def test_selectors_ports_and_host_names_lead_to_the_gateways():
    labels, variables = STATEFUL_SET["template"]["metadata"]["labels"], variables_of(0)
    released = {"app.kubernetes.io/name": "iggy-gateway-kafka"}  # Kubernetes refuses a change of the selector
    assert SERVICE["selector"] == HEADLESS["selector"] == released and released.items() <= labels.items()
    assert BUDGET["selector"] == STATEFUL_SET["selector"] == {"matchLabels": released}
    assert STATEFUL_SET["serviceName"] == MANIFESTS[2]["metadata"]["name"]
    assert variables["IGGY_KAFKA_ADVERTISED_HOST"] == f"kafka-0.{STATEFUL_SET['serviceName']}.shop.svc" == "kafka-0.kafka-gateways.shop.svc"

    addresses = {port["name"]: f"0.0.0.0:{port['containerPort']}" for port in CONTAINER["ports"]}
    assert addresses == {"kafka": variables["IGGY_KAFKA_BIND_ADDR"], "http": variables["IGGY_KAFKA_HTTP_ADDR"]}


def test_the_settings_are_valid_and_have_an_effect():
    result = subprocess.run([binary(), "--check-config"], env=variables_of(0), capture_output=True, text=True, check=True)
    assert not set(re.findall(r"(\w+) has no effect", result.stderr)) & {entry["name"] for entry in CONTAINER["env"]}


@pytest.mark.parametrize("iggy", ["0.12", pytest.param("apache", marks=pytest.mark.apache)])
def test_three_pods_pass_their_probes_and_serve_as_one_cluster(iggy, tmp_path):
    with deployment(iggy, gateways=0) as gateways:
        del gateways.settings["CLUSTER"]
        for index in range(STATEFUL_SET["replicas"]):
            settings = {name.removeprefix("IGGY_KAFKA_"): value for name, value in variables_of(index).items()
                        if name.startswith("IGGY_KAFKA_") and not name.endswith(("_ADDR", "_HOST"))}
            assert settings.pop("BACKEND") == "iggy"
            gateways.add(index, **settings | {"DATA_DIR": tmp_path / "data"}).spawn()  # all at once

        for pod in gateways.nodes.values():
            for probe in "livenessProbe", "readinessProbe":
                path = CONTAINER[probe]["httpGet"]["path"]
                wait_until(lambda pod=pod, path=path: page(pod.http_address, path)[0] == 200)
        assert set(gateways.settle()) == {0, 1, 2}

        subprocess.run(["kcat", "-b", gateways[0].bootstrap, "-P", "-t", "orders"], input=b"record", check=True)
        read = ["kcat", "-b", gateways[2].bootstrap, "-C", "-t", "orders", "-o", "beginning", "-c", "1"]
        assert subprocess.check_output(read, timeout=120) == b"record\n"
        check_topics_of_connect(gateways[1].bootstrap)
        assert not (tmp_path / "data").exists()  # a pod cannot write files
