"""librdkafka as a steady client (README.md): librdkafka.py BOOTSTRAP TOPIC"""

import os
import sys
import threading

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

BOOTSTRAP, TOPIC = sys.argv[1:]
SETTINGS = {"bootstrap.servers": BOOTSTRAP}
if "OAUTH_TOKEN_URL" in os.environ:
    SETTINGS |= {
        "security.protocol": "SASL_PLAINTEXT",
        "sasl.mechanism": "OAUTHBEARER",
        "sasl.oauthbearer.method": "oidc",
        "sasl.oauthbearer.token.endpoint.url": os.environ["OAUTH_TOKEN_URL"],
        "sasl.oauthbearer.client.id": os.environ["OAUTH_CLIENT_ID"],
        "sasl.oauthbearer.client.secret": os.environ["OAUTH_CLIENT_SECRET"],
        "https.ca.location": os.environ["OAUTH_CA_FILE"],
    }
if "PLAIN_USER" in os.environ:
    SETTINGS |= {
        "security.protocol": "SASL_SSL",
        "sasl.mechanism": "PLAIN",
        "sasl.username": os.environ["PLAIN_USER"],
        "sasl.password": os.environ["PLAIN_PASSWORD"],
        "ssl.ca.location": os.environ["SSL_CERT_FILE"],
    }
members = set()


def say(*words):
    os.write(1, f"{' '.join(map(str, words))}\n".encode())  # one write, so that threads do not mix lines


def delivered(error, record):
    if error:
        say("error producer", error)
    else:
        # There is no offset if the library has inferred the acknowledgement from that of a later batch.
        offset = -1 if record.offset() is None else record.offset()
        say("acked", record.partition(), offset, record.value().decode())


def report_deliveries(producer):
    while True:
        producer.poll(1)


def read_and_commit(consumer, group, ends):
    """ends: the offsets to commit, by partition. A rebalance during a poll clears them."""
    while (record := consumer.poll(0 if ends else 1)) is not None:
        if record.error():
            raise KafkaException(record.error())
        say("read", group, record.partition(), record.offset(), record.value().decode())
        ends[record.partition()] = record.offset() + 1
    if not ends:
        return

    offsets = [TopicPartition(TOPIC, *end) for end in ends.items()]
    ends.clear()
    for result in consumer.commit(offsets=offsets, asynchronous=False):
        if result.error:
            raise KafkaException(result.error)
        say("committed", group, result.partition, result.offset)


def consume(member, group, protocol):
    manual = {"enable.auto.commit": False, "auto.offset.reset": "earliest"}
    chosen = {} if protocol == "classic" else {"group.protocol": protocol}  # version 2.3 lacks the setting
    consumer = Consumer(SETTINGS | manual | chosen | {"group.id": group})
    ends = {}
    consumer.subscribe([TOPIC], on_assign=lambda *_: say("assigned", group), on_revoke=lambda *_: ends.clear())

    while member in members:
        try:
            read_and_commit(consumer, group, ends)
        except KafkaException as error:
            say("error", group, error)
    consumer.close()


def main():
    producer = Producer(SETTINGS | ({"enable.idempotence": True} if "IDEMPOTENT" in os.environ else {}))
    threading.Thread(target=report_deliveries, args=[producer], daemon=True).start()

    for line in sys.stdin:
        match line.split():
            case "send", partition, value:
                producer.produce(TOPIC, value, partition=int(partition), on_delivery=delivered)
            case "join", member, group, protocol:
                members.add(member)
                threading.Thread(target=consume, args=[member, group, protocol], daemon=True).start()
            case "leave", member:
                members.remove(member)
            case _:
                raise ValueError(line)
    os._exit(0)


main()
