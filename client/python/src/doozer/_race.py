"""Sends hedges: while a late attempt stays open, other nodes get the same request. _failover.Hedging decides when.

_failover.py defines the terms.
"""

from __future__ import annotations

import random
import time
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

# A read that shows whether a node works: it needs a quorum, and every user may read the file.
PROBE = Request("GET", "/v1/files/ctl/id", {}, {}, None, LONG_SILENCE, True)
POLL = 0.01, 0.25  # the shortest and the longest interval, in seconds, at which a late call checks its hedges

# A function that makes one attempt of a request at the node with the given index.
Attempt = Callable[[Request, int, Attempts, Alarm], Work[Union[T, Failure]]]


class _Hedge(Generic[T]):
    """A further attempt of a late request. Its background job writes only the fields outcome and progress_at."""

    def __init__(self, node: int, attempts: Attempts) -> None:
        self.node, self.attempts = node, attempts
        self.outcome: T | Failure | None = None
        self.job: Job | None = None
        self.progress_at = time.monotonic()

    def note_silence(self, silence: float) -> float:
        """Record when the hedge last made progress. This is the hedge's Alarm, and never interrupts it."""
        self.progress_at = time.monotonic() - silence
        return inf

    def discard(self) -> None:
        if isinstance(self.outcome, Stream) and not self.outcome.is_only_checked:
            self.outcome.close()


class Race(Generic[T]):
    """The first attempt of a request, together with its hedges.

    The first attempt runs in the caller's thread or task, so a request that is answered in time needs no background job. While it waits, it
    calls _attend, which starts the hedges, and ends the first attempt when a hedge has won.
    """

    def __init__(self, runtime: Runtime, choice: Choice, request: Request, failover: Failover, attempt: Attempt[T], node: int) -> None:
        self._runtime, self._choice, self._request, self._failover, self._attempt = runtime, choice, request, failover, attempt
        self._node, self._begun = node, time.monotonic()
        self._failure: Failure | None = None  # the failure of the first attempt, once it has failed
        self._hedges: list[_Hedge[T]] = []
        self._winner: _Hedge[T] | None = None
        self._hedging: Hedging | None = None  # created only when the call may be late
        self._first: Attempts  # the caller's Attempts, which the first attempt uses
        self._is_over = False

    async def run(self, attempts: Attempts) -> list[tuple[int, T | Failure]]:
        """Run the first attempt and any hedges. Return the outcome that decides the request, or else all failures, each with its node."""
        self._first, attempts.is_answered = attempts, False
        try:
            outcome = await self._attempt(self._request, self._node, attempts, self._attend)
            if not isinstance(outcome, Failure) or self._failover.is_settled_by(outcome, is_hedge=False):
                return [(self._node, outcome)]
            # With a single address, the request's next round does as much as the open hedges would.
            if self._choice.has_one_address and not self._request.has_id:
                return [(self._node, outcome)]
            self._failure = outcome
            return [*await self._await_hedges(attempts), (self._node, outcome)]
        except Overtaken:
            winner = self._winner = self._find_winner()
            assert winner is not None and winner.outcome is not None
            self._choice.note_overtaken(self._node, winner.node)
            return [(winner.node, winner.outcome)]
        except self._runtime.cancellations:
            if self._hedges:
                await self._runtime.finish(self._stop_hedges())
            raise
        finally:
            self._is_over = True  # Open hedges end by themselves, and leave their connections in the pool for the next search.
            if self._hedging:
                self._hedging.end_search(time.monotonic())
            for hedge in self._hedges:
                attempts.unanswered += 1  # Either this hedge or the attempt that it has overtaken remains unanswered.
                if hedge is not self._winner:
                    # Close the connection, so that the next call does not reuse one that leads to a late node.
                    if self._choice.has_one_address:
                        hedge.attempts.interrupt()
                    hedge.discard()

    async def _await_hedges(self, attempts: Attempts) -> list[tuple[int, Failure]]:
        """Wait until all hedges have failed, and return their failures. Raise Overtaken if a hedge wins.

        The wait has its own deadline, because a task that is cancelled before it starts never reports an outcome.
        """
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
        """Start a hedge if one is due, and raise Overtaken if one has won. This is the Alarm of the first attempt."""
        if not silence and not self._hedges:
            return LEAST_LATE  # The value is constant, because changing a socket's timeout costs a system call.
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

        useless = [*self._failover.useless, *(node for node, failure in failures if failure.kind == "too late")]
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
