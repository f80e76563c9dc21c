"""Which loss a corruption permits. It judges the printed loss, and takes it out of the model. It sends no requests."""

import math
from pathlib import Path

from tests.storage.campaign.model import SENT, Finding
from tests.storage.campaign.repair import layout
from tests.storage.campaign.repair.layout import INDEX_HEADER, OFFSETS, OFFSETS_HEADER, Span


class Losses:
    def __init__(self, workload, before, files, corruptions, ending, note):
        """before: the Layout before the corruptions. files: those after them. note: History.note."""
        self.workload, self.model, self.note = workload, workload.model, note
        self.before, self.files, self.corruptions, self.ending = before, files, corruptions, ending
        self.journal = [entry for entry in before.journal if self.is_intact(entry.block)]
        self.replayed = layout.replay(files, self.journal)

        self.stored = {partition: before.batches(partition) for partition in self.model.partitions()}
        self.backup = None  # the Layout of the one that repair gets
        self.shortened = set()  # partitions that may use offsets again

    # ---- what the faults have touched ----

    def kinds(self, name):
        """Of the faults in this file."""
        return {one.kind for one in self.corruptions if f"{name}/".startswith(f"{one.name}/")}

    def is_intact(self, span):
        return span.of(self.before.files) == span.of(self.files)

    def is_gone(self, span):
        """Also after a replay of the journal's intact blocks."""
        return span.of(self.before.replayed) != span.of(self.replayed)

    def expect_power_cut(self):
        """After a kill, the bytes of the journal's corrupt blocks may be only in the page cache."""
        if self.ending == "kill":
            lost = [one._replace(data=bytes(len(one.data))) for one in self.before.journal if one not in self.journal]
            self.replayed = layout.replay(self.replayed, lost)

    def is_touched(self, span):
        hits = (one for one in self.corruptions if one.name == span.name and one.kind == "unreadable")
        is_unreadable = any(one.start < span.end and span.start < one.end for one in hits)
        return is_unreadable or self.is_gone(span) or not self.is_intact(span)

    def has_fault(self, partition, suffix=""):
        names = (name for name in self.before.files if name.startswith(self.before.directory(partition) + "/"))
        return any(self.kinds(name) for name in names if name.endswith(suffix))

    def backed_up(self, partition):
        """The numbers of the batches that the backup has at the same offsets."""
        copies = {one.number: one.offsets for one in self.backup.batches(partition)} if self.backup else {}
        return {one.number for one in self.stored[partition] if one.offsets <= copies.get(one.number, set())}

    # ---- changes of the model ----

    def give_up(self, partition, is_needed):
        """A producer cannot expect that a repeated batch is recognized when its only trace is lost."""
        for producer in self.workload.producers:
            if (lane := producer.lanes.get(partition)) and is_needed(lane):
                lane.give_up()

    def lose(self, partition, stored):
        batches = {partition.batches[one.number]: one.base for one in stored if one.number}
        for batch, offset in batches.items():
            partition.lose(batch, offset)
        self.give_up(partition, lambda lane: any(batch in batches for batch, _ in lane.pending))

    def shorten(self, partition, end):
        self.shortened.add(partition)
        partition.shorten(end)
        self.give_up(partition, lambda lane: lane.pending)

    def lose_commits(self, entries):
        notes = {note for entry in entries for note in entry.notes}
        for partition in self.stored:
            for group, values in partition.commits.values.items():
                if any(value and value[1] in notes for value in values):
                    partition.commits.doubt(group)

    # ---- loss that leaves no trace; README.md lists the cases ----

    def excuse_traceless(self, counts_backup):
        """Before the first start or repair. counts_backup: what the backup has is a trace."""
        for partition in self.stored:
            deleted = (one for one in self.stored[partition] if one.offsets and max(one.offsets) < partition.start_min)
            self.lose(partition, [one for one in deleted if self.is_touched(one.span)])

            if self.has_fault(partition, ".producers"):
                self.give_up(partition, lambda lane: lane.pending)
            if self.ending != "stop" and self.before.segments(partition):
                self.excuse_start(partition)
                self.excuse_end(partition, counts_backup)

        is_missed = OFFSETS not in self.files and counts_backup and self.backup and OFFSETS in self.backup.files
        if self.ending != "stop" and self.kinds(OFFSETS) - {"unreadable"} and not is_missed:
            self.excuse_commits()

    def excuse_start(self, partition):
        if self.has_fault(partition, ".start"):
            self.note("exempt .start file", str(partition))
            partition.start_min, partition.lost_start = 0, max(partition.lost_start, partition.trimmed_max)

        segments = self.before.segments(partition)
        if not any(name in self.files for name in segments):  # the journal or a backup can have deleted segments
            partition.start_min, partition.lost_start = 0, max(partition.lost_start, int(Path(segments[0]).stem))

        first = next((name for name in segments if name in self.files), segments[0])
        if first != segments[0]:
            self.note("exempt first segment", str(partition))
            self.lose(partition, [one for one in self.stored[partition] if one.span.name < first])

    def known_synced(self, partition, segment):
        """The largest position up to which the remaining bytes say that the segment was synced or journaled."""
        positions = [entry.target.end for entry in self.journal if entry.target.name == segment]
        positions += [one.synced for one in self.stored[partition] if one.span.name == segment and not self.is_gone(one.span)]

        index = segment.removesuffix("log") + "idx"
        if len(self.files.get(index, b"")) >= INDEX_HEADER.size and not self.kinds(index):
            positions += INDEX_HEADER.unpack_from(self.files[index])
        return max(positions, default=0)

    def traceless_end(self, partition):
        """The last batches, from the first lost one that looks like an unfinished write."""
        stored, found = self.stored[partition], []
        for segment in reversed(self.before.segments(partition)):
            synced = self.known_synced(partition, segment)
            own = [one for one in stored if one.span.name == segment]
            if first := next((one for one in own if one.span.start >= synced and self.is_gone(one.span)), None):
                found = stored[stored.index(first) :]
            if segment in self.files or synced > 0:
                break
        return found

    def excuse_end(self, partition, counts_backup):
        segment, tail = self.before.segments(partition)[-1], self.traceless_end(partition)
        kinds = self.kinds(segment)
        if (kinds == {"unreadable"} and self.journal == self.before.journal) or not (tail or "directory" in kinds):
            return

        self.note("exempt directory" if "directory" in kinds else "exempt end of a log", str(partition))
        copies = self.backed_up(partition) if counts_backup else ()
        tail = [one for one in (self.stored[partition] if "directory" in kinds else tail) if one.number not in copies]
        kept = [offset for one in self.stored[partition] if one not in tail for offset in one.offsets]
        self.lose(partition, tail)
        self.shorten(partition, max(kept, default=-1) + 1)
        self.give_up(partition, lambda _: True)

    def excuse_commits(self):
        entries = list(layout.commit_entries(self.before.files[OFFSETS]))
        positions = [entry.synced for entry in entries if self.is_intact(entry.span)]
        if len(self.files.get(OFFSETS, b"")) >= OFFSETS_HEADER.size:
            positions += OFFSETS_HEADER.unpack_from(self.before.files[OFFSETS])

        tail = [entry for entry in entries if entry.span.start >= max(positions, default=0)]
        while tail and self.is_intact(tail[0].span):
            del tail[0]
        if tail:
            self.note("exempt last commits")
            self.lose_commits(tail)

    # ---- the printed loss ----

    def accept(self, report):
        for partition in self.stored:
            directory = self.before.directory(partition)
            if directory.rpartition("/")[0] in report.lost_ids:
                self.accept_lost_id(partition)
            for first, last in sorted(report.ranges(directory)):
                self.accept_records(partition, first, last)

        for kind in report.lost_in:
            self.note(f"printed loss in the {kind}")
            if not any(one.name.startswith(kind) for one in self.corruptions):
                raise Finding("the printed loss is too large", f"no fault has touched the {kind}")

        if "offsets" in report.lost_in:
            has_seed = self.is_intact(Span(OFFSETS, 0, OFFSETS_HEADER.size))
            entries = layout.commit_entries(self.before.files[OFFSETS])
            self.lose_commits([entry for entry in entries if not has_seed or self.is_touched(entry.span)])

        has_copy = self.ending == "stop" and not self.kinds("catalog.copy") and not self.kinds("catalog.witness")
        if "catalog" in report.lost_in and has_copy:
            raise Finding("the printed loss is too large", "catalog.copy has the catalog of the stop")

    def accept_lost_id(self, partition):
        """The journal names a topic by its id, so the log ends before the first batch that only the journal has."""
        stored = self.stored[partition]
        for index, one in enumerate(stored):
            if one.offsets and one.span.of(self.files) != one.span.of(self.replayed):
                self.lose(partition, stored[index:])
                self.shorten(partition, min(one.offsets))
                return

    def accept_records(self, partition, first, last):
        self.note("printed loss of records", place := f"{partition}, offsets {first} to {last}")
        is_shown_by_backup = self.backup and last == math.inf  # it can have unsynced records that a power cut has taken
        has_cause = self.has_fault(partition) or self.journal != self.before.journal or partition in self.shortened
        if not has_cause and not is_shown_by_backup:
            raise Finding("the printed loss is too large", place, "no fault has touched the partition")

        copies = self.backed_up(partition)
        inside = [one for one in self.stored[partition] if any(first <= offset <= last for offset in one.offsets)]
        for one in inside:
            batch = partition.batches[one.number]
            if batch.state == SENT or max(one.offsets) < partition.trimmed_max:
                continue
            if not self.is_touched(one.span):
                raise Finding("the printed loss is too large", place, f"{batch} is intact at {one.span}")
            if one.number in copies:
                raise Finding("a record of the backup is not restored", place, str(batch))

        deleted = range(partition.trimmed_max)
        self.lose(partition, [one for one in inside if all(first <= at <= last or at in deleted for at in one.offsets)])
        if last == math.inf:
            self.shorten(partition, first)
