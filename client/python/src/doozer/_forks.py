"""Keeps a forked process away from the jobs and sockets of its parent.

A fork ends all other threads, but gevent's greenlets continue in the child. So the child disconnects its copies of their sockets, and each
job of the parent stops when it wakes up. The state of this module is global, because a fork affects the whole process.
"""

from __future__ import annotations

import os
import threading
from contextvars import ContextVar
from typing import Callable, Protocol

from ._timeouts import MAX_WAIT
from ._weak import WeakBag


class Inherited(Protocol):
    """An object that a greenlet can be waiting for during a fork: a connection, a Signal or a Bell."""

    def end_waits_in_child(self) -> None:
        """Wake the greenlets that wait, without any effect on the parent process. This must not wait."""


_inherited: WeakBag[Inherited] = WeakBag()
# The id of the process that has started the current thread or greenlet as a job; 0 outside a job.
_job_process: ContextVar[int] = ContextVar("doozer_job_process", default=0)


def note_inherited(inherited: Inherited) -> None:
    """Register an object, so that each forked child calls its end_waits_in_child right after the fork."""
    _inherited.add(inherited)


def begin_job(process: int) -> None:
    """Bind the calling thread or greenlet to the process that has spawned it."""
    _job_process.set(process)
    stop_inherited_job()


def stop_inherited_job(wait: Callable[[float], object] | None = None) -> None:
    """Block without end if the caller is a job that a fork has copied from the parent process. Otherwise return at once.

    Raising an exception would run the job's cleanup, on state that the child now uses. A caller that holds a lock passes a wait function
    that releases the lock.
    """
    process = _job_process.get()
    while process and process != os.getpid():
        (wait or threading.Event().wait)(MAX_WAIT)


def _begin_child() -> None:
    # The fork may have happened inside a job, in the program's check function. That thread has to continue in the child.
    _job_process.set(0)
    for inherited in _inherited.members():
        inherited.end_waits_in_child()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_begin_child)
