"""When a call is late, and when it may search for another node. Nothing here does I/O, or reads a clock. Times are seconds."""

from __future__ import annotations

from math import inf

from ._timeouts import LEAST_LATE, LONG_SILENCE, SEARCH_MEMORY, SEARCH_PAUSE

LATE_FACTOR = 4  # times the average latency


class Lateness:
    """The latencies and searches of a client. It needs no lock: a race costs one sample, or one more search."""

    def __init__(self) -> None:
        self._latency: dict[bool, float] = {}  # by is_write, since writes also wait for disks
        self._pause = 0.0  # after the latest search
        self._searched_at = -inf  # the latest time at which a search was under way
        self._is_searching = False

    def limit(self, is_write: bool) -> float:
        """Return the silence after which a small request is late. Before the first answer, none is."""
        latency = self._latency.get(is_write, self._latency.get(not is_write, inf))
        return max(LEAST_LATE, LATE_FACTOR * latency)

    def note_latency(self, is_write: bool, took: float) -> None:
        """Count an answer. One outage raises the limit little, but a slow cluster almost doubles it with each answer."""
        average = self._latency.setdefault(is_write, took)
        self._latency[is_write] = average + (min(took, 2 * self.limit(is_write)) - average) / 8

    def begin_search(self, silence: float, now: float) -> bool:
        """Return whether a late call may search. Then it calls continue_search while it waits, and end_search."""
        since = now - self._searched_at
        if self._is_searching and since < LONG_SILENCE:  # otherwise the call was left behind, as by a fork
            return False
        if since < self._pause and silence < LONG_SILENCE:
            return False
        least, most = SEARCH_PAUSE
        self._pause = least if since >= self._pause + SEARCH_MEMORY else min(2 * self._pause, most)
        self.continue_search(now)
        return True

    def continue_search(self, now: float) -> None:
        """Keep other calls from searching."""
        self._searched_at, self._is_searching = now, True

    def end_search(self, now: float) -> None:
        """Begin the pause. It also follows a move, or else the clients of a slow cluster would move in circles."""
        self._searched_at, self._is_searching = now, False
