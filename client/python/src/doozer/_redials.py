"""When a client opens another connection to its only address. testdata/redials.json tests the rule for Python and TypeScript.

That address may be a load balancer, or a name of several nodes. Nothing here does I/O, or reads a clock. Times are seconds.
"""

from __future__ import annotations

from math import inf

from ._timeouts import REDIAL_REFILL, SLOWEST_REDIAL

BURST = 8  # futile redials in a row. If one node of three has failed, all of them reach it once in 6,561 times
CROWD_COST = 4  # a redial counts so many times while the cluster has many clients


def pause_after_redials(count: int, limit: float) -> float:
    """Return the time until a call redials again. It was late after limit."""
    return max(limit, min(limit * 1.5 ** min(count - 1, 20), SLOWEST_REDIAL))


class Redials:
    """A token bucket for all calls of a client, so an outage starts no storm of handshakes. It needs no lock: a race costs one token."""

    def __init__(self) -> None:
        self.node = ""  # the latest name in an answer. Nodes of older releases send none
        self.helped_at = -inf  # when a redial has last overtaken a late attempt
        self._is_balanced = False  # different nodes have answered
        self._tokens, self._counted_at = float(BURST), -inf

    def note_node(self, name: str) -> None:
        """Note which node has answered, if it says so."""
        if name:
            self._is_balanced |= self.node not in ("", name)
            self.node = name

    def take(self, now: float, in_crowd: bool) -> bool:
        """Return whether the client may redial, and count that."""
        quick, slow = REDIAL_REFILL
        tokens = min(BURST, self._tokens + (now - self._counted_at) / (quick if self._is_balanced else slow))
        cost = CROWD_COST if in_crowd else 1
        if tokens >= cost:
            self._tokens, self._counted_at = tokens - cost, now
        return tokens >= cost

    def note_help(self, now: float) -> None:
        """Return the token of a redial that has helped. At a single node that was chance."""
        if self._is_balanced or not self.node:
            self.helped_at = now
        self._tokens += self._is_balanced
