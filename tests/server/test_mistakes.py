"""Frequent mistakes of operators and clients get a message that names the cause."""

import functools
import os
import socket
import subprocess

import pytest
from confluent_kafka import Producer

from tests.support.builds import binary
from tests.support.command_line import run
from tests.support.deployment import deployment
from tests.support.kwire import Conn, fetch_body, mktopic
from tests.support.permissions import Root
from tests.support.server import environment
from tests.support.wait import wait_until
from tests.support.wire import VERSION, Refusal, Session, tlv, to_partition

pytestmark = pytest.mark.build("asan")

NAMED = {"name": "tests", "ver": "1"}


@pytest.fixture(scope="module")
def server():
    with deployment("embedded", iggy=True, HTTP_ADDR="127.0.0.1:0") as running:
        yield running


def line_after(server, text, mistake):
    """Repeats the mistake, because a kind of line is written at most once a second."""

    def is_logged():
        mistake()
        return text in server.log()

    wait_until(is_logged)
    return next(line for line in server.log().splitlines() if text in line)


def send_once(address, send):
    conn = Conn(address)
    send(conn)
    conn.close()


def kafka(conn):
    conn.send("ApiVersions", 3, NAMED)


def http(conn):
    conn.raw(b"GET /metrics HTTP/1.1\r\nHost: localhost\r\n\r\n")


# ---- clients ----


@pytest.mark.parametrize(
    ("port", "send", "text", "setting"),
    [
        ("bootstrap", http, "the client speaks HTTP", "HTTP_ADDR"),
        ("iggy_address", http, "a client speaks HTTP at the port for Iggy", "HTTP_ADDR"),
        ("iggy_address", kafka, "a Kafka client has connected to the port for Iggy", "BIND_ADDR"),
        ("http_address", kafka, "a client has sent no HTTP request", "BIND_ADDR"),
    ],
)
def test_a_client_at_the_wrong_port_is_named(server, port, send, text, setting):
    line = line_after(server, text, lambda: send_once(getattr(server, port), send))
    assert f"setting=IGGY_KAFKA_{setting}" in line
    assert "MAX_FRAME_SIZE" not in server.log()


PROXY_HEADERS = {
    "v1": b"PROXY TCP4 127.0.0.1 127.0.0.1 40000 9092\r\n",
    "v2": b"\r\n\r\n\0\r\nQUIT\n\x21\x11\0\x0c" + bytes([127, 0, 0, 1] * 2) + b"\x9c\x40\x23\x84",
}


@pytest.mark.parametrize("version", PROXY_HEADERS)
@pytest.mark.parametrize("has_tls", [False, True])
def test_the_header_of_a_load_balancer_is_named(tmp_path, version, has_tls):
    files = {"TLS_CERT_FILE": tmp_path / "cert", "TLS_KEY_FILE": tmp_path / "key"}
    command = "openssl req -x509 -newkey ed25519 -nodes -keyout key -out cert -subj /CN=localhost"
    subprocess.run(command.split(), cwd=tmp_path, capture_output=True, check=True)

    def send_header(address):
        host, port = address.rsplit(":", 1)
        with socket.create_connection((host, int(port)), 60) as conn:
            conn.sendall(PROXY_HEADERS[version])

    advice = "the PROXY protocol is not supported; switch it off at the load balancer"
    with deployment("embedded", iggy=True, **(files if has_tls else {})) as own:
        line = line_after(own, advice, lambda: send_header(own.bootstrap))
        assert " warn " in line and "setting=" not in line
        assert ("TLS handshake failed" if has_tls else "connection closes") in line

        if not has_tls:
            send_header(own.iggy_address)
            wait_until(lambda: any(advice in line and "connection closes" not in line for line in own.log().splitlines()))


