"""Lets cleanup continue briefly after its caller is interrupted by a cancellation, KeyboardInterrupt or SystemExit.

A release is a request that gives up a lock or a session. Its grace is the time that it still gets after an interruption.
"""

from __future__ import annotations

import contextlib
import sys
import threading
import time
from collections.abc import Iterator
from contextvars import ContextVar
from math import inf
from typing import Callable

from ._errors import OUTAGES, Unavailable
from ._runtime import Work

SHORT_PERIOD = 2.0  # For this many seconds after a release has run out of time, further releases get only SHORT_SHARE of their grace.
SHORT_SHARE = 0.05

Send = Callable[[float], Work[object]]  # a function that sends a release within the given seconds, and is safe to repeat


def is_interruption(why: BaseException | None) -> bool:
    """Return whether an exception asks its thread or task to stop, as KeyboardInterrupt, CancelledError and gevent.Timeout do."""
    return why is not None and not isinstance(why, (Exception, GeneratorExit))


def is_interrupted() -> bool:
    """Return whether the caller is handling an interruption, as at the end of a with statement, or the program exits, as in atexit."""
    return is_interruption(sys.exc_info()[1]) or not threading.main_thread().is_alive()


def out_of_time(grace: float) -> Unavailable:
    """Return the error for a release of a lock or session that no node has answered within grace seconds after an interruption."""
    return Unavailable(f"no node has answered within {grace:g} s after the call was interrupted")


class GraceTimer:
    """Decides how long each release of a client may take.

    Nested with statements release one thing after the other. If no node answers, their waits must not add up.
    """

    _expired_at = -inf  # when a release last ran out of its full grace time

    def limit(self, grace: float) -> float:
        """Return the time limit for the next release: grace, or a small share of it if a release has just run out of time."""
        return grace * SHORT_SHARE if time.monotonic() - self._expired_at < SHORT_PERIOD else grace

    def note_expired(self, limit: float, grace: float) -> None:
        """Record that no node has answered a release within limit.

        A shortened limit does not count, because a distant cluster would miss every one.
        """
        if limit == grace:
            self._expired_at = time.monotonic()


class _Deadline:
    """The time at which the releases of an interrupted thread give up."""

    at = inf


_shared_deadline: ContextVar[_Deadline | None] = ContextVar("doozer_deadline", default=None)


@contextlib.contextmanager
def shared_deadline() -> Iterator[None]:
    """Within this context, all releases of the thread share one deadline after an interruption. Each successful release resets it."""
    token = _shared_deadline.set(_Deadline())
    try:
        yield
    finally:
        _shared_deadline.reset(token)


async def release_in_thread(send: Send, timeout: float, grace: float, timer: GraceTimer) -> None:
    """Implement Runtime.release for threads.

    An interruption aborts the request. So send the request again, and raise the interruption afterwards.
    """
    deadline, end = _shared_deadline.get() or _Deadline(), time.monotonic() + timer.limit(timeout)
    interruption: BaseException | None = None
    limit = timer.limit(grace)
    try:
        while True:
            now = time.monotonic()
            if interruption is not None or is_interrupted():
                deadline.at = min(deadline.at, now + limit)
            if (left := min(end, deadline.at) - now) <= 0:
                raise out_of_time(limit)
            try:
                await send(left)
            except OUTAGES:
                timer.note_expired(limit, grace)
                raise
            except BaseException as why:
                if not is_interruption(why):
                    raise
                interruption = why
            else:
                deadline.at = inf
                return
    finally:
        if interruption is not None:
            raise interruption from None
