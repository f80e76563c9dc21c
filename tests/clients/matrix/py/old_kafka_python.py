"""kafka-python 2.0.2, the version of Debian 12, behind the driver protocol: old_kafka_python.py FOLDER BOOTSTRAP

FOLDER contains the library.
"""

import runpy
import sys

sys.path.insert(0, sys.argv[1])
# Python 3.12 no longer finds this module of the library's copy of six.
sys.modules["kafka.vendor.six.moves"] = runpy.run_path(f"{sys.argv[1]}/kafka/vendor/six.py")["moves"]
import kafka  # noqa: E402
from kafka_python import KafkaPython  # noqa: E402


class OldKafkaPython(KafkaPython):
    abilities = " ".join(word for word in KafkaPython.abilities.split() if word not in ("idempotent", "cooperative", "static"))
    name_field = "topic"

    def __init__(self, bootstrap):
        assert kafka.__version__ == "2.0.2", kafka.__version__
        super().__init__(bootstrap, api_version_auto_timeout_ms=60_000)  # 2 s are not enough on a busy machine

    @staticmethod
    def producer_settings(idempotent):
        """By default this version does not repeat a request that a new leader has refused."""
        return {"retries": 100, "max_in_flight_requests_per_connection": 1}

    @staticmethod
    def member_settings(instance, assignor):
        return {}

    @staticmethod
    def position(offset, metadata):
        return kafka.OffsetAndMetadata(offset, metadata)

    def finish_steps(self):
        """In this version a poll does not end during a join."""


OldKafkaPython(sys.argv[2]).serve()
