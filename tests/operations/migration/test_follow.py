"""The status and the exit code of --follow describe the present."""

import re
import signal
import subprocess
import threading

import pytest

from tests.operations.migration.sample_topics import ends, fill, noise, numbered, write
from tests.support.gated import one_in
from tests.support.migration import PATIENCE_S, Report
from tests.support.wait import wait_until

pytestmark = pytest.mark.build("asan")


def await_line(process, pattern):
    assert any(re.search(pattern, line) for line in process.stdout), f"it has ended without {pattern}"


def finish(process):
    """(exit code, last line)"""
    lines = process.stdout.read().splitlines()
    return process.wait(), lines[-1]


def hold(relay, api):
    """Two events: the relay has a response of the API, and it may pass that on."""
    is_held, may_pass = threading.Event(), threading.Event()
    relay.on(api, lambda _: (is_held.set(), may_pass.wait(PATIENCE_S)))
    return is_held, may_pass


def test_all_that_the_source_has_at_the_signal_arrives(whole, relay_to):
    """The last records are written during a run that has already read the ends and the positions."""
    fill(whole.source, "orders", numbered(10))
    whole.source.commit("shop", ("orders", 0, 10))
    relay = relay_to(whole, "target")

    with whole.following() as process:
        is_held, may_pass = hold(relay, "Produce")
        write(whole.source, "orders", numbered(1))
        assert is_held.wait(PATIENCE_S)

        write(whole.source, "orders", noise(3000))
        whole.source.commit("shop", ("orders", 0, 3011))
        process.send_signal(signal.SIGINT)
        may_pass.set()
        code, summary = finish(process)

    assert whole.assert_equal() == (3011, 1)
    assert code == 0 and summary.startswith("Copied 3011 records"), summary


@pytest.mark.release("upgrades")
def test_follow_fails_if_producers_still_write_during_its_last_run(whole, relay_to):
    fill(whole.source, "orders", numbered(10))
    relay_to(whole, "target").on("Produce", lambda _: write(whole.source, "orders", numbered(1)))

    with whole.following() as process:
        process.send_signal(signal.SIGINT)
        code, summary = finish(process)
    assert code == 1 and "Behind: 1 partition" in summary, summary


def test_the_status_counts_a_stopped_partition_and_its_lag(whole):
    fill(whole.source, "orders", numbered(10))
    whole.run()
    write(whole.target, "orders", [{"value": "smoke test"}])
    write(whole.source, "orders", numbered(5000))

    with whole.following() as process:
        assert whole.status == "following: lag at least 5000, 0 records copied; stopped: 1 partition of 1 topic\n"
        process.send_signal(signal.SIGINT)
        code, summary = finish(process)
    assert code == 1 and summary.endswith("Stopped: 1 partition of 1 topic. The lag is at least 5000."), summary


@pytest.mark.parametrize("end", one_in("upgrades", "thaw", ["thaw", "timeout", "second signal"]))
def test_the_lag_is_unknown_while_the_target_is_frozen(move_to, end):
    move, target = move_to("embedded")
    fill(move.source, "orders", numbered(10))

    # The long timeout is beyond the time after which the process is killed.
    with move.following(f"--timeout={10 if end == 'timeout' else 5 * PATIENCE_S}") as process:
        target.pause()
        try:
            write(move.source, "orders", numbered(5))
            await_line(process, "^following: lag unknown")

            if end == "thaw":
                target.resume()
                await_line(process, "^following: lag 0, 15 records copied$")
            process.send_signal(signal.SIGINT)
            if end == "second signal":
                process.send_signal(signal.SIGTERM)  # two pending signals of one kind would count as one
            code, summary = finish(process)
        finally:
            target.resume()

    assert (code, summary.startswith("Copied 15 records")) == ((0, True) if end == "thaw" else (1, False)), summary


@pytest.mark.release("upgrades")
def test_a_signal_during_the_first_run_ends_it_unfinished(whole, relay_to):
    fill(whole.source, "orders", numbered(10))
    is_held, may_pass = hold(relay_to(whole, "source"), "Fetch")

    with whole.start("--follow") as process:
        try:
            assert is_held.wait(PATIENCE_S)
            process.send_signal(signal.SIGINT)
            output = process.communicate(timeout=PATIENCE_S)[0]
        finally:
            process.kill()
            may_pass.set()
    assert process.returncode == 1 and output.splitlines()[-1].startswith("Not finished: "), output

    whole.run()
    assert whole.assert_equal() == (10, 0)


@pytest.mark.release("upgrades")
def test_follow_prints_one_object_of_json_at_its_end(whole):
    whole.source.create("orders")
    with whole.start("--follow", "--json", stderr=subprocess.PIPE) as process:
        try:
            for count in (1, 2):
                write(whole.source, "orders", numbered(1))
                wait_until(lambda count=count: ends(whole.target, "orders") == {("orders", 0): count}, "a run", PATIENCE_S)
            process.send_signal(signal.SIGINT)
            report = Report(*process.communicate(timeout=PATIENCE_S))
        finally:
            process.kill()
    assert (process.returncode, report["verdict"], report["records_copied"]) == (0, "copied", 2)


@pytest.mark.release("upgrades")
def test_follow_fails_if_no_topic_has_matched(whole):
    fill(whole.source, "orders", numbered(10))
    with whole.following("--topics=order") as process:
        process.send_signal(signal.SIGINT)
        assert finish(process)[0] == 1
