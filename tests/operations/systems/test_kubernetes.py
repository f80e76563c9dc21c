"""The chart and the manifests, judged by Kubernetes' control plane."""

import json
import re

import pytest

from tests import ROOT
from tests.operations.packages.chart_values import EMBEDDED, FORMS, IGGY
from tests.operations.systems.control_plane import control_plane
from tests.support.manual import commands_under, recipe
from tests.support.network import Network
from tests.support.releases import LAST_RELEASE
from tests.support.wait import wait_until

pytestmark = [pytest.mark.release("packages"), pytest.mark.root, pytest.mark.build(None)]

PAGE = "docs/KUBERNETES.md"
CHART = "contrib/helm/iggy-gateway-kafka"


@pytest.fixture(scope="module")
def plane(tmp_path_factory):
    with Network(), control_plane(tmp_path_factory.mktemp("kubernetes")) as started:
        started.run("kubectl create priorityclass important --value=1000")
        yield started


@pytest.fixture
def cluster(plane):
    plane.use_new_namespace(f"test-{len(plane.get('namespaces'))}")
    yield plane
    plane.run("kubectl delete services --all")  # their node ports belong to the whole cluster


def helm(cluster, words, values):
    (cluster.folder / "values.json").write_text(json.dumps(values))
    assert cluster.run(f"helm {words} --values values.json").stderr == ""


def pods_of(cluster, count):
    def created():
        pods = cluster.get("pods")
        return len(pods) == count and pods

    return wait_until(created, lambda: cluster.run("kubectl get events").stdout, seconds=120, pause=0.2)


def template_of(cluster):
    return cluster.get("statefulsets")["kafka"]["spec"]["template"]


def assert_the_secrets_exist(cluster, pod):
    """Without a kubelet, nothing else looks for them."""
    secrets = cluster.get("secrets")
    keys = [one["valueFrom"]["secretKeyRef"] for one in pod["spec"]["containers"][0]["env"] if "secretKeyRef" in one.get("valueFrom", {})]
    assert keys and all(key["key"] in secrets[key["name"]]["data"] for key in keys)
    assert all(volume["secret"]["secretName"] in secrets for volume in pod["spec"].get("volumes", []) if "secret" in volume)


def test_the_manuals_broker_gets_its_pod_enters_maintenance_and_keeps_its_volume(cluster):
    cluster.run("\n".join(commands_under(PAGE, "One broker")))
    assert_the_secrets_exist(cluster, pods_of(cluster, 1)["kafka-0"])
    serving = template_of(cluster)

    enter, leave = (line for line in commands_under(PAGE, "Restore") if line.startswith("helm"))
    cluster.run(enter)
    wait_until(lambda: "command" in pods_of(cluster, 1)["kafka-0"]["spec"]["containers"][0], "the pod without a server", pause=0.2)
    cluster.run(leave)
    assert template_of(cluster) == serving

    cluster.run("helm uninstall kafka")
    wait_until(lambda: not cluster.get("pods"), pause=0.2)
    assert "deletionTimestamp" not in cluster.get("persistentvolumeclaims")["data-kafka-0"]["metadata"]


def test_the_manuals_gateways_get_their_pods(cluster, authority):
    values, commands = recipe("gateways.yaml", PAGE)
    (cluster.folder / "gateways.yaml").write_text(values)
    certificate = authority.issue()
    cluster.run(f"cp {certificate.cert} cert.pem; cp {certificate.key} key.pem; {commands}")

    pod = pods_of(cluster, 3)["kafka-2"]
    assert_the_secrets_exist(cluster, pod)
    assert pod["metadata"]["labels"]["apps.kubernetes.io/pod-index"] == "2"
    wait_until(lambda: cluster.get("poddisruptionbudgets")["kafka"]["status"]["expectedPods"] == 3, pause=0.2)
    cluster.run(re.search(r"`(kubectl rollout restart .*?)`", (ROOT / PAGE).read_text())[1])


