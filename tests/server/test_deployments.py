"""The server in the environments that others give it: the image, compose.yaml, Kubernetes, Apache's gateway."""

import base64
import http.client
import re

import pytest
from confluent_kafka import Consumer, Producer
from confluent_kafka.admin import AdminClient, ConfigResource, NewTopic

from tests.support.compose import CONTAINERFILE, IMAGE, SERVICES, TEXT, environment_of, settings_of
from tests.support.deployment import deployment
from tests.support.server import page

pytestmark = pytest.mark.build("asan")


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_clients_work_with_node_zero_in_a_pod_with_the_variables_of_apaches_gateway(protocol):
    image = {name: IMAGE[name] for name in ("BIND_ADDR", "ADVERTISED_HOST")}
    pod = {"GATEWAY_SERVICE_HOST": "127.0.0.1", "GATEWAY_PORT": "tcp://127.0.0.1:9093"}
    with deployment(
        "embedded",
        NODE_ID=0,
        BROKERS="0@localhost:9093",
        LISTENERS="PLAINTEXT://127.0.0.1:0",
        GROUP_INITIAL_REBALANCE_DELAY_MS=0,
        **image,
        **pod,
    ) as server:
        client = {"bootstrap.servers": server.bootstrap}
        admin = AdminClient(client)
        admin.create_topics([NewTopic("zero", 1, replica_assignment=[[0]])])["zero"].result(60)

        cluster = admin.list_topics(timeout=60)
        partition = cluster.topics["zero"].partitions[0]
        assert (list(cluster.brokers), cluster.controller_id, partition.leader, partition.isrs) == ([0], 0, 0, [0])
        broker = ConfigResource("broker", "0")
        assert admin.describe_configs([broker])[broker].result(60)["node.id"].value == "0"

        producer = Producer(client | {"enable.idempotence": True})
        producer.produce("zero", b"record")
        assert producer.flush(60) == 0

        consumer = Consumer(client | {"group.id": "g", "group.protocol": protocol, "auto.offset.reset": "earliest"})
        consumer.subscribe(["zero"])
        record = consumer.poll(60)
        assert record.value() == b"record"
        assert consumer.commit(record, asynchronous=False)[0].offset == 1
        consumer.close()


def test_compose_publishes_the_console_and_names_a_login_that_works():
    host, port, user, password = re.search(r"http://(\w+):(\d+)\. Log in as (\w+) with the password (\w+)", TEXT).groups()
    assert f"- 127.0.0.1:{port}:{IMAGE['HTTP_ADDR'].removeprefix('0.0.0.0:')} " in SERVICES["kafka"]

    # Inside a container, no browser counts as local.
    with deployment("embedded", HTTP_ADDR="127.0.0.1:0", HTTP_LOGIN="always", ROOT_PASSWORD=settings_of("kafka")["ROOT_PASSWORD"]) as server:
        login = base64.b64encode(f"{user}:{password}".encode()).decode()
        for headers, status in ({}, 401), ({"Authorization": f"Basic {login}"}, 200):
            browser = http.client.HTTPConnection(server.http_address, timeout=60)
            browser.request("GET", "/api/v1/topics", headers=headers | {"Host": f"{host}:{port}"})
            assert browser.getresponse().status == status
            browser.close()


def test_the_gateway_of_compose_waits_for_a_released_iggy_that_stores_on_disk():
    iggy, settings = SERVICES["iggy"], settings_of("gateway")
    assert re.search(r"image: \S+/iggy:\d+\.\d+\.\d+\n", iggy)
    assert settings["TOPIC_DURABILITY"] == "persisted"

    port = settings["IGGY_ADDR"].removeprefix("iggy:")
    assert f"IGGY_TCP_ADDRESS: 0.0.0.0:{port}\n" in iggy and f'"127.0.0.1:{port}", ping]' in iggy
    assert re.search(r"depends_on:\s+iggy:\s+condition: service_healthy", SERVICES["gateway"])


def test_the_iggy_nodes_of_compose_share_the_cores_and_start_in_order():
    for node in range(3):
        variables = environment_of(f"iggy-{node}")
        address = ":".join(variables[f"IGGY_CLUSTER_NODES_{node}_{name}"] for name in ("IP", "PORTS_TCP"))
        assert f'"{address}", ping]' in SERVICES[f"iggy-{node}"]
        assert (variables["IGGY_SHARDING_CPU_ALLOCATION"], variables["IGGY_SHARDING_PIN_CORES"]) == ("2", "false")
        assert ("iggy-0: {condition: service_healthy}" in SERVICES[f"iggy-{node}"]) == (node > 0)
        assert f"iggy-{node}: {{condition: service_healthy}}" in SERVICES["gateway-1"]


def test_the_image_installs_the_roots_that_tls_to_iggy_trusts_by_default():
    assert "ca-certificates" in CONTAINERFILE.rpartition("\nFROM ")[2].split()


def test_the_image_has_the_program_where_apaches_chart_starts_it():
    folder = re.search(r"COPY --from=build .* (\S+)/\n", CONTAINERFILE)[1]
    assert f"RUN ln -s {folder}/iggy-gateway-kafka /iggy-gateway-kafka\n" in CONTAINERFILE


@pytest.mark.parametrize("public, status", [(None, 401), ("true", 200)])
def test_public_metrics_need_no_login_and_do_not_open_the_console(public, status):
    with deployment("0.12", HTTP_ADDR="127.0.0.1:0", HTTP_PUBLIC_METRICS=public) as bridge:
        bridge.gateway.wait_for_line("serving the console")
        remote = {"Host": "gateway-0.example"}
        assert page(bridge.gateway.http_address, "/metrics", **remote)[0] == status
        assert page(bridge.gateway.http_address, "/api/v1/topics", **remote)[0] == 401
