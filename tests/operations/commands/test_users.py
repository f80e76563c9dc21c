"""users list, add, passwd and delete. librdkafka judges each password."""

import os
import pty
import select
import signal
import sqlite3
import subprocess
import tempfile
import termios
from contextlib import closing
from pathlib import Path

import pytest
from confluent_kafka import KafkaError, KafkaException, Producer

from tests.support.authority import Authority, files_of
from tests.support.builds import binary
from tests.support.deployment import deployment
from tests.support.permissions import PASSWORD, Root, permissions
from tests.support.server import ROOT_PASSWORD, reserve_port

MECHANISMS = ("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512")


class Operator:
    """Runs the commands with a configuration file that has these settings."""

    def __init__(self, folder, **settings):
        self.folder = folder
        lines = [f'{key.lower()} = "{value}"\n' for key, value in settings.items() if value]
        self.command = [binary(), "users", "--config", self.file("".join(lines))]

    def file(self, content):
        with tempfile.NamedTemporaryFile(dir=self.folder, delete=False) as file:
            file.write(content if isinstance(content, bytes) else content.encode())
        return file.name

    def run(self, line, code=0, **passwords):
        """All output. old_password="x" becomes --old-password-file with such a file."""
        files = [f"--{key.replace('_', '-')}-file={self.file(text)}" for key, text in passwords.items()]
        command = [*self.command, *line.split(), *files]
        done = subprocess.run(
            command, env={}, cwd=self.folder, input="", capture_output=True, text=True, timeout=90, check=False
        )
        assert done.returncode == code, done.stderr
        return done.stdout + done.stderr

    def names(self):
        return [row.split()[3] for row in self.run("list").splitlines()[1:]]

    def type(self, line, *dialogue):
        """Answers each prompt on a terminal. Returns the exit code and the screen."""
        keyboard, terminal = pty.openpty()
        command = ["setsid", "--ctty", *self.command, *line.split()]
        process = subprocess.Popen(command, env={}, stdin=terminal, stdout=terminal, stderr=terminal)
        screen = b""

        def read_until(text):
            nonlocal screen
            while text.encode() not in screen:
                assert select.select([keyboard], [], [], 60)[0], screen
                screen += os.read(keyboard, 4096)

        try:
            for prompt, keys in dialogue:
                read_until(prompt)
                os.write(keyboard, keys.encode())
            process.wait(60)
            os.write(terminal, b"THE END")
            read_until("THE END")
            assert termios.tcgetattr(terminal)[3] & termios.ECHO
            return process.returncode, screen.decode()
        finally:
            process.kill()
            os.close(keyboard)
            os.close(terminal)


def operator_of(server, folder, **settings):
    usual = {"DATA_DIR": server.data, "IGGY_LISTEN_ADDR": server.iggy_address, "ROOT_PASSWORD": ROOT_PASSWORD}
    return Operator(folder, **server.settings | usual | settings)


def logs_in(server, user, password, mechanism="PLAIN"):
    errors = []
    client = Producer(
        {
            "bootstrap.servers": server.bootstrap,
            "security.protocol": "SASL_PLAINTEXT",
            "sasl.mechanism": mechanism,
            "sasl.username": user,
            "sasl.password": password,
            "reconnect.backoff.ms": 10000,
            "error_cb": lambda error: errors.append(error.code()),
        }
    )
    wait = 0.2
    while KafkaError._AUTHENTICATION not in errors:
        assert wait < 60, errors
        try:
            return bool(client.list_topics(timeout=wait).brokers)
        except KafkaException:
            client.poll(0)
            wait *= 1.5
    return False


@pytest.fixture(scope="module")
def server():
    with deployment("embedded", iggy=True, SASL_ENABLED="true") as running:
        yield running


@pytest.fixture
def operator(server, tmp_path):
    return operator_of(server, tmp_path)


