"""The connection pool of one node. It limits concurrent requests, keeps idle connections, and paces dials that fail.

_failover.py defines the terms.
"""

from __future__ import annotations

import contextlib
import os
import threading
import time
from collections import OrderedDict, deque
from math import inf

from ._runtime import Connection, Flag, no_alarm
from ._timeouts import LEAST_LATE, LONGEST_ATTEMPT, MAX_IDLE, MAX_IDLE_FOR_WRITE, MAX_SILENCE, REDIAL_PAUSE

LANE_WIDTH = 32  # the most concurrent requests in one lane; also the most idle connections of a pool
# The most concurrent handshakes of long polls and streams at one node. In a busy process, dozens at once would starve the renewals, and
# time out.
BUSY_DIALS = 8
FREE_REDIALS = 5  # After this many failed dials in a row, retries are REDIAL_PAUSE apart.

_Idle = deque[tuple[float, Connection]]  # idle connections, the oldest first, each with the time when it became idle


class Lane:
    """A queue that admits a limited number of concurrent requests, in the order of their arrival.

    Each request brings a Flag as its ticket, which identifies it, and is set when its wait is over.
    """

    def __init__(self, width: float) -> None:
        self._width = width
        self._lock = threading.RLock()  # guards _admitted and _waiting; never held during a wait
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
        """Admit a request if the lane has room and no other request is waiting. Return whether it was admitted."""
        with self._lock:
            if is_free := not self._waiting and len(self._admitted) < self._width:
                self._admitted.add(ticket)
            return is_free

    async def enter(self, ticket: Flag, timeout: float) -> bool:
        """Wait for room, and return whether the request was admitted. The caller has to call leave in either case.

        The wait ends when the node has served no request of this lane for timeout seconds.
        """
        with self._lock:
            self._waiting[ticket] = None
            self._admit()
        left = timeout
        while left > 0 and not await ticket.wait(left):
            left = self.served_at + timeout - time.monotonic()
        return ticket.is_set

    def leave(self, ticket: Flag) -> None:
        """Remove a request from the lane or its queue, and admit the next one."""
        with self._lock:
            self._admitted.discard(ticket)
            if self._waiting:
                self._waiting.pop(ticket, None)
                self._admit()

    def admit_all(self) -> None:
        """Admit all waiting requests at once, regardless of the lane's width."""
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
    with short calls, so a short lock costs only one handshake.

    Further handshakes would take most of such a node's CPU time. So while both dials and answers are slow, calls share the existing
    connections.
    """

    def __init__(self) -> None:
        self.process = os.getpid()
        self.requests = Lane(LANE_WIDTH)
        self.renewals = Lane(LANE_WIDTH)  # Renewals have their own lane, so other requests cannot make a session expire.
        # Long polls and streams have no limit. Otherwise the requests that wait for a lock could keep out the request whose turn it is.
        self.waits = Lane(inf)
        self.dials = Lane(BUSY_DIALS)  # limits the handshakes of long polls and streams; renewals and redials do not wait here
        self.turns = Lane(1)  # lets requests run one after the other, to reuse a connection: see Attempts.queue_time
        self.renewal_turns = Lane(1)  # lets renewals run one after the other, to reuse a connection
        self.expects_renewal = False  # true if a session was created at this node, and no renewal has followed yet
        self._idle: _Idle = deque()
        self._reserved: _Idle = deque()
        # The tickets of the renewals that wait for a free connection during a slow handshake; at most LANE_WIDTH.
        self._dialing: deque[Flag] = deque()
        self._sharing: deque[Flag] = deque()  # the tickets of the calls that wait for another call's connection; at most LANE_WIDTH
        self._quickest_dial = inf  # the seconds of the quickest dial so far
        self._slow_since = inf  # when the first dial since the latest quick dial began; inf if there is none
        self._unfinished: deque[Connection] = deque()  # at most one connection, whose handshake has outlasted its request
        self._failed_dials = 0  # the number of failed dials in a row
        self._redial_at = -inf
        self.answered_at = -inf
        self.fields: tuple[object, str] = None, ""  # a cache of the latest request's formatted headers, after the inputs that produced them
        self._awaited_since = -inf  # when the first request began that was cancelled since the node's latest answer

    def take(self, for_stream: bool = False, for_poll: bool = False) -> tuple[Connection | None, bool]:
        """Take the most recently used idle connection. Return it or None, and whether a write can use it without a ping.

        A stream never gives its connection back. So if the client has a session, a stream does not get the last idle connection.
        """
        if for_stream and len(self._idle) == 1 and (self.expects_renewal or time.monotonic() - self.renewals.served_at < MAX_IDLE):
            return None, False
        if for_poll:
            self._reserve_for_new_session()
        if self._sharing and len(self._sharing) >= len(self._idle):
            return None, False
        return _take_latest(self._idle)

    def take_for_renewal(self) -> Connection | None:
        """Take a reserved connection, or else any idle one. Connections whose latest answer was a refusal come last."""
        self.expects_renewal = False
        if connection := self.take_proven(-inf, for_write=False):
            return connection
        for idle in self._reserved, self._idle:
            while idle:
                if connection := _take_latest(idle)[0]:
                    return connection
        return None

    def take_proven(self, since: float, for_write: bool) -> Connection | None:
        """Take a connection that has served a request after the time since, preferably a reserved one. Return None if there is none.

        With for_write, only a served write counts. The other connections stay open.
        """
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
        """Ask for a free connection for a renewal whose dial is slow. The caller has to call end_wait afterwards.

        This reserves a connection that has served a request after the time since, or else the next one that becomes free, and then sets the
        ticket.
        """
        if connection := self.take_proven(since, for_write=False):
            self._reserved.append((connection.served_at, connection))
            ticket.set()
        elif ticket not in self._dialing.copy():
            self._dialing.append(ticket)

    def end_wait(self, ticket: Flag) -> None:
        """Withdraw a ticket that was passed to await_free or await_idle."""
        for queue in self._dialing, self._sharing:
            with contextlib.suppress(ValueError):
                queue.remove(ticket)

    def begin_dial(self, now: float) -> None:
        """Record the start of a dial. Dials count as slow from then on, until end_dial reports a quick one."""
        self._slow_since = now if now - self._slow_since > LONGEST_ATTEMPT else min(now, self._slow_since)

    def end_dial(self, took: float) -> None:
        """Record how many seconds a dial took, including its handshake."""
        self._quickest_dial = min(self._quickest_dial, took)
        if took <= self._quickest_dial + LEAST_LATE:
            self._slow_since = inf

    @property
    def dials_slowly(self) -> bool:
        """Whether the recent dials have taken much longer than this node's quickest dial, which suggests an overloaded node."""
        return self._quickest_dial + LEAST_LATE < time.monotonic() - self._slow_since <= LONGEST_ATTEMPT

    def await_idle(self, ticket: Flag) -> None:
        """Ask for another call's connection. The ticket is set when one is idle, and take_awaited then returns it.

        The caller has to call end_wait afterwards.
        """
        if ticket not in self._sharing.copy():
            self._sharing.append(ticket)
        self._wake_sharing()

    def _wake_sharing(self) -> None:
        for ticket in list(self._sharing.copy())[: len(self._idle)]:
            ticket.set()

    def take_awaited(self) -> Connection | None:
        """Take the idle connection that await_idle has announced. Return None if it is gone or unusable."""
        return _take_latest(self._idle)[0]

    def take_unfinished(self) -> Connection | None:
        """Take the connection whose handshake an earlier request has left unfinished, unless it is too old."""
        with contextlib.suppress(IndexError):
            connection = self._unfinished.pop()
            if time.monotonic() - connection.dialed_at < LONGEST_ATTEMPT:
                return connection
            connection.discard()
        return None

    def keep_unfinished(self, connection: Connection) -> None:
        """Keep a connection with a late handshake for the next request.

        A new handshake would cost the node more work, and start at the end of the node's queue.
        """
        connection.alarm = no_alarm
        self._unfinished.append(connection)
        with contextlib.suppress(IndexError):  # Other threads have emptied the queue meanwhile.
            while len(self._unfinished) > 1:
                self._unfinished.pop().discard()

    async def keep(self, connection: Connection, for_renewal: bool = False) -> None:
        """Put a connection into the pool after its answer is complete, and wake a request that waits for one. This never suspends."""
        connection.alarm = no_alarm
        if connection.needs_parking:
            await connection.park()
        now, ticket = time.monotonic(), None
        if self._dialing and connection.served_at > -inf:
            with contextlib.suppress(IndexError):  # Another thread may have served the waiting renewal meanwhile.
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
                pass  # Other threads have emptied the queue meanwhile.

    def clear(self) -> None:
        """Close all idle connections, including the reserved ones. This takes no lock, so the garbage collector can call it."""
        for idle in self._idle, self._reserved:
            with contextlib.suppress(IndexError):
                while True:
                    idle.pop()[1].discard()

    def clear_unproven(self, since: float = inf, for_write: bool = False) -> None:
        """Close the idle connections that have served no request after the time since, except the reserved ones.

        With for_write, only a served write counts, because a node can serve reads while its writes hang.
        """
        self._reserve_for_new_session()
        _close_unproven(self._idle, since, for_write)

    def clear_refused(self) -> None:
        """Close the reserved connections whose node has refused their latest renewal."""
        _close_unproven(self._reserved, -inf, for_write=False)

    def note_cancelled(self, begun: float) -> bool:
        """Record that a caller has cancelled a request, and return whether the node now counts as silent.

        The silence is measured across requests, so that short waits add up.
        """
        if self._awaited_since <= self.answered_at:
            self._awaited_since = max(begun, self.answered_at)
        return time.monotonic() - self._awaited_since >= MAX_SILENCE

    def note_dial(self, has_failed: bool) -> None:
        """Count the failed dials in a row, for allow_retry."""
        self._failed_dials = self._failed_dials + 1 if has_failed else 0

    def allow_retry(self) -> bool:
        """Return whether a request that has failed at this node may try it again now. If so, start the pause before the next retry."""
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
    except ValueError:  # Another thread has taken the connection.
        return False
    return True
