"""The services of compose.yaml, as far as tests need them."""

import re
from pathlib import Path

TEXT = (Path(__file__).parents[2] / "compose.yaml").read_text(encoding="utf-8")
SERVICES = dict(re.findall(r"^  ([\w-]+):.*\n((?:    .*\n)+)", TEXT.partition("\nnetworks:")[0], re.M))


def environment_of(service):
    """A service with `<<: *NAME` also has the variables of the service NAME."""
    model = re.search(r"^    <<: \*(\S+)", SERVICES[service], re.M)
    own = dict(re.findall(r'^ +(IGGY_\w+): "?([^"\n]+)', SERVICES[service], re.M))
    return (environment_of(model[1]) if model else {}) | own


def settings_of(service):
    return {name.removeprefix("IGGY_KAFKA_"): value for name, value in environment_of(service).items()}
