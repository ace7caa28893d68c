"""Chooses the node that gets the next request: a near node that works. _failover.py defines the terms."""

from __future__ import annotations

import random
import time
from collections import defaultdict
from math import ceil, inf
from typing import Callable

from ._crowd import Crowd
from ._failover import Lateness, Redials
from ._pool import LANE_WIDTH, Lane
from ._runtime import Flag, Runtime, Work
from ._stream import Stream
from ._survey import survey, try_to_spawn
from ._timeouts import (
    AVOID_TIME,
    BEAT,
    BEAT_MARGIN,
    CHECK_SPREADS,
    CROWDED_PAUSE,
    FIRST_LOOK,
    LAST_LOOK,
    LONG_SILENCE,
    QUICK_WAIT,
    SICK_LOOK,
    SICK_MEMORY,
    SICK_STAY,
    SURVEY_TIME,
    WAIT,
)
from ._weak import WeakBag

LOOK_JOB = "doozer-look"  # the name of the threads or tasks that look for a better node, or send a hedge
LEAST_SURVEY = 0.002  # the shortest timeout, in seconds, for a step of a survey, even if the survey's time is over

Question = Callable[[int, float], Work[bool]]  # asks a node a yes-or-no question; the arguments are the node and a timeout in seconds


class _Waiters:
    """The calls that wait for the end of a survey.

    They continue a few at a time, because thousands in one turn of an event loop would delay the renewals.
    """

    def __init__(self, runtime: Runtime) -> None:
        self._runtime, self._scope, self._lane = runtime, runtime.scope(), Lane(LANE_WIDTH)
        self.ended = Flag(runtime)

    async def wait(self, end: float) -> None:
        """Wait for the end of the survey, at most until the time end.

        Return at once after a fork or in another event loop, because the survey does not run there.
        """
        if self._scope != self._runtime.scope():
            return
        ticket = Flag(self._runtime)
        try:
            if await self._lane.enter(ticket, end - time.monotonic()):
                await self.ended.wait(end - time.monotonic())
        finally:
            self._lane.leave(ticket)


