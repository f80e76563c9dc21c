"""old_kafka_python.py ADDRESS MECHANISM USER PASSWORD: writes a record, reads it in a group, and commits."""

import importlib
import os
import runpy
import sys

# Python 3.12 no longer finds this module of the library's copy of six.
sys.modules["kafka.vendor.six.moves"] = runpy.run_path(f"{os.environ['PYTHONPATH']}/kafka/vendor/six.py")["moves"]
kafka = importlib.import_module("kafka")

address, mechanism, user, password = sys.argv[1:]
settings = {
    "bootstrap_servers": address,
    "security_protocol": "SASL_PLAINTEXT",
    "sasl_mechanism": mechanism,
    "sasl_plain_username": user,
    "sasl_plain_password": password,
    "api_version_auto_timeout_ms": 60_000,
}

kafka.KafkaProducer(retries=100, **settings).send(mechanism, b"hello").get(60)
consumer = kafka.KafkaConsumer(mechanism, group_id=mechanism, auto_offset_reset="earliest", **settings)
record = next(consumer)
consumer.commit()
print(kafka.__version__, record.value.decode(), consumer.committed(kafka.TopicPartition(mechanism, 0)))
consumer.close()
