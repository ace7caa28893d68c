"""Ids and stamps, with which the cluster applies a write once, however often it is sent."""

from __future__ import annotations

import os
import time
from math import inf

from ._request import Request
from ._timeouts import BLOCKED_TIME, STAMP_AGE

STAMP = "Doozer-Stamp"
MAX_FAILURES = 3  # stale stamps of one write, or failed requests for one, after which it is sent without one


class Stamps:
    """The latest stamp that a client has received."""

    def __init__(self) -> None:
        self._stamp = ""
        self._due_at = -inf
        self._blocked_until = -inf

    def is_due(self) -> bool:
        """Return whether a write has to ask for a stamp first."""
        return time.monotonic() >= max(self._due_at, self._blocked_until)

    def note_blocked(self) -> None:
        """Note that a write has worked although its requests for a stamp have failed. Answers bring stamps, too."""
        self._blocked_until = time.monotonic() + BLOCKED_TIME

    def note(self, stamp: str) -> None:
        """Note the stamp of an answer. An empty one means that the cluster gives none, until an answer has one."""
        self._stamp, self._due_at = stamp, time.monotonic() + STAMP_AGE if stamp else inf

    def add_id(self, write: Request) -> Request:
        """Return a write with a new id, if there is a stamp. The module random would repeat ids in programs that seed it."""
        stamp = self._stamp
        return write._replace(query={**write.query, "id": os.urandom(16).hex(), "stamp": stamp}, has_id=True) if stamp else write
