"""The image in the place of apache/kafka: its start, its data directory and Kafka's scripts."""

import re
import shlex
import socket
import subprocess
import urllib.error
import urllib.request
from pathlib import Path

import pytest
import yaml

from tests import ROOT
from tests.operations.packages.image_containers import HEALTH_CHECK, open_ports
from tests.support.peers import need_packages

pytestmark = pytest.mark.root

CASES = yaml.safe_load(Path(__file__).with_name("kafka_services.yaml").read_text())["cases"]
NODE = CASES["every-address"]["kafka"]["environment"]
RUN, DATA, BIN, CONFLUENT = "/etc/kafka/docker/run", "/var/lib/kafka/data", "/opt/kafka/bin", "/etc/confluent/docker"
VOLUME, OWN_VOLUME = f"records:{DATA}", "own:/data"
CREATE = "iggy-gateway-kafka topics --create --topic orders"
HEALTHY = shlex.join(HEALTH_CHECK)


def write(container, port=9092):
    container.ready().execute(f"{CREATE}; echo tea | kcat -b 127.0.0.1:{port} -P -t orders")
    return container


def read(container, address="127.0.0.1:9092"):
    return container.ready().execute(f"kcat -b {address} -C -t orders -qe -c1")


def restore_command():
    section = (ROOT / "docs/OPERATING.md").read_text().partition("### Restore a container")[2]
    return ["sh", "-ec", "exec < /opt/kafka/backup.tar" + re.search("sh -ec '(.*?)'", section, re.S)[1]]


def test_at_most_two_of_thirty_public_services_need_more_than_the_name():
    assert len(CASES) == 30 and sum("change" in case for case in CASES.values()) <= 2


# The services of --all have each feature of these.
SIMILAR = {
    "host-on-second-port", "controller-first", "another-host-name", "six-partitions", "every-address", "no-automatic-topics",
    "no-protocol-map", "volume-at-log-dirs", "confluent-jmx", "confluent-host-first", "confluent-host-on-9093",
}


@pytest.mark.parametrize("name", [pytest.param(one, marks=[pytest.mark.release("packages")] if one in SIMILAR else []) for one in CASES])
def test_a_public_service_is_healthy_and_keeps_its_records(start, name):
    case = CASES[name]
    if "change" in case:
        start(**case["kafka"]).says(case["advice"]).remove()

    service = case["kafka"] | case.get("change", {})
    kafka, variables = start(**service).ready(), service.get("environment", {})
    kind, *words = service.get("healthcheck", {}).get("test", ["CMD", *HEALTH_CHECK])
    kafka.execute(shlex.join(words) if kind == "CMD" else words[0])

    if "init" in case:
        start(**case["init"]).ends(0)
        assert "orders" in kafka.execute(f"{BIN}/kafka-topics.sh --bootstrap-server localhost:9092 --list").split()
    elif variables.get("KAFKA_AUTO_CREATE_TOPICS_ENABLE") == "false":
        kafka.execute(CREATE)
    kafka.execute("echo tea | kcat -b 127.0.0.1:9092 -P -t orders")

    if "volumes" in service:
        kafka.remove()
        kafka = start(**service)
    for address in re.findall("://([^,]+)", variables.get("KAFKA_ADVERTISED_LISTENERS") or "://localhost:9092"):
        assert read(kafka, address) == "tea\n"
    kafka.remove_and_check_warnings()


LAUNCH = f". {CONFLUENT}/bash-config; {CONFLUENT}/configure; exec {CONFLUENT}/launch"
ZOOKEEPER = {"KAFKA_PROCESS_ROLES": None, "KAFKA_ZOOKEEPER_CONNECT": "localhost:2181"}
MODULES = {
    "java": (f"exec {RUN}", {}, "Transitioning from RECOVERY to RUNNING"),
    "rust": (f"echo exec {RUN} > /opt/kafka/start; exec bash /opt/kafka/start", {}, "Kafka Server started"),
    "go": (f"echo kafka-storage format >> {CONFLUENT}/configure; {LAUNCH}", {}, "Transitioning from RECOVERY to RUNNING"),
    "python": (LAUNCH, ZOOKEEPER, r"\[KafkaServer id=1\] started"),
    "node": (f"exec {CONFLUENT}/run", {}, "listening for Kafka"),
}


