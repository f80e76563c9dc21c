"""One history: each broker and each gateway restarts once, and then the move is finished."""

import contextlib
import dataclasses
import random
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from tests.operations.migration.faults.advice import Operator
from tests.operations.migration.faults.applications import Applications, Topic
from tests.operations.migration.faults.commands import VERIFICATIONS, Commands
from tests.operations.migration.faults.judge import Judge
from tests.support.migration import PATIENCE_S, Move, Side
from tests.support.wait import wait_until

OMISSIONS = ("record", "position", "group", "topic", "transaction")
BURST_RECORDS = 3000  # for each partition


@dataclasses.dataclass
class Round:
    """The choices are drawn before a history begins, so that timing cannot change them."""

    broker: int
    broker_end: str  # "stop" or "kill"
    gateway: int
    gateway_end: str
    verifications: list

    # Beside running applications.
    follows: bool
    kills_import: bool
    awaits_takeover: bool

    # With paused applications.
    omission: str
    copies_omission: bool


def draw_rounds(dice):
    def ends():
        return dice.sample(["stop", "stop", "kill", "kill"], 3)

    faults = zip(dice.sample([1, 2, 3], 3), ends(), dice.sample([1, 2, 3], 3), ends(), strict=True)
    return [
        Round(*fault, dice.sample(VERIFICATIONS, 2), follows=dice.random() < 0.6, kills_import=dice.random() < 0.3,
              awaits_takeover=dice.random() < 0.3, omission=dice.choice(OMISSIONS), copies_omission=dice.random() < 0.4)
        for fault in faults
    ]


