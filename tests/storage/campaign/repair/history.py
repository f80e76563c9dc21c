"""The history of one seed with --repair: rounds of work, an ending, corruption, `repair --apply`, and checks."""

import random as randoms
from contextlib import suppress

from tests.storage.campaign import reading
from tests.storage.campaign.history import History, Over, draw
from tests.storage.campaign.model import DURABLE, Finding
from tests.storage.campaign.repair.commands import DONE, FAILED, KILLED, Commands
from tests.storage.campaign.repair.corruption import corrupt
from tests.storage.campaign.repair.layout import OFFSETS, Layout, read_files
from tests.storage.campaign.repair.losses import Losses
from tests.storage.campaign.repair.report import Report
from tests.storage.campaign.workload import GROUPS, Workload, error_of, one_partition
from tests.storage.errors.bad_reads import BadReads

ENDINGS = {"stop": 4, "kill": 3, "cut power": 3}
BACKUPS = {None: 5, "fresh": 2.5, "older": 2.5}
INTERRUPTIONS = {"kill": 3, "power cut": 3, "full disk": 2}
SIZES = {10: 3, 100: 6, 1000: 6, 3000: 6, 20_000: 3, 300_000: 0.5}


class SmallWorkload(Workload):
    """Small batches in many segments."""

    def new_batch(self, random, partition, producer=None, size=None):
        return super().new_batch(random, partition, producer, size or draw(random, SIZES))

    def roll(self, random):
        partition = self.partition(random)
        if partition.topic.settings.possible("segment.ms") != {"60000"}:
            self.try_configure(partition.topic, "segment.ms", "60000")
        self.machine.pass_time()
        return self.produce_plain(random)

    def commit_ends(self, random):
        """A group has read everything, so it would skip records if a log became shorter."""
        group = random.choice(GROUPS)
        for partition in self.model.partitions():
            offset, note = partition.durable_end, str(self.model.next_number())
            body = {"group": group, "topics": one_partition(partition, off=offset, meta=note)}
            error = error_of(self.machine.ask("OffsetCommit", 8, body), "topics", "parts")
            partition.commits.note(group, (offset, note), error == 0)
        return group

    def resume_producers(self, random, partitions):
        """Each idempotent producer of these partitions sends its next batch. Yields the lines."""
        for producer in self.producers:
            for partition, lane in producer.lanes.items():
                if partition in partitions and not lane.pending:
                    lane.add(self.new_batch(random, partition, producer.number))
                    yield self.flush(random, producer, partition, lane)


