"""The pauses between the attempts of a request, and the state that a caller shares with those attempts. _failover.py defines the terms."""

from __future__ import annotations

import random
from math import inf
from typing import Callable

from ._runtime import Alarm, Connection, Flag, Runtime, no_alarm
from ._stamps import Claim
from ._timeouts import RENEWAL_PAUSE, REQUEST_PAUSE, WATCH_PAUSE


class Backoff:
    """Exponential backoff.

    Each pause is random, from least_part of a limit up to the limit. The limit doubles from first to most seconds.
    """

    def __init__(self, first: float, most: float, least_part: float) -> None:
        self._first, self.most, self._least_part = first, most, least_part
        self._limit = first

    @classmethod
    def of_requests(cls) -> Backoff:
        """Return the backoff for ordinary requests. Its pauses are short, because a caller is waiting."""
        return cls(*REQUEST_PAUSE, 0.5)

    @classmethod
    def of_watches(cls) -> Backoff:
        """Return the backoff for watches.

        It spreads the reconnects from a dead node over a second, so the other nodes have time for renewals.
        """
        return cls(*WATCH_PAUSE, 0.0)

    @classmethod
    def of_renewals(cls) -> Backoff:
        """Return the backoff for a renewal that has failed at all nodes."""
        return cls(*RENEWAL_PAUSE, 0.5)

    def next_pause(self) -> float:
        """Return the seconds of the next pause."""
        limit, self._limit = self._limit, min(2 * self._limit, self.most)
        return limit * random.uniform(self._least_part, 1)

    def reset(self) -> None:
        """Reset the limit of the pauses to its first value."""
        self._limit = self._first


class Attempts:
    """The options and the progress of the attempts of one or more requests.

    The caller sets the options. It can read the progress and interrupt the attempts, even from another thread or task.
    """

    def __init__(self, runtime: Runtime, backoff: Backoff | None = None) -> None:
        self.backoff = backoff  # the pauses between rounds of attempts; if None, each request gets a new Backoff
        self.in_background = False  # true if the requests continue an established watch, so that no caller is waiting
        self.queue_time = 0.0  # the seconds that an attempt may wait for a similar attempt to end, so that it can reuse that connection
        # The Alarm of a request that is bound to one node. It is also called with inf before an attempt waits for its lane or a connection.
        self.alarm: Alarm = no_alarm
        self.needs_new_connection = False
        # For a hedge: when the late attempt fell silent. A connection that has served a request since then is as good as a new one.
        self.late_since = inf
        # True for the hedge of a renewal that the lease does not demand yet. While it dials, it takes no connection that a call frees.
        self.is_early = False
        self.is_urgent = False  # true for a renewal whose session has a deadline ahead. See _renewal.time_to_deadline
        # True if the attempt bypasses its lane. With a single address, the late calls themselves may have filled that lane.
        self.skips_queue = False
        # True once a dial has completed TLS. That shows a running node, whereas a load balancer accepts TCP by itself.
        self.has_handshake = False
        self.is_answered = False  # true once the headers of an answer have arrived
        self.claim: Claim | None = None  # for requests for a lock: the ids that they have used
        # Once this function returns False, no further request is sent. A connection that was just opened goes to the pool.
        self.is_needed: Callable[[], bool] = lambda: True
        self.abandoned = Flag(runtime)  # set when the caller has given up; no further request is sent
        self.connection: Connection | None = None  # the connection of the attempt that is waiting for its answer
        self.unanswered = 0  # the number of attempts with an unknown outcome, which a node may still apply

    def interrupt(self) -> None:
        """Give up: send no further request, and stop the attempt that is waiting for its answer."""
        self.abandoned.set()
        connection = self.connection
        if connection is not None:
            connection.stop()
