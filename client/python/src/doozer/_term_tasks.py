"""Finds and stops the asyncio tasks of a leader's term.

A task inherits the context variables of the code that creates it. So one variable marks the task of the leader's function, and all tasks
that descend from it. The library starts its own tasks without that mark, because they serve the whole client.
"""

from __future__ import annotations

import asyncio
import contextlib
import gc
import logging
import math
import time
from collections.abc import Iterator
from contextvars import Context, ContextVar
from typing import Any

log = logging.getLogger(__package__)

RECHECK = 0.05  # seconds between two looks at the cancelled tasks, which may continue, or begin to await lead
SLOW_STOP = 10.0  # seconds after which the log names the cancelled tasks that still run

_term: ContextVar[object] = ContextVar("doozer_term", default=None)


@contextlib.contextmanager
def tasks_belong_to(term: object) -> Iterator[None]:
    """Mark the tasks that are created within this context as tasks of a term. With None, they belong to no term."""
    token = _term.set(term)
    try:
        yield
    finally:
        _term.reset(token)


def current_term() -> object:
    """Return the term of the calling task, or None."""
    return _term.get()


def _context_of(task: asyncio.Task[Any]) -> Context:
    """Return the context in which a task runs.

    Before Python 3.12, tasks have no get_context. A task in Python then has an attribute, and one in C shows its own context to the
    garbage collector before any other.
    """
    get_context = getattr(task, "get_context", None)
    candidates = [get_context()] if get_context else [getattr(task, "_context", None), *gc.get_referents(task)]
    return next((found for found in candidates if isinstance(found, Context)), Context())


def _count_cancellations(task: asyncio.Task[Any]) -> int:
    """Return how many cancellations a task is handling. Before Python 3.11, tasks do not count them."""
    return int(getattr(task, "cancelling", int)())


def _list_tasks(term: object) -> dict[asyncio.Task[Any], int]:
    """Return the running tasks of a term, each with the number of cancellations that it is handling."""
    return {task: _count_cancellations(task) for task in asyncio.all_tasks() if _context_of(task).get(_term) is term}


def _awaits(task: asyncio.Task[Any], target: object) -> bool:
    """Return whether a task awaits target, directly or through other tasks and gather. Only Python 3.14 has a public call for that."""
    found, due = {task}, [task]
    while due:
        future = due.pop()
        for awaited in getattr(future, "_children", None) or [getattr(future, "_fut_waiter", None)]:
            if awaited is not None and awaited not in found:
                found.add(awaited)
                due.append(awaited)
    return target in found


async def _cancel_and_wait(listed: dict[asyncio.Task[Any], int], caller: object) -> None:
    """Cancel the listed tasks, and wait until each has ended or awaits caller.

    A second cancellation would interrupt a task's cleanup. So a task that other code has cancelled since it was listed, as gather does
    for its parent, is only awaited.
    """
    waiting, uncancelled, report_at = set(listed), set(listed), time.monotonic() + SLOW_STOP
    while waiting := {task for task in waiting if not task.done() and not _awaits(task, caller)}:
        for task in waiting & uncancelled:
            if _count_cancellations(task) <= listed[task]:
                task.cancel()
                uncancelled.remove(task)
        if time.monotonic() >= report_at:
            log.warning("a leader cannot resign until these cancelled tasks have ended: %s", ", ".join(map(repr, waiting)))
            report_at = math.inf
        await asyncio.wait(waiting, timeout=RECHECK)


async def stop_term(term: object, work: asyncio.Task[Any], caller: object) -> None:
    """Stop the task work of a term, then the term's other tasks, and then the tasks that their cleanup leaves behind.

    caller is the task that runs lead. A task that awaits it, as a shutdown does, cannot end before lead, and does no work meanwhile.
    """
    listed = _list_tasks(term)
    await _cancel_and_wait({work: _count_cancellations(work)}, caller)
    while True:
        await _cancel_and_wait(listed, caller)
        listed = _list_tasks(term)
        if all(_awaits(task, caller) for task in listed):
            return
