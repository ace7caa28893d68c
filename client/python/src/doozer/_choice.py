"""Which node gets the next request: a near one that works."""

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

LOOK_JOB = "doozer-look"  # the name of the thread or task of a look for a better node, or of a hedge
LEAST_SURVEY = 0.002  # seconds for a step of a survey whose time is over

Question = Callable[[int, float], Work[bool]]  # to a node, within so many seconds


class _Waiters:
    """The calls that wait for a survey. They continue a few at a time: thousands in one turn of an event loop would delay the renewals."""

    def __init__(self, runtime: Runtime) -> None:
        self._runtime, self._scope, self._lane = runtime, runtime.scope(), Lane(LANE_WIDTH)
        self.ended = Flag(runtime)

    async def wait(self, end: float) -> None:
        """Wait until some time at most. A survey continues neither after a fork, nor in the next event loop."""
        if self._scope != self._runtime.scope():
            return
        ticket = Flag(self._runtime)
        try:
            if await self._lane.enter(ticket, end - time.monotonic()):
                await self.ended.wait(end - time.monotonic())
        finally:
            self._lane.leave(ticket)


class Choice:
    """The node with which requests begin. Nodes are indexes.

    It has no lock, and each wait has a deadline. So it also works in a forked process, or in the next event loop.
    """

    def __init__(self, runtime: Runtime, count: int, probe: Callable[[int], Work[bool]], confirm: Question | None, is_healthy: Question, margin: float) -> None:
        """A node is as near as another one if its probe takes at most margin seconds longer.

        If a probe does not show that a node is ready, confirm asks the winner that. is_healthy precedes each move from a node that works.
        """
        self._runtime, self._probe, self._confirm, self._margin = runtime, probe, confirm, margin
        self._is_healthy = is_healthy
        self._sick: set[int] = set()  # by their latest answers
        self._flees = False  # the next look is planned because the first node is sick
        self._flights, self._fled_at = 0, -inf  # the recent moves from sick nodes, and the time of the last one
        self._crowded: int | None = None  # the node that the client has left at its request
        self._asked, self._stays_until = 0, -inf  # how many such requests it has lately followed, and until when it ignores them
        self.vacate: Callable[[int], None] = lambda _: None  # closes the idle connections to a node
        self.streams: WeakBag[Stream] = WeakBag()  # those that reopen when they are stopped
        self.crowd, self.lateness, self.redials = Crowd(), Lateness(), Redials()
        # Each client has its own order, so the clients of a node that dies do not all go to the same one.
        self._ring = random.sample(range(count), count)
        self.first = self._ring[0]
        self.count, self.has_one_address = count, count == 1  # with one address, only a new connection can reach another node
        self._winner: int | None = None  # of the latest survey
        self._quickest = defaultdict[int, float](lambda: inf)  # the seconds of each node's quickest win. Load only adds time, so that is its distance
        self._near: set[int] = set()  # the nodes that have answered a request sooner than a far one could
        self._failed: dict[int, float] = {}  # when each node has last failed
        self._is_due = True  # the next attempt begins with a survey
        self._calm_until = -inf  # a failure before that time causes no survey
        self._busy_until = -inf  # requests wait for a survey until then
        self._waiters: _Waiters | None = None  # of the latest survey
        self._plan_look(FIRST_LOOK)

    def _plan_look(self, pause: float) -> None:
        """Set the time of the next look for a nearer node. It is random, so that clients do not act together."""
        self._look_pause, self._look_at = pause, time.monotonic() + pause * random.uniform(0.5, 1)

    def order(self) -> list[int]:
        """Return all nodes, beginning with the first."""
        ring, first = self._ring, self.first
        at = ring.index(first) if first in ring else 0  # the first one may have been replaced
        return ring[at:] + ring[:at]

    def is_undecided(self) -> bool:
        """Return whether a request has to call prepare."""
        return (self._is_due and len(self._ring) > 1) or self._busy_until != -inf

    @property
    def poll_time(self) -> int:
        """The seconds of a long poll for a lock or a leader. Short polls help only at nodes that say who they are."""
        return min(QUICK_WAIT + ceil(self.crowd.spread), WAIT) if self.redials.node else WAIT

    def is_check_due(self, since_check: float) -> bool:
        """Return whether a request without a wait should follow a long poll. A node that is cut off ends a poll too, but cannot answer that.

        since_check is the seconds since the previous such request. The spread grows with the clients, so their checks have a constant total rate.
        """
        return bool(self.redials.node) and since_check >= CHECK_SPREADS * self.crowd.spread

    @property
    def head_start_of_renewals(self) -> float:
        """The seconds for which a failed stream leaves the handshakes to the fleet's renewals. At an only address, each may need several."""
        return min(self.crowd.renewal_spread, LONG_SILENCE) if self.has_one_address else 0

    def take_redial(self, for_renewal: bool = False, is_urgent: bool = False) -> bool:
        """Return whether the client may open another connection to its only address, and count that."""
        return self.has_one_address and self.redials.take(time.monotonic(), self.crowd.spread, for_renewal, is_urgent)

    def order_of_hedges(self) -> list[int]:
        """Return all nodes, with those last that are sick or have lately failed."""
        now = time.monotonic()
        return sorted(self.order(), key=lambda node: node != self.first and (self.is_sick(node) or now - self._failed.get(node, -inf) < AVOID_TIME))

    def replace_nodes(self, nodes: set[int]) -> None:
        """Choose among these nodes from now on."""
        if nodes != set(self._ring):
            self._ring, self._is_due = random.sample(sorted(nodes), len(nodes)), True
            self.count, self.has_one_address = len(nodes), len(nodes) == 1
            self.begin_with(self.order()[0])

    async def prepare(self, timeout: float) -> None:
        """Choose the first node within timeout seconds, if the client is new or has lost its node."""
        now = time.monotonic()
        if not self._is_due or len(self._ring) == 1:
            if now < self._busy_until and self._waiters:
                await self._waiters.wait(min(self._busy_until, now + timeout))
            self.look_around()
            return

        timeout = min(timeout, len(self._ring) * SURVEY_TIME + self.crowd.extra_time)
        waiters = self._waiters = _Waiters(self._runtime)  # first, since other threads look for it after the next line
        self._busy_until, self._is_due = now + timeout, False
        try:
            winner = await self._survey(timeout)
            if winner is None:
                self._calm_until = now + AVOID_TIME  # during an outage, probes would only add to the load
            else:
                self._winner = winner
                self.begin_with(winner)
        finally:
            self._busy_until = -inf
            waiters.ended.set()

    def begin_with(self, node: int) -> None:
        """Let requests begin with a node."""
        if node != self.first and node in self._ring:
            self.first, self._flees, self._crowded = node, False, None
            self._plan_look(FIRST_LOOK)

    def note_failure(self, node: int) -> None:
        """Note that a node has not answered, or cannot serve requests. The next request does not begin with it."""
        now = self._failed[node] = time.monotonic()
        if node == self.first:
            self.begin_with((self.order() * 2)[1])
            if now >= self._calm_until:
                self._is_due, self._calm_until = True, now + SURVEY_TIME

    def note_overtaken(self, late: int, winner: int) -> None:
        """Move the requests and streams of a node to another one, which has answered a late call first."""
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
        """Return whether a late or failed call has moved the client away from a node since some time."""
        return node != self.first and self._failed.get(node, -inf) >= since

    def note_crowded(self, node: int) -> None:
        """Search once in the background, because a node has far more than its share of the clients."""
        now, (after_move, after_failure, most) = time.monotonic(), CROWDED_PAUSE
        if now < self._stays_until or len(self._ring) == 1:
            return
        self._asked = 0 if now >= self._stays_until + most else min(self._asked + 1, 10)
        self._stays_until = now + min(after_failure * 2**self._asked, most)
        try_to_spawn(self._runtime, self._make_room(node, min(after_move * 2**self._asked, most)), LOOK_JOB)

    def note_answer(self, node: int, took: float) -> None:
        """Note the seconds of a probe at the pace of some answer. Load only adds time, so one quick answer outweighs all late probes."""
        if took < self._margin:
            self._near.add(node)

    def note_sickness(self, node: int, spread: float | None) -> None:
        """Note that a node is sick, and that its clients should leave within spread seconds. None: it is healthy."""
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
        """Look for a better node in the background, if the first one is sick or far, and the time for that has come."""
        if len(self._ring) == 1 or time.monotonic() < self._look_at:
            return
        is_near = (self.first == self._winner and self.first in self._near) or self._quickest[self.first] <= self._margin
        if self._flees or not is_near:
            self._plan_look(min(2 * self._look_pause, LAST_LOOK))
            try_to_spawn(self._runtime, self._flee(lambda: self._flees) if self._flees else self._look(), LOOK_JOB)

    def should_leave(self, node: int) -> bool:
        """Return whether a stream should leave a working node for the first one."""
        if self.is_sick(self.first):
            return False
        return self.is_sick(node) or node == self._crowded or (self.first == self._winner and self._is_nearer(self.first, node))

    def _is_nearer(self, node: int, other: int) -> bool:
        return self._quickest[node] + self._margin < self._quickest[other]

    async def _look(self) -> None:
        """Move only to a node that beats the best time of the first one. So answers that are late by chance soon stop causing moves."""
        first = self.first
        winner = await self._survey(len(self._ring) * SURVEY_TIME, in_use=first)
        if winner == first == self.first:
            self._winner = winner
        elif winner is not None and self._is_nearer(winner, first):
            await self._move_if_healthy(first, winner)

    async def _flee(self, is_due: Callable[[], bool]) -> None:
        """Move to a healthy node that is about as near, while that is due. Only such a one gets a handshake."""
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
        if crowded == self.first:  # otherwise only a stream is there
            await self._flee(lambda: True)
        if crowded != self.first:
            self._crowded, self._stays_until = crowded, time.monotonic() + pause_after_move
            self.vacate(crowded)

    async def _measure(self, nodes: list[int]) -> int | None:
        """Return a near one of some nodes, and note its distance."""
        found = await survey(self._runtime, self._probe, nodes, self._margin, SURVEY_TIME)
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
        """Return a near node that is ready. The first node wins against all that are equally near. The one in use needs no confirmation."""
        now = time.monotonic()
        nodes = [node for node in self.order() if node == self.first or now - self._failed.get(node, -inf) >= AVOID_TIME]

        def limit(extra_time: float = 0) -> float:
            return max(LEAST_SURVEY, min(SURVEY_TIME + extra_time, now + timeout - time.monotonic()))

        while time.monotonic() < now + timeout and (found := await survey(self._runtime, self._probe, nodes, self._margin, limit())):
            winner, took = found
            if self._confirm is None or winner == in_use or await self._confirm(winner, limit(self.crowd.extra_time)):
                self._quickest[winner] = min(self._quickest[winner], took)
                return winner
            nodes.remove(winner)
        return None