@pytest.mark.parametrize("module", MODULES)
def test_testcontainers_finds_its_path_and_its_line_and_can_execute_commands(start, module):
    script, variables, line = MODULES[module]
    command = ["sh", "-ec", f"export KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:9092; {script}"]
    kafka = start(environment=NODE | variables | {"KAFKA_ADVERTISED_LISTENERS": None}, command=command).says(line)
    kafka.execute(f"{HEALTHY}; {CREATE}")


CHECKS = ["topics.sh --list", "consumer-groups.sh --list", "broker-api-versions.sh", "cluster.sh cluster-id", "metadata-quorum.sh describe --status"]


@pytest.mark.parametrize("check", CHECKS)
def test_a_health_check_asks_the_address_that_it_is_given(start, check):
    start(environment=NODE).ready().execute(f"{BIN}/kafka-{check} --bootstrap-server kafka:9092")

    with socket.create_server(("127.0.0.1", 0)) as silent:
        silent.settimeout(60)
        asking = start(command=f"{BIN}/kafka-{check} --bootstrap-server=127.0.0.1:{silent.getsockname()[1]}".split())
        silent.accept()[0].close()
        assert asking.process.poll() != 0


def test_the_tools_are_in_the_path_with_both_names(start):
    topic = "--bootstrap-server kafka:9092 --topic orders"
    kafka = start(environment=NODE).ready()
    kafka.execute(f"cub kafka-ready -b kafka:9092 1 60; echo tea | kafka-console-producer {topic}")
    assert kafka.execute(f"kafka-console-consumer.sh {topic} --from-beginning --max-messages 1") == "tea\n"
    kafka.execute("! cub kafka-ready 1 1 -b kafka:9")


def test_kafkas_names_change_a_setting_and_an_acl(start):
    variables = {"IGGY_KAFKA_SASL_ENABLED": "true", "IGGY_KAFKA_ROOT_PASSWORD": "one-tea"}
    login = "security.protocol=SASL_PLAINTEXT sasl.mechanism=PLAIN sasl.username=iggy sasl.password=one-tea"
    orders = "--bootstrap-server 127.0.0.1:9093 --command-config /tmp/client --topic orders"
    kafka = start(environment=variables).ready()
    kafka.execute(f"printf '%s\\n' {login} > /tmp/client; kafka-topics {orders} --create")

    kafka.execute(f"{BIN}/kafka-configs.sh {orders} --alter --add-config retention.ms=3600000")
    assert "retention.ms=3600000" in kafka.execute(f"kafka-configs {orders} --describe")
    kafka.execute(f"{BIN}/kafka-acls.sh {orders} --add --allow-principal User:billing --operation Read")
    assert "principal=User:billing" in kafka.execute(f"kafka-acls {orders} --list")


def test_a_health_check_fails_with_its_request(start):
    check = start(command=[f"{BIN}/kafka-cluster.sh", "cluster-id", "-b", "kafka:9092", "--config", "/missing"])
    assert check.says("/missing").process.wait(60) != 0


def test_init_services_run_their_programs(start):
    start(environment=NODE).ready()
    create = f"{BIN}/kafka-topics.sh --bootstrap-server kafka:9092 --create --topic"
    start(command=["bash", "-c", f"{create} a"], environment=NODE).ends(0)
    start(entrypoint=["/bin/sh", "-c"], command=[f"{create} b"]).ends(0)
    start(command=f"timeout 60 {create} c".split()).ends(0)

    assert start(command=["topics", "--list", "--bootstrap-server=kafka:9092"]).ends(0).split() == ["a", "b", "c"]
    start(command=["groups", "--list", "--bootstrap-server=kafka:9092"]).ends(0)
    for words in (["kafka-get-offsets.sh"], ["kafka-cluster.sh", "unregister"]):
        assert "a container of apache/kafka" in start(command=[f"{BIN}/{words[0]}", *words[1:]]).ends(2)


