"""Runs the traffic of a small shop through a new server, and saves pictures of the overview and of the records."""

import argparse
import json
import math
import random
import threading
import time

from confluent_kafka import Consumer, Producer
from confluent_kafka.admin import AdminClient, NewTopic

from tests.support.browser import Browser
from tests.support.deployment import deployment

# name: partitions, records per second
TOPICS = {
    "page-views": (12, 1500),
    "orders": (6, 300),
    "payments": (3, 240),
    "stock-changes": (6, 420),
    "shipments": (3, 120),
    "reviews": (1, 20),
    "customers": (3, 40),
}
# name: topic, members, most records per second of a member
GROUPS = {
    "analytics": ("page-views", 3, 540),
    "billing": ("orders", 2, 150),
    "fraud-check": ("payments", 1, 1000),
    "search-index": ("stock-changes", 2, 230),
    "recommendations": ("page-views", 2, 1500),
}
TICK_SECONDS = 0.1
WIDTH = 1240


def send_order(producer, topic):
    customer = f"customer-{random.randrange(1000, 9999)}"
    order = {
        "id": random.getrandbits(62),
        "customer": customer,
        "total": random.randrange(500, 40000) / 100,
        "paid": True,
        "items": [{"sku": f"A-{random.randrange(999)}", "quantity": random.randint(1, 4)}],
    }
    producer.produce(topic, json.dumps(order), customer, headers={"trace-id": random.randbytes(8).hex()})


def trade(bootstrap, stop):
    admin = AdminClient({"bootstrap.servers": bootstrap})
    for created in admin.create_topics(
        [NewTopic(name, count) for name, (count, _) in TOPICS.items()]
    ).values():
        created.result()

    producer, consumers = Producer({"bootstrap.servers": bootstrap, "acks": 1, "linger.ms": 50}), []
    for group, (topic, members, rate) in GROUPS.items():
        for number in range(members):
            consumer = Consumer(
                {
                    "bootstrap.servers": bootstrap,
                    "group.id": group,
                    "group.protocol": "consumer",
                    "auto.commit.interval.ms": 2000,
                    "client.id": f"{group}-{number}",
                    "auto.offset.reset": "earliest",
                }
            )
            consumer.subscribe([topic])
            consumers.append((consumer, rate))

    start, seconds = time.monotonic(), 0
    while not stop.wait(start + (seconds := seconds + TICK_SECONDS) - time.monotonic()):
        demand = 0.8 + seconds / 400 + 0.25 * math.sin(seconds / 13) + 0.08 * math.sin(seconds / 3.1)
        for topic, (_, rate) in TOPICS.items():
            for _ in range(round(rate * TICK_SECONDS * demand * random.uniform(0.6, 1.4))):
                send_order(producer, topic)
        producer.poll(0)
        for consumer, rate in consumers:
            consumer.consume(round(rate * TICK_SECONDS), 0)

    producer.flush()
    for consumer, _ in consumers:
        consumer.close()


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("directory", help="where console.png and records.png are written")
    parser.add_argument("--seconds", type=int, default=320, help="of traffic before the pictures")
    arguments = parser.parse_args()

    with Browser() as browser, deployment("embedded", HTTP_ADDR="127.0.0.1:0") as server:
        print(f"http://{server.http_address}/ has traffic for {arguments.seconds} s", flush=True)
        stop = threading.Event()
        shop = threading.Thread(target=trade, args=(server.bootstrap, stop))
        shop.start()
        try:
            browser.screen(WIDTH, "dark")
            browser.open(server.http_address)
            time.sleep(arguments.seconds)
            browser.wait("$$('tbody')[0]?.rows.length", len(GROUPS))
            browser.screen(WIDTH, "dark", browser.run("document.body.offsetHeight"), scale=1.5)
            browser.screenshot(f"{arguments.directory}/console.png")

            browser.screen(WIDTH, "dark", 720, scale=1.5)
            browser.open(server.http_address, "records?topic=orders&partition=0&offset=1000&record=0-1002")
            browser.wait("document.body.innerText.includes('trace-id') && $$('tbody tr').length > 10")
            browser.screenshot(f"{arguments.directory}/records.png")
        finally:
            stop.set()
            shop.join()


if __name__ == "__main__":
    main()
