"""The command line of ./test. As a program it prints the help, for which nothing must be installed."""

import argparse
import re

from tests.support import effort

PURPOSE = """\
Builds, installs and runs the tests of one tier. A tool that cannot be installed is a failure.

Without an option: the short unit tests, and the main job on both backends. That installs libraries with apt,
and Python's clients with pip."""


def parse(arguments):
    parser = argparse.ArgumentParser("./test", description=PURPOSE, formatter_class=argparse.RawTextHelpFormatter)
    choice = parser.add_mutually_exclusive_group()
    for tier, text in {
        "all": "everything that a change must pass",
        "release": "the long tests; a NAME can be the gate upgrades or packages, the rotating group\n"
                   "sanitizers, faults, systems or combinations, or a part of a group",
        "long": f"[MINUTES]: fuzzers, campaigns and the soak test share this time ({effort.LONG_MINUTES})",
        "apache": "the bridge in front of Apache Iggy's server, whose program IGGY_SERVER names",
    }.items():
        choice.add_argument(f"--{tier}", dest="tier", action="store_const", const=tier, help=text)
    choice.add_argument("--quick", dest="tier", action="store_const", const="main", help="the tests of ./test without an option")
    choice.add_argument("--oldest", action="store_true", help="print the rotating groups and the gates instead, by the age of their last pass")
    parser.add_argument("--one-node", action="store_true", help="with --apache: only the tests with one node of Iggy")
    parser.add_argument("--list", action="store_true", help="print the names of the tests instead")
    parser.add_argument("--seed", type=int, help="repeats the choices of a test that has printed this seed")
    parser.add_argument("--minutes", type=float, help="the time of --long, also within the group faults, or of apache.cluster.faults")
    parser.add_argument("names", metavar="NAME", nargs="*", help="a regular expression for names or paths of tests")

    # argparse knows no option whose value is present only if it is a number.
    words = list(arguments)
    for at in range(1, len(words)):
        if words[at - 1] == "--long" and re.fullmatch(r"-?[\d.]+", words[at]):
            words[at] = f"--minutes={words[at]}"
    options = parser.parse_intermixed_args(words)

    if options.one_node and options.tier != "apache":
        parser.error("--one-node needs --apache")
    if options.oldest and options.names:
        parser.error("--oldest takes no NAME")
    if options.minutes is not None and not 0 < options.minutes < 1e6:
        parser.error("the minutes must be a positive number")
    for name in options.names:
        try:
            re.compile(name)
        except re.error as error:
            parser.error(f"{name} is no regular expression: {error}")
    return options


if __name__ == "__main__":
    parse(["--help"])
