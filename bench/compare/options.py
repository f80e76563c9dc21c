"""The command line. bench/run reads it too, before the Python packages of the tests are installed."""

import argparse

SERVERS = ("kafka", "kafka-sync", "log", "log-nosync", "bridge", "bridge-sync", "control-log", "control-bridge",
           "old-log", "old-bridge")


def selects(only: str, title: str) -> bool:
    """only: the value of --only."""
    return any(text in title for text in only.split("|"))


def server_names(text: str) -> list[str]:
    names = text.split(",")
    if unknown := set(names) - set(SERVERS):
        raise argparse.ArgumentTypeError(f"{', '.join(sorted(unknown))}: choose from {','.join(SERVERS)}")
    return names


def add_options(parser: argparse.ArgumentParser) -> None:
    """Those that the other modes of bench/run do not have."""
    group = parser.add_argument_group("the comparison")
    group.add_argument("--headline", action="store_true", help="the long rows, instead of the short ones")
    group.add_argument("--bystander", action="store_true", help="the delays of three small clients beside one heavy neighbour")
    group.add_argument("--seconds", type=float, metavar="N", help="the length of a run; 1, 60 with --headline, or 4 with --bystander")
    group.add_argument("--servers", type=server_names, metavar="LIST", help=f"some of {','.join(SERVERS)}")
    group.add_argument("--old", metavar="PROGRAM", help="an earlier build, which runs as old-log and old-bridge")
    group.add_argument("--json", metavar="FILE", help="save all runs")
    group.add_argument("--markdown", metavar="FILE", help="write the tables for bench/README.md")
    group.add_argument("--chart", metavar="FILE", help="--headline: draw the figures of the README as SVG")
    group.add_argument("--from", dest="saved", nargs="+", metavar="FILE",
                       help="show the runs that --json saved, and measure nothing; a later file replaces rows")


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="bench/run")
    parser.add_argument("--quick", action="store_true")
    parser.add_argument("--repeats", type=int)
    parser.add_argument("--only", default="")
    add_options(parser)
    options = parser.parse_args()

    if options.repeats is not None and options.repeats < 1:
        parser.error("--repeats must be at least 1")
    if options.seconds is not None and not options.seconds > 0:
        parser.error("--seconds must be above 0")
    if options.bystander and options.headline:
        parser.error("give at most one of --bystander and --headline")
    if options.chart and not options.headline:
        parser.error("--chart needs --headline")

    possible = [name for name in SERVERS if options.old or not name.startswith("old-")]
    options.servers = options.servers or possible
    if not set(options.servers) <= set(possible):
        parser.error("old-log and old-bridge need --old")
    return options
