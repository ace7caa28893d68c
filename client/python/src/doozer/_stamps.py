"""Ids and stamps, with which the cluster applies a write once, however often it is sent."""

from __future__ import annotations

import os
import time
from collections import deque
from math import inf

from ._request import Query, Request
from ._timeouts import BLOCKED_TIME, STAMP_AGE

STAMP = "doozer-stamp"
SESSION_IDS = "doozer-session-ids"  # the routes of sessions and locks take an id, too
MAX_IDS = 16  # that a claim remembers; beyond them it is open-ended
MAX_FAILURES = 3  # stale stamps of one write, or a proxy's errors in place of one, after which it is sent without one


class Claim:
    """The ids of the requests for a lock. All requests with one id create at most one place in its queue."""

    def __init__(self) -> None:
        self.current: Query | None = None  # the id and the stamp of the next request
        self.used: deque[Query] = deque(maxlen=MAX_IDS)
        self.is_open_ended = False  # a request had none of these ids, so nothing can void it

    @property
    def is_sent(self) -> bool:
        """Whether a request has been made."""
        return bool(self.used) or self.is_open_ended

    def note_use(self, identity: Query | None) -> None:
        """Note the id and the stamp of a request."""
        self.is_open_ended |= identity is None or len(self.used) == MAX_IDS
        if identity is not None and identity not in self.used:
            self.current = identity
            self.used.append(identity)


class Stamps:
    """The latest stamp that a client has received."""

    def __init__(self) -> None:
        self._stamp = ""
        self.covers_sessions = False  # by the latest answer
        self._due_at = -inf
        self.route, self.route_until = 0, -inf  # where a StampSearch begins, and for how long

    def is_due(self) -> bool:
        """Return whether a write has to ask for a stamp first."""
        return time.monotonic() >= self._due_at

    def note(self, stamp: str) -> None:
        """Note the stamp of an answer. An empty one means that the cluster gives none, until an answer has one."""
        self._stamp, self._due_at = stamp, time.monotonic() + STAMP_AGE if stamp else inf

    def add_id(self, write: Request, claim: Claim | None) -> Request:
        """Return a write with its claim's id or a new one, if there is a stamp. The module random would repeat ids in programs that seed it."""
        stamp = self._stamp if self.covers_sessions or not write.is_of_session else ""
        identity = (claim and claim.current or {"id": os.urandom(16).hex(), "stamp": stamp}) if stamp else None
        if claim is not None:
            claim.note_use(identity)
        return write.with_id(identity) if identity else write


class StampSearch:
    """The requests of one write for a stamp.

    A proxy that blocks /v1/stamp looks like a balancer without nodes. So the second request is another read, and the third takes the
    write's own route. A node refuses their unknown parameter with the status 400, which needs no quorum, and has a stamp.
    """

    def __init__(self, stamps: Stamps, write: Request) -> None:
        self._stamps, self._write = stamps, write
        self._first = stamps.route if time.monotonic() < stamps.route_until else 0
        self._latest = self._first - 1  # 0 stands for /v1/stamp

    def reroute(self, request: Request) -> Request:
        """Return the request for the next attempt."""
        route = self._latest = (self._latest + 1) % 3
        if route == 0:
            return request
        write, probe = self._write, request.replace(query={"probe": "stamp"})
        if route == 1:
            return probe.replace(path="/v1/files/" if write.method == "POST" else write.path)
        # If a proxy removes the query, a node refuses this condition. If it removes that too, the file must not become empty.
        return probe.replace(method=write.method, path=write.path, headers={"If-Match": '"0"'}, body=write.body if write.method == "PUT" else None)

    def note_answer(self) -> None:
        """Let later writes skip the routes that have failed."""
        if self._latest != self._first:
            self._stamps.route, self._stamps.route_until = self._latest, time.monotonic() + BLOCKED_TIME
