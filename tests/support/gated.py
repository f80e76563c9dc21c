"""Parameters of which one is in a gate, while the others rotate."""

import pytest


def one_in(gate, chosen, values, others=pytest.mark.release):
    """`chosen` runs in the gate "all", "upgrades" or "packages", and the other values get the marker `others`.
    A tuple is one case with several arguments. The function itself must not have the marker `release`."""
    values = list(values)
    assert chosen in values
    gated = () if gate == "all" else pytest.mark.release(gate)

    return [
        pytest.param(*(one if isinstance(one, tuple) else [one]), marks=gated if one == chosen else others)
        for one in values
    ]


def in_packages_for(seconds):
    """The markers of a case in the gate packages, for which the fixture `seconds` has this value.
    The function itself must not have the marker `long`."""
    return [pytest.mark.release("packages"), pytest.mark.long(0, short=seconds)]
