"""Hedged requests: a late attempt stays open, and other nodes get the request too."""

from __future__ import annotations

import random
import time
from asyncio import CancelledError
from math import inf
from typing import Callable, Generic, Union

from ._attempts import Attempts
from ._choice import LOOK_JOB, Choice
from ._failover import MAX_OPEN, Failover, Failure, Hedging, OpenAttempt, View
from ._request import Request
from ._runtime import Alarm, Job, Overtaken, Runtime, T, Work, no_alarm
from ._stream import Stream
from ._survey import try_to_spawn
from ._timeouts import HEDGE_PAUSE, LEAST_LATE, LONG_SILENCE

PROBE = Request("GET", "/v1/files/ctl/id", {}, {}, None, LONG_SILENCE, True)  # it needs quorum, and each user may read it
POLL = 0.01, 0.25  # the least and the most seconds between two looks of a late call at its hedges

Attempt = Callable[[Request, int, Attempts, Alarm], Work[Union[T, Failure]]]  # at a node


class _Hedge(Generic[T]):
    """A further attempt. Its job writes only the outcome and the time of its progress."""

    def __init__(self, node: int, attempts: Attempts) -> None:
        self.node, self.attempts = node, attempts
        self.outcome: T | Failure | None = None
        self.job: Job | None = None
        self.progress_at = time.monotonic()

    def note_silence(self, silence: float) -> float:
        """The Alarm of the attempt."""
        self.progress_at = time.monotonic() - silence
        return inf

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
        self._hedging: Hedging | None = None  # a punctual call needs none
        self._first: Attempts  # the caller's
        self._is_over = False

    async def run(self, attempts: Attempts) -> list[tuple[int, T | Failure]]:
        """Return the outcome that settles the request, or else the failures of all attempts, each with its node."""
        self._first, attempts.is_answered = attempts, False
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
            if self._hedging:
                self._hedging.end_search(time.monotonic())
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
        if silence < self._request.poll_time and not self._hedges:
            return LEAST_LATE + self._request.poll_time - silence
        if self._find_winner():
            raise Overtaken
        if not self._first.abandoned.is_set:
            self._take_step(silence)
        least, most = POLL
        return min(max(least, (silence - self._request.poll_time) / 16), most)

    def _take_step(self, silence: float) -> None:
        choice, now, hedges = self._choice, time.monotonic(), self._open_hedges()
        ends = [(self._node, self._failure), *((hedge.node, hedge.outcome) for hedge in self._hedges)]
        failures = [(node, end) for node, end in ends if isinstance(end, Failure)]
        attempts = [] if self._failure else [OpenAttempt(self._node, silence, self._first.is_answered)]
        attempts += [OpenAttempt(hedge.node, now - hedge.progress_at, hedge.attempts.is_answered) for hedge in hedges]
        if not attempts or now >= self._failover.end or not self._failover.may_hedge_after([failure for _, failure in failures]):
            return

        useless = [*self._failover.too_late, *(node for node, failure in failures if failure.kind == "too late")]
        view = View(now, attempts, choice.order_of_hedges(), choice.crowd.spread, useless)
        self._hedging = self._hedging or Hedging(choice.lateness, choice.redials, self._request, random.uniform(0.5, 1.5), self._node, self._begun)
        step = self._hedging.plan(view)
        if not self._hedging.take(step, view):
            return
        if step.action == "probe":
            try_to_spawn(self._runtime, self._probe(step.node), LOOK_JOB)
            return
        if len(attempts) >= MAX_OPEN:
            hedges[0].attempts.interrupt()
        self._begin_hedge(step.node, needs_new_connection=step.action == "redial", late_since=now - attempts[-1].silence)

    async def _probe(self, node: int) -> None:
        attempts = Attempts(self._runtime)
        attempts.skips_queue = True
        outcome = await self._attempt(PROBE.replace(node=node), node, attempts, no_alarm)
        if not isinstance(outcome, Failure) or outcome.error.status == 404:
            self._choice.lateness.worked_at[node] = time.monotonic()

    def _begin_hedge(self, node: int, needs_new_connection: bool, late_since: float) -> None:
        hedge: _Hedge[T] = _Hedge(node, Attempts(self._runtime))
        hedge.attempts.is_needed = lambda: not self._is_over
        hedge.attempts.needs_new_connection, hedge.attempts.skips_queue = needs_new_connection, self._choice.has_one_address
        hedge.attempts.late_since = late_since
        hedge.job = try_to_spawn(self._runtime, self._send(hedge), LOOK_JOB)
        if hedge.job is not None:
            self._hedges.append(hedge)

    async def _send(self, hedge: _Hedge[T]) -> None:
        outcome: T | Failure = Failure.given_up()
        try:
            outcome = await self._attempt(self._request.as_hedge(), hedge.node, hedge.attempts, hedge.note_silence)
        finally:
            hedge.outcome = outcome
            if self._is_over and hedge is not self._winner:
                hedge.discard()
