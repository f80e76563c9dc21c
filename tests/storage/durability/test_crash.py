"""A release reports its crash with a backtrace, and then ends by the signal."""

import contextlib
import os
import re
import signal
import subprocess

import pytest
from confluent_kafka import Producer

from tests import TESTS
from tests.support.builds import binary
from tests.support.deployment import deployment

pytestmark = pytest.mark.build("release", reason="in the other builds, the sanitizer reports a crash")

NO_CORE_FILE = ["prlimit", "--core=0", "--stack=8388608"]


def crash_in_a_sync(preload, folder, how):
    """(exit status, log) of a server that crashes while it stores its second record."""
    wrapper = NO_CORE_FILE + preload("storage/durability/crash", CRASH_WHEN=folder / "now", CRASH_HOW=how)
    with deployment("embedded", folder).start(wrapper) as server:
        server.process.expect_crash()
        producer = Producer({"bootstrap.servers": server.bootstrap, "acks": "all", "log_level": 0})
        producer.produce("crash", b"first")
        assert producer.flush(60) == 0

        (folder / "now").touch()
        producer.produce("crash", b"second")
        return server.process.wait(60), server.log()


@pytest.mark.parametrize("how, number", [("write", signal.SIGSEGV), ("abort", signal.SIGABRT)])
def test_the_backtrace_leads_to_the_code_that_crashed(preload, tmp_path, how, number):
    status, log = crash_in_a_sync(preload, tmp_path, how)
    assert status == -number
    assert re.search(rf"^iggy-gateway-kafka [\d.]+ crashed: {number.name} in thread \S+$", log, re.M)

    offsets = re.findall(rf"{re.escape(os.path.basename(binary()))}\(\+(0x[0-9a-f]+)\)", log)
    assert offsets, log
    places = subprocess.check_output(["addr2line", "-fipe", binary(), *offsets], text=True)
    assert "src/store/" in places and "work_main" in places


def test_an_overflow_of_the_stack_is_reported(preload, tmp_path):
    status, log = crash_in_a_sync(preload, tmp_path, "stack")
    assert status == -signal.SIGSEGV
    assert "crashed: SIGSEGV" in log and log.count("crash.so(") > 10


def test_a_crash_ends_the_server_although_nobody_reads_its_log():
    options = ["--backend=stub", "--bind-addr=127.0.0.1:0", "--http-addr=off"]
    with subprocess.Popen([*NO_CORE_FILE, binary(), *options], stderr=subprocess.PIPE, env={}) as server:
        try:
            assert any(b"listening for Kafka clients" in line for line in server.stderr)
            pipe = os.open(f"/proc/self/fd/{server.stderr.fileno()}", os.O_WRONLY | os.O_NONBLOCK)
            with contextlib.suppress(BlockingIOError):
                while True:
                    os.write(pipe, bytes(4096))
            os.close(pipe)

            server.expect_crash()
            server.send_signal(signal.SIGABRT)
            assert server.wait(60) == -signal.SIGABRT
        finally:
            server.kill()


def test_the_index_of_a_release_refuses_an_entry_without_room(tmp_path):
    """No client can break an invariant, so a small program does, with the libraries of the release."""
    source = '#include "store/index.h"\nint main(void) { index_add(&(struct index){0}, &(struct index_entry){0}); }'
    libraries = [f"-L{os.path.dirname(binary())}", "-ligk_store", "-ligk_base", "-lxxhash", "-lcrypto"]
    subprocess.run(["cc", f"-I{TESTS}/../src", "-o", tmp_path / "broken", "-xc", "-", *libraries],
                   input=source, text=True, check=True)

    done = subprocess.run([*NO_CORE_FILE, tmp_path / "broken"], capture_output=True, text=True)
    assert done.returncode == -signal.SIGABRT
    assert re.search(r'"assertion failed" file=\S*store/index.c line=\d+ condition="x->count < x->room"', done.stderr)