def test_a_user_is_added_changed_and_deleted(server, operator):
    assert '--allow-principal "User:alice"' in operator.run("add alice", password="first one")
    assert all(logs_in(server, "alice", "first one", each) for each in MECHANISMS)
    assert "alice" in operator.names()

    operator.run("passwd alice", password="second one")
    assert all(logs_in(server, "alice", "second one", each) for each in MECHANISMS)
    assert not logs_in(server, "alice", "first one")

    operator.run("delete alice")
    assert "alice" not in operator.names()
    assert "no such user" in operator.run("passwd alice", 1, password="third one")


def test_only_a_manager_changes_others_and_nobody_changes_root(server, operator):
    root = Root(server.iggy_address)
    root.create("plain")
    root.create("manager", permissions(everywhere=True))
    passwords = {"login_password": PASSWORD, "password": "changed"}

    assert "lacks the permission manage_users" in operator.run("passwd manager --login=plain", 1, **passwords)
    assert "no other user" in operator.run("passwd iggy --login=manager", 1, **passwords)
    assert "cannot be deleted" in operator.run("delete iggy", 1)

    operator.run("passwd plain --login=plain", **passwords)
    assert logs_in(server, "plain", "changed")


def test_a_password_file_from_windows_is_read(server, operator):
    operator.run("add windows", password="Grüße 123 \r\n\r\n".encode("utf-16"))
    assert logs_in(server, "windows", "Grüße 123")


@pytest.mark.parametrize(("content", "why"), [(b"\n", "3 to 100"), (b"x" * 101, "3 to 100"), (b"gr\xfcn", "UTF-8")])
def test_a_bad_password_is_refused(operator, content, why):
    assert why in operator.run("add nobody", 2, password=content)


def test_the_command_line_gives_no_password(operator):
    assert "give --login-password-file" in operator.run(f"list --root-password={ROOT_PASSWORD}", 2)


def test_prompts_have_no_echo(server, tmp_path):
    code, screen = operator_of(server, tmp_path, ROOT_PASSWORD=None).type(
        "add typist",
        (f"Password of iggy at {server.iggy_address}: ", ROOT_PASSWORD + "\r"),
        ("New password of typist: ", '"a secret"\r'),
        ("again: ", '"a secret"\r'),
    )
    assert code == 0, screen
    assert "secret" not in screen
    assert logs_in(server, "typist", '"a secret"')


@pytest.mark.parametrize(("keys", "code"), [("other\r", 2), ("\x04", 2), ("\x03", -signal.SIGINT)])
def test_a_failed_prompt_restores_the_echo_and_adds_nobody(operator, keys, code):
    assert operator.type("add nobody", ("nobody: ", "first\r"), ("again: ", keys))[0] == code
    assert "nobody" not in operator.names()


def test_with_tls_the_settings_decide_which_certificate_is_trusted(tmp_path):
    authority = Authority(tmp_path, "root")
    own, other = (files_of(authority.issue("DNS:kafka.example", subject="/CN=kafka")) for _ in range(2))

    with deployment("embedded", iggy=True, IGGY_LISTEN_TLS="true", LISTENERS="SASL_SSL://127.0.0.1:0", **own) as server:
        assert operator_of(server, tmp_path, IGGY_LISTEN_ADDR=f"0.0.0.0:{server.iggy_port}").names() == ["iggy"]
        assert "certificate" in operator_of(server, tmp_path, **other).run("list", 1)

        bridge = {"BACKEND": "iggy", "IGGY_ADDR": server.iggy_address, "IGGY_PASSWORD": ROOT_PASSWORD}
        tls = {"IGGY_TLS_ENABLED": "true", "IGGY_TLS_CA_FILE": authority.ca, "IGGY_TLS_DOMAIN": "kafka.example"}
        assert Operator(tmp_path, **bridge, **tls).names() == ["iggy"]


def test_a_server_that_does_not_run_is_named(tmp_path):
    with reserve_port() as closed:
        address = f"127.0.0.1:{closed.getsockname()[1]}"
        output = Operator(tmp_path, IGGY_LISTEN_ADDR=address).run("list", 1, login_password="any")
    assert f"can't log in at {address}" in output


