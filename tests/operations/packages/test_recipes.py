"""The recipes of docs/TESTING.md that need no container, with the commands that stand below them."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest

from tests import TESTS
from tests.support.builds import binary
from tests.support.manual import recipe
from tests.support.wait import wait_until

pytestmark = [pytest.mark.release("packages"), pytest.mark.needs("junit", "go", "node")]

PEERS = Path(os.environ["PEERS_HOME"])
PASSED = {"OrdersTest.java": " 1 tests successful", "orders_test.go": "--- PASS", "orders.test.mjs": " pass 1\n"}
SPRING = pytest.param("SpringTest.java", " 1 tests successful", marks=[pytest.mark.release("systems"), pytest.mark.needs("spring")])


@pytest.mark.parametrize(("name", "passed"), [*(pytest.param(*one, id=one[0]) for one in PASSED.items()), SPRING])
def test_a_recipe_passes_and_leaves_no_folder(name, passed, tmp_path):
    source, command = recipe(name)
    (tmp_path / name).write_text(source)
    (tmp_path / "node_modules").symlink_to(PEERS / "js/node_modules")
    for file in ("go.mod", "go.sum"):
        shutil.copy(Path(TESTS, "clients/matrix/go", file), tmp_path)

    temporary = tmp_path / "temporary"
    temporary.mkdir()
    variables = {key: value for key, value in os.environ.items() if not key.startswith("IGGY_KAFKA_")} | {
        "PATH": f"{Path(binary()).parent}:{os.environ['PATH']}",
        "CLASSPATH": f"{PEERS}/spring/libs/*" if name == "SpringTest.java" else f"{PEERS}/junit/*:{PEERS}/kafka/libs/*",
        "TMPDIR": str(temporary),
        "GOFLAGS": "-trimpath -vet=off",  # with the next one, Go reuses what peers/setup.sh has compiled
        "CGO_ENABLED": "0",
    }
    done = subprocess.run(command, shell=True, cwd=tmp_path, env=variables, text=True, timeout=500,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT)

    assert done.returncode == 0 and passed in done.stdout, done.stdout
    assert f"{temporary}/iggy-gateway-kafka-" in done.stdout
    wait_until(lambda: not list(temporary.glob("iggy-gateway-kafka-*")))