@pytest.mark.parametrize(
    ("volume", "log_dirs", "user", "place"),
    [
        ("records:/var/lib/kafka", None, "999", "data"),
        ("records:/tmp/kraft-combined-logs", "/tmp/kraft-combined-logs", "1000:1000", "."),
        (VOLUME, "/tmp/kraft-combined-logs", "1234:0", "."),
        ("./records:/srv", "/unmounted, /srv/a/b/", "1000:1000", "a/b"),
        ("records:/data", "/data/kafka", "999", "."),
        ("./records:/data/kafka", "/data/kafka", "1000:1000", "."),
    ],
)
def test_the_log_is_in_the_volume(start, tmp_path, volume, log_dirs, user, place):
    start(environment=NODE | {"KAFKA_LOG_DIRS": log_dirs}, volumes=[volume], user=user).ready()
    assert (tmp_path / "records" / place / "catalog.db").exists()


def test_the_advice_about_a_log_in_a_volume_keeps_its_records(start, tmp_path):
    write(start(environment=NODE, volumes=[VOLUME])).remove()
    assert "If it has no records that you need, remove that mount" in start(volumes=[VOLUME], command=["iggy-gateway-kafka"]).ends(2)

    subprocess.run(["sh", "-ec", "chown -R 1234 .; chmod -R go=rX ."], cwd=tmp_path / "records", check=True)
    advice = re.search("cannot write the volume .* with `?(chown( -R)?)", start(environment=NODE, volumes=[VOLUME]).ends(2))
    subprocess.run([*advice[1].split(), "999", tmp_path / "records"], check=True)

    assert read(start(environment=NODE, volumes=[VOLUME])) == "tea\n"


def test_what_kafka_need_not_write_does_not_stop_the_start(start):
    start(environment=NODE, volumes=[f"./{VOLUME}"]).ready().says("the log is in /data, because user 999 cannot write").remove()
    write(start(environment=NODE, user="1000:1000"))


@pytest.mark.parametrize("command", [[], [RUN]], ids=["name", "command"])
@pytest.mark.parametrize(("path", "log_dirs"), [(DATA, DATA), (DATA, None), ("/data", "/data"), ("/second", "/tmp/kafka-logs,/second")])
def test_kafkas_own_files_stay_untouched(start, tmp_path, command, path, log_dirs):
    (theirs := tmp_path / "theirs").mkdir()
    theirs.chmod(0o777)
    (theirs / "meta.properties").write_text("version=1\nnode.id=1\n")
    before = theirs.stat().st_ctime_ns

    kafka = start(environment=NODE | {"KAFKA_LOG_DIRS": log_dirs}, volumes=[f"theirs:{path}", "empty:/tmp/kafka-logs"], command=command)
    assert "iggy-gateway-kafka import" in kafka.ends(2)
    assert theirs.stat().st_ctime_ns == before and [file.name for file in theirs.iterdir()] == ["meta.properties"]


@pytest.mark.parametrize("own", [OWN_VOLUME, f"{'a' * 64}:/data"], ids=["named", "anonymous"])
def test_an_existing_log_takes_kafkas_variables_only_with_the_command(start, tmp_path, own):
    write(start(volumes=[own]), 9093).remove()

    # 0.5.0 has accepted a broker without the controller's role.
    service = {"environment": NODE | {"KAFKA_LOG_DIRS": DATA, "KAFKA_PROCESS_ROLES": "broker"}, "volumes": [own, VOLUME]}
    kafka = start(**service, command=[RUN])
    assert read(kafka) == "tea\n" and "0.0.0.0:9096" in open_ports()
    kafka.remove()

    kafka = start(environment=NODE | {"KAFKA_LOG_DIRS": DATA, "KAFKA_LOG_RETENTION_MS": 1}, volumes=[own, VOLUME])
    assert read(kafka.says(f"created without them.*{RUN}"), "127.0.0.1:9093") == "tea\n"
    assert "_RETENTION_MS=-1" in kafka.execute("iggy-gateway-kafka --check-config")
    assert not any((tmp_path / "records").iterdir())


def test_a_new_volume_at_data_wins_over_log_dirs(start, tmp_path):
    start(environment=NODE | {"KAFKA_LOG_DIRS": DATA}, volumes=[OWN_VOLUME, VOLUME], command=[RUN]).ready()
    assert (tmp_path / "own/catalog.db").exists() and not any((tmp_path / "records").iterdir())


