"""Finds and stops the asyncio tasks of a leader's term.

A task inherits the context variables of the code that creates it. So one variable marks the task of the leader's function, and all tasks
that descend from it. The library starts its own tasks without that mark, because they serve the whole client.
"""

from __future__ import annotations

import asyncio
import contextlib
import gc
from collections.abc import Iterator
from contextvars import Context, ContextVar
from typing import Any

RECHECK = 0.05  # seconds between two looks at a task that other code has cancelled, and that may continue after that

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


def list_tasks(term: object) -> dict[asyncio.Task[Any], int]:
    """Return the running tasks of a term, each with the number of cancellations that it is handling."""
    return {task: _count_cancellations(task) for task in asyncio.all_tasks() if _context_of(task).get(_term) is term}


async def stop_tasks(term: object, listed: dict[asyncio.Task[Any], int]) -> None:
    """Cancel the listed tasks of a term, and wait for their end. Repeat that with the tasks that they leave behind.

    A second cancellation would interrupt a task's cleanup. So a task that other code has cancelled since it was listed, as gather does
    for its parent, is only awaited. The tasks that a cleanup starts may run until that cleanup ends.
    """
    while True:
        waiting = set(listed)
        while waiting:
            for task in waiting & listed.keys():
                if _count_cancellations(task) <= listed[task]:
                    task.cancel()
                    del listed[task]
            _, waiting = await asyncio.wait(waiting, timeout=RECHECK if waiting & listed.keys() else None)
        if not (listed := list_tasks(term)):
            return
