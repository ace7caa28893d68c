"""What the cluster's hint about its many sessions changes. There, a late answer is mostly due to load. Times are seconds."""

from __future__ import annotations

import os
import random
import time

LONGEST_PAUSE = 5.5
PEAK_MEMORY = 30.0  # see Crowd.renewal_spread


class Crowd:
    """What the sessions of a client know about the load of the cluster."""

    def __init__(self) -> None:
        self.hint = 0.0  # from the latest patience_ms
        self._spread = 0.0  # from the latest Doozer-Spread
        self._peak, self._peak_until = 0.0, 0.0  # the greatest recent Doozer-Spread for a renewal, and when it is forgotten
        self.doubters: dict[object, int] = {}  # the renewers whose sessions are in doubt, each with its process

    def note_spread(self, told: str, is_renewal: bool = False) -> None:
        """Note the milliseconds in the header Doozer-Spread, which is empty at a node with few clients."""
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
        """The time over which the clients spread their searches for another node."""
        return max(self._spread, self.hint)

    @property
    def extra_time(self) -> float:
        """How much longer a request in the background waits for a handshake."""
        return 2 * self.hint

    @property
    def holds_watches(self) -> bool:
        """Whether watches leave the handshakes to renewals."""
        return bool(self.hint) and os.getpid() in self.doubters.copy().values()

    def least_pause(self) -> float:
        """Return the least pause after a request in the background has failed at all nodes."""
        return min(self.extra_time, LONGEST_PAUSE) * random.uniform(0.5, 1)


def hedge_delay(hint: float, lease: float, in_doubt: bool, jitter: float) -> float:
    """Return the delay of a hedge. It leaves a tenth of the lease to save the locks. In doubt, hedges are half to all of the hint apart."""
    return max(0, hint * (1 + jitter) / 2 - lease / 6) if in_doubt else jitter * min(hint, lease * 3 / 20)
