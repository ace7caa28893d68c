"""How a client slows down when nodes report a crowd, which is a large number of clients.

In a crowd, load is the usual cause of a late answer, and quick reconnects would add to it. Times are seconds.
_failover.py defines the terms.
"""

from __future__ import annotations

import os
import random
import time

LONGEST_PAUSE = 5.5
PEAK_MEMORY = 30.0  # how long Crowd.renewal_spread remembers the greatest spread


class Crowd:
    """The hints about the cluster's load that a client has received."""

    def __init__(self) -> None:
        self.hint = 0.0  # the field patience_ms of the latest answer to a renewal, in seconds
        self._spread = 0.0  # the header Doozer-Spread of the latest answer, in seconds
        self._peak, self._peak_until = 0.0, 0.0  # the greatest recent Doozer-Spread in an answer to a renewal, and when it is forgotten
        self.doubters: dict[object, int] = {}  # the Renewer of each session that is in doubt, with the id of its process

    def note_spread(self, told: str, is_renewal: bool = False) -> None:
        """Record the header Doozer-Spread of an answer. told is its value in milliseconds, and is empty if the node has few clients."""
        self._spread = int(told) / 1000 if told.isdecimal() else 0
        if is_renewal and (self._spread >= self._peak or time.monotonic() >= self._peak_until):
            self._peak, self._peak_until = self._spread, time.monotonic() + PEAK_MEMORY

    @property
    def renewal_spread(self) -> float:
        """The greatest spread in the recent answers to renewals. It is 0 for a client without a session.

        The latest answer is not enough: a node that shuts down or has just started has few clients, although the whole fleet is moving.
        """
        return self._peak if time.monotonic() < self._peak_until else 0

    @property
    def spread(self) -> float:
        """The seconds over which the clients should spread their searches for another node."""
        return max(self._spread, self.hint)

    @property
    def extra_time(self) -> float:
        """The extra seconds that a request in the background waits for a handshake."""
        return 2 * self.hint

    @property
    def holds_watches(self) -> bool:
        """Whether watches should delay their reconnects, so that the renewals of a session in doubt get their handshakes first."""
        return bool(self.hint) and os.getpid() in self.doubters.copy().values()

    def least_pause(self) -> float:
        """Return the shortest pause that the crowd allows after a request in the background has failed at all nodes."""
        return min(self.extra_time, LONGEST_PAUSE) * random.uniform(0.5, 1)


def hedge_delay(hint: float, lease: float, in_doubt: bool, jitter: float) -> float:
    """Return by how many seconds a crowd delays the hedge of a renewal. hint is Crowd.hint, and jitter is random from 0 to 1.

    The delay leaves a tenth of the lease before the session would give up its locks. For a session in doubt, it puts the hedges between
    hint / 2 and hint apart.
    """
    return max(0, hint * (1 + jitter) / 2 - lease / 6) if in_doubt else jitter * min(hint, lease * 3 / 20)
