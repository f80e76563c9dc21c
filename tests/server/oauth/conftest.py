import pytest

from tests.support.tokens import SigningKey, key_set


@pytest.fixture(scope="session")
def key(tmp_path_factory):
    return SigningKey(tmp_path_factory.mktemp("keys"), "first")


@pytest.fixture(scope="session")
def other_key(tmp_path_factory):
    return SigningKey(tmp_path_factory.mktemp("keys"), "second")


@pytest.fixture
def keys_file(key, tmp_path):
    path = tmp_path / "keys.json"
    path.write_bytes(key_set(key.jwk()))
    return path
