"""Warns of locks and registrations that are still open when their process or event loop ends.

The program has probably forgotten a with statement.
"""

from __future__ import annotations

import atexit
import os
from typing import Protocol

from ._runtime import Runtime
from ._slips import warn_once
from ._weak import WeakBag


class Holder(Protocol):
    """A session or a registration."""

    _scope: object  # the process and the event loop that the object belongs to: see Runtime.scope

    def _list_leftovers(self) -> list[str]:
        """Describe each lock or registration that is still open, and so would stay in the cluster until the lease expires."""


_holders: WeakBag[Holder] = WeakBag()


async def note_holder(holder: Holder, runtime: Runtime) -> None:
    """Register a session or a registration, so that it is checked for leftovers when its process or event loop ends."""
    _holders.add(holder)
    await runtime.watch_end(_report_leftovers)


def _report_leftovers(scope: object) -> None:
    for holder in _holders.members():
        for leftover in holder._list_leftovers() if holder._scope == scope else ():
            warn_once(f"{leftover} was not closed, so it stays until its session's lease is over: use it in a with statement")


atexit.register(lambda: _report_leftovers(os.getpid()))
