"""The history of one seed: rounds of work, faults, an ending, and checks."""

import random as randoms
from collections import Counter

from tests.storage.campaign import reading
from tests.storage.campaign.machine import SLOW_CLIENT, Machine
from tests.storage.campaign.model import COMMIT_LOST, RECORDS_LOST, Finding, Model
from tests.storage.campaign.volumes import MIB, Flip
from tests.storage.campaign.workload import Workload

# The weights of the draws. Each history leaves out some of these, so that the others meet more often.
WORK = {
    "produce_idempotent": 10,
    "produce_plain": 4,
    "produce_together": 3,
    "produce_everywhere": 1,
    "produce_much": 0.7,
    "repeat": 2,
    "commit": 5,
    "trim": 1.5,
    "create_topic": 1.5,
    "delete_topic": 0.7,
    "grow_topic": 0.7,
    "configure_topic": 1.5,
    "change_password": 1.5,
    "change_acl": 1.5,
    "minutes": 2,
}
FAULTS = {
    "space": 4,
    "inodes": 1.5,
    "descriptors": 1.5,
    "memory": 1,
    "writes": 2,
    "syncs": 5,
    "slow": 1,
    "clock": 1.5,
    "kills": 2,
    "bits": 4,
    "power": 0,  # only an ending
}
ENDINGS = {"go on": 4, "stop": 3, "kill": 4, "cut power": 3, "reboot": 1.5, "evict": 1}
ROUNDS = 10
LONG_RUNS_MAX = 2
DAY_S = 24 * 3600


class Over(Exception):
    """Damage has caused a loss that the rules allow, and no repair undoes it. The history ends without a finding."""


def draw(random, weights):
    return random.choices(list(weights), list(weights.values()))[0]


