"""Linux's handles of processes. Python has these functions only if it was compiled with newer kernel headers."""

import ctypes
import os

_LIBC = ctypes.CDLL(None, use_errno=True)


def _checked(result):
    if result < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return result


def pidfd_open(pid):
    """A descriptor that becomes readable when the process ends. Raises ProcessLookupError if there is none."""
    return _checked(_LIBC.pidfd_open(pid, 0))


def pidfd_send_signal(handle, number):
    _checked(_LIBC.pidfd_send_signal(handle, int(number), None, 0))
