"""The one way to wait for a condition."""

import time


class TimedOut(AssertionError):
    """The condition stayed false. An assertion inside the condition does not have this type."""


def wait_until(condition, what="", seconds=60, pause=0.02):
    """Calls condition() until its result is true, and returns that. An exception of it ends the wait.

    After `seconds` it raises TimedOut with `what`: a text, or a function that describes the last state.
    The pauses between the calls grow from 2 ms to `pause` seconds."""
    __tracebackhide__ = True
    deadline, delay = time.monotonic() + seconds, 0.002

    while not (result := condition()):
        if time.monotonic() >= deadline:
            raise TimedOut(f"not within {seconds:g} s: {what() if callable(what) else what}")
        time.sleep(delay)
        delay = min(2 * delay, pause)

    return result
