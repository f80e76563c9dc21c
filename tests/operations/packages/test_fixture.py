"""The pytest fixture and KafkaServer of the Python package, around the program under test."""

import contextlib
import importlib
import os
import signal
import socket
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from kafka import KafkaConsumer, KafkaProducer
from tests.support.python_package import lay_out, write_examples
from tests.support.server import ready, without_disk_warning
from tests.support.wait import wait_until

PYTEST = [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider"]
FREE = "127.0.0.1:0"


@pytest.fixture(scope="module")
def package(tmp_path_factory):
    site = tmp_path_factory.mktemp("site")
    lay_out(site)
    with pytest.MonkeyPatch.context() as patch:
        patch.syspath_prepend(site)
        patch.setenv("PYTHONPATH", str(site))
        yield importlib.import_module("iggy_gateway_kafka")


def processes(temporary):
    """The parents of the servers and supervisors with this temporary folder, by process id."""
    found = {}
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            is_server = b"--for-tests" in (process / "cmdline").read_bytes()
            if is_server and f"TMPDIR={temporary}\0".encode() in (process / "environ").read_bytes():
                found[int(process.name)] = int((process / "stat").read_text().split()[3])
    return found


@pytest.fixture(autouse=True)
def temporary(package, tmp_path, monkeypatch):
    """The folder for temporary files. No test may leave a file in it, or a process."""
    folder = tmp_path / "temporary files"
    folder.mkdir()
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("TMPDIR", str(folder))
    monkeypatch.setattr(tempfile, "tempdir", str(folder))
    yield folder

    left = processes(folder)
    for pid in left:
        os.kill(pid, signal.SIGKILL)
    assert not left and not list(folder.iterdir())


def run_pytest():
    return subprocess.run(PYTEST, stdout=subprocess.PIPE, text=True, timeout=120).stdout


def produce(server, value):
    with KafkaProducer(bootstrap_servers=server.bootstrap_servers) as producer:
        return producer.send("orders", value).get(60).offset


def consume(server):
    with KafkaConsumer("orders", bootstrap_servers=server.bootstrap_servers, group_id="shop",
                       auto_offset_reset="earliest", consumer_timeout_ms=60_000) as consumer:
        return next(consumer).value


def test_the_documented_tests_pass_despite_variables_of_the_user(tmp_path, monkeypatch):
    monkeypatch.setenv("IGGY_KAFKA_SASL_ENABLED", "true")
    monkeypatch.setenv("IGGY_KAFKA_MISSPELLED", "1")
    count = write_examples(tmp_path)
    assert f"\n{count} passed" in run_pytest()


def test_the_nearest_marker_wins_and_a_failure_shows_the_log():
    Path("test_it.py").write_text("""
import pytest
pytestmark = pytest.mark.kafka_server(instance_id=5, threads=3)

@pytest.mark.kafka_server(INSTANCE_ID=7)
def test_fails(kafka_server):
    assert False

@pytest.mark.kafka_server({"threads": 1})
def test_wrong_marker(kafka_server):
    pass
""")
    report = run_pytest()
    assert "1 failed, 1 error" in report
    assert "instance_id=7 threads=3" in report
    assert "TypeError: the marker kafka_server takes only keywords" in report


@pytest.mark.parametrize("name", ["SIGINT", "SIGTERM", "SIGKILL"])
@pytest.mark.parametrize("send", [os.kill, os.killpg])
def test_nothing_is_left_after_a_signal_to_pytest(temporary, name, send):
    Path("test_it.py").write_text("""
import os, signal, time

def test_waits(kafka_server):
    signal.signal(signal.SIGINT, signal.default_int_handler)  # background jobs start with SIGINT ignored
    if os.fork() == 0:  # like a worker of multiprocessing, which has all descriptors and outlives pytest
        os.setsid()
        print("started", flush=True)
        os.read(0, 1)
        os._exit(0)
    for _ in range(1200):
        time.sleep(0.1)
""")
    with subprocess.Popen([*PYTEST, "-s"], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                          start_new_session=True) as tests:
        assert tests.stdout.readline() == b"started\n"
        assert len(processes(temporary)) == 2 and list(temporary.iterdir())

        send(tests.pid, signal.Signals[name])
        assert tests.wait(60) != 0
        wait_until(lambda: not processes(temporary))


def test_servers_are_separate_and_outlive_the_threads_that_started_them(package):
    servers = [package.KafkaServer() for _ in range(3)]
    with contextlib.ExitStack() as stack:
        with ThreadPoolExecutor() as pool:
            list(pool.map(stack.enter_context, servers))
        assert [produce(server, b"tea") for server in servers] == [0, 0, 0]


def test_one_server_can_be_the_bridge_to_another(package):
    with package.KafkaServer(iggy_listen_addr=FREE, root_password="for tests") as iggy:
        bridge = package.KafkaServer(backend="iggy", iggy_addr=iggy.iggy_address, iggy_password="for tests")
        with bridge:
            produce(bridge, b"tea")
            assert consume(bridge) == b"tea"


def test_a_named_folder_keeps_its_records(package, tmp_path):
    server = package.KafkaServer(data_dir=tmp_path / "data")
    with server:
        produce(server, b"tea")
    with server:
        assert consume(server) == b"tea"


def test_a_restart_keeps_the_port_and_the_records(package):
    with package.KafkaServer() as server:
        address = server.bootstrap_servers
        produce(server, b"tea")
        server.restart()

        assert server.log.count("listening for Kafka clients") == 2
        assert (server.bootstrap_servers, consume(server)) == (address, b"tea")


def test_none_restores_the_usual_default(package, tmp_path):
    with package.KafkaServer(data_dir=None, threads=None, bind_addr=None, listeners=f"PLAINTEXT://{FREE}"):
        pass
    assert (tmp_path / "iggy-kafka-data/catalog.db").exists()


def test_the_address_is_known_without_a_log(package):
    with package.KafkaServer(log_level="warn") as server:
        assert (produce(server, b"tea"), without_disk_warning(server.log)) == (0, "")


def test_addresses_are_found_with_listeners_and_a_json_log(package):
    with package.KafkaServer(listeners=f"PLAINTEXT://{FREE}", http_addr=FREE, log_format="json") as server:
        assert produce(server, b"tea") == 0
        assert ready(server.http_address) == (200, "ready")
        with pytest.raises(RuntimeError, match="iggy_listen_addr"):
            _ = server.iggy_address


def test_a_failed_start_is_explained(package):
    with pytest.raises(package.ServerError, match=r"(?s)exit status 2.*IGGY_KAFKA_DEFAULT_PARTITIONS"):
        package.KafkaServer(default_partitons=3).start()

    with socket.create_server(("127.0.0.1", 0)) as taken:
        with pytest.raises(package.ServerError, match=r"(?s)exit status 1.*another process uses it"):
            package.KafkaServer(bind_addr=f"127.0.0.1:{taken.getsockname()[1]}").start()

    with pytest.raises(package.ServerError, match="not ready after 0 s"):
        package.KafkaServer(start_timeout=0).start()


def test_a_crash_is_reported_with_the_log(package, temporary):
    with pytest.raises(package.ServerError, match=r"(?s)exit status 137.*listening for Kafka"):
        with package.KafkaServer():
            (server,) = (pid for pid, parent in processes(temporary).items() if parent != os.getpid())
            os.kill(server, signal.SIGKILL)
