"""Keeps a forked process away from the jobs and sockets of its parent.

A fork ends all other threads, but gevent's greenlets continue in the child. So the child disconnects its copies of their sockets, and each
job of the parent stops when it wakes up. A fork concerns the whole process, and so does the state of this module.
"""

from __future__ import annotations

import os
import threading
from contextvars import ContextVar
from typing import Callable, Protocol

from ._timeouts import MAX_WAIT
from ._weak import WeakBag


class Inherited(Protocol):
    """A socket or a signal that a greenlet can wait for during a fork."""

    def end_waits_in_child(self) -> None:
        """Wake the greenlets that wait, without any effect on the parent process. This must not wait."""


_inherited: WeakBag[Inherited] = WeakBag()
_job_process: ContextVar[int] = ContextVar("doozer_job_process", default=0)  # for each thread or greenlet; 0: it is no job


def note_inherited(inherited: Inherited) -> None:
    """Let each child call end_waits_in_child right after its fork."""
    _inherited.add(inherited)


def begin_job(process: int) -> None:
    """Bind the calling thread or greenlet to the process that has spawned it."""
    _job_process.set(process)
    stop_inherited_job()


def stop_inherited_job(wait: Callable[[float], object] | None = None) -> None:
    """Never return to a job of the parent process. An exception would run its cleanup, on state that the child now uses.

    A caller that holds a lock passes a wait that releases it.
    """
    process = _job_process.get()
    while process and process != os.getpid():
        (wait or threading.Event().wait)(MAX_WAIT)


def _begin_child() -> None:
    _job_process.set(0)  # the program's check of a mirror or a service may have forked
    for inherited in _inherited.members():
        inherited.end_waits_in_child()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_begin_child)