@pytest.mark.parametrize("more", [{"command": ["--threads=1"]}, {"environment": NODE | {"IGGY_KAFKA_THREADS": 1}}], ids=["option", "variable"])
def test_a_setting_of_ours_needs_the_command(start, more):
    kafka = start(**{"environment": NODE} | more).ready().says(f"have no effect.*{RUN}")
    assert "0.0.0.0:9093" in open_ports()
    kafka.remove()

    service = {"environment": NODE, "volumes": [VOLUME]}
    write(start(**service)).remove()
    assert f"command to {RUN}" in start(**service | more).ends(2)
    assert read(start(**service | more | {"command": [RUN, *more.get("command", [])]})) == "tea\n"


def test_commands_follow_a_server_that_has_lost_kafkas_variables(start, tmp_path):
    kafka = start(environment=NODE, volumes=[OWN_VOLUME]).ready()
    kafka.execute("! iggy-gateway-kafka")
    assert (tmp_path / "own/kafka-variables").exists()
    kafka.remove()

    write(start(volumes=[OWN_VOLUME]), 9093)


def test_a_wrong_setting_marks_no_directory(start, tmp_path):
    start(environment=NODE | {"KAFKA_NUM_PARTITIONS": "many"}, volumes=[OWN_VOLUME]).ends(2)
    assert not any((tmp_path / "own").iterdir())


@pytest.mark.parametrize("volume", [VOLUME, OWN_VOLUME])
def test_the_manuals_restore_works_in_the_same_volume_and_in_a_new_one(start, tmp_path, volume):
    restore = restore_command()
    same, new = ({"environment": NODE, "volumes": [name, "backups:/opt/kafka"]} for name in (volume, f"new-{volume}"))

    kafka = write(start(**same))
    kafka.execute(f"iggy-gateway-kafka backup /tmp/b; tar -cC /tmp/b . > /opt/kafka/backup.tar; {CREATE}-later")
    kafka.remove()

    start(**same, command=restore).ends(0)
    kafka = start(**same)
    assert read(kafka) == "tea\n" and kafka.execute("iggy-gateway-kafka topics --list") == "orders\n"
    kafka.remove()

    start(**new, command=restore).ends(0)
    start(**new, command=["verify"]).ends(0)
    kafka = start(**new)
    assert read(kafka) == "tea\n"
    kafka.remove()

    (tmp_path / f"new-{volume.partition(':')[0]}/kafka-variables").unlink()  # as in a backup of 0.6.0
    start(**new).says(f"or was restored.*{RUN}").remove()
    assert read(start(**new, command=[RUN])) == "tea\n"


@pytest.mark.parametrize(("port", "http"), [(9092, 9096), (9096, 9097)])
def test_only_kafkas_listeners_are_open(start, port, http):
    listeners = {"KAFKA_LISTENERS": f"PLAINTEXT://127.0.0.1:{port},CONTROLLER://:9093", "KAFKA_ADVERTISED_LISTENERS": None}
    start(environment=NODE | listeners).says("Kafka Server started").execute(HEALTHY)
    assert open_ports() == {f"127.0.0.1:{number}" for number in (port, http, 8090)}

    with pytest.raises(urllib.error.HTTPError, match="401") as refusal:
        urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"http://127.0.0.1:{http}/api/v1/topics")
    refusal.value.close()


def test_a_protocol_map_protects_the_default_listener_too(start):
    variables = {"KAFKA_PROCESS_ROLES": "broker,controller", "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": "PLAINTEXT:SSL"}
    assert "needs a certificate" in start(environment=variables).ends(2)


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("PROCESS_ROLES", "broker"),
        ("PROCESS_ROLES", "controller"),
        ("CONTROLLER_QUORUM_VOTERS", "1@kafka:9093,2@second:9093"),
        ("CONTROLLER_QUORUM_VOTERS", "11@second:9093"),
        ("CONTROLLER_QUORUM_BOOTSTRAP_SERVERS", "kafka:9093,second:9093"),
        ("CONTROLLER_QUORUM_BOOTSTRAP_SERVERS", "second:9093"),
        ("INITIAL_CONTROLLERS", "1@kafka:9093:a,2@second:9093:b"),
        ("OFFSETS_TOPIC_REPLICATION_FACTOR", " 3 "),
        ("DEFAULT_REPLICATION_FACTOR", "2"),
        ("AUTHORIZER_CLASS_NAME", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("MAX_CONNECTIONS_PER_IP", "0"),
    ],
)
def test_a_cluster_or_a_lost_restriction_stops_the_start(start, tmp_path, name, value):
    assert f"{RUN}: KAFKA_{name}" in start(environment=NODE | {f"KAFKA_{name}": value}, volumes=[VOLUME]).ends(2)
    assert not any((tmp_path / "records").iterdir())


