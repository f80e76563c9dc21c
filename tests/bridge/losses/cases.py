"""Parameters for the tests of this folder. A site is a kind of Bridge; "+gateways" means two with CLUSTER=on."""

import itertools
from collections.abc import Iterable

import pytest

SITES = ("0.11", "0.11+gateways", "0.12", "0.12+gateways", "node")


def cases(*choices: Iterable[str], usual: Iterable[str] = (), slow: str = "", sites: Iterable[str] = SITES) -> list:
    """All combinations run in --release, and the usual ones also in --all. The slow one is in the gate packages."""
    combinations = {"-".join(one): one for one in itertools.product(sites, *choices)}
    assert combinations.keys() >= {*usual, slow} - {""}

    def mark(name: str) -> pytest.MarkDecorator | list[pytest.MarkDecorator]:
        if name.startswith("apache"):
            return [pytest.mark.apache, pytest.mark.protocol_0_11("purge")]
        if name == slow:
            return pytest.mark.release("packages")
        return pytest.mark.repeated("release") if name in usual else pytest.mark.release

    return [pytest.param(*one, id=name, marks=mark(name)) for name, one in combinations.items()]
