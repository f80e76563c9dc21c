"""The code blocks of the manual, for the tests that run them."""

import re

from tests import ROOT

SERVES = re.compile(r"(\w+=\S+ )*(\./run|iggy-gateway-kafka)(?! [a-z])(?!.* --(build-only|check-\w+))( [^|;&]+)?")


def _blocks_of(text):
    """A block in a list item loses the indentation of its fence."""
    parts = re.split(r"^( *)```(.*)\n((?:.*\n)*?)\1```$", text, flags=re.M)
    found = zip(parts[0::4], parts[1::4], parts[2::4], parts[3::4], strict=False)
    return [(before, language, re.sub(f"(?m)^{indent}", "", content)) for before, indent, language, content in found]


def blocks(document):
    """(text before it, language, content) of every code block."""
    return _blocks_of((ROOT / document).read_text(encoding="utf-8"))


def commands_of(block):
    """A command continues after a line that ends with &&, and to the end of a script that begins with -ec '."""
    return re.findall(r"^(?:.*&&\n|.* -ec '\n[^']*)*.+", re.sub(r"  +#.*", "", block), re.M)


def _section(document, heading):
    return re.search(rf"^#+ {heading}\n(.*?)(?=^##+ |\Z)", (ROOT / document).read_text(encoding="utf-8"), re.M | re.S)[1]


def commands_under(document, heading):
    """The commands between this heading and the next one of any level."""
    found = _blocks_of(_section(document, heading))
    return [line for _, language, content in found if language == "sh" for line in commands_of(content)]


def quoted_under(document, heading, program):
    """The same for the commands of this program that stand in backticks within a sentence."""
    return re.findall(rf"`({program} [^`\n]+)`", _section(document, heading))


def recipe(name, document="docs/TESTING.md"):
    """The content of the file with this name, and the commands of the next block."""
    found = blocks(document)
    (index,) = (index for index, (before, _, _) in enumerate(found) if before.endswith(f"`{name}`:\n\n"))
    return found[index][2], found[index + 1][2]