@pytest.mark.parametrize(
    "variables",
    [
        {"KAFKA_CONTROLLER_QUORUM_VOTERS": None, "KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS": "broker:9093"},
        {"KAFKA_AUTHORIZER_CLASS_NAME": "any", "KAFKA_SUPER_USERS": "User:admin;User:ANONYMOUS"},
        {"KAFKA_AUTHORIZER_CLASS_NAME": "any", "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": "PLAINTEXT:SASL_PLAINTEXT"},
        {"KAFKA_MIN_INSYNC_REPLICAS": 2, "KAFKA_LOG_RETENTION_HOURS": " 2 ", "KAFKA_NODE_ID": None, "KAFKA_BROKER_ID": -1},
        {"KAFKA_CONNECTIONS_MAX_IDLE_MS": -1, "KAFKA_CONNECTIONS_MAX_REAUTH_MS": 1500, "KAFKA_LOG_RETENTION_CHECK_INTERVAL_MS": 300000},
    ],
)
def test_one_node_with_similar_variables_starts(start, variables):
    start(environment=NODE | variables).ready()


def test_the_advice_for_the_users_of_jaas_leads_to_a_client_that_works(start):
    variables = {"KAFKA_LISTENER_NAME_PLAINTEXT_PLAIN_SASL_JAAS_CONFIG": "a-secret", "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": "PLAINTEXT:SASL_PLAINTEXT"}
    kafka = start(environment=NODE | variables).says("listening for Iggy")
    assert "a-secret" not in kafka.log()

    add, root = (re.search(pattern, kafka.log())[1] for pattern in ("JAAS users.*?`(.*?)`", r"with the password (\S+)"))
    files = "--password-file /tmp/shop --login-password-file /tmp/root"
    kafka.execute(f"echo {root} > /tmp/root; echo one-tea > /tmp/shop; {add.replace('NAME', 'shop')} {files}")

    kcat = "kcat -b 127.0.0.1:9092 -X security.protocol=SASL_PLAINTEXT -X sasl.mechanism=PLAIN -X sasl.password=one-tea"
    assert kafka.execute(f"echo tea | {kcat} -X sasl.username=shop -P -t orders; {kcat} -X sasl.username=shop -C -t orders -qe") == "tea\n"

    grant = re.search("iggy-gateway-kafka users grant.*", kafka.execute(f"iggy-gateway-kafka users add billing {files}"))[0]
    kafka.execute(f"{grant} --login-password-file /tmp/root; echo milk | {kcat} -X sasl.username=billing -P -t orders")
    assert kafka.execute(f"{kcat} -X sasl.username=billing -C -t orders -qe") == "tea\nmilk\n"


@pytest.mark.parametrize(
    ("volume", "log_dirs"),
    [("./records:/var/lib/kafka", None), pytest.param("./records:/closed/records", "/closed/records", marks=pytest.mark.release("packages"))],
)
def test_a_log_that_the_user_cannot_read_stops_the_start(start, image, volume, log_dirs):
    (image / "closed").mkdir(0o700, exist_ok=True)
    service = {"environment": NODE | {"KAFKA_LOG_DIRS": log_dirs}, "volumes": [f"{'a' * 64}:/data", volume]}
    write(start(**service, user="0")).remove()

    kafka = start(**service).says("cannot read|listening for Kafka")
    assert "user 999 cannot read" in kafka.log()
    user = re.search("user to ([0-9:]+)", kafka.ends(2))[1]
    assert read(start(**service, user=user)) == "tea\n"


def test_a_marked_log_keeps_its_port_with_only_the_listeners_and_beside_a_kubernetes_service(start):
    links = {"IGGY_KAFKA_SERVICE_HOST": "127.0.0.9", "IGGY_KAFKA_PORT": "tcp://127.0.0.9:9092"}
    write(start(environment=NODE | links, volumes=[VOLUME])).remove()
    assert read(start(environment=NODE | links | {"KAFKA_PROCESS_ROLES": None}, volumes=[VOLUME])) == "tea\n"


