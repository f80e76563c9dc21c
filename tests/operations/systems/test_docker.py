"""The image under Docker, Compose and Testcontainers, with the lines of the manual."""

import json
import re
import subprocess

import pytest
import yaml

from tests import ROOT
from tests.operations.systems.guest import running_guest
from tests.operations.systems.image import build_image
from tests.support.manual import commands_under, recipe
from tests.support.peers import HOME

pytestmark = [pytest.mark.release("systems"), pytest.mark.ungated("virtual machine"), pytest.mark.root, pytest.mark.needs("testcontainers", "junit")]

NAME = "iggy-gateway-kafka"
MIB = 1 << 20

# Ryuk, which removes forgotten containers, and the checks at the start need images from a registry.
TESTCONTAINERS = """
    export TESTCONTAINERS_RYUK_DISABLED=true TESTCONTAINERS_CHECKS_DISABLE=true PYTHONPATH=/inputs/python
    export CLASSPATH='/inputs/libs/*:/inputs/junit/*' JAVA_TOOL_OPTIONS='-XX:TieredStopAtLevel=1 -XX:+UseSerialGC'
"""

# Apache's image cannot be loaded here, so this program's Iggy listener serves the gateways.
IN_PLACE_OF_IGGY = {
    "image": NAME,
    "command": ["--iggy-listen-addr=0.0.0.0:8090", "--root-password=iggy"],
    "healthcheck": {"test": ["CMD", NAME, "--check-ready"]},
}
OVERRIDE = {
    "iggy": IN_PLACE_OF_IGGY | {"command": ["--iggy-listen-addr=0.0.0.0:8091", "--root-password=iggy"]},
    **dict.fromkeys(["iggy-0", "iggy-1", "iggy-2"], IN_PLACE_OF_IGGY),
    **dict.fromkeys(["gateway-1", "gateway-2"], {"image": NAME, "environment": {"IGGY_KAFKA_IGGY_ADDR": "172.30.90.10:8090"}}),
    "gateway": {"image": NAME},
}

PUBLIC_SERVICES = yaml.safe_load((ROOT / "tests/operations/packages/kafka_services.yaml").read_text())["cases"]

# As in the examples for the image apache/kafka.
KAFKAS_SERVICE = {
    "image": NAME,
    "command": "/etc/kafka/docker/run",
    "ports": ["127.0.0.1:9092:9092"],
    "environment": {
        "KAFKA_NODE_ID": 1,
        "KAFKA_PROCESS_ROLES": "broker,controller",
        "KAFKA_LISTENERS": "CONTROLLER://:29093,PLAINTEXT_HOST://:9092,PLAINTEXT://:19092",
        "KAFKA_ADVERTISED_LISTENERS": "PLAINTEXT_HOST://localhost:9092,PLAINTEXT://broker:19092",
        "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT",
        "KAFKA_CONTROLLER_LISTENER_NAMES": "CONTROLLER",
        "KAFKA_LOG_DIRS": "/tmp/kraft-combined-logs",
    },
}


@pytest.fixture(scope="module")
def machine(tmp_path_factory):
    folder = tmp_path_factory.mktemp("docker")
    libraries = {"libs": f"{HOME}/testcontainers/libs", "junit": f"{HOME}/junit"}

    # The guest has no compiler.
    source, command = recipe("ContainerTest.java")
    (folder / "java").mkdir()
    (folder / "java/ContainerTest.java").write_text(source)
    classes = ":".join(f"{path}/*" for path in libraries.values())
    subprocess.run(f"export CLASSPATH='{classes}'; {command.partition(' && ')[0]}", shell=True, cwd=folder / "java", check=True)

    inputs = {"image.tar": build_image(folder / "image.tar"), "compose.yaml": ROOT / "compose.yaml", "java": folder / "java"}
    inputs |= {"python": f"{HOME}/testcontainers/python", "testcontainers-go": f"{HOME}/bin/testcontainers-go"}
    with running_guest(folder, inputs | libraries) as guest:
        (folder / "image.tar").unlink()
        guest.run("systemctl start docker")
        guest.run("docker load -i /inputs/image.tar")
        yield guest


