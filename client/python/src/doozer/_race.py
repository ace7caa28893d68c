"""Hedged requests: a late attempt stays open, and other nodes get the request too."""

from __future__ import annotations

import random
import time
from asyncio import CancelledError
from typing import Callable, Generic, Union

from ._attempts import Attempts
from ._choice import LOOK_JOB, Choice
from ._failover import Failover, Failure
from ._redials import pause_after_redials
from ._request import Request
from ._runtime import Alarm, Flag, Job, Overtaken, Runtime, T, Work, no_alarm
from ._stream import Stream
from ._survey import try_to_spawn
from ._timeouts import HEDGE_PAUSE, LEAST_LATE, LONG_SILENCE

MAX_HEDGES = 2  # open ones of a request
POLL = 0.01, 0.25  # the least and the most seconds between two looks of a late call at its hedges

Attempt = Callable[[Request, int, Attempts, Alarm], Work[Union[T, Failure]]]  # at a node


def during_body(alarm: Alarm) -> Alarm:
    """Return an alarm that ignores short gaps in an answer: on a slow link, a hedge would halve its speed."""
    return alarm if alarm is no_alarm else lambda silence: alarm(silence if silence >= LONG_SILENCE else 0)


class _Hedge(Generic[T]):
    """A further attempt. Its job writes only the outcome."""

    def __init__(self, node: int, attempts: Attempts) -> None:
        self.node, self.attempts = node, attempts
        self.outcome: T | Failure | None = None
        self.job: Job | None = None

    def discard(self) -> None:
        if isinstance(self.outcome, Stream) and not self.outcome.is_only_checked:
            self.outcome.close()


