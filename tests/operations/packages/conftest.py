"""Fixtures for the tests of the image."""

import contextlib

import pytest

from tests.operations.packages.image_containers import Container, build_image


@pytest.fixture(scope="module")
def image(tmp_path_factory):
    return build_image(tmp_path_factory.mktemp("image"))


@pytest.fixture
def start(network, image, tmp_path):
    def start_one(**service):
        container = Container(image, tmp_path, service)
        started.callback(container.remove)
        return container

    with contextlib.ExitStack() as started:
        yield start_one