@pytest.mark.parametrize("variables", [NODE, NODE | {"KAFKA_PROCESS_ROLES": None}, {}], ids=["roles", "listeners", "none"])
def test_a_mounted_properties_file_is_not_ignored(start, tmp_path, variables):
    (tmp_path / "config").mkdir()
    (tmp_path / "config/server.properties").write_text("listeners=SASL_PLAINTEXT://:9092\n")
    service = {"environment": variables, "volumes": ["./config:/mnt/shared/config"]}
    start(**service).says("server.properties is not read").ends(2)
    start(**service, command=[RUN]).says("server.properties is not read").ends(2)

    (tmp_path / "config/server.properties").write_text("listeners=PLAINTEXT://:9092\n")
    start(**service).says("server.properties is not read").ends(2)
    start(**service, command=[RUN]).ready().says("server.properties is not read")


def test_a_second_broker_of_a_zookeeper_starts_only_with_the_command(start):
    variables = {"KAFKA_ZOOKEEPER_CONNECT": "zookeeper:2181", "KAFKA_ADVERTISED_LISTENERS": "PLAINTEXT://kafka:9092", "KAFKA_BROKER_ID": 2}
    assert "KAFKA_BROKER_ID above 1" in start(environment=variables).ends(2)
    assert read(write(start(environment=variables, command=[RUN]).says("shares no records"))) == "tea\n"


def test_an_empty_address_of_iggy_leaves_the_log_in_the_volume(start):
    service = {"environment": NODE | {"IGGY_KAFKA_IGGY_ADDR": ""}, "volumes": [VOLUME], "command": [RUN]}
    write(start(**service)).remove()
    assert read(start(**service)) == "tea\n"


def test_redpandas_command_is_refused_by_name(start):
    assert "Redpanda's settings are not translated" in start(command=["redpanda", "start"]).ends(2)


def test_our_variables_do_not_hide_the_log_in_kafkas_volume(start):
    write(start(environment=NODE, volumes=[VOLUME])).remove()
    start(environment={"IGGY_KAFKA_THREADS": 1}, volumes=[VOLUME]).says(f"IGGY_KAFKA_DATA_DIR={DATA}").ends(2)
    assert read(start(environment={"IGGY_KAFKA_DATA_DIR": DATA}, volumes=[VOLUME]), "127.0.0.1:9093") == "tea\n"


def test_a_health_check_takes_no_port_of_the_broker(start):
    kafka = start(environment=NODE).says("Kafka Server started")
    assert "bind(" not in kafka.execute(f"ASAN_OPTIONS=detect_leaks=0 strace -f -e trace=bind {HEALTHY} 2>&1")


def test_a_health_check_needs_no_certificate_of_a_start_script(start):
    command = ["sh", "-c", f"KAFKA_LISTENER_SECURITY_PROTOCOL_MAP= exec {RUN}"]
    kafka = start(environment=NODE | {"KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": "PLAINTEXT:SSL"}, command=command)
    kafka.says("Kafka Server started").execute(HEALTHY)


@pytest.mark.parametrize(
    ("variables", "volumes"),
    [(NODE, [f"./{VOLUME}"]), (NODE | {"IGGY_KAFKA_THREADS": 1}, [VOLUME]), ({}, [VOLUME]), (NODE | {"KAFKA_LOG_DIRS": DATA}, [])],
)
def test_advice_says_how_to_leave_the_anonymous_volume(start, variables, volumes):
    assert "--renew-anon-volumes" in start(environment=variables, volumes=volumes).ready().log()


def test_one_topic_is_restored_beside_the_running_broker_with_its_variables(start):
    kafka = write(start(environment=NODE | {"KAFKA_LOG_RETENTION_HOURS": "24"}, volumes=[VOLUME]))
    kafka.execute("iggy-gateway-kafka backup /tmp/b; echo coffee | kcat -b 127.0.0.1:9092 -P -t orders")

    assert "default (86400000)" in kafka.execute("iggy-gateway-kafka restore /tmp/b --topic orders --execute")
    assert kafka.execute("kcat -b 127.0.0.1:9092 -C -t orders -qe") == "tea\n"
    assert "scratch" not in kafka.execute("ls /tmp")


