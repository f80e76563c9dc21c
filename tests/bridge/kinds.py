"""The kinds of Bridge that the tests of this folder run on, as parameters for pytest."""

import pytest

from tests.support.apache import APACHE_NODES, version
from tests.support.bridge import GENERATIONS

APACHE = [pytest.param(kind, marks=pytest.mark.apache(build="asan")) for kind in APACHE_NODES]
ALL = [*GENERATIONS, *APACHE]
ONE_NODE = [*GENERATIONS, APACHE[0]]  # for a proxy: a cluster would tell the gateway its real addresses


def protocol_of(kind):
    return version().generation if kind in APACHE_NODES else kind
