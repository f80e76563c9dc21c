"""tests/python record.py   writes the answers of a live Apache Kafka to kafka-4.4.0.json.xz. Needs tests/peers/setup.sh."""

import json
import lzma
import os

from tests.server.acls.bindings import SETS
from tests.server.acls.trial import RECORDING, Trial
from tests.support.deployment import deployment
from tests.support.permissions import PASSWORD
from tests.support.server import ROOT_PASSWORD, ROOT_USER, free_ports

plain = free_ports()
address = f"127.0.0.1:{free_ports()}"
listeners = f"PLAINTEXT://127.0.0.1:{plain},SASL_PLAINTEXT://{address}"
os.environ["KEXTRA"] = f"""listeners={listeners},CONTROLLER://127.0.0.1:{plain + 1}
advertised.listeners={listeners}
listener.security.protocol.map=CONTROLLER:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,PLAINTEXT:PLAINTEXT
sasl.enabled.mechanisms=PLAIN
listener.name.sasl_plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule \
    required user_{ROOT_USER}="{ROOT_PASSWORD}" user_ali="{PASSWORD}" user_alice="{PASSWORD}";
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:{ROOT_USER};User:ANONYMOUS
offsets.topic.num.partitions=1
controller.quorum.append.linger.ms=0"""

with deployment("kafka", port=plain):
    trial = Trial(address)
    found = {"unusual": trial.unusual(), "sets": [trial.answers(seed) for seed in range(SETS)]}

RECORDING.write_bytes(lzma.compress(json.dumps(found, indent=0).encode(), preset=6 | lzma.PRESET_EXTREME))
print(f"{sum(map(len, found['sets']))} answers in {RECORDING}")
