"""The connections to a node: how many requests use one at a time, which ones are kept, and how often a client dials in vain."""

from __future__ import annotations

import contextlib
import os
import threading
import time
from collections import OrderedDict, deque
from math import inf

from ._runtime import Connection, Flag, no_alarm
from ._timeouts import LONGEST_ATTEMPT, MAX_IDLE, MAX_IDLE_FOR_WRITE, MAX_SILENCE, REDIAL_PAUSE

LANE_WIDTH = 32  # requests of one kind that are under way at a node; also the number of idle connections
FREE_REDIALS = 5  # failed dials in a row before REDIAL_PAUSE applies


class Lane:
    """Admits some requests at a time, in the order of their arrival. Each has a flag as its ticket."""

    def __init__(self, width: float) -> None:
        self._width = width
        self._lock = threading.RLock()  # never held during a wait
        self._admitted: set[Flag] = set()
        self._waiting: OrderedDict[Flag, None] = OrderedDict()
        self.served_at = -inf  # when the node last served a request of this lane

    @property
    def is_busy(self) -> bool:
        """Whether a request is under way."""
        return bool(self._admitted)

    def try_enter(self, ticket: Flag) -> bool:
        """Admit a request if it need not wait, and return whether that is so."""
        with self._lock:
            if is_free := not self._waiting and len(self._admitted) < self._width:
                self._admitted.add(ticket)
            return is_free

    async def enter(self, ticket: Flag, timeout: float) -> bool:
        """Return whether the request is admitted before the lane stands still for timeout seconds. Call leave in any case."""
        with self._lock:
            self._waiting[ticket] = None
            self._admit()
        left = timeout
        while left > 0 and not await ticket.wait(left):
            left = self.served_at + timeout - time.monotonic()
        return ticket.is_set

    def leave(self, ticket: Flag) -> None:
        """Make room for the next request."""
        with self._lock:
            self._admitted.discard(ticket)
            if self._waiting:
                self._waiting.pop(ticket, None)
                self._admit()

    def _admit(self) -> None:
        while self._waiting and len(self._admitted) < self._width:
            ticket, _ = self._waiting.popitem(last=False)
            self._admitted.add(ticket)
            ticket.set()


class Pool:
    """The connections of one process to one node."""

    def __init__(self) -> None:
        self.process = os.getpid()
        self.requests = Lane(LANE_WIDTH)
        self.renewals = Lane(LANE_WIDTH)  # so no amount of other work costs a session
        self.waits = Lane(inf)  # with a limit, those that wait for a lock could keep out the one whose turn it is
        self.turns = Lane(1)  # see Attempts.queue_time
        self._idle: deque[tuple[float, Connection]] = deque()  # each with the end of its latest answer, the oldest first
        self._unfinished: deque[Connection] = deque()  # at most one, whose handshake has outlasted its request
        self._failed_dials = 0  # in a row
        self._redial_at = -inf
        self.answered_at = -inf
        self.fields: tuple[object, str] = None, ""  # the inputs and the lines of the latest request's headers
        self._awaited_since = -inf  # the start of the first cancelled request that got no answer

    def take(self, for_stream: bool = False) -> tuple[Connection | None, bool]:
        """Return the latest idle connection if it is usable, and whether it is fresh enough for a request that cannot be repeated.

        A stream never returns its connection, so it leaves the last one to a session.
        """
        if for_stream and len(self._idle) == 1 and time.monotonic() - self.renewals.served_at < MAX_IDLE:
            return None, False
        try:
            since, connection = self._idle.pop()
        except IndexError:
            return None, False
        idle = time.monotonic() - since
        if idle <= MAX_IDLE and connection.is_quiet():
            return connection, idle <= MAX_IDLE_FOR_WRITE
        connection.discard()
        return None, False

    def take_unfinished(self) -> Connection | None:
        """Return the connection whose handshake an earlier request has begun."""
        with contextlib.suppress(IndexError):
            connection = self._unfinished.pop()
            if time.monotonic() - connection.dialed_at < LONGEST_ATTEMPT:
                return connection
            connection.discard()
        return None

    def keep_unfinished(self, connection: Connection) -> None:
        """Keep a late handshake for the next request. A new one would cost the node more work, and begin at the end of its queue."""
        connection.alarm = no_alarm
        self._unfinished.append(connection)
        with contextlib.suppress(IndexError):  # other threads have taken the rest
            while len(self._unfinished) > 1:
                self._unfinished.pop().discard()

    async def keep(self, connection: Connection) -> None:
        """Keep a connection whose answer is complete. This never waits."""
        connection.alarm = no_alarm
        if connection.needs_parking:
            await connection.park()
        now = time.monotonic()
        self._idle.append((now, connection))
        try:
            while len(self._idle) > LANE_WIDTH or now - self._idle[0][0] > MAX_IDLE:
                self._idle.popleft()[1].discard()
        except IndexError:
            pass  # other threads have taken the rest

    def clear(self) -> None:
        """Close the idle connections. It takes no lock, so the garbage collector can call it."""
        with contextlib.suppress(IndexError):
            while True:
                self._idle.pop()[1].discard()

    def clear_unproven(self, since: float, for_write: bool) -> None:
        """Close the idle connections that have served no request since a time. A node can serve reads while its writes hang."""
        for idle in self._idle.copy():
            connection = idle[1]
            if (connection.wrote_at if for_write else connection.served_at) <= since:
                with contextlib.suppress(ValueError):  # another thread has taken it
                    self._idle.remove(idle)
                    connection.discard()

    def note_cancelled(self, begun: float) -> bool:
        """Note that a caller has given up a request, and return whether the node is silent. Short waits add up."""
        if self._awaited_since <= self.answered_at:
            self._awaited_since = max(begun, self.answered_at)
        return time.monotonic() - self._awaited_since >= MAX_SILENCE

    def note_dial(self, has_failed: bool) -> None:
        """Note the outcome of an attempt to connect."""
        self._failed_dials = self._failed_dials + 1 if has_failed else 0

    def allow_retry(self) -> bool:
        """Return whether a request that has failed at this node may try it again now, and count that."""
        now = time.monotonic()
        if self._failed_dials >= FREE_REDIALS and now < self._redial_at:
            return False
        self._redial_at = now + REDIAL_PAUSE
        return True
