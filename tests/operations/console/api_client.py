"""A client of the console's API, and stock Kafka clients to compare it with."""

import contextlib
import json
import time
import urllib.parse

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from tests.support.deployment import deployment
from tests.support.server import page
from tests.support.wait import wait_until

HTTP = {"HTTP_ADDR": "127.0.0.1:0"}


@contextlib.contextmanager
def serving(kind, **settings):
    """Gives the server for Kafka clients, and the one for Iggy clients."""
    settings |= HTTP | {"GROUP_INITIAL_REBALANCE_DELAY_MS": 0}
    with deployment(kind, iggy=True, **settings) as running:
        yield running.brokers[0], running.iggy_server


class Api:
    def __init__(self, server, login=None):
        self.address, self.login = server.http_address, login

    def ask(self, route, **query):
        path = f"/api/v1/{route}" + (f"?{urllib.parse.urlencode(query)}" if query else "")
        status, text = page(self.address, path, self.login)
        assert len(text.encode()) <= 1 << 20
        return status, json.loads(text)

    def get(self, route, **query):
        status, answer = self.ask(route, **query)
        assert status == 200, answer
        return answer

    def items(self, route, **query):
        return self.get(route, **query)[route]["items"]

    def refresh(self):
        """Waits until the shared measurements include all that has happened."""
        now = time.time() * 1000
        wait_until(lambda: (o := self.get("overview"))["taken_at"] > now and o["greatest_lag"] is not None, seconds=90)


class Clients:
    def __init__(self, server, login=None):
        self.settings = {"bootstrap.servers": server.bootstrap, "log_level": 0}
        if login:
            user, password = login.split(":")
            self.settings |= {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN"}
            self.settings |= {"sasl.username": user, "sasl.password": password}
        self.admin = AdminClient(self.settings)

    def create(self, topic, partitions=1, settings=None):
        self.admin.create_topics([NewTopic(topic, partitions, config=settings or {})])[topic].result()

    def send(self, topic, records, codec="none"):
        producer, errors = Producer(self.settings | {"compression.type": codec}), []
        producer.list_topics(topic, 60)
        for record in records:
            producer.produce(topic, on_delivery=lambda error, _: errors.append(error), **record)
        assert producer.flush(60) == 0
        assert not any(errors)

    def consumer(self, group="unused", settings=None):
        usual = {"group.id": group, "enable.auto.commit": False, "fetch.wait.max.ms": 10}
        return contextlib.closing(Consumer(self.settings | usual | (settings or {})))

    def commit(self, group, *places):
        with self.consumer(group) as consumer:
            consumer.commit(offsets=[TopicPartition(*place) for place in places], asynchronous=False)

    def read(self, topic):
        """All messages of partition 0."""
        with self.consumer(settings={"enable.partition.eof": True}) as consumer:
            consumer.assign([TopicPartition(topic, 0, -2)])
            found = []
            while not (message := consumer.poll(60)).error():
                found.append(message)
            return found
