"""Apache's server does not raise its limit on open files, and Docker's default is enough for 250 partitions."""

import pytest
import yaml

from tests.support.compose import TEXT

pytestmark = pytest.mark.build(None)

HARD_LIMIT_OF_SYSTEMD = 524288  # a rootless container cannot get more


def test_each_iggy_server_of_compose_has_a_high_limit_on_open_files():
    servers = [one for one in yaml.safe_load(TEXT)["services"].values() if "apache/iggy" in one.get("image", "")]
    assert {one["ulimits"].get("nofile") for one in servers} == {HARD_LIMIT_OF_SYSTEMD}