class Race(Generic[T]):
    """An attempt with its hedges. The attempt runs in the caller's thread or task, so a punctual one costs no job.

    Its waits call _attend, which begins the hedges, and ends the attempt when one of them has won.
    """

    def __init__(self, runtime: Runtime, choice: Choice, request: Request, failover: Failover, attempt: Attempt[T], node: int) -> None:
        self._runtime, self._choice, self._request, self._failover, self._attempt = runtime, choice, request, failover, attempt
        self._node, self._begun = node, time.monotonic()
        self._failure: Failure | None = None  # of the first attempt
        self._hedges: list[_Hedge[T]] = []
        self._winner: _Hedge[T] | None = None
        self._jitter = 0.0  # the part of the spread by which hedges are delayed; 0 until one is due
        self._sent_at = self._begun  # of the latest attempt
        self._has_followed = False  # that costs no token, so a call does it once
        self._hedge_at = 0.0  # the earliest time of the next hedge
        self._abandoned: Flag | None = None  # by the caller
        self._searches = self._is_over = False

    async def run(self, attempts: Attempts) -> list[tuple[int, T | Failure]]:
        """Return the outcome that settles the request, or else the failures of all attempts, each with its node."""
        self._abandoned = attempts.abandoned
        try:
            outcome = await self._attempt(self._request, self._node, attempts, self._attend)
            if not isinstance(outcome, Failure) or self._failover.is_settled_by(outcome, is_hedge=False):
                return [(self._node, outcome)]
            if self._choice.has_one_address and not self._request.has_id:  # the next round is as good as its hedges
                return [(self._node, outcome)]
            self._failure = outcome
            return [*await self._await_hedges(attempts), (self._node, outcome)]
        except Overtaken:
            winner = self._winner = self._find_winner()
            assert winner is not None and winner.outcome is not None
            self._choice.note_overtaken(self._node, winner.node)
            return [(winner.node, winner.outcome)]
        except CancelledError:
            if self._hedges:
                await self._runtime.finish(self._stop_hedges())
            raise
        finally:
            self._is_over = True  # open hedges end by themselves, and leave their connections to the next search
            if self._searches:
                self._choice.lateness.end_search(time.monotonic())
            for hedge in self._hedges:
                attempts.unanswered += 1  # this one, or the attempt that it has overtaken
                if hedge is not self._winner:
                    if self._choice.has_one_address:  # the next call must not get a connection to a late node
                        hedge.attempts.interrupt()
                    hedge.discard()

    async def _await_hedges(self, attempts: Attempts) -> list[tuple[int, Failure]]:
        """Wait until all hedges have failed. The time is limited here too: a task that is cancelled before its first step has no outcome."""
        while self._open_hedges() and time.monotonic() < self._failover.end + HEDGE_PAUSE:
            if await attempts.abandoned.wait(self._attend(time.monotonic() - self._begun)):
                await self._stop_hedges()
                break
        if self._find_winner():
            raise Overtaken
        return [(hedge.node, hedge.outcome if isinstance(hedge.outcome, Failure) else Failure.given_up()) for hedge in self._hedges]

    async def _stop_hedges(self) -> None:
        for hedge in self._hedges:
            hedge.attempts.interrupt()
            if hedge.job is not None:
                await hedge.job.stop()

    def _open_hedges(self) -> list[_Hedge[T]]:
        return [hedge for hedge in self._hedges if hedge.outcome is None and not hedge.attempts.abandoned.is_set]

    def _find_winner(self) -> _Hedge[T] | None:
        for hedge in self._hedges:
            outcome = hedge.outcome
            if outcome is not None and (not isinstance(outcome, Failure) or self._failover.is_settled_by(outcome, is_hedge=True)):
                return hedge
        return None

    def _attend(self, silence: float) -> float:
        """The Alarm of the first attempt."""
        if not silence and not self._hedges:
            return LEAST_LATE  # always the same, since a new timeout costs a system call
        if (silence := silence - self._request.poll_time) < 0 and not self._hedges:
            return LEAST_LATE - silence
        if self._find_winner():
            raise Overtaken
        if self._searches:
            self._choice.lateness.continue_search(time.monotonic())
        if not (self._abandoned and self._abandoned.is_set):
            self._hedge_if_due(silence)
        least, most = POLL
        return min(max(least, silence / 16), most)

    def _hedge_if_due(self, silence: float) -> None:
        choice, request, now = self._choice, self._request, time.monotonic()
        self._jitter = self._jitter or random.uniform(0.5, 1.5)
        limit, delay = choice.lateness.limit(request.method != "GET") + request.upload_time, self._jitter * choice.crowd.spread
        failures = [outcome for outcome in (self._failure, *(hedge.outcome for hedge in self._hedges)) if isinstance(outcome, Failure)]
        if not self._hedge_at <= now < self._failover.end or not self._failover.may_hedge_after(failures):
            return
        if choice.has_one_address:
            limit = limit if choice.is_quick else max(limit, LONG_SILENCE) + delay
            if silence >= limit and self._redial(now):
                self._hedge_at = now + pause_after_redials(len(self._hedges), limit)
            return
        follows = not self._hedges and choice.has_left(self._node, self._begun)
        if silence < limit + (0 if follows else delay) or (node := self._find_free_node()) is None:
            return
        if not follows and not self._searches:
            self._searches = choice.lateness.begin_search(silence - delay, now)
        if follows or self._searches:
            self._begin_hedge(node)
            self._hedge_at = now + delay + min(limit * 2 ** min(len(self._hedges), 8), max(limit, HEDGE_PAUSE))

    def _redial(self, now: float) -> bool:
        """Hedge at the only address, if that is allowed. A call first tries the connection that another one has found."""
        hedges, follows = self._open_hedges(), not self._has_followed and self._choice.redials.helped_at > self._sent_at
        if any(hedge.attempts.is_answered for hedge in hedges) or not (follows or self._choice.take_redial()):
            return False
        if len(hedges) >= MAX_HEDGES:
            hedges[0].attempts.interrupt()
        self._sent_at, self._has_followed = now, self._has_followed or follows
        self._begin_hedge(self._node, needs_new_connection=not follows)
        return True

    def _find_free_node(self) -> int | None:
        """Return the node of the next hedge, if one can help. Only a write asks a node again: its first attempt has all the time."""
        busy, asked = [hedge.node for hedge in self._open_hedges()], [self._node, *(hedge.node for hedge in self._hedges)]
        if len(busy) >= MAX_HEDGES:
            return None
        nodes = self._choice.order_of_hedges()
        if not self._request.has_id:
            return next((node for node in nodes if node not in asked), None)
        free = [node for node in nodes if node not in busy and (node != self._node or self._failure)]
        return min(free, key=asked.count) if free else None

    def _begin_hedge(self, node: int, needs_new_connection: bool = False) -> None:
        hedge: _Hedge[T] = _Hedge(node, Attempts(self._runtime))
        hedge.attempts.is_needed = lambda: not self._is_over
        hedge.attempts.needs_new_connection, hedge.attempts.skips_queue = needs_new_connection, self._choice.has_one_address
        hedge.job = try_to_spawn(self._runtime, self._send(hedge), LOOK_JOB)
        if hedge.job is not None:
            self._hedges.append(hedge)

    async def _send(self, hedge: _Hedge[T]) -> None:
        outcome: T | Failure = Failure.given_up()
        try:
            outcome = await self._attempt(self._request.as_hedge(), hedge.node, hedge.attempts, no_alarm)
        finally:
            hedge.outcome = outcome
            if self._is_over and hedge is not self._winner:
                hedge.discard()