class History:
    """counts: a Counter for faults, verdicts and advice."""

    def __init__(self, kafka, target, folder, seed, counts):
        self.kafka, self.target, self.counts, self.began = kafka, target, counts, time.monotonic()
        self.dice = random.Random(seed)

        move = Move(Side(kafka.bootstrap), Side(target.bootstrap), folder)
        self.commands = Commands(move, folder, self.say)
        self.applications = Applications(move.source, move.name, seed)
        self.operator = Operator(self.commands, self.applications, counts)

    def say(self, text):
        print(f"{time.monotonic() - self.began:6.1f} {text}", flush=True)

    def count(self, event, detail=""):
        self.counts[event] += 1
        self.say(f"{event} {detail}")

    def run(self):
        first, second, third = draw_rounds(self.dice)
        self.applications.fill()

        self.busy_round(first)
        self.paused_round(second)
        if self.dice.random() < 0.5:
            self.count("fault: retention overtakes the copy")
            self.applications.overflow()
        self.busy_round(third)

        result = self.operator.finish(third.verifications[0])
        other = self.commands.run(third.verifications[1])
        assert other.agrees, "the two kinds of verification disagree:\n" + "\n".join(other.lines)
        self.judge(result, other)
        self.count(f"end: {result.verdict}")

    def close(self):
        """Leaves the brokers running and empty, also after a failure."""
        for node in set(self.kafka.nodes) - set(self.kafka.running()):
            self.kafka.restart(node)
        self.kafka.settle()

        self.applications.close()
        names = [topic.name for topic in self.applications.topics.values()]
        for answer in self.applications.source.admin.delete_topics(names).values():
            answer.result()

    def judge(self, *results):
        """Checks verifications that have found no difference."""

        def compare():
            judge = Judge(self.applications, self.target.bootstrap)
            for result in results:
                judge.check(result.accepted)

        for result in results:
            listed = {name for name, _ in result.accepted}
            assert listed <= self.operator.accepted, f"nobody has accepted the gaps of {listed}"
            self.count(f"judged: {result.verdict}")

        compare()
        self.target.pass_retention()
        self.count("retention passes")
        compare()

    # ---- faults ----

    def end_gateway(self, plan):
        self.count(f"fault: {plan.gateway_end} gateway", plan.gateway)
        getattr(self.target, plan.gateway_end)(plan.gateway)

    def end_broker(self, plan):
        self.count(f"fault: {plan.broker_end} broker", plan.broker)
        getattr(self.kafka, plan.broker_end)(plan.broker)

    def recover(self, plan):
        self.kafka.restart(plan.broker)
        self.target.restart(plan.gateway)
        self.target.settle()
        self.kafka.settle()

        self.count("fault: preferred leader election")
        self.kafka.elect_preferred()

    # ---- beside running applications ----

    def busy_round(self, plan):
        """The gateway ends when the first records of a backlog arrive, so requests are likely in flight."""
        orders, recovered = self.applications.topics["orders"], threading.Event()
        self.applications.write(orders=BURST_RECORDS)
        before = self.target.records_count(plan.gateway, orders)

        def restart_both():
            try:
                self.end_broker(plan)
                if plan.awaits_takeover:
                    self.kafka.settle()
                    self.target.settle()
                self.recover(plan)
            finally:
                recovered.set()

        def has_begun():
            return first.has_ended() or self.target.records_count(plan.gateway, orders) > before

        with self.applications.running(), ThreadPoolExecutor(1) as pool:
            with self.commands.started(*["--follow"] * plan.follows) as first:
                wait_until(has_begun, "the first copied record", PATIENCE_S, pause=0.004)
                self.end_gateway(plan)
                restarts = pool.submit(restart_both)

                if plan.kills_import:
                    first.kill()
                    self.count("fault: kill import")
                elif plan.follows:
                    restarts.result()
                    first.interrupt()

            if not plan.follows:
                self.repeat_runs(plan, recovered)
            elif plan.kills_import:
                with self.commands.started("--follow") as second:
                    restarts.result()
                    second.interrupt()
            restarts.result()

    def repeat_runs(self, plan, recovered):
        """Dry runs, verifications and copies in turn. Each verification has a record to miss."""
        while True:
            due = self.applications.steps_count + 2
            self.commands.run("--dry-run")
            wait_until(lambda due=due: self.applications.steps_count >= due, "further records", PATIENCE_S)

            result = self.commands.run(plan.verifications[0])
            assert not result.agrees, "new records are not copied:\n" + "\n".join(result.lines)
            self.count(f"beside applications: {result.verdict}")
            if recovered.is_set():
                return

            self.commands.run()

    # ---- with paused applications ----

    def omit(self, plan):
        """Makes one change on the source. A new group has the round's broker as its coordinator."""
        applications, orders = self.applications, self.applications.topics["orders"]
        self.count(f"not copied: {plan.omission}")

        match plan.omission:
            case "record":
                applications.write(table=1)
            case "position":
                applications.groups["idle"].positions[orders.places[0]] += 1
                applications.groups["idle"].commit()
            case "group":
                words = (f"late{number}" for number in range(50))
                fitting = (one for one in words if self.kafka.coordinator(applications.name(one)) == plan.broker)
                applications.add_group(next(fitting, "late"), [orders])
            case "topic":
                applications.add_topic("late", Topic(applications.name("late"), 1))
                applications.write(late=1)
            case "transaction":
                applications.begin_transaction()

    def paused_round(self, plan):
        """Asks for verdicts when all is copied, when one thing is not, and while a broker and a gateway are down."""
        self.judge(self.operator.finish(plan.verifications[0]))

        self.omit(plan)
        result = self.commands.run(plan.verifications[0])
        assert not result.agrees, f"a {plan.omission} is not copied:\n" + "\n".join(result.lines)
        if plan.copies_omission:
            if self.applications.uncommitted:
                self.applications.end_transaction()
            self.commands.run()

        self.end_gateway(plan)
        self.end_broker(plan)
        result = self.commands.run(plan.verifications[1], "--timeout=4")
        self.count(f"while down: {result.verdict}")

        self.recover(plan)
        if result.agrees:
            self.judge(result)


def run_history(*arguments):
    with contextlib.closing(History(*arguments)) as history:
        history.run()