def test_a_login_at_a_listener_without_logins_is_named(server):
    def shake_hands():
        assert Conn(server.bootstrap, timeout=60).rq("SaslHandshake", 1, {"mech": "PLAIN"})["err"] == 34

    assert "IGGY_KAFKA_SASL_ENABLED" in line_after(server, "the client tries to log in", shake_hands)

    login = {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN", "sasl.username": "a", "sasl.password": "b"}
    producer = Producer({"bootstrap.servers": server.bootstrap, "log_level": 0} | login)
    producer.produce("t", b"x")
    line_after(server, "has left after ApiVersions", lambda: producer.poll(0.05))
    producer.purge()


def test_unused_connections_of_a_working_client_get_no_hint_at_logins():
    def connect():
        conn = Conn(own.bootstrap, timeout=60)
        assert conn.rq("ApiVersions", 3, {"name": "librdkafka", "ver": "2.0.2"})["err"] == 0
        return conn

    # With one thread, the broker handles the ends of the connections before the requests of the next round.
    with deployment("embedded", THREADS=1) as own:
        for _ in range(5):
            used, *unused = [connect() for _ in range(4)]
            used.rq("Metadata", 9, {"topics": []})
            for conn in used, *unused:
                conn.close()

        connect().rq("Metadata", 9, {"topics": []})
        assert "has left after ApiVersions" not in own.log()


@pytest.mark.parametrize("length", [-1, 3])
def test_an_invalid_length_names_no_setting(length):
    with deployment("embedded") as own:
        send = functools.partial(send_once, own.bootstrap, lambda conn: conn.raw(length.to_bytes(4, "big", signed=True)))
        assert "setting=" not in line_after(own, "the length of a request is not valid", send)


def refused_mechanism(server, mechanism):
    def shake_hands():
        assert Conn(server.bootstrap, timeout=60).rq("SaslHandshake", 1, {"mech": mechanism})["err"] == 33

    return line_after(server, f'asked="{mechanism}"', shake_hands)


def test_a_wrong_mechanism_is_named_with_the_served_ones_and_a_setting_only_if_that_helps():
    with deployment("embedded", SASL_ENABLED="true", SASL_MECHANISMS="PLAIN,SCRAM-SHA-512") as own:
        line = refused_mechanism(own, "SCRAM-SHA-256")
        assert 'served="PLAIN,SCRAM-SHA-512" setting=IGGY_KAFKA_SASL_MECHANISMS' in line

    with deployment("0.12", SASL_ENABLED="true") as both:
        line = refused_mechanism(both.gateway, "SCRAM-SHA-256")
        assert "SCRAM needs the embedded log" in line and line.endswith('served="PLAIN"')


# ---- settings ----


def test_the_variables_of_kafka_are_named_and_stop_no_start(monkeypatch):
    ignored = {
        "KAFKA_ADVERTISED_LISTENERS": "set IGGY_KAFKA_ADVERTISED_LISTENERS",
        "KAFKA_CFG_LOG_RETENTION_HOURS": "set IGGY_KAFKA_RETENTION_MS, with a unit such as 168h",
        "KAFKA_MESSAGE_MAX_BYTES": "add message.max.bytes=VALUE to IGGY_KAFKA_TOPIC_DEFAULTS",
        "KAFKA_LOG_DIRS": "IGGY_KAFKA_DATA_DIR counts",
    }
    for name in (*ignored, "KAFKA_PORT", "KAFKA_SERVICE_HOST", "KAFKA_BOOTSTRAP_SERVERS"):
        monkeypatch.setenv(name, "a-secret")

    with deployment("embedded") as own:
        for output in own.log(), run("--check-config", DATA_DIR=own.data + "-other").stderr:
            lines = [line for line in output.splitlines() if "is a setting of Apache Kafka" in line]
            assert len(lines) == len(ignored) and "a-secret" not in output
            for name, advice in ignored.items():
                assert any(name in line and advice in line for line in lines), name


@pytest.mark.parametrize(("logins", "advice"), [("false", "set IGGY_KAFKA_LISTENERS"), ("true", "ACLs apply on each")])
def test_an_authorizer_gets_advice_only_without_logins(monkeypatch, logins, advice):
    monkeypatch.setenv("KAFKA_AUTHORIZER_CLASS_NAME", "any")
    with deployment("embedded", iggy=True, SASL_ENABLED=logins) as own:
        assert f"has no effect here: {advice}" in own.log()


def test_a_name_of_kafka_in_our_forms_gets_our_setting():
    result = run("--log-dirs=x", NUM_PARTITIONS="3")
    assert result.returncode == 2
    assert "--log-dirs; for this setting of Apache Kafka, set --data-dir" in result.stderr
    assert "for this setting of Apache Kafka, set IGGY_KAFKA_DEFAULT_PARTITIONS" in result.stderr


@pytest.mark.parametrize("folder", ["/var/lib/kafka", '"valid as TOML"'])
def test_server_properties_are_recognized(tmp_path, folder):
    (tmp_path / "server.properties").write_text(f"# A broker\r\nnum.partitions=3\r\nlog.dirs = {folder}\r\n")
    result = run("--config=server.properties", cwd=tmp_path)
    assert result.returncode == 2
    assert [line.partition("server.properties")[2] for line in result.stderr.splitlines()] == [
        " has settings of Apache Kafka, but --config needs a TOML file with those of this server",
        ", line 2: for num.partitions, set default_partitions",
        ", line 3: for log.dirs, set data_dir, as one new folder",
    ]


@pytest.mark.parametrize("value", ["127.0.0.1:9093", "/srv/kafka", "256MiB", "7d", "text", "off", "~/log", "~"])
def test_forgotten_quotes_are_named(tmp_path, value):
    (tmp_path / "c.toml").write_text(f"threads = 1\ndata_dir = {value}\n")
    result = run("--config=c.toml", cwd=tmp_path)
    assert result.returncode == 2
    assert result.stderr.endswith('line 2: put the value in quotes: key = "..."\n')


@pytest.mark.parametrize(
    ("line", "advice", "followed"),
    [
        ("sasl_enabled = True", "true or false", "sasl_enabled = true"),
        ("threads = many", "must be a whole number", "threads = 2"),
        ("threads = 1.5", "threads: must be a whole number", "threads = 2"),
        ("retention_ms = 6.048e+08 # a week", "in quotes", 'retention_ms = "6.048e+08" # a week'),
        ("retention_ms = 7d # a week", "in quotes", 'retention_ms = "7d" # a week'),
        ("data_dir = a\\data", "in single quotes", "data_dir = 'a\\data'"),
        ('data_dir =\u00a0"data"', "no-break space", 'data_dir = "data"'),
        ('root_password\u00a0= "a-secret"', "no-break space", 'root_password = "a-secret"'),
        ("data_dir = \u201cdata\u201d", "typographic quotes", 'data_dir = "data"'),
        ('sasl_mechanisms = ["PLAIN", "SCRAM-SHA-256"]', "with commas", 'sasl_mechanisms = "PLAIN,SCRAM-SHA-256"'),
        ('data_dir = ["a", "b"]', "must be a text", 'data_dir = "a"'),
    ],
)
def test_the_advice_for_a_line_of_toml_works(tmp_path, line, advice, followed):
    def check(text):
        (tmp_path / "c.toml").write_text(text + "\n", encoding="utf-8")
        return run("--check-config", "--config=c.toml", cwd=tmp_path)

    result = check(line)
    assert result.returncode == 2 and advice in result.stderr and "a-secret" not in result.stderr
    for other in {"in quotes", "with commas"} - {advice}:
        assert other not in result.stderr
    assert check(followed).returncode == 0


def test_names_of_kafka_inside_a_text_hide_no_other_mistake(tmp_path):
    (tmp_path / "c.toml").write_text('topic_defaults = """\nmessage.max.bytes=5000000"""\nmax_conections = 5\n')
    assert "did you mean max_connections?" in run("--config=c.toml", cwd=tmp_path).stderr


def test_a_repeated_key_is_not_blamed_on_quotes(tmp_path):
    (tmp_path / "c.toml").write_text("threads = 1\nthreads = 2\n")
    assert "quotes" not in run("--config=c.toml", cwd=tmp_path).stderr


# ---- systemd ----


@pytest.mark.parametrize(("option", "prefix"), [("--threads=0", "<3>iggy"), ("--data-dir=/dev/null/data", "<3>20")])
@pytest.mark.parametrize("is_inherited", [False, True])
def test_lines_have_their_level_only_in_the_journal(option, prefix, is_inherited):
    journal, stream = socket.socketpair()
    with journal, stream:
        file = os.fstat(stream.fileno())
        variables = environment({"HTTP_ADDR": "off", "IGGY_LISTEN_ADDR": "off", "LOG_LEVEL": "error"})
        variables["JOURNAL_STREAM"] = f"{file.st_dev}:{file.st_ino + is_inherited}"
        subprocess.run([binary(), "--bind-addr=127.0.0.1:0", option], env=variables, stderr=stream, timeout=60, check=False)
        stream.close()
        assert journal.recv(4096).decode().startswith(prefix[3:] if is_inherited else prefix)


# ---- refusals that a setting would lift ----


def join(conn, group, session_ms=60_000, metadata=b"x"):
    protocols = [{"name": "range", "meta": metadata}]
    return conn.rq("JoinGroup", 3, {"group": group, "session": session_ms, "ptype": "consumer", "protos": protocols})


@pytest.mark.parametrize(
    ("setting", "value", "second"),
    [
        ("GROUP_MIN_SESSION_TIMEOUT_MS", 6000, {"group": "other", "session_ms": 5999}),
        ("GROUP_MAX_SESSION_TIMEOUT_MS", 60_000, {"group": "other", "session_ms": 60_001}),
        ("GROUP_MAX_GROUPS", 1, {"group": "other"}),
        ("GROUP_MAX_SIZE", 1, {"group": "g"}),
        ("GROUP_MAX_MEMBERS", 1, {"group": "other"}),
        ("GROUP_MAX_METADATA_SIZE", 1024, {"group": "other", "metadata": bytes(1025)}),
        ("GROUP_MAX_ROSTER_SIZE", 1024, {"group": "other", "metadata": bytes(1025)}),
        ("GROUP_MEMORY", "1MiB", {"group": "other", "metadata": bytes(1 << 20)}),
    ],
)
def test_a_limit_of_groups_is_named(setting, value, second):
    with deployment("embedded", GROUP_INITIAL_REBALANCE_DELAY_MS=0, **{setting: value}) as own:
        conn = Conn(own.bootstrap, timeout=60)
        assert join(conn, "g")["err"] == 0
        assert join(conn, **second)["err"] != 0
        assert f"setting=IGGY_KAFKA_{setting} " in own.log()


def test_a_version_of_iggys_protocol_that_is_not_served_names_the_setting():
    with deployment("embedded", iggy=True, IGGY_LISTEN_VERSIONS="0.12") as own:
        with pytest.raises(Refusal):
            Session(own.iggy_address, version=VERSION)
        assert "setting=IGGY_KAFKA_IGGY_LISTEN_VERSIONS" in own.log()


def test_a_message_that_stops_a_consumer_names_the_setting():
    with deployment("any") as both:
        assert mktopic(Conn(both.bootstrap, timeout=60), "t") == 0
        later_version = tlv([((2, b"kafka.v"), (1, b"\2"))])
        Root(both.server.iggy_address).client.send_messages("kafka", "t", to_partition(0), [(1, 1, b"x", later_version)])

        for server in both.server, both.gateway:
            fetch = functools.partial(Conn(server.bootstrap, timeout=60).rq, "Fetch", 11, fetch_body(11, [("t", 0, 0)]))
            assert "setting=IGGY_KAFKA_UNMAPPABLE" in line_after(server, "stops the partition", fetch)


def test_a_topic_that_is_not_created_names_the_setting():
    with deployment("embedded", AUTO_CREATE_TOPICS="false") as own:
        conn = Conn(own.bootstrap, timeout=60)
        assert conn.rq("Metadata", 9, {"topics": [{"name": "t"}], "auto": True})["topics"][0]["err"] == 3
        assert 'topic="t" setting=IGGY_KAFKA_AUTO_CREATE_TOPICS' in own.log()

        in_sync = [{"name": "min.insync.replicas", "value": "2"}]
        topics = [{"name": "a", "n": 1, "rf": 3}, {"name": "b", "n": 1, "rf": 1, "configs": in_sync}]
        for answer in conn.rq("CreateTopics", 5, {"topics": topics, "timeout": 60_000})["topics"]:
            assert "ACCEPT_ANY_REPLICATION" in answer["msg"], answer