@pytest.fixture
def guest(machine):
    """The guest with only the image and compose.yaml."""
    machine.run("cp /inputs/compose.yaml .")
    yield machine
    print(machine.run("docker ps -aq | xargs -rn1 docker logs --tail 40 2>&1").stdout)
    machine.run("docker ps -aq | xargs -r docker rm -fv; docker volume prune -af; docker network prune -f; rm -rf ./*")


def write(guest, port, value):
    guest.run(f"echo {value} | kcat -b 127.0.0.1:{port} -P -t orders")


def read(guest, port):
    return guest.run(f"kcat -b 127.0.0.1:{port} -q -C -t orders -o beginning -e").stdout.split()


def assert_another_container_imports(guest, network, address):
    """The import uses the address that the source advertises."""
    script = f"""{NAME} & until {NAME} --check-ready; do kill -0 $!; sleep 0.5; done
        {NAME} import --from={address} --state=/data/import.db && {NAME} verify"""
    assert "Copied 1 record " in guest.run(f"docker run --rm --network {network} {NAME} sh -ec '{script}'").stdout


def test_compose_serves_a_record_and_restores_it_with_the_lines_of_the_manual(guest):
    (backup,) = commands_under("docs/OPERATING.md", "Back up a container")
    restore = "\n".join(commands_under("docs/OPERATING.md", "Restore a container"))
    guest.run(f"{commands_under('docs/INSTALL.md', 'Docker')[0]} --wait")
    write(guest, 9093, "kept")
    assert_another_container_imports(guest, "root_default", "kafka:19093")
    guest.run("curl -fsu iggy:iggy http://localhost:9096/metrics")

    guest.run(backup)
    write(guest, 9093, "later")

    guest.run("cp backup.tar whole.tar; truncate -s 20480 backup.tar")
    assert guest.run(restore, check=False).returncode != 0
    guest.run("mv whole.tar backup.tar; docker compose up --wait")
    assert read(guest, 9093) == ["kept", "later"]

    guest.run(restore)
    write(guest, 9093, "new")
    assert read(guest, 9093) == ["kept", "new"]
    assert "unclean" not in guest.run("docker compose logs").stdout


@pytest.mark.parametrize(
    ("service", "network", "ports"),
    [("gateway", "root_default", [9094]), ("gateway-1 gateway-2", "root_cluster", [9095, 9097])],
    ids=["iggy", "cluster"],
)
def test_the_gateways_of_compose_serve_this_machine_and_other_containers(guest, service, network, ports):
    guest.write("compose.override.yaml", json.dumps({"services": OVERRIDE}))
    guest.run(f"docker compose up --wait {service}")

    write(guest, ports[0], "tea")
    assert read(guest, ports[-1]) == ["tea"]
    assert_another_container_imports(guest, network, f"{service.split()[-1]}:19093")


def test_the_recipe_for_a_service_serves_a_record(guest):
    text, command = recipe("compose.test.yaml")
    guest.write("compose.test.yaml", text)
    guest.run(command)

    write(guest, 9093, "tea")
    assert read(guest, 9093) == ["tea"]


def test_a_service_for_kafkas_image_serves_a_record_and_stops_cleanly(guest):
    guest.write("compose.yaml", json.dumps({"services": {"broker": KAFKAS_SERVICE}}))
    guest.run("docker compose up --wait")
    write(guest, 9092, "tea")
    assert_another_container_imports(guest, "root_default", "broker:19092")

    assert guest.run("docker compose stop; docker inspect -f '{{.State.ExitCode}}' root-broker-1").stdout == "0\n"


def start_public_service(guest, case, port):
    """Returns when the case's own health check has passed. Clients on the guest can also use the name kafka."""
    services = {name: service | {"image": NAME} for name, service in PUBLIC_SERVICES[case].items()}
    services["kafka"]["ports"] = [f"127.0.0.1:{port}:{port}"]
    services["kafka"]["healthcheck"] = services["kafka"]["healthcheck"] | {"timeout": "60s"}  # for the emulated processor

    guest.write("compose.yaml", json.dumps({"services": services, "volumes": {"records": {}}}))
    guest.run("grep -qw kafka /etc/hosts || echo 127.0.0.1 kafka >> /etc/hosts; docker compose up --wait kafka")


