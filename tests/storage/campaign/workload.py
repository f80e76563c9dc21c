"""The clients. Each step draws its details from `random`, tells the model the answers, and returns a line."""

from dataclasses import dataclass, field

from tests.storage.campaign.model import DURABLE, WRITTEN, Batch, Finding, Topic
from tests.support import kwire

NAMES = ("a", "b", "c", "d", "e")
GROUPS = ("g1", "g2", "g3")
USERS = ("ann", "bob", "eve")
SIZES = (10, 100, 100, 3000, 20_000, 100_000, 300_000, 700_000)  # of batches; the journal takes 48 or 128 KiB
IN_FLIGHT_MAX = 5
DELIVERY_TIMEOUT_S = 6 * 3600  # far below the age at which the server may drop the state of a producer
LONG_RUN_BATCHES = 35  # of 1 MB each
UNKNOWN_TOPIC, TIMED_OUT, TOPIC_EXISTS, OUT_OF_ORDER, DUPLICATE, UNKNOWN_PRODUCER = 3, 7, 36, 45, 46, 59
TOPIC_RESOURCE, LITERAL, DENY = 2, 3, 2

SETTINGS = {
    "segment.bytes": ("1048576", "1048576", "3000000", "34000000", "1073741824"),
    "segment.ms": ("60000", "604800000"),
    "retention.ms": ("-1", "3600000", "864000000"),
    "retention.bytes": ("-1", "2000000", "50000000"),
    "cleanup.policy": ("delete", "compact", "compact,delete"),
    "delete.retention.ms": ("1000", "86400000"),
    "max.compaction.lag.ms": ("1000", "86400000"),
}
ALWAYS = {"message.timestamp.after.max.ms": str(2**63 - 1), "min.cleanable.dirty.ratio": "0.01"}


def error_of(answer, *path):
    """The error of the first result. None: there was no answer."""
    for key in path if answer else ():
        answer = answer[key][0]
    return answer and answer["err"]


def one_partition(partition, **fields):
    return [{"name": partition.topic.name, "parts": [{"p": partition.index} | fields]}]


@dataclass
class Lane:
    """What an idempotent producer has for one partition."""

    epoch: int = 0
    next_sequence: int = 0
    pending: list = field(default_factory=list)  # (batch, sequence), not yet delivered
    pending_since_s: int = 0

    def add(self, batch):
        self.pending.append((batch, self.next_sequence))
        self.next_sequence += len(batch.records)

    def give_up(self):
        """The producer reports its pending batches as failed, and continues with a new epoch."""
        self.pending = []
        self.bump_epoch()

    def bump_epoch(self):
        batches = [batch for batch, _ in self.pending]
        self.epoch, self.next_sequence, self.pending = self.epoch + 1, 0, []
        for batch in batches:
            self.add(batch)


@dataclass
class Producer:
    number: int
    id: int
    lanes: dict = field(default_factory=dict)


