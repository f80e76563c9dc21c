"""A function that runs in a process of its own, so that it shares Python's lock with no other client."""

import contextlib
import multiprocessing
import os
import signal
from collections.abc import Callable
from multiprocessing.connection import Connection
from typing import Any

ANSWER_SECONDS_MAX = 180


class Child:
    """The function gets its end of a pipe. The stack kills the process, and the programs that it has started.

    The process is forked, so the benchmark's own process must have no threads and no client of librdkafka."""

    def __init__(self, stack: contextlib.ExitStack, name: str, function: Callable[[Connection], None]) -> None:
        self.name = name
        self.pipe, far_end = multiprocessing.Pipe()
        stack.enter_context(self.pipe)

        with far_end:
            self.pid = os.fork()
            if self.pid == 0:
                self.serve(function, far_end)
        stack.callback(self.kill)

    def serve(self, function: Callable[[Connection], None], pipe: Connection) -> None:
        """Never returns, because the stacks of the parent would end its servers."""
        try:
            # Linux shares the cores equally among sessions, so many threads do not outweigh a server.
            os.setsid()
            self.pipe.close()
            function(pipe)
        except Exception as error:
            pipe.send(RuntimeError(f"{self.name} has failed: {type(error).__name__}: {error}"))
        finally:
            os._exit(0)

    def kill(self) -> None:
        os.kill(self.pid, signal.SIGKILL)
        with contextlib.suppress(ProcessLookupError):  # the child has not yet begun its session
            os.killpg(self.pid, signal.SIGKILL)
        os.waitpid(self.pid, 0)

    def answer(self) -> Any:
        """The next message of the function. Raises its error."""
        if not self.pipe.poll(ANSWER_SECONDS_MAX):
            raise RuntimeError(f"{self.name} has not finished within {ANSWER_SECONDS_MAX} s")

        try:
            message = self.pipe.recv()
        except EOFError:
            raise RuntimeError(f"{self.name} has ended") from None

        if isinstance(message, RuntimeError):
            raise message
        return message
