"""Logins and permissions are answered as by Apache Kafka 4.4.0 (kafka-4.4.0.txt, made by ./record), except for what differences.txt lists."""

import concurrent.futures
import pathlib

import pytest

from tests.server.logins.questions import SASL, TOPICS, USERS, WITHOUT_LOGINS, each, logged_in, permissions, sasl, summary
from tests.support.deployment import deployment
from tests.support.kwire import Conn, mktopic, topic_id
from tests.support.permissions import Root
from tests.support.server import ROOT_USER

pytestmark = [pytest.mark.build("asan"), pytest.mark.repeated("tsan")]

HERE = pathlib.Path(__file__).parent
RECORDING = HERE / "kafka-4.4.0.txt"
IGGY_RIGHTS = {"read": (0, 0, 1, 0), "write": (0, 0, 0, 1)}


def prepare(root):
    """Topics, and offsets that a group has committed; the id of the first topic."""
    for topic in TOPICS:
        assert mktopic(root, topic, v=5) == 0
    committed = summary(root.rq("OffsetCommit", 8, {"group": "dora.g"} | each(("t", "t2"), off=1)))
    assert committed == "t=0 t2=0", committed
    return topic_id(root, "t")


def answers(address, without_logins, number):
    """(user or "sasl", question) -> answer"""
    cases = [("sasl", name, address) for name in SASL] + [("sasl", name, without_logins) for name in WITHOUT_LOGINS]
    logged_in(address, "alice").close()  # so that the server has checked her password once, before all cases need it
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        said = pool.map(lambda case: sasl(case[1][2], case[1][1], case[0]), enumerate(cases))
        found = {case[:2]: answer for case, answer in zip(cases, said, strict=True)}
    for user in (*USERS, ROOT_USER):
        found |= {(user, question): answer for question, answer in permissions(address, user, number)}
    return found


def rows(name):
    """The fields of each line of a file."""
    lines = (HERE / name).read_text(encoding="utf-8").splitlines()
    return [[field.strip() for field in line.split("|")] for line in lines if line and not line.startswith("#")]


@pytest.fixture(scope="module")
def ours():
    listeners = "SASL_PLAINTEXT://127.0.0.1:0,PLAINTEXT://127.0.0.1:0"
    with deployment("embedded", iggy=True, LISTENERS=listeners, PRE_AUTH_TIMEOUT_SECS=120, AUTO_CREATE_TOPICS="false", GROUP_OWNERS="prefix", GROUP_INITIAL_REBALANCE_DELAY_MS=0) as server:
        address = server.listeners()
        number = prepare(Conn(address["PLAINTEXT"], timeout=60))
        users = Root(server.iggy_address)
        for user, right in USERS.items():
            users.create(user, right and users.rights_on("t", IGGY_RIGHTS[right]))
        yield answers(address["SASL_PLAINTEXT"], address["PLAINTEXT"], number)


def test_answers_differ_from_kafka_only_where_a_line_says_so(ours):
    allowed, used, wrong = rows("differences.txt"), set(), []
    for who, question, kafka in rows("kafka-4.4.0.txt"):
        answer = ours.pop((who, question), "not asked")
        if answer == kafka:
            continue
        found = [line for line, (users, about, theirs, here, _) in enumerate(allowed)
                 if who in users.split() and (about, theirs, here) == (question, kafka, answer)]
        used.update(found)
        if not found:
            wrong.append(f"{who} | {question} | {kafka} | {answer} |")
    wrong += [f"not recorded: {who} | {question}" for who, question in ours]
    wrong += [f"did not occur: {' | '.join(row)}" for line, row in enumerate(allowed) if line not in used]
    assert not wrong, "\n" + "\n".join(wrong)