class RepairHistory(History):
    rounds = 3

    def __init__(self, seed, folder, volume, library, program, faults):
        """library: bad_reads.c and preload.c. faults: keys of CORRUPTIONS."""
        super().__init__(seed, folder, volume, library, program, ["power"])
        self.workload = SmallWorkload(self.machine, self.model)
        self.work |= {"produce_much": 0, "roll": 5, "commit_ends": 1}

        self.folder, self.kinds = folder, faults
        self.bad_reads = BadReads(folder)
        self.machine.wrapper += [f"{name}={value}" for name, value in self.bad_reads.variables.items()]
        self.commands = Commands(self.machine, self.lines)
        self.backups = []

    def round(self, random):
        ending, age = draw(random, ENDINGS), draw(random, BACKUPS)
        starts_early = random.random() < 0.25
        interruptions = [draw(random, INTERRUPTIONS) for _ in range(random.choice((0, 0, 0, 1, 1, 2)))]
        work, faults, early, repair, later = (randoms.Random(random.random()) for _ in range(5))
        starts_between = bool(interruptions) and not starts_early and early.random() < 0.4

        epoch = self.work_until(work, ending, age)
        self.commands.check_sound("repair changes a sound directory")
        backup = self.new_backup("backup fails") if age == "fresh" else age and random.choice(self.backups)

        before = Layout(self.volume.data)
        corruptions = corrupt(faults, self.volume, self.bad_reads, self.kinds)
        for one in corruptions:
            self.note(f"fault {one.kind}", str(one))

        losses = Losses(self.workload, before, read_files(self.volume.data), corruptions, ending, self.note)
        losses.backup = backup and Layout(backup)
        if "power cut" in interruptions:
            losses.expect_power_cut()

        # A start that cannot notice a loss uses its offsets again, whatever a backup has.
        losses.excuse_traceless(counts_backup=not starts_early and not starts_between)
        if starts_early:
            self.use_corrupt(early, losses)

        self.note(f"repair with {age or 'no'} backup")
        report = self.repair(repair, losses, [f"--from={backup}"] if backup else [], interruptions, starts_between)
        losses.accept(report)
        self.check_repaired(later, losses, report, epoch)

    # ---- before the repair ----

    def work_until(self, random, ending, backup_age):
        """Returns the last leader epoch."""
        self.do_work(random, random.randint(5, 14))
        if backup_age == "older":
            self.new_backup("backup fails")
        self.do_work(random, random.randint(2, 8))
        if random.random() < 0.6:
            self.step("commit_ends", random)

        epoch = self.leader_epoch()
        if ending != "stop" and random.random() < 0.25:
            self.note("fault kills", self.begin_kills(random))
            self.do_work(random, 3)
        self.end(random, ending)
        self.end_faults()
        return epoch

    def leader_epoch(self):
        """None: there is no partition."""
        topics = reading.ask(self.machine, "Metadata", 12, {"topics": None})["topics"]
        return min((part["epoch"] for topic in topics for part in topic["parts"]), default=None)

    def new_backup(self, kind):
        self.backups.append(self.folder / f"backup-{len(self.backups)}")
        self.commands.backup(self.backups[-1], kind)
        return self.backups[-1]

    def use_corrupt(self, random, losses):
        """The start may be refused, and requests may fail. What the server acknowledges must survive the repair."""
        if not self.try_start():
            self.note("refused start", self.machine.last_line())
            return

        self.note("start before the repair")
        for partition in self.model.partitions():
            with suppress(reading.Unreadable):
                if partition in losses.shortened:
                    partition.move_commits_back(reading.offset_at(self.machine, partition, -1), is_sure=False)
                reading.read_partition(self.machine, partition)

            # bad_reads.c accepts a write to a part of an unreadable sector, which Linux would refuse.
            is_writable = not any("unreadable" in losses.kinds(name) for name in losses.before.segments(partition)[-1:])
            if is_writable and random.random() < 0.6:
                error, batch = self.workload.append(random, partition, -1)
                self.lines.append(f"    {partition}: {batch} -> {error}")
                if batch.state == DURABLE:
                    partition.move_commits_back(batch.offset)

        if random.random() < 0.5:
            self.machine.pass_time()
            self.machine.ready()
        self.end(random, random.choice(("stop", "kill")))

    # ---- the repair ----

    def repair(self, random, losses, options, interruptions, starts_between):
        """Returns the Report of all runs."""
        commands = self.commands
        plan, earlier = commands.plan(options), commands.reports()
        if not plan:
            self.note("empty plan")
            commands.check_sound("repair changes files after an empty plan", options)
            return Report("")

        originals = read_files(self.volume.data)
        for kind in interruptions:
            self.interrupt(random, options, kind)
        if starts_between and "catalog" not in plan.lost_in:
            losses.accept(commands.report_since(earlier))
            self.use_corrupt(random, losses)

        printed = Report(commands.apply(options).stdout)
        if random.random() < 0.25:
            self.end(random, "cut power")

        report = commands.report_since(earlier)
        if missing := printed.losses() - report.losses():
            raise Finding("report.txt lacks a printed loss", str(missing))
        if not interruptions and plan.losses() != printed.losses():
            raise Finding("the loss differs from the plan", str(plan.losses() ^ printed.losses()))
        if "power cut" not in interruptions and not starts_between:
            self.check_originals(originals, report)
        return report

    def interrupt(self, random, options, kind):
        if kind == "full disk":
            self.lines.append(random.choice((self.begin_space, self.begin_space, self.begin_inodes))(random))
            status = self.commands.apply(options, FAILED).returncode
            self.make_room()
        else:
            self.lines.append(self.arm(random, "kill", range(random.choice((15, 30, 60))), (1,)))
            status = self.commands.apply(options, KILLED).returncode
            self.end_faults()

        if status != DONE:
            self.note(f"repair ended by a {kind}")
        if kind == "power cut":
            self.end(random, "cut power")

    def check_originals(self, originals, report):
        """A file that has lost bytes is kept. Its content may differ by the journal's entries or by a power cut."""
        files = read_files(self.volume.data)
        kept = [str(path) for path in self.volume.data.glob("repair-*/**/*")]
        for name, content in originals.items():
            directory = name.rpartition("/")[0]
            has_loss = "offsets" in report.lost_in if name == OFFSETS else name.endswith(".log") and report.ranges(directory)
            if has_loss and len(files.get(name, b"")) < len(content) and not any(path.endswith("/" + name) for path in kept):
                raise Finding("an original is not kept", name)

    # ---- after the repair ----

    def check_repaired(self, random, losses, report, old_epoch):
        machine, is_paused = self.machine, (self.volume.data / "retention-paused").exists()
        self.commands.run(["verify"], [DONE], "verify fails after the repair")
        self.commands.check_sound("a second repair changes files")
        if is_paused != ("catalog" in report.lost_in):
            raise Finding("retention-paused does not agree with the printed loss")

        self.start()
        if is_paused:
            self.follow_catalog(losses, report)
        else:
            reading.compare_topics(machine, self.model)

        for partition in losses.shortened.intersection(self.model.partitions()):
            partition.move_commits_back(reading.offset_at(machine, partition, -1))
        self.check_groups()
        epoch = self.leader_epoch()
        if None not in (epoch, old_epoch) and epoch < old_epoch + bool(losses.shortened):
            raise Finding("a leader epoch is used again", f"{epoch} follows {old_epoch}")

        if is_paused:
            reading.compare_commits(machine, self.model)
            reading.compare_records(machine, self.model, learns=True)
        else:
            self.compare()
            self.heal(random)
            self.lines += self.workload.resume_producers(random, list(filter(losses.has_fault, self.model.partitions())))

        if errors := [line for line in machine.complaints() if not (is_paused and "retention-paused" in line)]:
            raise Finding("the server logs an error after the repair", errors[0])
        self.new_backup("backup fails after the repair")
        if is_paused:
            raise Over("the catalog has gone back")

    def check_groups(self):
        """No commit is beyond the end of its log."""
        partitions = {(one.topic.name, one.index): one for one in self.model.partitions()}
        for place, commits in reading.read_commits(self.machine).items():
            end = reading.offset_at(self.machine, partitions[place], -1) if place in partitions else None
            for group, (offset, _) in commits.items():
                if end is not None and offset > end:
                    raise Finding("a group skips new records", f"{group} is at {offset} of {end} in {partitions[place]}")

    def follow_catalog(self, losses, report):
        """The catalog has gone back. Each partition with records must still exist, perhaps under a new name."""
        answer = reading.ask(self.machine, "Metadata", 12, {"topics": None})
        found = {topic["name"]: topic for topic in answer["topics"]}
        topics, self.model.topics = self.model.visible_topics(), {}

        for topic in (one for one in topics if one.name in losses.before.topics):
            directory = losses.before.topics[topic.name][1]
            used = [one.index for one in topic.partitions if any(name in losses.files for name in losses.before.segments(one))]
            topic.name = report.adopted.get(directory, topic.name)
            now = found.get(topic.name)
            count = len(now["parts"]) if now and (now["id"] == topic.id or directory in report.adopted) else 0
            if any(index >= count and losses.stored[topic.partitions[index]] for index in used):
                raise Finding("a partition with records is not adopted", f"{directory} has {count} partitions")

            if count:
                topic.resize(count)
                self.model.topics[topic.name] = topic
            for partition in topic.partitions if count and now["id"] != topic.id else ():
                for group in GROUPS:
                    partition.commits.note(group, None, False)
