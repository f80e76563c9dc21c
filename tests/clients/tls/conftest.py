"""Roots and certificates, and servers that show them."""

import os

import pytest

from tests.clients.tls.validity import joined
from tests.support.authority import Authority, files_of
from tests.support.deployment import deployment


@pytest.fixture(scope="package")
def stranger(tmp_path_factory):
    """A root that nobody trusts."""
    return Authority(tmp_path_factory.mktemp("roots"), "stranger")


@pytest.fixture(scope="package")
def secure(authority):
    """A server by TLS, for Iggy clients as well."""
    with deployment("embedded", iggy=True, IGGY_LISTEN_TLS="true", INSTANCE_ID=1, **files_of(authority.issue())) as server:
        yield server


@pytest.fixture(scope="package")
def mutual(authority):
    """A server by mutual TLS; Iggy clients need no certificate all the same."""
    with deployment("embedded", iggy=True, IGGY_LISTEN_TLS="true", INSTANCE_ID=1, **files_of(authority.issue(), authority.ca)) as server:
        yield server


@pytest.fixture
def later(preload, tmp_path):
    """later(minutes) moves the date of a server that was started with later.wrapper."""

    def move(minutes):
        os.truncate(file, minutes)

    file = joined(tmp_path / "minutes")
    move.wrapper = preload("support/later_date", LATER_DATE=file)
    return move