@pytest.mark.parametrize(("case", "port"), [("volume-at-log-dirs", 9092), ("root-and-netcat", 9094), ("confluent-tuned", 9092)])
def test_a_public_service_keeps_its_records_in_its_volume(guest, case, port):
    start_public_service(guest, case, port)
    write(guest, port, "tea")

    guest.run("docker compose down; docker compose up --wait")
    assert read(guest, port) == ["tea"]
    assert "unclean" not in guest.run("docker compose logs").stdout

    # These commands do not inherit the directory and the port from the start script.
    assert guest.run(f"docker exec root-kafka-1 {NAME} topics --list").stdout == "orders\n"
    guest.run(f"docker exec root-kafka-1 sh -ec '{NAME} backup /tmp/copy; grep -rq tea /tmp/copy/topics'")


def test_the_init_step_of_a_public_service_creates_its_topic(guest):
    start_public_service(guest, "init-job", 9092)
    guest.run("docker compose run --rm init")
    assert 'topic "orders" with 1 partitions' in guest.run("kcat -b 127.0.0.1:9092 -L").stdout

    write(guest, 9092, "tea")
    assert read(guest, 9092) == ["tea"]


def test_docker_exec_writes_and_shows_records_with_kafkas_console_tools(guest):
    start_public_service(guest, "confluent-tuned", 9092)
    topic = "--bootstrap-server localhost:9092 --topic orders"
    guest.run(f"docker exec root-kafka-1 sh -ec 'cub kafka-ready -b kafka:29092 1 60; /usr/bin/kafka-topics {topic} --create --partitions 1'")
    guest.run(f"printf 'a\\ttea\\n' | docker exec -i root-kafka-1 kafka-console-producer {topic} --property parse.key=true")
    write(guest, 9092, "milk")

    options = f"{topic} --from-beginning --group shop --max-messages 1 --property print.key=true"
    for tool, line in ("kafka-console-consumer", "a\ttea\n"), ("/opt/kafka/bin/kafka-console-consumer.sh", "null\tmilk\n"):
        assert guest.run(f"docker exec root-kafka-1 {tool} {options}").stdout == line


def test_a_service_with_sasl_stops_or_authenticates(guest):
    variables = KAFKAS_SERVICE["environment"] | {
        "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": "CONTROLLER:PLAINTEXT,PLAINTEXT:SASL_PLAINTEXT,PLAINTEXT_HOST:SASL_PLAINTEXT",
        "IGGY_KAFKA_ROOT_PASSWORD": "two-coffees",
    }
    options = " ".join(f"-e {name}={value}" for name, value in variables.items())
    stopped = guest.run(f"timeout 300 docker run {options} {NAME} 2>&1", check=False)
    assert stopped.returncode == 2 and re.search("command.* /etc/kafka/docker/run", stopped.stdout), stopped.stdout

    guest.write("compose.yaml", json.dumps({"services": {"broker": KAFKAS_SERVICE | {"environment": variables}}}))
    guest.run("docker compose up --wait")
    guest.write("client", "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.username=iggy\nsasl.password=two-coffees\n")
    guest.run("chmod 644 client; docker cp client root-broker-1:/tmp/client")

    producer = "kafka-console-producer --bootstrap-server localhost:9092 --topic orders --command-config /tmp/client"
    guest.run(f"echo tea | docker exec -i root-broker-1 {producer}")
    assert guest.run("echo open | kcat -b 127.0.0.1:9092 -P -t orders -X message.timeout.ms=20000", check=False).returncode == 1
    assert guest.run("kcat -F client -b 127.0.0.1:9092 -m 60 -q -C -t orders -e").stdout == "tea\n"


