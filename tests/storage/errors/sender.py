"""sender.py NAME=VALUE...: Sender.java with librdkafka."""

import sys
import threading

from confluent_kafka import Producer


def report(error, record):
    print(record.key().decode(), error or "delivered", flush=True)


def poll(producer):
    while True:
        producer.poll(1)


def main():
    producer = Producer(dict(argument.split("=") for argument in sys.argv[1:]))
    threading.Thread(target=poll, args=[producer], daemon=True).start()
    for line in sys.stdin:
        topic, partition, key, size = line.split()
        producer.produce(topic, bytes(int(size)), key, int(partition), on_delivery=report)


main()