class Choice:
    """Chooses the node that requests try first, which is the attribute first. A node is an index into the client's addresses.

    The class has no lock, and each of its waits has a deadline. So it still works in a forked process, or in a later event loop.
    """

    def __init__(self, runtime: Runtime, count: int, probe: Callable[[int], Work[bool]], confirm: Question | None, is_healthy: Question, margin: float) -> None:
        """probe measures the distance to a node. Two nodes are equally near if their probes differ by at most margin seconds.

        If a probe does not show that a node is ready, confirm asks the winner of a survey whether it is. is_healthy checks the new node
        before each move away from a working node.
        """
        self._runtime, self._probe, self._confirm, self._margin = runtime, probe, confirm, margin
        self._is_healthy = is_healthy
        self._sick: set[int] = set()  # the nodes whose latest answer said that they are sick: slow, or without a quorum
        self._flees = False  # true if the next look for another node is due to the first node being sick
        self._flights, self._fled_at = 0, -inf  # the number of recent moves away from sick nodes, and the time of the latest one
        self._crowded: int | None = None  # the crowded node that the client has left because the node asked it to
        # How many further requests to leave a crowded node the client has recently followed, and until when it ignores new ones.
        self._asked, self._stays_until = 0, -inf
        # If set, a survey begins with this cheap probe of its first node, whose timeout is the margin.
        self.accepts_within: Question | None = None
        self._sent_away_at = -inf  # when a node that is about to stop last told this client to move
        self.vacate: Callable[[int], None] = lambda _: None  # a callback that closes the idle connections to a node
        self.streams: WeakBag[Stream] = WeakBag()  # the open streams of watches, which reconnect when they are stopped
        self.crowd, self.lateness, self.redials = Crowd(), Lateness(), Redials()
        # Each client has its own order, so the clients of a node that dies do not all go to the same one.
        self._ring = random.sample(range(count), count)
        self.first = self._ring[0]
        self.count, self.has_one_address = count, count == 1  # With a single address, only a new connection can reach another node.
        self._winner: int | None = None  # the node that has won the latest survey
        # The shortest time in which each node has won a survey. Load only adds time, so this measures the node's distance.
        self._quickest = defaultdict[int, float](lambda: inf)
        self._near: set[int] = set()  # the nodes that have answered a request sooner than a distant node could
        self._failed: dict[int, float] = {}  # when each node has last failed
        self._is_due = True  # true if the next request has to run a survey first
        self._calm_until = -inf  # Until this time, the failure of a node starts no survey.
        self._busy_until = -inf  # Until this time, requests wait for the running survey.
        self._waiters: _Waiters | None = None  # the calls that wait for the latest survey
        self._plan_look(FIRST_LOOK)

    def _plan_look(self, pause: float) -> None:
        """Schedule the next look for a nearer node within pause seconds. The time is random, so that clients do not act together."""
        self._look_pause, self._look_at = pause, time.monotonic() + pause * random.uniform(0.5, 1)

    def order(self) -> list[int]:
        """Return all nodes in this client's order, beginning with self.first."""
        ring, first = self._ring, self.first
        at = ring.index(first) if first in ring else 0  # replace_nodes may have removed the first node from the ring.
        return ring[at:] + ring[:at]

    def is_undecided(self) -> bool:
        """Return whether a survey is due or running. A request then has to await prepare before it uses self.first."""
        return (self._is_due and len(self._ring) > 1) or self._busy_until != -inf

    @property
    def poll_time(self) -> int:
        """The seconds that a long poll for a lock or a leader waits. Short polls help only if the answers name their nodes."""
        return min(QUICK_WAIT + ceil(self.crowd.spread), WAIT) if self.redials.node else WAIT

    def is_check_due(self, since_check: float) -> bool:
        """Return whether a request that does not wait should follow a long poll, to check the node.

        A node that is cut off from the others still ends a poll normally, but cannot answer such a request. since_check is the seconds
        since the previous check. The spread grows with the number of clients, so their checks have a constant total rate.
        """
        return bool(self.redials.node) and since_check >= CHECK_SPREADS * self.crowd.spread

    @property
    def head_start_of_renewals(self) -> float:
        """The seconds for which a failed stream delays its reconnect, so that the renewals of all clients get their handshakes first.

        This applies only with a single address, where a renewal may need several connections to reach a working node.
        """
        return min(self.crowd.renewal_spread, LONG_SILENCE) if self.has_one_address else 0

    def take_redial(self, for_renewal: bool = False, is_urgent: bool = False) -> bool:
        """Return whether the client may open another connection to its single address. If so, take a token for it."""
        return self.has_one_address and self.redials.take(time.monotonic(), self.crowd.spread, for_renewal, is_urgent)

    def order_of_hedges(self) -> list[int]:
        """Return all nodes in the order in which hedges try them. Sick and recently failed nodes come last."""
        now = time.monotonic()
        return sorted(self.order(), key=lambda node: node != self.first and (self.is_sick(node) or now - self._failed.get(node, -inf) < AVOID_TIME))

    def replace_nodes(self, nodes: set[int]) -> None:
        """Replace the set of nodes to choose from, because the client file has changed."""
        if nodes != set(self._ring):
            self._ring, self._is_due = random.sample(sorted(nodes), len(nodes)), True
            self.count, self.has_one_address = len(nodes), len(nodes) == 1
            self.begin_with(self.order()[0])

    async def prepare(self, timeout: float) -> None:
        """Run a survey to choose the first node, or wait for the running survey. This takes at most timeout seconds."""
        now = time.monotonic()
        if not self._is_due or len(self._ring) == 1:
            if now < self._busy_until and self._waiters:
                await self._waiters.wait(min(self._busy_until, now + timeout))
            self.look_around()
            return

        timeout = min(timeout, len(self._ring) * SURVEY_TIME + self.crowd.extra_time)
        # Set _waiters before _busy_until, because other threads read it once they see that time.
        waiters = self._waiters = _Waiters(self._runtime)
        self._busy_until, self._is_due = now + timeout, False
        try:
            winner = await self._survey(timeout)
            if winner is None:
                self._calm_until = now + AVOID_TIME  # No node is ready, and further probes would only add to the load.
            else:
                self._winner = winner
                self.begin_with(winner)
        finally:
            self._busy_until = -inf
            waiters.ended.set()

    def begin_with(self, node: int) -> None:
        """Make node the one that requests try first."""
        if node != self.first and node in self._ring:
            self.first, self._flees, self._crowded = node, False, None
            self._plan_look(FIRST_LOOK)

    def note_failure(self, node: int) -> None:
        """Record that a node has not answered, or cannot serve requests. The next request begins at another node."""
        now = self._failed[node] = time.monotonic()
        if node == self.first:
            self.begin_with((self.order() * 2)[1])
            if now >= self._calm_until:
                self._is_due, self._calm_until = True, now + SURVEY_TIME

    def note_hand_over(self) -> None:
        """Record that a node is about to stop, and has sent away a renewal or the shared stream."""
        self._sent_away_at = time.monotonic()

    @property
    def is_in_hand_over(self) -> bool:
        """Whether a node has just sent this client away. The shared stream then works, as its next beat will show, or reopens within a second."""
        return time.monotonic() - self._sent_away_at < BEAT + BEAT_MARGIN

    def note_overtaken(self, late: int, winner: int) -> None:
        """Move the requests and streams from the node late to the node winner, which has answered a hedge first.

        If both are the same address, a redial has helped, and only that is recorded.
        """
        if late == winner:
            self.redials.note_help(time.monotonic())
            return
        self._failed[late] = time.monotonic()
        if self.first == late:
            self.begin_with(winner)
        for stream in self.streams.members():
            if stream.node == late and not stream.is_stopped:
                stream.stop()

    def has_left(self, node: int, since: float) -> bool:
        """Return whether a late or failed call has moved the client away from node at or after the time since."""
        return node != self.first and self._failed.get(node, -inf) >= since

    def note_crowded(self, node: int) -> None:
        """Handle a node's request to move away because it has far more than its share of the clients.

        This looks once for another node, in the background, unless the client has recently followed such a request.
        """
        now, (after_move, after_failure, most) = time.monotonic(), CROWDED_PAUSE
        if now < self._stays_until or len(self._ring) == 1:
            return
        self._asked = 0 if now >= self._stays_until + most else min(self._asked + 1, 10)
        self._stays_until = now + min(after_failure * 2**self._asked, most)
        try_to_spawn(self._runtime, self._make_room(node, min(after_move * 2**self._asked, most)), LOOK_JOB)

    def note_answer(self, node: int, took: float) -> None:
        """Mark a node as near if it has answered a request quickly. took is how long a probe would have taken at that speed.

        Load only adds time, so one quick answer outweighs any number of slow probes.
        """
        if took < self._margin:
            self._near.add(node)

    def note_sickness(self, node: int, spread: float | None) -> None:
        """Record whether a node is sick. spread is the seconds within which its clients should leave, or None if the node is healthy."""
        if spread is None:
            self._sick.discard(node)
        else:
            self._sick.add(node)
        if node != self.first:
            return
        if spread is not None and not self._flees:
            self._look_pause, self._look_at = SICK_LOOK / 2, time.monotonic() + self._pause_before_flight(spread)
        self._flees = spread is not None

    def _pause_before_flight(self, spread: float) -> float:
        if time.monotonic() - self._fled_at >= SICK_MEMORY:
            self._flights = 0
            return random.uniform(0, min(spread, LAST_LOOK))
        least, most = SICK_STAY
        return random.uniform(least, min(least * 2 ** min(self._flights, 10), most))

    def is_sick(self, node: int) -> bool:
        """Return whether a majority of the members called a node sick when it last answered."""
        return node in self._sick

    def look_around(self) -> None:
        """Start a look for a better node in the background, if the first node is sick or distant and the next look is due."""
        if len(self._ring) == 1 or time.monotonic() < self._look_at:
            return
        is_near = (self.first == self._winner and self.first in self._near) or self._quickest[self.first] <= self._margin
        if self._flees or not is_near:
            self._plan_look(min(2 * self._look_pause, LAST_LOOK))
            try_to_spawn(self._runtime, self._flee(lambda: self._flees) if self._flees else self._look(), LOOK_JOB)

    def should_leave(self, node: int) -> bool:
        """Return whether a stream should move from node, which still works, to the client's first node."""
        if self.is_sick(self.first):
            return False
        return self.is_sick(node) or node == self._crowded or (self.first == self._winner and self._is_nearer(self.first, node))

    def _is_nearer(self, node: int, other: int) -> bool:
        return self._quickest[node] + self._margin < self._quickest[other]

    async def _look(self) -> None:
        """Survey the nodes, and move if the winner is nearer than the best time ever measured for the first node.

        That best time only improves, so probes that are slow by chance soon stop causing moves.
        """
        first = self.first
        winner = await self._survey(len(self._ring) * SURVEY_TIME, in_use=first)
        if winner == first == self.first:
            self._winner = winner
        elif winner is not None and self._is_nearer(winner, first):
            await self._move_if_healthy(first, winner)

    async def _flee(self, is_due: Callable[[], bool]) -> None:
        """Try the other nodes while is_due returns True, and move to a healthy one that is about as near as the first node.

        A more distant node gets no handshake.
        """
        old, *others = self.order()
        await self._measure([old])
        while self.first == old and is_due() and (winner := await self._measure(others)) is not None:
            if self._is_nearer(old, winner):
                return
            if self._confirm is None or await self._confirm(winner, SURVEY_TIME + self.crowd.extra_time):
                await self._move_if_healthy(old, winner)
            others.remove(winner)

    async def _make_room(self, crowded: int, pause_after_move: float) -> None:
        await self._runtime.sleep(random.uniform(0, self.crowd.spread))
        if crowded == self.first:  # If the crowded node is not the first node, only a stream uses it.
            await self._flee(lambda: True)
        if crowded != self.first:
            self._crowded, self._stays_until = crowded, time.monotonic() + pause_after_move
            self.vacate(crowded)

    async def _find_near(self, nodes: list[int], timeout: float) -> tuple[int, float] | None:
        """Survey some nodes for timeout seconds. Return a near one with the seconds of its probe, or None if no node answers."""
        begun = time.monotonic()
        if nodes and self.accepts_within and await self.accepts_within(nodes[0], self._margin):
            return nodes[0], time.monotonic() - begun
        return await survey(self._runtime, self._probe, nodes, self._margin, timeout)

    async def _measure(self, nodes: list[int]) -> int | None:
        """Survey some nodes, record the winner's distance, and return the winner, or None if no node answers."""
        found = await self._find_near(nodes, SURVEY_TIME)
        if found is None:
            return None
        winner, took = found
        self._quickest[winner] = min(self._quickest[winner], took)
        return winner

    async def _move_if_healthy(self, old: int, new: int) -> None:
        if await self._is_healthy(new, SURVEY_TIME + self.crowd.extra_time) and self.first == old:
            if self._flees:
                self._flights, self._fled_at = self._flights + 1, time.monotonic()
            self._winner = new
            self.begin_with(new)

    async def _survey(self, timeout: float, in_use: int | None = None) -> int | None:
        """Return a near node that is ready, or None. The first node wins against all nodes that are equally near.

        in_use is a node that is known to work, so its readiness is not confirmed again.
        """
        now = time.monotonic()
        nodes = [node for node in self.order() if node == self.first or now - self._failed.get(node, -inf) >= AVOID_TIME]

        def limit(extra_time: float = 0) -> float:
            return max(LEAST_SURVEY, min(SURVEY_TIME + extra_time, now + timeout - time.monotonic()))

        while time.monotonic() < now + timeout and (found := await self._find_near(nodes, limit())):
            winner, took = found
            if self._confirm is None or winner == in_use or await self._confirm(winner, limit(self.crowd.extra_time)):
                self._quickest[winner] = min(self._quickest[winner], took)
                return winner
            nodes.remove(winner)
        return None
