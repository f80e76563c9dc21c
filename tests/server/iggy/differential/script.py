"""The state of one seed. Its calls depend only on the seed and on the results of Apache's server."""

import random
from collections.abc import Callable, Iterator, Sequence
from typing import Any

from tests.server.iggy.differential.calls import KAFKA, ROOT, Call, Target, is_refusal

TOUR = 0  # the seed that takes each step, and tries every edge case
STREAMS = ("shop", KAFKA, "größe 1")
SPARE = Target("spare")  # the stream for topics that last one step
TOPICS = ("orders", "a.b", "Orders")


class Script:
    """answer: performs a call, and returns the result of Apache's server."""

    def __init__(self, seed: int, answer: Callable[[Call], Any]) -> None:
        self.dice, self.answer, self.is_tour = random.Random(seed), answer, seed == TOUR
        self.calls = 0
        self.connection = ROOT  # of calls that name none
        self.ends: dict[tuple[str, str], list[int]] = {}  # the next offset in each partition of each topic
        self.resized: set[tuple[str, str]] = set()  # topics whose number of partitions has changed
        self.groups: set[tuple[tuple[str, str], str]] = set()
        self.favorite: Target | None = None  # topic() mostly chooses this one
        self.has_session = False  # the user with few permissions is logged in

    def ask(self, command: str, *arguments: Any, on: str | None = None, case: str = "") -> Any:
        call = Call(on or self.connection, command, arguments, "")
        words = (self.connection != ROOT and on is None and "as a user", *self._circumstances(call), case)
        call = call._replace(case=", ".join(filter(None, words)))

        self.calls += call.is_counted
        result = self.answer(call)
        if not is_refusal(result):
            self._follow(call, result)
        return result

    def succeeds(self, command: str, *arguments: Any, **how: Any) -> bool:
        return not is_refusal(self.ask(command, *arguments, **how))

    def _circumstances(self, call: Call) -> Iterator[str]:
        target = call.target
        if not target or target.topic is None or call.command == "create_topic":
            return

        if target.names not in self.ends:
            yield "no such topic"
        elif (target.partition or 0) >= len(self.ends[target.names]):
            yield "no such partition"
        if target.names in self.resized and call.command.startswith("get_topic"):
            yield "resized"

        if call.consumer and call.consumer.is_group:
            yield "group" if (target.names, call.consumer.name) in self.groups else "no such group"
        if call.consumer and target.partition is None:
            yield "without a partition"

    def _follow(self, call: Call, result: Any) -> None:
        target, arguments = call.target, call.arguments
        affected = [names for names in self.ends if target and names[0] == target.stream and target.topic in (None, names[1])]

        match call.command:
            case "create_topic":
                self.ends[target.names] = [0] * arguments[1]
                self.resized.discard(target.names)
                self.groups = {group for group in self.groups if group[0] != target.names}
            case "create_partitions":
                self.ends[target.names] += [0] * arguments[1]
                self.resized.add(target.names)
            case "delete_partitions":
                del self.ends[target.names][-arguments[1] :]
                self.resized.add(target.names)
            case "create_group":
                self.groups.add((target.names, arguments[1]))
            case "delete_group":
                self.groups.discard((target.names, arguments[1]))
            case "delete_topic" | "discard" | "delete_stream":
                self.ends = {names: ends for names, ends in self.ends.items() if names not in affected}
            case "purge_topic" | "purge_stream":
                self.ends |= {names: [0] * len(self.ends[names]) for names in affected}
            case "update_topic":
                self.ends[target.stream, arguments[1]] = self.ends.pop(target.names)
            case "send" | "produce":
                count = arguments[1].count if call.command == "send" else arguments[2]
                self.ends[target.names][result["partition"]] = result["offset"] + count

    # ---- choices ----

    def chance(self, share: float) -> bool:
        return self.dice.random() < share

    def one_of(self, *values: Any) -> Any:
        return self.dice.choice(values)

    def some(self, cases: Sequence[Any], count: int = 1) -> Sequence[Any]:
        """The tour takes all."""
        return cases if self.is_tour else self.dice.sample(cases, count)

    def any_topic(self) -> Target:
        return Target(self.one_of(*STREAMS), self.one_of(*TOPICS), None, self.chance(0.15))

    def topic(self) -> Target:
        """Nearly always one that exists."""
        if self.favorite and self.chance(0.8):
            return self.favorite
        if not self.ends or self.chance(0.04):
            return self.any_topic()
        return Target(*self.one_of(*sorted(self.ends)), None, self.chance(0.15))

    def partition(self, topic: Target | None = None) -> Target:
        """Often the first one, so that calls meet, and seldom one that does not exist."""
        topic = topic or self.topic()
        count = len(self.ends.get(topic.names, [0]))
        return topic.at(count if not count or self.chance(0.03) else self.one_of(0, self.dice.randrange(count)))

    def end(self, target: Target) -> int:
        return dict(enumerate(self.ends.get(target.names, []))).get(target.partition or 0, 0)

    def offset(self, target: Target) -> int:
        end = self.end(target)
        return self.one_of(0, max(end - 1, 0), end, self.one_of(end + 5, 2**64 - 1), *4 * [self.dice.randrange(end + 1)])

    def new_topic(self, name: str, partitions: int = 1, options: tuple[Any, ...] = (), stream: str = SPARE.stream) -> Target:
        """For a step that deletes it again. The result names the first partition."""
        target = Target(stream, name, 0)
        self.ask("create_topic", target, partitions, options, on=ROOT)
        return target