@pytest.mark.parametrize("form", FORMS)
def test_the_pods_of_each_form_are_admitted(cluster, form):
    values = FORMS[form] | {"metrics": {}}  # a ServiceMonitor is not a kind of Kubernetes
    cluster.run("kubectl create serviceaccount kafka")
    helm(cluster, f"install kafka {CHART}", values)
    pods_of(cluster, 3 if form.startswith("iggy") else 1)

    helm(cluster, f"template kafka {CHART} > rendered.yaml", values)
    cluster.run("kubectl apply --dry-run=server --validate=strict -f rendered.yaml")


def test_the_usual_values_reach_pods_and_services(cluster):
    ids = dict.fromkeys(["runAsUser", "runAsGroup", "fsGroup"])
    labels = {"team": "orders", "app.kubernetes.io/name": "another"}
    external = {"domain": "kafka.example", "insecure": True, "type": "NodePort", "firstNodePort": 31000}
    values = {"podSecurityContext": ids, "podLabels": labels, "priorityClassName": "important", "external": external}
    helm(cluster, f"install kafka {CHART}", IGGY | values)

    pod = pods_of(cluster, 3)["kafka-1"]
    assert pod["spec"]["securityContext"]["runAsNonRoot"] and not ids.keys() & pod["spec"]["securityContext"].keys()
    assert [pod["metadata"]["labels"][name] for name in labels] == ["orders", "iggy-gateway-kafka"]
    assert pod["spec"]["priority"] == 1000
    assert cluster.get("services")["kafka-1-external"]["spec"]["ports"][0]["nodePort"] == 31001

    for kind in "ClusterIP", "LoadBalancer":
        cluster.run(f"helm upgrade kafka {CHART} --reuse-values --set external.type={kind}")
        assert cluster.get("services")["kafka-1-external"]["spec"]["type"] == kind


@pytest.mark.parametrize("values", [EMBEDDED, IGGY | {"external": {"domain": "kafka.example", "insecure": True}}], ids=["embedded", "iggy"])
@pytest.mark.parametrize("option", ["--reuse-values", "--reset-values"])
def test_an_upgrade_of_the_released_chart_changes_only_the_image_and_can_be_rolled_back(cluster, values, option):
    def state():
        services = {name: service["spec"] for name, service in cluster.get("services").items()}
        return json.dumps([template_of(cluster), services], sort_keys=True)

    cluster.run(f"git -C '{ROOT}' archive --prefix=released/ {LAST_RELEASE} contrib/helm | tar -x")
    helm(cluster, f"install kafka released/{CHART}", values | {"image": {"repository": "gateway", "tag": "old"}})
    before = state()

    helm(cluster, f"upgrade kafka {CHART} {option}", values | {"image": {"repository": "gateway", "tag": "new"}})
    assert state() == before.replace("gateway:old", "gateway:new") != before
    cluster.run("helm rollback kafka")
    assert state() == before

    context = template_of(cluster)["spec"]["securityContext"]
    helm(cluster, f"upgrade kafka {CHART} {option} --set podSecurityContext.runAsUser=1234", values)
    assert template_of(cluster)["spec"]["securityContext"] == context | {"runAsUser": 1234}


def test_the_manifests_apply_over_those_of_the_last_release(cluster):
    cluster.run(f"git -C '{ROOT}' show {LAST_RELEASE}:contrib/kubernetes.yaml | kubectl apply -f -")
    pods_of(cluster, 3)
    cluster.run("kubectl apply --validate=strict -f contrib/kubernetes.yaml")

    def pod_ids():
        return {pod["metadata"]["uid"] for pod in pods_of(cluster, 3).values()}

    # The StatefulSet recreates each pod under its name at once, so kubectl's own wait can miss the deletion.
    old = pod_ids()
    cluster.run("kubectl delete pods --all --wait=false")
    wait_until(lambda: old.isdisjoint(pod_ids()), "three new pods", seconds=120, pause=0.2)
