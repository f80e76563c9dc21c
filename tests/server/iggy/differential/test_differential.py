"""The log's Iggy listener gives the results of Apache's server, except for the declared differences."""

import pytest

from tests.server.iggy import probe
from tests.server.iggy.differential import accepted, recording, steps
from tests.server.iggy.differential.compare import Findings, compare
from tests.server.iggy.differential.recording import RECORDED
from tests.support import effort


def recorded(seed):
    return recording.read(recording.path_of(recording.FOLDER, seed), seed, recording.CALLS)


def test_the_log_gives_the_recorded_results_and_shows_each_accepted_difference(tmp_path):
    findings = Findings()
    for seed in RECORDED:
        compare(seed, recorded(seed), str(tmp_path / str(seed)), findings)

    assert not findings.kinds, "\n" + findings.report()
    assert sorted(accepted.patterns().keys() - findings.accepted.keys()) == [], "these differences no longer occur"


@pytest.mark.apache
@pytest.mark.protocol_0_11
@pytest.mark.parametrize("number", range(7))
def test_the_log_gives_the_results_of_a_running_server(tmp_path, number):
    seed = number and effort.seed() + number  # the first is the tour
    findings = Findings()
    compare(seed, recording.record(seed, recording.CALLS, str(tmp_path / "apache")), str(tmp_path / "log"), findings)

    assert not findings.kinds, "\n" + findings.report()


@pytest.mark.build(None)
def test_the_manual_has_a_row_with_a_reason_for_each_accepted_difference_and_no_other():
    rows = accepted.rows_of_manual()

    assert [row[0] for row in rows] == list(accepted.sections())
    assert {subject for _, subject in probe.exceptions().values()} <= {row[0] for row in rows}
    assert [row for row in rows if len(row) != 4 or not all(row)] == []


@pytest.mark.build(None)
def test_a_changed_generator_asks_for_a_new_recording(monkeypatch):
    monkeypatch.setitem(steps.WEIGHTS, steps.messages.send, 1)

    with pytest.raises(recording.Outdated, match="Record it again"):
        recorded(RECORDED[-1])
