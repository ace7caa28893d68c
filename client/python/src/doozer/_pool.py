"""The connections to a node: how many requests use one at a time, which ones are kept, and how often a client dials in vain."""

from __future__ import annotations

import contextlib
import os
import threading
import time
from collections import OrderedDict, deque
from math import inf

from ._runtime import Connection, Flag, no_alarm
from ._timeouts import LEAST_LATE, LONGEST_ATTEMPT, MAX_IDLE, MAX_IDLE_FOR_WRITE, MAX_SILENCE, REDIAL_PAUSE

LANE_WIDTH = 32  # requests of one kind that are under way at a node; also the number of idle connections
BUSY_DIALS = 8  # handshakes of a busy process that are under way at a node. Dozens at once would starve the renewals, and time out
FREE_REDIALS = 5  # failed dials in a row before REDIAL_PAUSE applies

_Idle = deque[tuple[float, Connection]]  # each with the end of its latest answer, the oldest first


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

    @property
    def has_several(self) -> bool:
        """Whether more than one request is under way."""
        return len(self._admitted) > 1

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

    def admit_all(self) -> None:
        """Let all requests that wait now pass, beyond the limit."""
        with self._lock:
            while self._waiting:
                self._waiting.popitem(last=False)[0].set()

    def _admit(self) -> None:
        while self._waiting and len(self._admitted) < self._width:
            ticket, _ = self._waiting.popitem(last=False)
            self._admitted.add(ticket)
            ticket.set()