def test_a_restore_into_a_new_volume_keeps_sasl(start):
    variables = NODE | {"KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": "PLAINTEXT:SASL_PLAINTEXT"}
    kafka = start(environment=variables, volumes=["backups:/opt/kafka"]).ready()
    kafka.execute("iggy-gateway-kafka backup /tmp/b; tar -cC /tmp/b . > /opt/kafka/backup.tar")
    kafka.remove()

    start(environment=variables, volumes=[OWN_VOLUME, "backups:/opt/kafka"], command=restore_command()).ends(0)
    kafka = start(environment=variables, volumes=[OWN_VOLUME]).ready()
    assert "0.0.0.0:9093" not in open_ports() and "SASL_PLAINTEXT" in kafka.execute("iggy-gateway-kafka --check-config")


@pytest.mark.parametrize("directory", ["$IGGY_KAFKA_DATA_DIR", "${IGGY_KAFKA_DATA_DIR:?}"])
def test_a_script_that_would_restore_into_the_variables_directory_is_refused(start, directory):
    command = ["sh", "-ec", f'cd "{directory}"\nfind . -mindepth 1 -maxdepth 1 -exec rm -r {{}} +']
    assert "Use iggy-gateway-kafka restore" in start(environment=NODE, volumes=[VOLUME], command=command).ends(2)


def test_a_restore_beside_kafkas_files_is_refused(start, tmp_path):
    (tmp_path / "kafkas").mkdir()
    (tmp_path / "kafkas/meta.properties").touch()
    assert "files of Apache Kafka" in start(environment=NODE, volumes=[f"kafkas:{DATA}"], command=["restore", "/tmp"]).ends(2)


@pytest.mark.parametrize("volume", [VOLUME, pytest.param(OWN_VOLUME, marks=pytest.mark.release("packages"))])
def test_a_service_completes_an_interrupted_restore_with_its_variables_and_can_go_back(start, volume):
    service = {"environment": NODE, "volumes": [volume, "backups:/opt/kafka"]}
    kafka = write(start(**service))
    kafka.execute(f"iggy-gateway-kafka backup /opt/kafka/b; rm /opt/kafka/b/kafka-variables; {CREATE}-later")
    kafka.remove()

    # The kill comes when the directory has neither a file of a log nor the marker of Kafka's variables.
    need_packages("strace")
    killed = "strace -o /dev/null -P old -e inject=unlinkat:signal=KILL iggy-gateway-kafka restore /opt/kafka/b"
    path = volume.partition(":")[2]
    start(**service, command=["sh", "-c", f"{killed}; test -d {path}/unfinished-restore -a ! -e {path}/topics"]).ends(0)

    kafka = start(**service).says("completed an interrupted restore")
    assert read(kafka) == "tea\n" and kafka.execute("iggy-gateway-kafka topics --list") == "orders\n"
    kept = kafka.execute(f"ls -d {path}/replaced-*").strip()
    kafka.remove()

    start(**service, command=["restore", kept]).ends(0)
    assert start(**service).ready().execute("iggy-gateway-kafka topics --list") == "orders\norders-later\n"


@pytest.mark.parametrize(("variables", "options"), [({"IGGY_KAFKA_IGGY_PASSWORD": "secret"}, []), ({}, ["--backend", "stub"])])
def test_a_gateway_may_have_the_variables_of_a_cluster(start, variables, options):
    start(environment=NODE | variables | {"KAFKA_PROCESS_ROLES": "broker"}, command=[RUN, "--check-config", *options]).ends(0)


def test_sh_has_the_syntax_of_the_shell_in_kafkas_image(start):
    start(command=["/bin/sh", "-c", "false &> /dev/null && echo healthy"]).ends(1)
    assert "a container of apache/kafka" in start(command=["sh", f"{BIN}/kafka-get-offsets.sh"]).ends(2)


def test_a_topic_pattern_loses_only_the_characters_that_kafka_drops(start):
    kafka = write(start(environment=NODE))
    for pattern, found in [*((f"or{inner}ders", "\n") for inner in "\n\t'\""), ("\t' \"or ders' \n", "orders\n")]:
        assert kafka.execute(f"iggy-gateway-kafka topics --list --topic {shlex.quote(pattern)}") == found