class History:
    rounds = ROUNDS

    def __init__(self, seed, folder, volume, library, program, faults):
        self.seed, self.volume, self.lines, self.counts = seed, volume, [], Counter()
        self.machine, self.model = Machine(folder, volume, library, program), Model()
        self.workload = Workload(self.machine, self.model)

        random = randoms.Random(seed)
        self.machine.control.files_max = random.choice((0, 0, 16))
        self.lines.append(f"limit on open files: {self.machine.control.files_max or 'the usual one'}")
        self.work = {name: weight for name, weight in WORK.items() if weight >= 5 or random.random() < 0.75}
        kinds = [name for name in faults if FAULTS[name]]
        self.faults = {name: FAULTS[name] for name in kinds if random.random() < 0.5} or dict.fromkeys(kinds, 1)
        self.endings = {name: weight for name, weight in ENDINGS.items() if name != "cut power" or "power" in faults}

        self.is_full = False
        self.has_reserve = True  # the server has started with room since the disk was last full
        self.device_fails = False
        self.met_failing_device = False  # since the last start
        self.crashes = set()  # the endings since the last orderly stop that came after a read of everything
        self.has_read_all = False  # since the last start

    def note(self, name, text=""):
        self.counts[name] += 1
        self.lines.append(f"{name}: {text}" if text else name)

    def run(self):
        """Each round has its own generator, so one answer that differs does not change all later draws."""
        try:
            self.start()
            for number in range(self.rounds):
                self.lines.append(f"---- round {number}")
                self.round(randoms.Random(f"{self.seed}/{number}"))

            self.lines.append("---- the end")
            random = randoms.Random(f"{self.seed}/end")
            self.make_room()
            self.heal(random)
            self.end(random, "cut power" if "cut power" in self.endings else "reboot")
            self.start()
            self.compare()
        except Over as over:
            self.note(str(over))
        finally:
            self.machine.server.kill()
            self.machine.disconnect()

    def round(self, random):
        self.do_work(random, random.randint(1, 5))
        faults = {draw(random, self.faults) for _ in range(random.choice((1, 1, 2)))} if self.faults else set()
        for name in FAULTS:
            if name in faults and name != "bits":
                self.note(f"fault {name}", getattr(self, f"begin_{name}")(randoms.Random(random.random())))
        self.do_work(random, random.randint(1, 4))

        # Some faults last through the stop and the start.
        ending = draw(random, self.endings)
        if random.random() < 0.7 or self.device_fails:
            ending = self.end_faults() or ending
        if ending == "go on":
            self.end_faults()
            ending = "kill" if "bits" in faults or not self.is_serving() else ending
        if ending != "go on":
            self.end(random, ending)
            if "bits" in faults:
                self.damage(random)
            else:
                self.start()
                if self.end_faults() or not self.is_serving():
                    self.machine.kill()
                    self.start()

        reading.compare_topics(self.machine, self.model)
        if random.random() < 0.6:
            self.compare()
        if self.is_full and random.random() < 0.7:
            self.find_way_out(random)
        if random.random() < 0.6:
            self.make_room()
        if not self.is_full and random.random() < 0.5:
            self.heal(random)

    def do_work(self, random, count):
        for seed in [random.random() for _ in range(count)]:
            own = randoms.Random(seed)
            name = draw(own, self.work) if self.model.partitions() else "create_topic"
            if name == "produce_much" and self.counts[name] >= LONG_RUNS_MAX:
                name = "produce_plain"

            if name == "minutes":
                self.machine.pass_time(seconds := own.choice((61, 61, 700)))
                self.note(name, f"{seconds} s pass")
            elif self.machine.is_running():
                self.step(name, own)

    def step(self, name, random):
        self.note(name)
        self.lines[-1] += ": " + getattr(self.workload, name)(random)

    def compare(self):
        self.note("compare")
        reading.compare_all(self.machine, self.model)
        self.has_read_all = True

    # ---- faults ----

    def arm(self, random, call, skips, counts):
        fault = self.machine.faults[call]
        fault.skip, fault.count = skip, count = random.choice(skips), random.choice(counts)
        return f"{count} calls of {call} after {skip}"

    def begin_space(self, random):
        if self.is_full:
            return "the disk is full already"
        self.is_full = True
        self.volume.leave_bytes(free := random.choice((0, 8000, 60_000, 200_000, 200_000, 2 * MIB)))
        return f"{free} bytes are free"

    def begin_inodes(self, random):
        if self.is_full:
            return "the disk is full already"
        self.is_full = True
        self.volume.leave_inodes(free := random.choice((0, 0, 1, 3)))
        return f"{free} inodes are free"

    def begin_descriptors(self, random):
        return self.arm(random, "open", (0, 0, 1, 2, 4, 8), (1, 3, 1000))

    def begin_writes(self, random):
        return self.arm(random, random.choice(("write", "write", "short write")), (0, 0, 1, 2, 4, 8), (1, 3, 1000))

    def begin_syncs(self, random):
        if self.volume.is_real:
            self.volume.fail_device()
            self.device_fails = self.met_failing_device = self.machine.device_has_failed = True
            return "the device refuses writes to new blocks"

        self.machine.control.lost_pages = random.choice((-1, -1, random.getrandbits(63)))
        return self.arm(random, "sync", (0, 0, 0, 1, 2, 4), (1, 1, 2, 1000))

    def begin_kills(self, random):
        return self.arm(random, "kill", range(40), (1,))

    def begin_slow(self, random):
        self.machine.control.sync_us = random.choice((1000, 5000))
        self.workload.is_hasty = True
        return f"syncs take {self.machine.control.sync_us} us, and batches time out"

    def begin_memory(self, _random):
        self.machine.hold_budget()
        self.workload.is_bloated = True
        return "an unfinished request holds most of the budget"

    def begin_clock(self, random):
        self.machine.jump(seconds := random.choice((-1, 1)) * random.choice((30, 7200, 2 * DAY_S, 365 * DAY_S)))
        return f"by {seconds} s"

    def end_faults(self):
        """All but a full disk. Returns the ending that a broken file system needs, if any."""
        for fault in self.machine.faults.values():
            fault.count = 0
        self.machine.control.sync_us = 0
        self.machine.disconnect(SLOW_CLIENT)
        self.workload.is_hasty = self.workload.is_bloated = False

        device_failed, self.device_fails = self.device_fails, False
        return "cut power" if device_failed and not self.volume.mend_device() else None

    def make_room(self):
        if self.is_full:
            self.note("make room")
            self.volume.make_room()
            self.is_full = self.has_reserve = False

    # ---- endings and starts ----

    def is_serving(self):
        """After end_faults. A kill that has begun may not be complete yet."""
        if self.machine.has_failed("kill"):
            return False
        if not self.machine.is_running():
            raise Finding("the server ends by itself", self.machine.last_line())
        return True

    def end(self, random, ending):
        machine = self.machine
        self.note(ending)
        is_orderly = False
        if ending in ("kill", "cut power") or (ending == "evict" and random.random() < 0.5):
            machine.kill()
        elif machine.stop() and not machine.complaints("error|warn"):
            is_orderly = not (self.is_full or machine.is_shaky() or machine.has_failed("write", "open"))

        if is_orderly and self.has_read_all:
            self.crashes.clear()
            for partition in self.model.partitions():
                partition.make_durable(float("inf"))
        elif self.crashes or not is_orderly:
            self.crashes.add("kill" if ending == "stop" else ending)

        self.lines += [f"    log: {line:.260}" for line in machine.complaints("error|warn")[:6]]
        if ending == "cut power" or machine.is_shaky():
            self.model.doubt_unsynced()

        if ending == "cut power":
            self.volume.cut_power(randoms.Random(random.random()))
            machine.new_boot()
        elif ending == "reboot":
            self.volume.remount()
            machine.new_boot()
        elif ending == "evict":
            self.volume.remount()
            machine.new_cache()

    def try_start(self):
        """A start may fail because a call fails. The next one, without such faults, must succeed."""
        self.met_failing_device = self.device_fails
        while not self.machine.start():
            if not self.machine.has_failed("write", "sync", "open", "kill"):
                return False
            self.note("failed start", self.machine.last_line())
            if self.counts["failed start"] > 5 * ROUNDS:
                return False
            self.end_faults()

        self.has_reserve = not self.machine.has_failed("write", "sync", "open") and (self.has_reserve or not self.is_full)
        self.has_read_all = False
        self.note("start")
        return True

    def start(self):
        if not self.try_start():
            raise Finding("no start on a full disk" if self.is_full else "no start", self.machine.last_line())

    # ---- damage ----

    def damage(self, random):
        """Flips a bit while the server is down. It must lose nothing, or say so. Then the bit is repaired."""
        machine = self.machine
        self.end_faults()
        self.make_room()
        if machine.is_shaky():  # otherwise the campaign's own write would store a lost page
            self.volume.remount()
            machine.new_boot()
            self.crashes.add("reboot")

        self.model.doubt_unsynced()
        flip = Flip(self.volume, randoms.Random(random.random()))
        self.note("flip a bit", flip.text)

        is_reported = True
        if self.try_start():
            is_reported = self.use_damaged(random, flip)
            self.end(random, "kill")
        else:
            self.note("refused start", machine.last_line())

        is_repaired = flip.repair()
        self.note("repair the bit" if is_repaired else "the bit is gone")
        try:
            self.start()
            self.compare()
        except Finding as finding:
            if not is_repaired and (is_reported or machine.complaints()):
                raise Over("reported damage that stays") from finding
            raise Finding(f"after damage, {finding.args[0]}", flip.text, *finding.args[1:]) from None

    def use_damaged(self, random, flip):
        """Whether the server has reported the damage."""
        machine, is_reported = self.machine, False
        try:
            reading.compare_all(machine, self.model, learns=False)
        except reading.Unreadable as finding:
            self.note("failed read", str(finding))
            is_reported = True
        except Finding as finding:
            self.note("difference", str(finding))
            if not any(machine.complaints() or self.is_known_limit(finding) for _ in machine.attempts()):
                raise Finding(f"damage is silent, {finding.args[0]}", flip.text, *finding.args[1:]) from None
            if self.is_known_limit(finding):
                raise Over("a wrong bit in the last write before a crash") from finding

        # The server may store a batch again if the damage has hit that batch, or the only trace of it.
        for _, partition, lane in self.workload.waiting_lanes():
            for batch, _ in lane.pending:
                if is_reported if batch.offset is None else not reading.is_readable(machine, partition, batch):
                    lane.give_up()
                    break

        try:
            self.step("repeat", random)
            self.step("produce_everywhere", random)
        except Finding as finding:
            raise Finding(f"with damage, {finding.args[0]}", flip.text, *finding.args[1:]) from None
        return is_reported or bool(machine.complaints())

    def is_known_limit(self, finding):
        """After a crash, a wrong bit in the last write to a file can look like an unfinished write (STORE.md)."""
        is_cut = any("half-written" in line for line in self.machine.complaints("warn"))
        if finding.args[0] == COMMIT_LOST:  # lost records also move commits back
            return is_cut and bool(self.crashes)
        return finding.args[0] in RECORDS_LOST and is_cut and bool(self.crashes - {"kill"})

    # ---- the server goes on ----

    def find_way_out(self, random):
        """On a full disk, whatever frees space must work, also while producers take that space at once."""
        machine, workload = self.machine, self.workload
        if not self.has_reserve or machine.is_shaky() or machine.has_failed("write", "open"):
            return

        for _ in range(random.randint(1, 3)):
            if not self.model.partitions():
                return
            self.step("produce_until_refused", random)
            self.await_not_ready(random)

            partition, way = workload.partition(random), random.choice(("delete", "trim", "retention"))
            key = random.choice(("retention.bytes", "retention.ms"))
            if way == "trim" and "compact" in partition.topic.settings.possible("cleanup.policy"):
                way = "delete"  # that policy forbids DeleteRecords
            for _ in machine.attempts():
                if way == "delete":
                    error, text = workload.try_delete_topic(partition.topic.name)
                elif way == "trim":
                    error, text = workload.try_trim(random, partition)
                else:
                    error, text = workload.try_configure(partition.topic, key, "1")
                if error == 0:
                    break
            self.note(f"way out: {way}", text)
            if error != 0:
                raise Finding(f"no way out of a full disk: {way}", text)

            if way == "retention" and key == "retention.bytes":
                self.await_retention(partition)

    def await_not_ready(self, random):
        """While a full disk refuses a producer again and again, /ready must not be 200."""
        partition = self.workload.partition(random)
        for _ in self.machine.attempts():
            if self.workload.append(random, partition, -1, 2000)[0] == 0 or self.machine.ready()[0] == 503:
                return
        raise Finding("/ready is 200 on a full disk", f"{partition} refuses records")

    def await_retention(self, partition):
        """With retention.bytes=1, only the last segment may stay. No batch is larger than 1 MiB."""
        settings = partition.topic.settings
        if partition.topic.may_compact or partition.topic.segment_bytes_max > 4 * MIB:
            return
        assert settings.possible("retention.bytes") == {"1"}

        for _ in self.machine.attempts():
            start = reading.offset_at(self.machine, partition, -2)
            kept = (one for one in partition.batches.values() if one.offset is not None and one.offset >= start)
            size = sum(batch.size() for batch in kept if not batch.is_compressed)
            if size <= 2 * partition.topic.segment_bytes_max + MIB:
                return
        raise Finding("no way out of a full disk: retention deletes nothing", f"{partition} keeps {size} bytes")

    def try_everything(self, random):
        """Producers, a commit and a change of the catalog. Returns the first that fails."""
        workload = self.workload
        reading.compare_topics(self.machine, self.model)
        if workload.waiting_lanes():
            self.step("repeat", random)
        if workload.waiting_lanes():
            return "a producer", self.lines.pop()

        for partition in self.model.partitions():
            if (error := workload.append(random, partition, -1, 100)[0]) != 0:
                return "a producer", f"{partition} -> {error}"

        for topic in self.model.visible_topics()[:1]:
            error, text = workload.try_commit(random, topic.partitions, 0)
            if error != 0:
                return "a commit", f"{text} -> {error}"
            error, text = workload.try_configure(topic, "flush.ms", str(self.model.next_number()))
            if error != 0:
                return "a change of the catalog", text
        return None

    def heal(self, random):
        """Without faults everything works. Only an error of the device may need a restart, and then /ready says so."""
        machine = self.machine
        self.note("heal")
        for _ in machine.attempts():
            problem, (status, text) = self.try_everything(random), machine.ready()
            if not problem and status == 200:
                return

            # XFS writes to the device for a cut. A cut that fails on a sound device is no reason for a restart.
            needs_restart = machine.has_failed("sync", "write") or (self.met_failing_device and machine.has_failed("cut"))
            if status == 503 and needs_restart and machine.complaints():
                self.note("not ready", text)
                self.end(random, random.choice(("stop", "kill")))
                self.start()

        if not problem:
            raise Finding("/ready is 503 although everything works", text)
        raise Finding(f"{problem[0]} fails without a fault, and /ready is {status}", problem[1], text)
