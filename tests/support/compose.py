"""The image and the services of compose.yaml, as far as tests need them."""

import re

from confluent_kafka.admin import AdminClient, ConfigResource, NewTopic

from tests import ROOT

CONTAINERFILE = (ROOT / "Containerfile").read_text()
IMAGE = dict(re.findall(r"IGGY_KAFKA_(\w+)=(\S+)", CONTAINERFILE))  # the settings, without their prefix
LISTENER_SETTINGS = ("BIND_ADDR", "ADVERTISED_HOST", "INTERNAL_LISTENER")
TEXT = (ROOT / "compose.yaml").read_text(encoding="utf-8")
SERVICES = dict(re.findall(r"^  ([\w-]+):.*\n((?:    .*\n)+)", TEXT.partition("\nnetworks:")[0], re.M))


def environment_of(service):
    """A service with `<<: *NAME` also has the variables of the service NAME."""
    model = re.search(r"^    <<: \*(\S+)", SERVICES[service], re.M)
    own = dict(re.findall(r'^ +(IGGY_\w+): "?([^"\n]+)', SERVICES[service], re.M))
    return (environment_of(model[1]) if model else {}) | own


def settings_of(service):
    return {name.removeprefix("IGGY_KAFKA_"): value for name, value in environment_of(service).items()}


def check_topics_of_connect(bootstrap):
    """Creates the topics of a Connect worker with its defaults, and Debezium's schema history."""
    admin = AdminClient({"bootstrap.servers": bootstrap})
    wanted = {
        "connect-configs": (3, {"cleanup.policy": "compact"}),
        "schema-history": (1, {"cleanup.policy": "delete", "retention.ms": str(2**63 - 1), "retention.bytes": "-1"}),
    }
    for name, (factor, settings) in wanted.items():
        admin.create_topics([NewTopic(name, 1, factor, config=settings)])[name].result(60)
        topic = ConfigResource("topic", name)
        shown = admin.describe_configs([topic])[topic].result(60)
        assert {key: shown[key].value for key in settings} == settings
