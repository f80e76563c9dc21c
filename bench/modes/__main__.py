"""python -m modes MODULE OPTIONS: bench/run starts this with the Python of tests/peers. OPTIONS is JSON."""

import argparse
import importlib
import json
import subprocess
import sys

from compare.processes import clean_end

from tests.support.builds import binary

from .rows import NothingToMeasure, need_program

options = argparse.Namespace(**json.loads(sys.argv[2]))
try:
    need_program(binary())
    with clean_end():
        importlib.import_module(f"modes.{sys.argv[1]}").run(options)
except (NothingToMeasure, RuntimeError, OSError, subprocess.SubprocessError) as error:
    print(f"bench: {error}", file=sys.stderr)
    sys.exit(2 if isinstance(error, NothingToMeasure) else 1)
