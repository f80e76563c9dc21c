"""The tests that need the whole server or other programs. README.md has the map."""

from pathlib import Path

TESTS = Path(__file__).resolve().parent
ROOT = TESTS.parent
