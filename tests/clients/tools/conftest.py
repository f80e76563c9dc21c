"""One JVM runs Kafka's tools for all tests of a file."""

import contextlib
import pathlib
import subprocess

import pytest

from tests import TESTS
from tests.support.driver import Driver
from tests.support.java import OPTIONS, kafka_classes
from tests.support.peers import HOME

HERE = pathlib.Path(__file__).parent


@pytest.fixture(scope="module")
def jvm(tmp_path_factory):
    folder = tmp_path_factory.mktemp("classes")
    path = ["-cp", f"{folder}:{HOME}/kafka/libs/*"]
    sources = [HERE / "AdminCall.java", HERE.parent / "matrix/Tools.java"]
    quick = [f"-J{option}" for option in OPTIONS]
    subprocess.run(["javac", *quick, "-proc:none", *path, "-d", folder, *sources], check=True)

    silent = ["-Dkll=OFF", f"-Dlog4j2.configurationFile={TESTS}/peers/kafka/log4j2.properties"]
    with contextlib.closing(Driver(["java", *OPTIONS, *silent, *kafka_classes(folder), "Tools"], folder / "log")) as driver:
        yield driver
