"""The option --for-tests, as a program in any language uses it. packages/test_fixture.py kills its parent."""

import contextlib
import json
import os
import select
import signal
import socket
import subprocess

import pytest
from confluent_kafka import Producer

from tests.support.builds import binary
from tests.support.pidfd import pidfd_open, pidfd_send_signal
from tests.support.server import ready, without_disk_warning

pytestmark = pytest.mark.build("asan")

FREE = "127.0.0.1:0"


@contextlib.contextmanager
def started(temporary, *options, stdout=subprocess.PIPE):
    with subprocess.Popen([binary(), "--for-tests", *options], env={"TMPDIR": str(temporary)}, text=True,
                          stdout=stdout, stderr=subprocess.PIPE, start_new_session=True) as process:
        try:
            yield process
        finally:
            process.terminate()


def log_at_the_end(process):
    """The pipe closes when both processes have ended."""
    return process.communicate(timeout=60)[1]


def next_offset(producer):
    offsets = []
    producer.produce("orders", b"tea", on_delivery=lambda error, record: offsets.append(error or record.offset()))
    assert producer.flush(60) == 0
    return offsets[0]


@pytest.mark.parametrize("name", ["SIGINT", "SIGTERM", "SIGKILL"])
def test_a_signal_to_the_process_group_leaves_nothing(tmp_path, name):
    with started(tmp_path) as process:
        addresses = json.loads(process.stdout.readline())
        assert (addresses["iggy_address"], addresses["http_address"]) == (None, None)
        assert next_offset(Producer({"bootstrap.servers": addresses["bootstrap_servers"]})) == 0
        assert [folder.stat().st_mode & 0o777 for folder in tmp_path.iterdir()] == [0o700]

        os.killpg(process.pid, signal.Signals[name])
        log = log_at_the_end(process)

    assert '"stopped"' in log and " warn " not in without_disk_warning(log) and " error " not in log
    assert process.returncode == (-signal.SIGKILL if name == "SIGKILL" else 0)
    assert not list(tmp_path.iterdir())


def test_further_signals_do_not_cut_the_stop_short(tmp_path):
    with started(tmp_path) as process:
        assert process.stdout.readline()
        server = pidfd_open(int(subprocess.check_output(["pgrep", "-P", str(process.pid)])))
        process.kill()

        with contextlib.suppress(ProcessLookupError):
            while not select.select([server], [], [], 0.0001)[0]:
                pidfd_send_signal(server, signal.SIGTERM)
        os.close(server)
        assert '"stopped"' in log_at_the_end(process)
    assert not list(tmp_path.iterdir())


def test_an_empty_value_restores_the_usual_default(tmp_path):
    with started(tmp_path, "--check-config", "--http-addr=") as process:
        assert "IGGY_KAFKA_HTTP_ADDR=127.0.0.1:9096 (default)" in process.stdout.read()


def test_a_listener_on_the_usual_http_port_gets_the_usual_warning(tmp_path):
    with started(tmp_path, "--check-config", "--http-addr=", "--bind-addr=127.0.0.1:9096") as process:
        assert "health checks and metrics are off" in log_at_the_end(process)


def test_a_restart_keeps_all_ports_and_the_records(tmp_path):
    listeners = f"--listeners=a:PLAINTEXT://{FREE},b:PLAINTEXT://{FREE}"
    with started(tmp_path, listeners, f"--http-addr={FREE}", f"--iggy-listen-addr={FREE}") as process:
        addresses = json.loads(process.stdout.readline())
        first, second = addresses["listeners"].values()
        assert addresses["bootstrap_servers"] == first != second
        producer = Producer({"bootstrap.servers": second, "enable.idempotence": True})

        for offset in range(3):
            assert next_offset(producer) == offset
            process.send_signal(signal.SIGUSR1)
            assert json.loads(process.stdout.readline()) == addresses

        assert ready(addresses["http_address"]) == (200, "ready")
        socket.create_connection(tuple(addresses["iggy_address"].split(":"))).close()


def test_a_named_folder_stays_and_is_synced(tmp_path):
    for options, fsync in ([], "never"), ([f"--data-dir={tmp_path}/mine"], "acks"):
        with started(tmp_path, "--check-config", *options) as process:
            assert f"IGGY_KAFKA_FSYNC={fsync} (default)" in process.stdout.read()

    with started(tmp_path, f"--data-dir={tmp_path}/mine") as process:
        assert process.stdout.readline()
    assert list(tmp_path.iterdir()) == [tmp_path / "mine"] and (tmp_path / "mine/catalog.db").exists()


def test_a_server_whose_addresses_nobody_reads_ends(tmp_path):
    reader, writer = os.pipe()
    os.close(reader)
    with started(tmp_path, stdout=writer) as process:
        os.close(writer)
        assert "can't print the addresses" in log_at_the_end(process)
    assert process.returncode == 1
    assert not list(tmp_path.iterdir())


def test_a_missing_temporary_folder_is_named(tmp_path):
    with started(tmp_path / "missing") as process:
        printed, log = process.communicate(timeout=60)
    assert (process.returncode, printed) == (1, "")
    assert "can't create the temporary folder" in log and f"{tmp_path}/missing/" in log
