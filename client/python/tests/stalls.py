"""Checks of the client's time limits run in real time. They prove nothing if the machine stands still meanwhile."""

import threading
import time
from typing import Callable, TypeVar

T = TypeVar("T")

STALL = 0.3  # seconds without a turn for this process; less than the shortest limit in a check
ATTEMPTS = 4

_beat = time.monotonic()  # the latest turn
_stalled = 0.0  # the end of the latest stall


def _look() -> None:
    global _beat, _stalled
    before, _beat = _beat, time.monotonic()
    if _beat - before > STALL:
        _stalled = _beat


def _watch() -> None:
    while True:
        time.sleep(STALL / 4)
        _look()


threading.Thread(target=_watch, daemon=True).start()


def despite_stalls(check: Callable[[], T]) -> T:
    """Return the result of a check. Run it again if it has failed while the machine stood still."""
    for _ in range(ATTEMPTS - 1):
        begun = time.monotonic()
        try:
            return check()
        except Exception:
            time.sleep(STALL)  # for the watching thread, and for requests that are on their way
            if _stalled < begun:
                raise
    return check()
