"""Ids and stamps, with which the cluster applies a write only once, however often it is sent.

The client picks a random id for each write. A stamp is a token from a recent answer, by which a node can tell whether it would still
remember that id.
"""

from __future__ import annotations

import os
import time
from collections import deque
from math import inf

from ._request import Query, Request
from ._timeouts import BLOCKED_TIME, STAMP_AGE

STAMP = "doozer-stamp"
MAX_IDS = 16  # the most ids that a Claim remembers; with more, the claim becomes open-ended
MAX_FAILURES = 3  # A write is sent without a stamp after this many stale stamps, or this many errors of a proxy in place of a stamp.


class Claim:
    """The ids that the requests for one lock have used. All requests with the same id create at most one place in the lock's queue."""

    def __init__(self) -> None:
        self.current: Query | None = None  # the id and the stamp of the next request
        self.used: deque[Query] = deque(maxlen=MAX_IDS)
        # True if a request had no id or a forgotten one, so that the client cannot cancel that request by its id.
        self.is_open_ended = False

    @property
    def is_sent(self) -> bool:
        """Whether any request for the lock has been sent."""
        return bool(self.used) or self.is_open_ended

    def note_use(self, identity: Query | None) -> None:
        """Record the id and the stamp of a request for the lock. None stands for a request without an id."""
        self.is_open_ended |= identity is None or len(self.used) == MAX_IDS
        if identity is not None and identity not in self.used:
            self.current = identity
            self.used.append(identity)


class Stamps:
    """The latest stamp that a client has received. A write sends it with its id, to show that the id is recent."""

    def __init__(self) -> None:
        self._stamp = ""
        self._due_at = -inf
        self.route, self.route_until = 0, -inf  # which of its three requests a StampSearch tries first, and until when

    @property
    def is_offered(self) -> bool:
        """Whether the latest answer had a stamp, so that writes can have ids."""
        return bool(self._stamp)

    def is_due(self) -> bool:
        """Return whether a write first has to fetch a stamp, which is the recent token from a node that its id needs."""
        return time.monotonic() >= self._due_at

    def note(self, stamp: str) -> None:
        """Record the stamp of an answer. After an empty stamp, writes have no id until a later answer brings a stamp."""
        self._stamp, self._due_at = stamp, time.monotonic() + STAMP_AGE if stamp else inf

    def add_id(self, write: Request, claim: Claim | None) -> Request:
        """Return the write with an id and the latest stamp, or unchanged if there is no stamp. A claim supplies its current id.

        New ids come from os.urandom, because the module random would repeat them in programs that seed it.
        """
        stamp = self._stamp
        identity = (claim and claim.current or {"id": os.urandom(16).hex(), "stamp": stamp}) if stamp else None
        if claim is not None:
            claim.note_use(identity)
        return write.with_id(identity) if identity else write


class StampSearch:
    """Chooses the routes (URL paths) on which one write asks for a stamp.

    A proxy that blocks /v1/stamp looks like a load balancer without nodes. So the second request reads a file, and the third uses the
    write's own route. Both have an unknown parameter, which a node refuses with the status 400. That answer needs no quorum, and has a
    stamp.
    """

    def __init__(self, stamps: Stamps, write: Request) -> None:
        self._stamps, self._write = stamps, write
        self._first = stamps.route if time.monotonic() < stamps.route_until else 0
        self._latest = self._first - 1  # the route of the latest request: 0 is /v1/stamp, 1 is a read, and 2 is the write's own route

    def reroute(self, request: Request) -> Request:
        """Return the request for the next attempt to get a stamp. Each call takes the next of the three routes."""
        route = self._latest = (self._latest + 1) % 3
        if route == 0:
            return request
        write, probe = self._write, request.replace(query={"probe": "stamp"})
        if route == 1:
            return probe.replace(path="/v1/files/" if write.method == "POST" else write.path)
        # This request must not change the file. If a proxy removes the query, the node refuses the If-Match condition. If the proxy removes
        # that too, the write's own body keeps the file from becoming empty.
        return probe.replace(method=write.method, path=write.path, headers={"If-Match": '"0"'}, body=write.body if write.method == "PUT" else None)

    def note_answer(self) -> None:
        """Remember the route that has been answered, so that later writes skip the routes that have failed."""
        if self._latest != self._first:
            self._stamps.route, self._stamps.route_until = self._latest, time.monotonic() + BLOCKED_TIME
