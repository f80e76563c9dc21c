"""The build backend for pip: scikit-build-core, and after a failed build the names of missing packages."""

import subprocess
import sys
from typing import Any

from scikit_build_core import build

build_sdist = build.build_sdist
get_requires_for_build_sdist = build.get_requires_for_build_sdist
get_requires_for_build_wheel = build.get_requires_for_build_wheel
prepare_metadata_for_build_wheel = build.prepare_metadata_for_build_wheel


def build_wheel(*arguments: Any, **options: Any) -> str:
    # The build comes before the check, because other systems have the libraries under other package names.
    try:
        return build.build_wheel(*arguments, **options)
    except SystemExit:
        if missing := subprocess.check_output(["sh", "tools/setup", "--missing", "build"], text=True).strip():
            print("\nThe build needs GCC 16, and packages that were not found. On Debian 12, root installs the latter with:\n"
                  f"  apt-get update && apt-get install -y --no-install-recommends --no-remove {missing}",
                  file=sys.stderr)
        raise