class Workload:
    def __init__(self, machine, model):
        self.machine, self.model = machine, model
        self.producers = []
        self.favourite = None  # most steps use one partition, so that they meet
        self.is_hasty = False  # some batches have a timeout of 1 ms
        self.is_bloated = False  # many batches need memory of the budget to be decompressed

    def partition(self, random):
        partitions = self.model.partitions()
        if self.favourite not in partitions or random.random() < 0.2:
            self.favourite = random.choice(partitions)
        return self.favourite

    # ---- records ----

    def new_batch(self, random, partition, producer=None, size=None):
        number = self.model.next_number()
        is_compressed = size is None and random.random() < (0.4 if self.is_bloated else 0.01)
        size = size or random.choice(SIZES[:4] if self.is_bloated else SIZES)
        count = random.choice((1, 1, 2, 6))

        records = []
        for index in range(count):
            is_shared = index > 0 and random.random() < 0.7
            key = b"shared-%d" % random.randrange(4) if is_shared else b"%d-%d" % (number, index)
            bytes_count = (5 << 20 if is_compressed else random.randint(size * 9 // 10, size)) // count
            records.append((key, None if is_shared and random.random() < 0.2 else bytes_count))

        batch = Batch(number, records, self.machine.now_ms(), producer, partition.durable_end, is_compressed)
        partition.batches[number] = batch
        return batch

    def send(self, client, partition, batch, acks=-1, timeout_ms=30_000, **numbers):
        records = [batch.record(index) for index in range(len(batch.records))]
        data = kwire.batch(records, ts=batch.time_ms, codec="zstd" if batch.is_compressed else None, **numbers)
        body = {"acks": acks, "timeout": timeout_ms, "topics": one_partition(partition, rec=data)}
        self.machine.send(client, "Produce", 8, body)

    def receive(self, client, partition, batch, state=DURABLE):
        answer = self.machine.receive(client)
        error = error_of(answer, "topics", "parts")
        if error == 0:
            partition.acknowledge(batch, kwire.perr(answer)["base"], state, self.machine.is_shaky())
        return error

    def append(self, random, partition, acks, size=None):
        """One batch without a producer id. It is never repeated."""
        batch = self.new_batch(random, partition, size=size)
        self.send("plain", partition, batch, acks)
        return self.receive("plain", partition, batch, WRITTEN if acks == 1 else DURABLE), batch

    def produce_plain(self, random):
        partition, acks = self.partition(random), random.choice((1, 1, -1))
        results = [self.append(random, partition, acks) for _ in range(random.randint(1, 4))]
        return f"{partition} acks={acks}: " + ", ".join(f"{batch} -> {error}" for error, batch in results)

    def produce_together(self, random):
        """Several clients write at once, beside a commit or a change of the catalog."""
        sent = []
        for _ in range(random.randint(4, 16)):
            partition = random.choice((self.partition(random), random.choice(self.model.partitions())))
            client, acks = f"plain {random.randrange(4)}", random.choice((1, -1, -1))
            sent.append((client, partition, self.new_batch(random, partition), WRITTEN if acks == 1 else DURABLE))
            self.send(client, partition, sent[-1][2], acks)

        other = random.choice((self.commit, self.trim, self.configure_topic))(random)
        errors = [self.receive(*one) for one in sent]
        return ", ".join(f"{one[1]} {one[2]} -> {e}" for one, e in zip(sent, errors, strict=True)) + f"; {other}"

    def produce_much(self, random):
        """More than 32 MiB, if possible behind a batch that a producer will repeat."""
        waiting = [partition for _, partition, _ in self.waiting_lanes()]
        partition = self.favourite = random.choice(waiting) if waiting else self.partition(random)

        stored = 0
        while stored < LONG_RUN_BATCHES * 1_000_000:
            error, batch = self.append(random, partition, 1, 1_000_000)
            if error != 0:
                break
            stored += batch.size()
        return f"{partition}: {stored} bytes, up to {batch} -> {error}"

    def produce_until_refused(self, random):
        """Takes the free space of a nearly full disk, to the last page if it can."""
        partition, errors = self.partition(random), []
        for size in (500_000, 30_000, 2000):
            for _ in range(20):
                if (error := self.append(random, partition, random.choice((1, -1)), size)[0]) != 0:
                    break
            errors.append(error)
        return f"{partition} -> {errors}"

    def produce_everywhere(self, random):
        errors = [self.append(random, one, random.choice((1, -1)), 200)[0] for one in self.model.partitions()]
        return f"-> {errors}"

    def produce_idempotent(self, random):
        if not self.producers or random.random() < 0.3:
            answer = self.machine.ask("InitProducerId", 1, {})
            if error_of(answer) != 0:
                return f"no producer id -> {error_of(answer)}"
            self.producers.append(Producer(self.model.next_number(), answer["pid"]))
            producer = self.producers[-1]
        else:
            producer = random.choice(self.producers[-3:])

        partition = self.partition(random)
        self.give_up_old_batches()
        lane = producer.lanes.setdefault(partition, Lane())
        if not lane.pending:
            lane.pending_since_s = self.machine.travelled_s
        for _ in range(min(random.randint(1, IN_FLIGHT_MAX), IN_FLIGHT_MAX - len(lane.pending))):
            lane.add(self.new_batch(random, partition, producer.number))

        heard = random.randrange(len(lane.pending)) if random.random() < 0.35 else IN_FLIGHT_MAX
        return self.flush(random, producer, partition, lane, heard)

    def repeat(self, random):
        return "; ".join(self.flush(random, *waiting) for waiting in self.waiting_lanes())

    def waiting_lanes(self):
        self.give_up_old_batches()
        partitions = self.model.partitions()
        lanes = ((one, partition, lane) for one in self.producers for partition, lane in one.lanes.items())
        return [(one, partition, lane) for one, partition, lane in lanes if lane.pending and partition in partitions]

    def give_up_old_batches(self):
        for lane in (lane for producer in self.producers for lane in producer.lanes.values()):
            if lane.pending and self.machine.travelled_s - lane.pending_since_s > DELIVERY_TIMEOUT_S:
                lane.give_up()

    def flush(self, random, producer, partition, lane, heard=IN_FLIGHT_MAX, is_retry=False):
        """Sends all pending batches. The producer gets the first `heard` answers; the model gets all."""
        client, errors = f"producer {producer.number}", []
        is_apart = random.random() < 0.5  # each batch arrives after the one before was written

        for batch, sequence in lane.pending:
            timeout_ms = 1 if self.is_hasty and random.random() < 0.4 else 30_000
            self.send(client, partition, batch, -1, timeout_ms, pid=producer.id, epoch=lane.epoch, seq=sequence)
            if is_apart:
                errors.append(self.receive(client, partition, batch))
                if errors[-1] is None:
                    break
        if not is_apart:
            errors = [self.receive(client, partition, batch) for batch, _ in lane.pending]

        # A gap is accepted only on the connection that has refused it (D1-49), and clients retry there.
        if set(errors) == {TIMED_OUT} and heard > 0 and not self.is_hasty and not is_retry:
            return f"after error {TIMED_OUT}, " + self.flush(random, producer, partition, lane, heard, is_retry=True)
        self.machine.disconnect(client)

        results = ", ".join(f"{batch} -> {error}" for (batch, _), error in zip(lane.pending, errors, strict=False))
        line = f"{partition}: {results}" + (f"; the answers after {heard} are lost" if heard < len(errors) else "")
        if errors[0] == OUT_OF_ORDER:
            raise Finding("a producer's next batch is out of order", line)

        # As in librdkafka, an acknowledged batch makes the earlier ones count as delivered.
        done = max((i + 1 for i, error in enumerate(errors[:heard]) if error in (0, DUPLICATE)), default=0)
        for batch, _ in lane.pending[:done]:
            if batch.state != DURABLE and self.machine.is_shaky():
                batch.offset = None
            partition.acknowledge(batch, None, DURABLE, True)
        del lane.pending[:done]

        if errors[0] == UNKNOWN_PRODUCER and heard > 0:
            lane.bump_epoch()
        return line

    def try_trim(self, random, partition):
        offset = random.choice((partition.durable_end, random.randint(0, partition.durable_end)))
        partition.trimmed_max = max(partition.trimmed_max, offset)
        answer = self.machine.ask("DeleteRecords", 1, {"topics": one_partition(partition, off=offset)})

        error = error_of(answer, "topics", "parts")
        if error == 0:
            partition.start_min = max(partition.start_min, offset)
        return error, f"{partition} before {offset} -> {error}"

    def trim(self, random):
        return self.try_trim(random, self.partition(random))[1]

    # ---- commits ----

    def try_commit(self, random, partitions, padding):
        """Only durable offsets, because the server may move others back. The metadata names the commit."""
        group, note = random.choice(GROUPS), f"{self.model.next_number()} " + "m" * padding
        offsets = {partition: random.randint(0, partition.durable_end) for partition in partitions}
        parts = [{"p": partition.index, "off": offset, "meta": note} for partition, offset in offsets.items()]
        topics = [{"name": partitions[0].topic.name, "parts": parts}]
        answer = self.machine.ask("OffsetCommit", 8, {"group": group, "topics": topics})

        errors = {part["p"]: part["err"] for part in answer["topics"][0]["parts"]} if answer else {}
        for partition, offset in offsets.items():
            partition.commits.note(group, (offset, note), errors.get(partition.index) == 0)
            if errors.get(partition.index) == 0:
                partition.confirm()
        return max(errors.values(), default=None), f"{group} {note.split()[0]}"

    def commit(self, random):
        topic, padding = self.partition(random).topic, random.choice((0, 300, 4000, 4000))
        count = 80 if random.random() < 0.04 else random.randint(1, 3)
        results = [self.try_commit(random, topic.partitions, padding) for _ in range(count)]
        return f"{count} in {topic.name}, {padding} bytes: " + ", ".join(f"{n} -> {e}" for e, n in results[-3:])

    # ---- the catalog ----

    def create_topic(self, random):
        model = self.model
        free = [name for name in NAMES if name not in model.topics or not model.topics[name].is_visible]
        if not free:
            return "no name is free"

        name, count = random.choice(free), random.choice((1, 1, 2, 3, 6))
        drawn = {key: random.choice(values) for key, values in SETTINGS.items() if random.random() < 0.35}
        configs = [{"name": key, "value": value} for key, value in (drawn | ALWAYS).items()]
        body = {"topics": [{"name": name, "n": count, "rf": 1, "configs": configs}]}
        answer = self.machine.ask("CreateTopics", 7, body)

        error = error_of(answer, "topics")
        if error == 0:
            model.unsure.discard(name)
            model.topics[name] = Topic(name, count, drawn | ALWAYS, True)
            model.topics[name].id = answer["topics"][0]["id"]
        elif name in model.topics or name in model.unsure:
            model.topics.pop(name, None)
            model.unsure.add(name)
        elif error == TOPIC_EXISTS:
            raise Finding("a change of the catalog is undone", f"the topic {name} exists")
        else:
            model.topics[name] = Topic(name, count, drawn | ALWAYS, False)
        return f"{name} with {count} partitions, {drawn} -> {error}"

    def try_delete_topic(self, name):
        error = error_of(self.machine.ask("DeleteTopics", 3, {"names": [name]}), "topics")
        if error == 0:
            self.model.topics.pop(name, None)
            self.model.unsure.discard(name)
        elif name in self.model.topics and error != UNKNOWN_TOPIC:
            self.model.topics[name].may_be_absent = True
        return error, f"{name} -> {error}"

    def delete_topic(self, random):
        return self.try_delete_topic(random.choice(sorted({*self.model.topics, *self.model.unsure})))[1]

    def grow_topic(self, random):
        topic = self.partition(random).topic
        count = max(topic.counts) + random.randint(1, 2)
        answer = self.machine.ask("CreatePartitions", 1, {"topics": [{"name": topic.name, "count": count}]})

        error = error_of(answer, "topics")
        topic.counts = {count} if error == 0 else topic.counts | {count}
        if error == 0:
            topic.resize(count)
        return f"{topic.name} to {count} -> {error}"

    def try_configure(self, topic, key, value):
        configs = [{"name": key, "op": 0, "value": value}]
        body = {"res": [{"type": TOPIC_RESOURCE, "name": topic.name, "configs": configs}]}
        error = error_of(self.machine.ask("IncrementalAlterConfigs", 1, body), "res")
        topic.configure(key, value, error == 0)
        return error, f"{topic.name} {key}={value} -> {error}"

    def configure_topic(self, random):
        key = random.choice(sorted(SETTINGS))
        return self.try_configure(self.partition(random).topic, key, random.choice(SETTINGS[key]))[1]

    def change_password(self, random):
        """The number of iterations names the password."""
        user, iterations = random.choice(USERS), 4096 + self.model.next_number() % 4096
        body = {"upsertions": [{"name": user, "mech": 1, "iter": iterations, "salt": b"salt"}]}
        body["upsertions"][0]["salted"] = salted_password(iterations)
        if self.model.passwords.possible(user) != {None} and random.random() < 0.4:
            body, iterations = {"deletions": [{"name": user, "mech": 1}]}, None

        error = error_of(self.machine.ask("AlterUserScramCredentials", 0, body, "root"), "results")
        self.model.passwords.note(user, iterations, error == 0)
        return f"{user} {iterations or 'deleted'} -> {error}"

    def change_acl(self, random):
        key = (f"User:{random.choice(USERS)}", f"secret-{random.randrange(2)}", 3, DENY)
        acl = dict(zip(("principal", "name", "op", "perm"), key, strict=True))
        acl |= {"type": TOPIC_RESOURCE, "pattern": LITERAL, "host": "*"}

        if self.model.acls.possible(key) == {None} or random.random() < 0.3:
            error = error_of(self.machine.ask("CreateAcls", 2, {"acls": [acl]}, "root"), "results")
            self.model.acls.note(key, True, error == 0)
            return f"create {key} -> {error}"

        answer = self.machine.ask("DeleteAcls", 2, {"filters": [acl]}, "root")
        error = error_of(answer, "results")
        matches = [one["err"] for one in answer["results"][0]["acls"]] if answer else None
        self.model.acls.note(key, None, error == 0 and matches == [0])
        return f"delete {key} -> {error}, matches {matches}"


def salted_password(iterations):
    return b"%032d" % iterations
