"""Cleanup that outlasts an interruption of its caller, but only briefly: a cancellation, KeyboardInterrupt or SystemExit."""

from __future__ import annotations

import asyncio
import contextlib
import sys
import time
from collections.abc import Iterator
from contextvars import ContextVar
from math import inf
from typing import Any, Callable

from ._errors import OUTAGES, Unavailable
from ._runtime import Work

SHORT_PERIOD = 2.0  # seconds after a release has used up its grace, in which further ones get only a share of theirs
SHORT_SHARE = 0.05

Send = Callable[[float], Work[object]]  # sends a release within so many seconds; it can be repeated


def is_interruption(why: BaseException | None) -> bool:
    """Return whether an exception asks its thread or task to stop, as gevent.Timeout also does."""
    return why is not None and not isinstance(why, (Exception, GeneratorExit))


def is_interrupted() -> bool:
    """Return whether the caller is handling an interruption, as at the end of a with statement or in a finally clause."""
    return is_interruption(sys.exc_info()[1])


def out_of_time(grace: float) -> Unavailable:
    """Return the error of a release that has used up its time after an interruption."""
    return Unavailable(f"no node has answered within {grace:g} s after the call was interrupted")


class ProtectedTask(asyncio.Task):  # type: ignore[type-arg]
    """A task that only its owner can cancel. asyncio.run cancels all tasks at its end, and so do many handlers of signals."""

    def cancel(self, *_: Any, **__: Any) -> bool:
        """Refuse. The task has a time limit."""
        return False

    def abort(self) -> None:
        """Cancel the task."""
        super().cancel()


class GraceTimer:
    """Gives the releases of a client their time after an interruption. Nested with statements release in a row, and their times must not add up."""

    _expired_at = -inf  # when a release last used up a whole grace

    def limit(self, grace: float) -> float:
        """Return the seconds for the next release."""
        return grace * SHORT_SHARE if time.monotonic() - self._expired_at < SHORT_PERIOD else grace

    def note_expired(self, limit: float, grace: float) -> None:
        """Note that no node has answered within a limit. A short one does not count, because a distant cluster misses each."""
        if limit == grace:
            self._expired_at = time.monotonic()


class _Deadline:
    """When the releases of an interrupted thread give up."""

    at = inf


_shared_deadline: ContextVar[_Deadline | None] = ContextVar("doozer_deadline", default=None)


@contextlib.contextmanager
def shared_deadline() -> Iterator[None]:
    """Let all releases of this thread share their time after an interruption. Each one that succeeds renews it."""
    token = _shared_deadline.set(_Deadline())
    try:
        yield
    finally:
        _shared_deadline.reset(token)


async def release_in_thread(send: Send, timeout: float, grace: float, timer: GraceTimer) -> None:
    """See Runtime.release. An interruption breaks the request off, so send it again, and raise the interruption afterwards."""
    deadline, end = _shared_deadline.get() or _Deadline(), time.monotonic() + timeout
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
                if deadline.at < inf:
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
