"""The code blocks of the manual, for the tests that run them."""

import re

from tests import ROOT


def _blocks_of(text):
    parts = re.split(r"^```(.*)\n((?:.*\n)*?)```$", text, flags=re.M)
    return list(zip(parts[0::3], parts[1::3], parts[2::3], strict=False))


def blocks(document):
    """(text before it, language, content) of every code block."""
    return _blocks_of((ROOT / document).read_text(encoding="utf-8"))


def commands_of(block):
    return [re.sub(r"  +#.*", "", line) for line in block.splitlines()]


def commands_under(document, heading):
    """The commands between this heading and the next one of any level."""
    section = re.search(rf"^#+ {heading}\n(.*?)(?=^##+ |\Z)", (ROOT / document).read_text(encoding="utf-8"), re.M | re.S)[1]
    return [line for _, language, content in _blocks_of(section) if language == "sh" for line in commands_of(content)]


def recipe(name, document="docs/TESTING.md"):
    """The content of the file with this name, and the commands of the next block."""
    found = blocks(document)
    (index,) = (index for index, (before, _, _) in enumerate(found) if before.endswith(f"`{name}`:\n\n"))
    return found[index][2], found[index + 1][2]
