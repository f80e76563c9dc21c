"""Neighbours that administer or watch the broker."""

import functools
import json
import shutil
import subprocess
from concurrent.futures import Future

from compare.processes import wait_until
from compare.servers import ADMIN_SECONDS
from confluent_kafka import ConsumerGroupTopicPartitions
from confluent_kafka.admin import AdminClient

from tests.support.builds import binary
from tests.support.kwire import Conn
from tests.support.server import ROOT_PASSWORD, ROOT_USER, environment, page

from .crowds import commit_request, is_committed
from .sites import Site
from .work import BACKLOG, Work, discard_response, frame, new_backlog, repeat, together

CLIENTS = 4
LISTED_TOPICS, LARGE_TOPIC_PARTITIONS = 3000, 1000
WATCHED_TOPICS = 1000  # each has a group
MONITORED_GROUPS, MONITORED_TOPICS = 1000, 100
SEARCH_STEP_BYTES = 32 << 20


def metadata(site: Site) -> Work:
    names = site.new_topics(LISTED_TOPICS)
    request, names_bytes = frame("Metadata", 12, {"topics": None}), sum(map(len, names))

    def client(deadline: float) -> float:
        def ask() -> float:
            conn.s.sendall(request)
            return discard_response(conn.s) > names_bytes

        with site.connect() as conn:
            return repeat(deadline, ask)

    return lambda deadline: together(CLIENTS, lambda _: client(deadline))


def large_topics(site: Site) -> Work:
    """A topic is deleted as soon as all its partitions are served."""

    def create_and_delete() -> float:
        site.subject.delete_topic(site.subject.create_topic(LARGE_TOPIC_PARTITIONS))
        return LARGE_TOPIC_PARTITIONS

    return lambda deadline: repeat(deadline, create_and_delete)


def get(address: str, path: str, login: str = "") -> str:
    status, text = page(address, path, login)
    if status != 200:
        raise RuntimeError(f"{path} has status {status}: {text[:200]}")
    return text


def console_search(site: Site) -> Work:
    """Each client searches a partition for a text that no record has."""
    assert site.server
    address, topic = site.server.http_address, new_backlog(site)

    def client(partition: int, deadline: float) -> float:
        query, offset = f"topic={topic}&partition={partition}&search=needle&read_bytes={SEARCH_STEP_BYTES}", 0

        def step() -> float:
            nonlocal offset
            answer = json.loads(get(address, f"/api/v1/records?{query}&offset={offset}", f"{ROOT_USER}:{ROOT_PASSWORD}"))
            offset = int(answer["next"]) % BACKLOG.stored
            return answer["read_bytes"] / 1e6

        return repeat(deadline, step)

    return lambda deadline: together(CLIENTS, lambda number: client(number, deadline))


def metrics(site: Site) -> Work:
    assert site.server
    address, topics = site.server.http_address, site.new_topics(WATCHED_TOPICS)

    with site.connect() as conn:
        for topic in topics:
            conn.send("OffsetCommit", 7, commit_request(f"group-{topic}", topic, 1, 0))
        if not all(is_committed(conn.response()) for _ in topics):
            raise RuntimeError("a commit has failed")

    def scrape() -> float:
        return f"group-{topics[-1]}" in get(address, "/metrics?detail=partitions")

    return lambda deadline: together(CLIENTS, lambda _: repeat(deadline, scrape))


def try_commit(conn: Conn, request: bytes) -> bool:
    conn.send("OffsetCommit", 7, request)
    return is_committed(conn.response())


def lag_monitor(site: Site) -> Work:
    """A scrape lists the groups, and asks for all offsets of each. Each group has its number as its one offset."""
    topics = site.new_topics(MONITORED_TOPICS)
    places = {f"{topics[0]}-{number}": (topics[number % len(topics)], number) for number in range(MONITORED_GROUPS)}

    with site.connect() as conn:
        conn.rq("FindCoordinator", 3, {"key": topics[0]})
        for group, (topic, offset) in places.items():
            request = commit_request(group, topic, 1, offset)
            wait_until("a commit", functools.partial(try_commit, conn, request))

    def scrape(admin: AdminClient) -> float:
        listed = admin.list_consumer_groups(request_timeout=ADMIN_SECONDS).result().valid
        asked: dict[str, Future[ConsumerGroupTopicPartitions]] = {}
        for group in (one.group_id for one in listed if one.group_id in places):
            asked |= admin.list_consumer_group_offsets([ConsumerGroupTopicPartitions(group)], request_timeout=ADMIN_SECONDS)

        found = {group: [(one.topic, one.offset) for one in future.result().topic_partitions] for group, future in asked.items()}
        if found != {group: [place] for group, place in places.items()}:
            raise RuntimeError("a scrape lacks a group, or has a wrong offset")
        return len(found)

    def work(deadline: float) -> float:
        admin = AdminClient({"bootstrap.servers": site.subject.bootstrap, "log_level": 0})
        return repeat(deadline, lambda: scrape(admin))

    return work


def backup(site: Site) -> Work:
    assert site.server
    program, target = site.server.program or binary(), site.folder.with_name("backup")
    new_backlog(site)

    def copy() -> float:
        variables = environment({"DATA_DIR": str(site.folder)})
        done = subprocess.run([program, "backup", target], env=variables, capture_output=True, text=True)
        if done.returncode:
            raise RuntimeError(f"backup has ended with status {done.returncode}: {done.stderr.strip()}")

        size = sum(path.stat().st_size for path in target.rglob("*"))
        shutil.rmtree(target)
        return size / 1e6

    return lambda deadline: repeat(deadline, copy)
