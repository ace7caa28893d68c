"""When a request is tried again, and how its caller can end that."""

from __future__ import annotations

import random
from math import inf
from typing import Callable

from ._runtime import Alarm, Connection, Flag, Runtime, no_alarm
from ._stamps import Claim
from ._timeouts import RENEWAL_PAUSE, REQUEST_PAUSE, WATCH_PAUSE


class Backoff:
    """Pauses between attempts. Each is a random part of a limit, which doubles from first to most seconds."""

    def __init__(self, first: float, most: float, least_part: float) -> None:
        self._first, self.most, self._least_part = first, most, least_part
        self._limit = first

    @classmethod
    def of_requests(cls) -> Backoff:
        """Return short pauses: a caller waits."""
        return cls(*REQUEST_PAUSE, 0.5)

    @classmethod
    def of_watches(cls) -> Backoff:
        """Return pauses that spread the watches of a node that has died over a second, so that the other nodes have time for renewals."""
        return cls(*WATCH_PAUSE, 0.0)

    @classmethod
    def of_renewals(cls) -> Backoff:
        """Return the pauses after a renewal has failed at all nodes."""
        return cls(*RENEWAL_PAUSE, 0.5)

    def next_pause(self) -> float:
        """Return the seconds of the next pause."""
        limit, self._limit = self._limit, min(2 * self._limit, self.most)
        return limit * random.uniform(self._least_part, 1)

    def reset(self) -> None:
        """Begin again with the first limit."""
        self._limit = self._first


class Attempts:
    """What the caller of some requests knows about their attempts, also in another thread or task."""

    def __init__(self, runtime: Runtime, backoff: Backoff | None = None) -> None:
        self.backoff = backoff  # None: each request has pauses of its own
        self.in_background = False  # they continue a watch that has begun
        self.queue_time = 0.0  # seconds that they wait for other such attempts, to use the same connection
        self.alarm: Alarm = no_alarm  # of a request at one node. It gets inf before a wait for room in its lane, or for a connection
        self.needs_new_connection = False
        self.late_since = inf  # when the late attempt before them fell silent. A connection that has worked since is as good as a new one
        self.is_early = False  # they hedge a renewal before its lease demands that, so they take no connection from the calls
        self.is_urgent = False  # they renew a session shortly before its deadline: see _renewal.time_to_deadline
        self.skips_queue = False  # the late calls at an only address may fill its lane
        self.has_handshake = False  # a dial has completed TLS, which needs a running node. A load balancer answers TCP by itself
        self.is_answered = False  # the head of an answer has arrived
        self.claim: Claim | None = None  # of the lock that they ask for
        self.is_needed: Callable[[], bool] = lambda: True  # otherwise nothing more is sent, but the connection is kept
        self.abandoned = Flag(runtime)  # nothing more is sent
        self.connection: Connection | None = None  # that of the attempt which waits for its answer
        self.unanswered = 0  # attempts whose outcome is unknown: a node may still carry them out

    def interrupt(self) -> None:
        """Send nothing more, and do not wait for an answer."""
        self.abandoned.set()
        connection = self.connection
        if connection is not None:
            connection.stop()
