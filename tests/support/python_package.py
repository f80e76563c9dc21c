"""The Python package around the program under test, without the build of a wheel."""

import re
import shutil
from pathlib import Path

import tomllib

from tests import ROOT
from tests.support.builds import binary


def lay_out(site):
    """Fills a folder for PYTHONPATH as pip would, with the entry points of pyproject.toml."""
    package = shutil.copytree(ROOT / "packaging/python/iggy_gateway_kafka", site / "iggy_gateway_kafka")
    (package / "bin").mkdir()
    (package / "bin/iggy-gateway-kafka").symlink_to(Path(binary()).resolve())

    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    ((name, module),) = project["entry-points"]["pytest11"].items()
    dist_info = site / "iggy_gateway_kafka-0.dist-info"
    dist_info.mkdir()
    (dist_info / "METADATA").write_text(f"Name: {project['name']}\nVersion: 0\n")
    (dist_info / "entry_points.txt").write_text(f"[pytest11]\n{name} = {module}\n")


def write_examples(folder):
    """Saves the files that docs/PYTHON.md shows, and returns the number of tests in them."""
    examples = re.findall(r"`(\w+\.py)`:\n\n```python\n(.*?)```", (ROOT / "docs/PYTHON.md").read_text(), re.S)
    for name, text in examples:
        (folder / name).write_text(text)
    return sum(text.count("def test_") for _, text in examples)
