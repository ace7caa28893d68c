"""The decisions within one attempt: how long it queues, how it gets a connection, and what its failure says about the node.

Nodes._attempt in _nodes.py carries them out. Nothing here does I/O or reads a clock. Times are seconds. _failover.py defines the terms,
and testdata/attempt.json tests the rules.
"""

from __future__ import annotations

from typing import Literal

from ._errors import OUTAGES
from ._failover import Failure
from ._timeouts import CONNECT_TIMEOUT, LEAST_LATE, MAX_WAIT

# The ways in which an attempt dials:
# - "renewal" dials at once, and takes any connection that becomes free while its handshake is slow.
# - "call" prefers the connection of another call while the node's handshakes and answers are slow.
# - "in turn" dials after the long polls and streams before it, because no lane limits their number.
# - "direct" dials at once, and takes no other connection.
Dial = Literal["renewal", "call", "in turn", "direct"]

# The effects of a failed attempt:
# - "served": the node has served the request, so the attempt's lane is moving.
# - "none": the failure says nothing about the node.
# - "leave": the next request begins at another node.
# - "redial": as "leave", and the next request also opens a new connection, which may reach another node behind a shared address.
Verdict = Literal["served", "none", "leave", "redial"]


def share_of_node(timeout: float, addresses: int) -> float:
    """Return how much of a request's timeout one node gets for a queue or a dial. The rest is left for up to two other nodes."""
    return timeout / min(3, addresses)


def wait_for_turn(queue_time: float, left: float) -> float:
    """Return how long an attempt waits to reuse the connection of a similar attempt. left is the remaining time of its request."""
    return min(queue_time, left / 4)


def wait_for_lane(left: float, share: float) -> float:
    """Return how long an attempt waits in a full lane that does not move. share is the result of share_of_node."""
    return min(left, share, MAX_WAIT)


def dial_times(left: float, share: float, crowd_time: float, in_background: bool) -> tuple[float, float]:
    """Return the timeout for each step of a dial, and the extra time for its TLS handshake.

    Only a request in the background gets the extra time that a crowd asks for, which is crowd_time. No caller waits for such a request.
    """
    timeout = min(left, CONNECT_TIMEOUT, share)
    return timeout, min(crowd_time, left - timeout) if in_background else 0


def slowness_after_dial(took: float) -> float:
    """Return how much longer a node may be silent after a dial of `took` seconds. On a slow network, its quorum is slow too."""
    return min(took, CONNECT_TIMEOUT)


def choose_dial(*, is_renewal: bool, is_early: bool, is_redial: bool, is_long: bool, skips_queue: bool, has_idle: bool) -> Dial:
    """Return how an attempt dials when it cannot simply use an idle connection.

    is_early marks the hedge of a renewal that the lease does not demand yet. is_long marks a long poll or a stream. skips_queue marks an
    attempt that bypasses its lane. has_idle says that there is an idle connection, which has to answer a ping first.
    """
    if is_renewal:
        return "direct" if is_early else "renewal"
    if is_long:
        return "direct" if is_redial else "in turn"
    return "direct" if skips_queue or has_idle else "call"


def judge_answer(failure: Failure) -> Verdict:
    """Return what it says about a node that an attempt has failed without an error of its connection."""
    if not isinstance(failure.error, OUTAGES):
        return "served"
    if failure.kind not in ("refused", "recorded"):
        return "none"
    return "redial" if failure.error.status else "leave"  # An error without a status comes from a proxy, not from a node.


def is_cut_poll(poll_time: float, elapsed: float, left: float) -> bool:
    """Return whether the request's own deadline has ended a long poll that its node was still entitled to hold."""
    return poll_time > 0 and left <= LEAST_LATE and elapsed < poll_time + LEAST_LATE


def judge_broken(*, is_given_up: bool, has_one_address: bool, was_connected: bool) -> Verdict:
    """Return what it says about a node that an attempt has timed out, lost its connection, or received something other than an answer.

    is_given_up says that the caller has abandoned the attempt, or that is_cut_poll is true.
    """
    if is_given_up:
        return "none"
    return "redial" if has_one_address and was_connected else "leave"
