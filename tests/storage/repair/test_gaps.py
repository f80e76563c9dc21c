"""verify and repair list the gaps of a directory, whichever run has made them."""

import re

from tests.operations.commands.inspection import run, succeeds
from tests.storage.repair.directories import NEEDS_REPAIR, flip_batch, repair


def gaps_in(report):
    return [(int(first), int(last)) for first, last in re.findall(r"^earlier gap: offsets (\d+) to (\d+) of topic t,", report, re.M)]


def test_a_gap_stays_visible_until_a_backup_fills_it(data, with_backup, tmp_path):
    flip_batch(data, 30)
    assert run(data, "backup", tmp_path / "without-30")[0] == NEEDS_REPAIR
    flip_batch(data, 50)
    flip_batch(data, 150)
    assert gaps_in(repair(data)) == []

    for command in ("verify", "repair"):
        report = succeeds(data, command)
        assert gaps_in(report) == [(30, 39), (50, 59), (150, 159)] and "Offsets in earlier gaps: 30." in report
    assert gaps_in(succeeds(tmp_path / "without-30", "verify")) == [(30, 39)]

    report = repair(data, f"--from={tmp_path / 'without-30'}")
    assert gaps_in(report) == [(30, 39)] and "Restored offsets: 20. Offsets in earlier gaps: 10." in report
    repair(data, with_backup)
    assert "earlier gap" not in succeeds(data, "verify")
