"""What a request would undo if it reached Iggy after its gateway has given it up: a commit, or a new topic."""

import itertools

from tests.bridge.cluster.faults.witness import RETRIED, ask
from tests.support.kwire import batch, batches, fetch_body, perr, pparts
from tests.support.ledger import Ledger

STREAM, TOPIC = "lone", "marks"
UNKNOWN_TOPIC, EXISTS = 3, 36
DELETION_TIMEOUT_MS = 8000


class LoneCommits:
    """Rising commits at a gateway without CLUSTER, where no log fences a late one. The next commit would hide
    it, so after each fault a new group takes over, and the earlier groups are only read."""

    def __init__(self, gateway):
        self.gateway, self.ledger = gateway, Ledger()
        self.acknowledged = 0
        self.change_group()

    def change_group(self):
        self.group = self.ledger.add_reader(f"lone-{len(self.ledger.readers)}").name

    def _commit(self, group, offset):
        topics = [{"name": TOPIC, "parts": [{"p": 0, "off": offset}]}]
        error = perr(ask(self.gateway, "OffsetCommit", 8, {"group": group, "topics": topics}))["err"]
        assert error in RETRIED | {0}, f"the gateway without CLUSTER answers a commit with {error}"

        if not error:
            self.ledger.commit(group, 0, offset)
            self.acknowledged += 1
        return not error

    def check(self):
        """Returns the groups that got no answer."""
        question, unanswered = self.ledger.question(), []
        groups = [{"group": name, "topics": [{"name": TOPIC, "parts": [0]}]} for name in question.commits]

        for group in ask(self.gateway, "OffsetFetch", 8, {"groups": groups})["groups"]:
            if group["err"] or (part := pparts(group)[TOPIC, 0])["err"]:
                unanswered.append(group["group"])
            else:
                question.answer_commit("the gateway without CLUSTER", group["group"], 0, part["off"])
        return unanswered

    def work(self, closing):
        has_failed = False
        for offset in itertools.count(1):
            if closing.wait(0.5):
                return

            is_acknowledged = self._commit(self.group, offset)
            if is_acknowledged and has_failed:
                self.change_group()
            has_failed = not is_acknowledged


class RecreatedTopic:
    """Each method sends one request to a gateway, and returns whether it has succeeded."""

    def __init__(self, name):
        self.name = name

    def create(self, gateway):
        answer = ask(gateway, "CreateTopics", 2, {"topics": [{"name": self.name, "n": 1, "rf": -1}]})
        return answer["topics"][0]["err"] in (0, EXISTS)

    def delete(self, gateway):
        answer = ask(gateway, "DeleteTopics", 3, {"names": [self.name], "timeout": DELETION_TIMEOUT_MS})
        return answer["topics"][0]["err"] in (0, UNKNOWN_TOPIC)

    def write(self, gateway):
        topics = [{"name": self.name, "parts": [{"p": 0, "rec": batch([(None, b"new")])}]}]
        return not perr(ask(gateway, "Produce", 7, {"acks": -1, "timeout": 30_000, "topics": topics}))["err"]

    def has_record(self, gateway):
        part = perr(ask(gateway, "Fetch", 11, fetch_body(11, [(self.name, 0, 0)], wait=100)))
        return not part["err"] and any(one["recs"][0].val == b"new" for one in batches(part["rec"]))
