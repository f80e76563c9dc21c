"""tests/python record.py   writes to kafka-4.4.0.txt what a live Apache Kafka answers to questions.py. Needs tests/peers/setup.sh."""

import os

from tests.server.logins import questions
from tests.server.logins.test_as_kafka import RECORDING, answers, prepare
from tests.support.deployment import deployment
from tests.support.kwire import Conn
from tests.support.server import ROOT_USER, free_ports
from tests.support.wait import wait_until

SETTINGS = """listeners=PLAINTEXT://127.0.0.1:{plain},CONTROLLER://127.0.0.1:{controller},SASL_PLAINTEXT://127.0.0.1:{sasl}
advertised.listeners=PLAINTEXT://127.0.0.1:{plain},SASL_PLAINTEXT://127.0.0.1:{sasl}
listener.security.protocol.map=CONTROLLER:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,PLAINTEXT:PLAINTEXT
sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512
listener.name.sasl_plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required {users};
listener.name.sasl_plaintext.scram-sha-256.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
listener.name.sasl_plaintext.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:{root};User:ANONYMOUS
auto.create.topics.enable=false"""


def grant(conn):
    """The permissions of questions.USERS as ACLs."""
    operations = {"read": questions.READ, "write": questions.WRITE}
    acls = [questions.acl(user, operations[right], "t") for user, right in questions.USERS.items() if right]
    acls.append(questions.acl("dora", questions.READ, "dora.", questions.GROUP, pattern=4))  # a prefix
    answer = conn.rq("CreateAcls", 2, {"acls": acls})
    assert all(result["err"] == 0 for result in answer["results"]), answer


plain = free_ports()
sasl = free_ports()
users = " ".join(f'user_{user}="{password}"' for user, password in questions.PASSWORDS.items())
os.environ["KEXTRA"] = SETTINGS.format(plain=plain, controller=plain + 1, sasl=sasl, users=users, root=ROOT_USER)
with deployment("kafka", port=plain) as kafka:
    address = f"127.0.0.1:{sasl}"
    root = Conn(kafka.bootstrap, timeout=60)
    # Until the topic with the committed offsets is there, Kafka has no coordinator.
    wait_until(lambda: root.rq("FindCoordinator", 3, {"key": "dora.g", "type": 0})["err"] == 0 and root.rq("Heartbeat", 3, {"group": "dora.g", "gen": 1, "member": "x"})["err"] == 25)
    wait_until(lambda: root.rq("InitProducerId", 4, {})["err"] == 0)
    topic_id = prepare(root)
    grant(root)
    wait_until(lambda: questions.summary(questions.logged_in(address, "bob").rq("Metadata", 9, questions.named("t"))) == "t=0")
    found = answers(address, kafka.bootstrap, topic_id)
with open(RECORDING, "w", encoding="utf-8") as file:
    file.writelines(f"{who} | {question} | {answer}\n" for (who, question), answer in found.items())
print(f"{len(found)} answers in {RECORDING}")
