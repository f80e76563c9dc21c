"""An operator who does only what the import's errors advise, while the applications are paused."""

import re

from tests.operations.migration.faults.judge import read_records
from tests.support.migration import Side

ATTEMPTS = 6


class Operator:
    """counts: a Counter for each piece of advice that was followed."""

    def __init__(self, commands, applications, counts):
        self.commands, self.applications, self.counts = commands, applications, counts
        self.accepted = set()  # names of topics

    def finish(self, verification):
        """Copies and verifies until the import finds no difference, and returns that result."""
        options = []
        for _ in range(ATTEMPTS):
            result = self.commands.run(*options)
            if result.code == 0 and (result := self.commands.run(verification)).agrees:
                return result
            options = self._follow(result)

        raise AssertionError("the advice leads to no end:\n" + "\n".join(result.lines))

    def _follow(self, result):
        """Returns the options for the next copy."""
        output, gaps, anew = "\n".join(result.lines), set(), set()
        assert "records that the source keeps. To go on" not in output, f"the target has lost records:\n{output}"

        # A lost tombstone has two ways forward. Only a new copy gives the equal keys that the judge requires.
        for line in result.lines:
            if found := re.search(r"error: topic ([\w-]+).*tombstone", line):
                assert "start over" in output, output
                anew.add(found[1])
            elif found := re.search(r"error: topic ([\w-]+).* a record at offset (\d+), where it had none", line):
                assert "start over" in output and self._is_revived(found[1], int(found[2])), output
                anew.add(found[1])
            elif found := re.search(r"error: .*?topic ([\w-]+).*--accept-gaps", line):
                gaps.add(found[1])

        for name in anew:
            self._delete(name, output)
        if not gaps and not anew:
            assert re.search(r"(?i)(run|copy)[\w ]* again|Behind: ", output), f"no advice:\n{output}"
            self.counts["advice: run again"] += 1

        self.accepted |= gaps
        self.counts["advice: --accept-gaps"] += len(gaps)
        return [f"--accept-gaps={'|'.join(sorted(gaps))}"] if gaps else []

    def _is_revived(self, name, offset):
        """The source's leader has this record only because it has missed the tombstone that followed."""
        place = (name, 0)
        written = self.applications.written[place]
        kept = read_records(self.commands.move.source, {place: written})[place]

        key = next((written[number][0] for number in kept if kept[number] == offset), None)
        last = max((number for number in written if written[number][0] == key), default=None)
        return key is not None and written[last][1] is None and last not in kept

    def _delete(self, name, output):
        """Only a lost tombstone is a reason. Otherwise a new copy would hide a fault, such as a duplicate."""
        move, place = self.commands.move, (name, 0)
        written, target = self.applications.written[place], Side(move.target.bootstrap)
        ours, theirs = (read_records(side, {place: written})[place].keys() for side in (target, move.source))
        assert any(written[number][1] is None for number in written.keys() - ours - theirs), f"no tombstone is lost:\n{output}"

        latest = {written[number][0]: number for number in sorted(written)}
        end = max(ours, default=0)
        skipped = [number for number in latest.values() if number < end and number not in ours and written[number][1] is not None]
        assert not skipped, f"the target lacks the last values {skipped}:\n{output}"

        target.delete(name)
        self.counts["advice: copy anew"] += 1
