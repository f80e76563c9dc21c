"""Files as editors save them, and what an earlier release has made under a literal value (A-43 to A-45)."""

import subprocess

import pytest

from tests.support.asks import LATEST, offset_at, write
from tests.support.command_line import run, serve
from tests.support.deployment import deployment
from tests.support.kwire import Conn, mktopic
from tests.support.permissions import log_in
from tests.support.server import ROOT_PASSWORD, Server

pytestmark = pytest.mark.build("asan")

SECRET = "zwei-Käffchen"
ENCODINGS = ["utf-8", "utf-16-le", "utf-16-be"]


def saved(folder, text, encoding="utf-8"):
    """A file with a byte order mark and the line ends of Windows."""
    path = folder / "saved"
    path.write_bytes(("\ufeff" + text.replace("\n", "\r\n")).encode(encoding))
    return str(path)


def literally(value):
    """The setting that has the effect which this value had in earlier releases."""
    return f"'{value}'"


def add_record(address):
    """The number of records in the topic afterwards."""
    conn = Conn(address, timeout=60)
    assert mktopic(conn, "orders") in (0, 36)
    write(conn, "orders", [b"one"])
    return offset_at(conn, "orders", LATEST)


@pytest.mark.parametrize("encoding", ENCODINGS)
def test_a_saved_password_logs_in(tmp_path, encoding):
    with deployment("embedded", SASL_ENABLED="true", ROOT_PASSWORD_FILE=saved(tmp_path, SECRET + " \n", encoding)) as server:
        log_in(server.bootstrap, "iggy", SECRET).close()
        assert "ROOT_PASSWORD has a byte order mark" in server.log()
        assert SECRET not in server.log()


@pytest.mark.parametrize("encoding", ENCODINGS)
def test_saved_toml_files_are_read(tmp_path, encoding):
    result = run("--check-config", "--config", saved(tmp_path, "\ndefault_partitions = 3\n", encoding))
    assert "DEFAULT_PARTITIONS=3 (file, line 2)" in result.stdout

    path = saved(tmp_path, "default_stream = 'a'\n", encoding)
    assert run("--check-config", BACKEND="iggy", IGGY_PASSWORD="x", TOPIC_MAP_PATH=path).returncode == 0


@pytest.mark.parametrize("option", ["--config", "--root-password-file"])
def test_a_folder_or_a_binary_file_ends_the_start(tmp_path, option):
    for path, cause in [(".", "directory"), (saved(tmp_path, SECRET, "utf-32-le"), "save it as UTF-8")]:
        result = run(option, path, cwd=tmp_path)
        assert result.returncode == 2
        assert cause in result.stderr


def test_a_syntax_error_does_not_show_a_password(tmp_path):
    result = run("--config", saved(tmp_path, "\nroot_password = 98765432109876543210\n"))
    assert result.returncode == 2
    assert "line 2: the line is not TOML" in result.stderr
    assert "987654" not in result.stderr


@pytest.mark.parametrize("typed", ["log\r", "log ", '"log"', "~/log", "${BASE}/log"])
def test_a_folder_with_the_literal_name_stays_in_use(tmp_path, monkeypatch, typed):
    monkeypatch.setenv("HOME", str(tmp_path))
    with serve(tmp_path) as first:
        assert add_record(f"127.0.0.1:{first.port}") == 1
    (tmp_path / typed).parent.mkdir(exist_ok=True)
    (tmp_path / "data").rename(tmp_path / typed)

    with serve(tmp_path, f"--data-dir={typed}") as second:
        assert add_record(f"127.0.0.1:{second.port}") == 2
        assert "is used literally" in second.log()
    assert not (tmp_path / "log").exists()


def test_a_literal_root_password_stays_valid(tmp_path):
    for typed in (literally(SECRET + "\n"), SECRET + "\n"):
        with deployment("embedded", tmp_path, SASL_ENABLED="true", ROOT_PASSWORD=typed) as server:
            log_in(server.bootstrap, "iggy", SECRET + "\n").close()
            assert "stored literally stays valid" in server.log()


@pytest.mark.parametrize("backend", ["embedded", "iggy"])
def test_a_literal_stream_is_used_only_if_it_exists(tmp_path, backend):
    starts = [("a", 1, False), ("a\r", 2, False), (literally("a\r"), 1, False), ("a\r", 2, True)]
    with deployment("embedded", iggy=True) as iggy:
        settings = {"BACKEND": backend, "IGGY_ADDR": iggy.iggy_address, "IGGY_PASSWORD": ROOT_PASSWORD}
        for typed, count, warns in starts:
            with deployment("embedded", tmp_path, IGGY_STREAM=typed, **settings) as server:
                assert add_record(server.bootstrap) == count
                assert ("is used literally" in server.log()) == warns


@pytest.mark.parametrize("end", ["", "\r"])
def test_the_bridge_logs_in_with_the_clean_or_the_literal_values(end):
    user, password = "admin" + end, SECRET + end
    root = {"ROOT_USERNAME": literally(user), "ROOT_PASSWORD": literally(password)}
    typed = {"IGGY_USERNAME": "admin\r", "IGGY_PASSWORD": SECRET + "\r"}

    with deployment("embedded", IGGY_LISTEN_ADDR="localhost:0", **root) as iggy:
        address = f"127.0.0.1:{iggy._listening('Iggy', float('inf'))}"
        with Server(BACKEND="iggy", IGGY_ADDR=address, SASL_ENABLED="true", **typed) as bridge:
            assert mktopic(log_in(bridge.bootstrap, user, password), "orders") == 0
            assert ("are used literally" in bridge.log()) == bool(end)
            assert SECRET not in bridge.log()


def test_kcat_uses_listeners_that_are_written_as_for_kafka():
    with deployment(
        "embedded",
        LISTENERS="INTERNAL://localhost:0,EXTERNAL://localhost:0",
        LISTENER_SECURITY_PROTOCOL_MAP="INTERNAL:PLAINTEXT,EXTERNAL:SASL_PLAINTEXT",
        ROOT_PASSWORD=SECRET,
    ) as server:
        command = ["kcat", "-b", server.listeners()["INTERNAL"], "-P", "-t", "orders"]
        subprocess.run(command, input=b"one\n", check=True, timeout=60)
        assert offset_at(log_in(server.listeners()["EXTERNAL"], "iggy", SECRET), "orders", LATEST) == 1
