"""Reads what `repair` prints."""

import math
import re

from tests.storage.campaign.model import Finding


class Report:
    def __init__(self, text):
        self.lost = set()  # (directory of a partition, first offset, last offset or infinity)
        self.lost_in = set()  # of "offsets", "journal" and "catalog"
        self.adopted = {}  # the directory of a topic -> its name
        self.lost_ids = set()  # directories of adopted topics

        heading = ""
        for line in text.splitlines():
            if not line.startswith(" "):
                heading = line
            elif line.startswith("  lost:"):
                self._add_loss(heading, line)
            elif adopted := re.match(r"  adopted as topic ([\w-]+)", line):
                self.adopted[re.search(r"topics/\d+/\d+", heading)[0]] = adopted[1]

    def _add_loss(self, heading, line):
        directory = re.search(r"topics/\d+/\d+/\d+", heading)
        if directory and (found := re.match(r"  lost: offsets? (\d+)(?: to (\d+))?", line)):
            self.lost.add((directory[0], int(found[1]), int(found[2] or found[1])))
        elif directory and (found := re.match(r"  lost: any offsets from (\d+) on", line)):
            self.lost.add((directory[0], int(found[1]), math.inf))
        elif line.startswith("  lost: its name and id"):
            self.lost_ids.add(re.search(r"topics/\d+/\d+", heading)[0])
        elif found := re.match("offsets|journal|catalog", heading):
            self.lost_in.add(found[0])
        else:
            raise Finding("a loss has an unknown form", heading, line)

    def losses(self):
        """A set that does not depend on how ranges are divided into lines."""
        offsets = {(place, at) for place, first, last in self.lost if last < math.inf for at in range(first, last + 1)}
        return offsets | {one for one in self.lost if one[2] == math.inf} | self.lost_in | self.lost_ids

    def ranges(self, directory):
        return [(first, last) for place, first, last in self.lost if place == directory]
