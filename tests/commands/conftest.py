"""For the tests of the commands: the folders whose modules they import."""

import sys
from pathlib import Path

sys.path += [str(Path(__file__).parents[1] / folder) for folder in ("server/durability", "promises", "long")]