def test_the_kafka_container_of_java_serves_a_record(guest):
    command = recipe("ContainerTest.java")[1].partition(" && ")[2]
    assert " 1 tests successful" in guest.run(f"{TESTCONTAINERS} cd /inputs/java; {command}").stdout


def test_the_recipe_for_python_serves_a_record(guest):
    source, command = recipe("test_container.py")
    guest.write("test_container.py", source)
    assert " 1 passed" in guest.run(TESTCONTAINERS + command).stdout


def test_the_kafka_container_of_python_serves_a_record_in_kraft_mode(guest):
    """The module reads the tag as Confluent's version."""
    source, command = recipe("test_container.py")
    assert f'KafkaContainer("{NAME}")' in source

    guest.write("test_container.py", source.replace(f'("{NAME}")', f'("{NAME}:8.0.0").with_kraft()'))
    assert " 1 passed" in guest.run(f"docker tag {NAME} {NAME}:8.0.0{TESTCONTAINERS}{command}").stdout


def test_the_kafka_module_of_go_serves_a_record(guest):
    script = "echo tea | kcat -b $BROKER -P -t orders; kcat -b $BROKER -q -C -t orders -e"
    assert guest.run(f"{TESTCONTAINERS} /inputs/testcontainers-go {NAME} '{script}'").stdout == "tea\n"


def test_a_health_check_with_the_syntax_of_kafkas_shell_can_fail(guest):
    assert guest.run("docker run --rm iggy-gateway-kafka /bin/sh -c 'false &> /dev/null'", check=False).returncode == 1


def test_the_image_has_the_commands_files_and_user_of_earlier_releases(guest):
    assert guest.run(f"docker run --rm {NAME} --version").stdout.startswith(f"{NAME} ")
    assert "is not a data folder" in guest.run(f"docker run --rm {NAME} verify", check=False).stderr
    gateway = "-e IGGY_KAFKA_IGGY_ADDR=127.0.0.1:8090 -e IGGY_KAFKA_IGGY_PASSWORD=iggy --user 10001:10001"
    assert "IGGY_KAFKA_BACKEND=iggy" in guest.run(f"docker run --rm {gateway} --entrypoint /{NAME} {NAME} --check-config").stdout

    shown = guest.run(f"docker run --rm {NAME} sh -ec 'test -s /etc/ssl/certs/ca-certificates.crt; id'").stdout
    assert shown == "uid=999(gateway) gid=999(gateway) groups=999(gateway)\n"


def test_a_small_container_survives_fifty_producers_and_their_backlog(guest):
    """The backlog is twice the memory limit."""
    producers, records, record_bytes = 50, 110, 100_000
    limits = "--memory 256m --memory-swap 256m --cpus 1 --read-only --user 12345 --cap-drop ALL"
    guest.run(f"""
        docker run -d --name small {limits} -p 127.0.0.1:9093:9093 {NAME} --auto-create-topics --default-partitions {producers}
        until docker exec small {NAME} --check-ready; do docker top small; done""")
    log = guest.run("docker logs small 2>&1").stdout
    assert f" threads=1 memory_budget={64 * MIB} " in log

    counts = guest.run(f"""
        base64 -w {record_bytes} <(head -c {records * record_bytes * 3 // 4} /dev/urandom) > records
        seq 0 {producers - 1} | xargs -P {producers} -I @ kcat -b 127.0.0.1:9093 -P -t orders -p @ -l records
        seq 4 | xargs -P 4 -I @ sh -c "kcat -b 127.0.0.1:9093 -q -C -t orders -o beginning -e -f '%S\\n' > sizes-@"
        sort sizes-* | uniq -c""").stdout
    assert counts.split() == [str(4 * producers * records), str(record_bytes)]

    events = guest.run("docker exec small cat /sys/fs/cgroup/memory.events").stdout
    assert "\noom 0\noom_kill 0\n" in events and re.search(r"^max [1-9]", events, re.M), events
    print(guest.run("docker exec small grep VmHWM /proc/1/status").stdout)
    assert guest.run("docker stop -t 300 small >&2; docker inspect -f '{{.State.ExitCode}}' small").stdout == "0\n"