@pytest.mark.parametrize(
    "kind",
    [
        "0.12",
        *(pytest.param(kind, marks=pytest.mark.release) for kind in ("0.12.2", "cluster")),
        *(pytest.param(kind, marks=pytest.mark.apache) for kind in ("apache", "apache-cluster")),
    ],
)
def test_the_bridge_changes_the_users_of_its_iggy_server(kind, tmp_path):
    with deployment(kind, SASL_ENABLED="true") as bridge:
        operator = Operator(tmp_path, **bridge.gateway.settings)
        assert "poll_messages" in operator.run("add alice", password="first")
        assert "the user exists" in operator.run("add alice", 1, password="other")
        assert operator.names() == ["iggy", "alice"]

        operator.run("grant alice --permissions=read_users")
        assert operator.run("list --permissions").endswith("alice\n       global: read_users\n")

        assert "old password is wrong" in operator.run("passwd alice", 1, old_password="other", password="second")
        operator.run("passwd alice", old_password="first", password="second")
        assert logs_in(bridge, "alice", "second")

        assert "the gateway logs in as this user" in operator.run("delete iggy", 1)
        operator.run("delete alice")
        assert "no such user" in operator.run("delete alice", 1)


def test_the_list_has_all_pages(tmp_path):
    """The users are copies of root, because each new password takes a slow hash."""
    names = [f"user-{number}" for number in range(2001)]
    columns = "created_us, active, password_hash"
    with deployment("embedded", iggy=True) as server:
        server.stop()
        with closing(sqlite3.connect(Path(server.data, "catalog.db"))) as catalog, catalog:
            copy = f"INSERT INTO users (name, {columns}) SELECT ?, {columns} FROM users WHERE user_id = 0"
            catalog.executemany(copy, zip(names))
        Path(server.data, "accept-loss").touch()  # an edit looks like damage

        operator = operator_of(server.start(), tmp_path)
        assert operator.names() == ["iggy", *names]
        assert operator.run("list --permissions").splitlines()[1::2] == operator.run("list").splitlines()[1:]


def files_in(folder):
    return [Path(folder), *Path(folder).rglob("*")]


@pytest.mark.parametrize(("end", "mechanism"), [("stop", "PLAIN"), ("kill", "SCRAM-SHA-512")])
def test_a_lost_root_password_is_set_in_the_stopped_folder(tmp_path, end, mechanism):
    owner = (os.getuid(), os.getgid()) if os.getuid() else (65534, 65534)
    with deployment("embedded", iggy=True, SASL_ENABLED="true") as server:
        operator = operator_of(server, tmp_path, ROOT_PASSWORD=None)
        assert "stop the server" in operator.run("passwd iggy", 2, password="too early")
        assert logs_in(server, "iggy", ROOT_PASSWORD)

        getattr(server, end)()
        Path(server.data, "lock").unlink()  # so that the command must create a file
        for path in files_in(server.folder):
            os.chown(path, *owner)
        assert "the root user is iggy" in operator.run("passwd root", 1, password="found again")
        operator.run("passwd iggy", password="found again")
        assert {(path.stat().st_uid, path.stat().st_gid) for path in files_in(server.data)} == {owner}

        server.start()
        assert Path(server.data, f"epoch-{int(end == 'kill')}.running").exists()
        assert logs_in(server, "iggy", "found again", mechanism)
        assert not logs_in(server, "iggy", ROOT_PASSWORD, mechanism)


def test_a_wrong_folder_is_neither_created_nor_changed(operator, tmp_path):
    foreign = tmp_path / "foreign"
    foreign.mkdir()
    (foreign / "catalog.db").write_text("of another program")

    for folder in (foreign, foreign / "missing"):
        assert "not a data folder" in operator.run(f"passwd iggy --data-dir={folder}", 1, password="new one")
    assert os.listdir(foreign) == ["catalog.db"]