class Pool:
    """The connections of one process to one node.

    A node that lacks CPU time still answers on an open connection, but its handshakes take longer than a lease. So a connection that has
    carried a renewal is reserved for renewals: calls neither take nor close it. Until its first renewal, a session shares its connection
    with short calls, so a short lock costs one handshake.

    Further handshakes would take most of the CPU time of such a node. So while both dials and answers are slow, calls share the connections
    that they have.
    """

    def __init__(self) -> None:
        self.process = os.getpid()
        self.requests = Lane(LANE_WIDTH)
        self.renewals = Lane(LANE_WIDTH)  # so no amount of other work costs a session
        self.waits = Lane(inf)  # with a limit, those that wait for a lock could keep out the one whose turn it is
        self.dials = Lane(BUSY_DIALS)  # renewals and redials do not wait here
        self.turns = Lane(1)  # see Attempts.queue_time
        self.renewal_turns = Lane(1)  # the same for renewals
        self.expects_renewal = False  # a session has begun here, and no renewal has followed yet
        self._idle: _Idle = deque()
        self._reserved: _Idle = deque()
        self._dialing: deque[Flag] = deque()  # the renewals whose handshakes are slow. The lane of renewals bounds them
        self._sharing: deque[Flag] = deque()  # the calls in await_idle. The lane of requests bounds them
        self._quickest_dial = inf  # seconds
        self._slow_since = inf  # when the first dial after the latest quick one began
        self._unfinished: deque[Connection] = deque()  # at most one, whose handshake has outlasted its request
        self._failed_dials = 0  # in a row
        self._redial_at = -inf
        self.answered_at = -inf
        self.fields: tuple[object, str] = None, ""  # the inputs and the lines of the latest request's headers
        self._awaited_since = -inf  # the start of the first cancelled request that got no answer

    def take(self, for_stream: bool = False, for_poll: bool = False) -> tuple[Connection | None, bool]:
        """Return the latest idle connection if it is usable, and whether it is fresh enough for a request that cannot be repeated.

        A stream never returns its connection, so it leaves the last one to a client with a session.
        """
        if for_stream and len(self._idle) == 1 and (self.expects_renewal or time.monotonic() - self.renewals.served_at < MAX_IDLE):
            return None, False
        if for_poll:
            self._reserve_for_new_session()
        if self._sharing and len(self._sharing) >= len(self._idle):
            return None, False
        return _take_latest(self._idle)

    def take_for_renewal(self) -> Connection | None:
        """Return a reserved connection, or else any idle one. Those whose latest answer was a refusal come last."""
        self.expects_renewal = False
        if connection := self.take_proven(-inf, for_write=False):
            return connection
        for idle in self._reserved, self._idle:
            while idle:
                if connection := _take_latest(idle)[0]:
                    return connection
        return None

    def take_proven(self, since: float, for_write: bool) -> Connection | None:
        """Return a connection for a renewal that has served a request since a time, preferably a reserved one. The others stay open."""
        for idle in self._reserved, self._idle:
            for entry in reversed(idle.copy()):
                if _has_served(entry[1], since, for_write) and _remove(idle, entry) and (connection := _check_usable(*entry)[0]):
                    return connection
        return None

    def _reserve_for_new_session(self) -> None:
        if self.expects_renewal and not self._reserved:
            with contextlib.suppress(IndexError):
                self._reserved.append(self._idle.pop())

    def await_free(self, ticket: Flag, since: float) -> None:
        """Reserve a connection that has become free since a time, or else the next one, and set the ticket then. Call end_wait in any case."""
        if connection := self.take_proven(since, for_write=False):
            self._reserved.append((connection.served_at, connection))
            ticket.set()
        elif ticket not in self._dialing.copy():
            self._dialing.append(ticket)

    def end_wait(self, ticket: Flag) -> None:
        """Undo await_free or await_idle."""
        for queue in self._dialing, self._sharing:
            with contextlib.suppress(ValueError):
                queue.remove(ticket)

    def begin_dial(self, now: float) -> None:
        """Note a dial. It counts as slow until end_dial says otherwise."""
        self._slow_since = now if now - self._slow_since > LONGEST_ATTEMPT else min(now, self._slow_since)

    def end_dial(self, took: float) -> None:
        """Note the seconds of a dial with its handshake."""
        self._quickest_dial = min(self._quickest_dial, took)
        if took <= self._quickest_dial + LEAST_LATE:
            self._slow_since = inf

    @property
    def dials_slowly(self) -> bool:
        """Whether the recent dials have taken much longer than the distance explains."""
        return self._quickest_dial + LEAST_LATE < time.monotonic() - self._slow_since <= LONGEST_ATTEMPT

    def await_idle(self, ticket: Flag) -> None:
        """Set the ticket of a call when there is an idle connection for it, which take_awaited returns. Call end_wait in any case."""
        if ticket not in self._sharing.copy():
            self._sharing.append(ticket)
        self._wake_sharing()

    def _wake_sharing(self) -> None:
        for ticket in list(self._sharing.copy())[: len(self._idle)]:
            ticket.set()

    def take_awaited(self) -> Connection | None:
        """See await_idle."""
        return _take_latest(self._idle)[0]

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

    async def keep(self, connection: Connection, for_renewal: bool = False) -> None:
        """Keep a connection whose answer is complete. This never waits."""
        connection.alarm = no_alarm
        if connection.needs_parking:
            await connection.park()
        now, ticket = time.monotonic(), None
        if self._dialing and connection.served_at > -inf:
            with contextlib.suppress(IndexError):  # another thread has served it
                ticket = self._dialing.popleft()
        (self._reserved if for_renewal or ticket else self._idle).append((now, connection))
        if ticket:
            ticket.set()
        elif self._sharing:
            self._wake_sharing()
        for idle in self._idle, self._reserved:
            try:
                while idle and (len(idle) > LANE_WIDTH or now - idle[0][0] > MAX_IDLE):
                    idle.popleft()[1].discard()
            except IndexError:
                pass  # other threads have taken the rest

    def clear(self) -> None:
        """Close the idle connections, also the reserved ones. It takes no lock, so the garbage collector can call it."""
        for idle in self._idle, self._reserved:
            with contextlib.suppress(IndexError):
                while True:
                    idle.pop()[1].discard()

    def clear_unproven(self, since: float = inf, for_write: bool = False) -> None:
        """Close the idle connections of calls that have served no request since a time. A node can serve reads while its writes hang."""
        self._reserve_for_new_session()
        _close_unproven(self._idle, since, for_write)

    def clear_refused(self) -> None:
        """Close the reserved connections whose node has refused their latest renewal."""
        _close_unproven(self._reserved, -inf, for_write=False)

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


def _take_latest(idle: _Idle) -> tuple[Connection | None, bool]:
    try:
        since, connection = idle.pop()
    except IndexError:
        return None, False
    return _check_usable(since, connection)


def _check_usable(since: float, connection: Connection) -> tuple[Connection | None, bool]:
    age = time.monotonic() - since
    if age <= MAX_IDLE and connection.is_quiet():
        return connection, age <= MAX_IDLE_FOR_WRITE
    connection.discard()
    return None, False


def _close_unproven(idle: _Idle, since: float, for_write: bool) -> None:
    for entry in idle.copy():
        if not _has_served(entry[1], since, for_write) and _remove(idle, entry):
            entry[1].discard()


def _has_served(connection: Connection, since: float, for_write: bool) -> bool:
    return (connection.wrote_at if for_write else connection.served_at) > since


def _remove(idle: _Idle, entry: tuple[float, Connection]) -> bool:
    try:
        idle.remove(entry)
    except ValueError:  # another thread has taken it
        return False
    return True
