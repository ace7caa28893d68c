"""Warns of a forgotten with statement: of locks and registrations that are still open when their process or event loop ends."""

from __future__ import annotations

import atexit
import os
from typing import Protocol

from ._runtime import Runtime
from ._slips import warn_once
from ._weak import WeakBag


class Holder(Protocol):
    """A session or a registration."""

    _scope: object  # see Runtime.scope

    def _list_leftovers(self) -> list[str]:
        """Name what stays in the cluster until the lease is over."""


_holders: WeakBag[Holder] = WeakBag()


async def note_holder(holder: Holder, runtime: Runtime) -> None:
    """Look at a holder when its scope ends."""
    _holders.add(holder)
    await runtime.watch_end(_report_leftovers)


def _report_leftovers(scope: object) -> None:
    for holder in _holders.members():
        for leftover in holder._list_leftovers() if holder._scope == scope else ():
            warn_once(f"{leftover} was not closed, so it stays until its session's lease is over: use it in a with statement")


atexit.register(lambda: _report_leftovers(os.getpid()))
