"""The tier and the seed of this run. They are environment variables, so that child processes know them too."""

import os

LONG_MINUTES = 60


def choose(tier, given_seed, drawn_seed):
    os.environ["TEST_TIER"] = tier
    os.environ["TEST_SEED"] = "" if given_seed is None else str(given_seed)
    os.environ["TEST_DRAWN_SEED"] = str(drawn_seed)


def tier():
    return os.environ.get("TEST_TIER", "all")


def seed(fixed=None):
    """That of --seed, otherwise `fixed`, otherwise a random one that stays the same for the whole run."""
    if given := os.environ.get("TEST_SEED"):
        return int(given)
    return int(os.environ.get("TEST_DRAWN_SEED", 0)) if fixed is None else fixed


def size(usual, full):
    """`full` for --release and --long."""
    return full if tier() in ("release", "long") else usual
