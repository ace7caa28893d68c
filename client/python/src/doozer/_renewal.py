"""Decides when and where a session is renewed. testdata/renewal.json tests next_renewal_step for all languages.

_failover.py defines the terms.
"""

from __future__ import annotations

import os
import random
import socket
import time
from collections.abc import Sequence
from functools import partial
from math import inf
from typing import Literal, NamedTuple, Protocol

from ._attempts import Attempts, Backoff
from ._crowd import hedge_delay
from ._errors import DoozerError
from ._failover import pause_after_redials, pause_within_lease
from ._nodes import Nodes
from ._runtime import Job, Runtime, Signal, no_alarm
from ._survey import try_to_spawn
from ._timeouts import CLOCK_CHECK, LEAST_LATE, LONG_SILENCE, LONGEST_ATTEMPT, QUEUE_TIME, RENEWAL_GRID

# The number of open renewals at a single address, which may be a load balancer. A further one needs a redial token, and replaces an old
# one.
BALANCED = 3
TIMER_ERROR = 0.001  # seconds by which the timer of an event loop can fire early

_CLOCK: int | None = getattr(time, "CLOCK_BOOTTIME", None)


def now() -> float:
    """Return a time that also advances while the machine sleeps, where the system has one."""
    return time.monotonic() if _CLOCK is None else time.clock_gettime(_CLOCK)


class RenewalStep(NamedTuple):
    """The next step of a session. "hedge" sends a further renewal while an earlier one is still open."""

    action: Literal["wait", "send", "hedge", "give up locks"]
    wait: float = 0  # for the action "wait": the seconds until the next step is due


def next_renewal_step(age: float, lease: float, open_for: Sequence[float], in_doubt: bool) -> RenewalStep:
    """Return the next step of a session.

    age is the time since the last answered renewal was sent. open_for has the age of each later renewal that is still open.
    """
    left = lease * 4 / 5 - age
    if left <= 0 and not in_doubt:
        return RenewalStep("give up locks")
    wait = max(lease * 11 / 20 - age, lease / 6 - min(open_for)) if open_for else lease / 3 - age
    if wait <= 0:
        return RenewalStep("hedge" if open_for else "send")
    return RenewalStep("wait", wait if in_doubt else min(wait, left))


def time_to_deadline(age: float, lease: float, survives_doubt: bool) -> float:
    """Return the time until a session loses its locks or, with survives_doubt, until its lease ends. Return inf if a renewal is not urgent.

    survives_doubt marks a persistent session without locks. Its renewal is urgent only in the last fifth of the lease: an overloaded
    cluster waits for the session, and earlier handshakes would only add to the load.
    """
    start, end = (lease * 4 / 5, lease) if survives_doubt else (0, lease * 4 / 5)
    return end - age if start <= age < end else inf


def align_wait(wait: float, date: float, lease: float) -> float:
    """Shorten the wait for a renewal, so that it ends on a multiple of RENEWAL_GRID. The result can be negative.

    date is the current time on the wall clock.
    """
    # With a short lease, the grid would cause many more renewals.
    return wait if lease < 10 * RENEWAL_GRID else wait - (date + wait) % RENEWAL_GRID


class Renewable(Protocol):
    """The part of a session that a Renewer uses. Times are seconds."""

    _runtime: Runtime
    _turn: Signal  # the lock that guards the session's state and times
    _renewed: float  # when the last answered renewal was sent
    _lease: float
    _patience: float
    persistent: bool
    _held: dict[str, int]  # the fencing token of each held lock, by its path

    @property
    def state(self) -> str:
        """One of "alive", "in doubt" and "ended"."""

    def _tend(self) -> None:
        """Start those background jobs of the session that have work.

        The renewer calls this about every CLOCK_CHECK seconds, so idle jobs need no timers of their own.
        """

    async def _send_renewal(self, begun: float, timeout: float, attempts: Attempts, node: int, /) -> object:
        """Renew the session at one node, or raise a DoozerError."""


class _Renewal:
    """One renewal at one node. Its background job writes only the field state."""

    def __init__(self, node: int, attempts: Attempts, is_early: bool) -> None:
        self.is_early = is_early  # true for a hedge that the lease does not demand yet; such a hedge postpones no other renewal
        self.node, self.attempts, self.begun = node, attempts, now()
        self.state: Literal["open", "answered", "failed"] = "open"
        self.job: Job | None = None
        # True if the renewer's own thread is sending this renewal, and a new thread has taken over as the renewer.
        self.has_successor = False


class Renewer:
    """Renews a session. A late renewal stays open, because it can still succeed, and a new one would cost its node a handshake.

    With threads, the renewer's thread sends a renewal itself if no other is open. If that renewal has to dial or becomes late, a new
    thread takes over as the renewer.
    """

    def __init__(self, session: Renewable, nodes: Nodes) -> None:
        self._session, self._nodes, self._choice = session, nodes, nodes.choice
        self._doubters = nodes.crowd.doubters
        self.wake = session._runtime.bell()  # wakes the renewer when a renewal or the session has ended, or the lease has become shorter
        self._open: list[_Renewal] = []  # the renewals that are under way, the oldest first
        self._failed: set[int] = set()  # the nodes at which a renewal has failed in this round
        self._backoff = Backoff.of_renewals()
        self._resume = 0.0  # when the next round of renewals may begin, after all nodes have failed
        self._hedges = 0  # the number of hedges since the latest renewal that was not a hedge
        self._sent_at = 0.0  # when the latest renewal began, even if it has failed since
        self._jitter = 0.0  # a random number from 0 to 1, which scales the delay of the next hedge in a crowd

    async def run(self) -> None:
        """Renew the session until it ends, or until another thread takes over."""
        has_successor = False
        try:
            while self._session.state != "ended":
                if self._open:
                    self._collect()
                    await self._abort_useless()
                step = await self._step()
                if not isinstance(step, _Renewal):
                    await self._wait(step)
                elif has_successor := await self._begin(step):
                    return
        finally:
            if not has_successor:
                await self._stop()

    async def _wait(self, seconds: float) -> None:
        """Wait for some seconds, or until the renewer is woken. Check the clock every CLOCK_CHECK seconds.

        If a renewal is open or has failed, return after the first check, so that the caller plans again.
        """
        session, end = self._session, now() + seconds
        while True:
            has_rung = await self.wake.wait(min(seconds, CLOCK_CHECK))
            session._tend()
            if has_rung or self._open or self._failed or (seconds := end - now()) <= 0:
                return

    async def _begin(self, renewal: _Renewal) -> bool:
        """Send a renewal. Return whether another thread has become the renewer meanwhile."""
        runtime, lease = self._session._runtime, self._session._lease
        timeout = max(lease, LONGEST_ATTEMPT)
        if runtime.has_costly_jobs and len(self._open) == 1:
            renewal.attempts.alarm = partial(self._hand_over, renewal)
            await self._send(renewal, timeout)
        else:
            renewal.job = try_to_spawn(runtime, self._send(renewal, timeout), "doozer-renewal")
            if renewal.job is None:
                await self._send(renewal, lease / 4)  # Without a background job, no hedge can be sent meanwhile, so the timeout is short.
        return renewal.has_successor

    def _hand_over(self, renewal: _Renewal, silence: float) -> float:
        """Start another renewer thread before a hedge can be due. This is the Alarm of a renewal that occupies the renewer's thread.

        The time that the renewal may queue behind another renewal does not count, because that other renewal hedges if the node is silent.
        """
        if renewal.has_successor:
            return inf
        took, lease = now() - renewal.begun, self._session._lease
        if (left := min(LEAST_LATE, lease / 12) - max(took - renewal.attempts.queue_time, silence)) > 0:
            return left
        renewal.has_successor = try_to_spawn(self._session._runtime, self.run(), "doozer-session") is not None
        if not renewal.has_successor and took >= lease / 4:  # No other thread can send a hedge, so give up this renewal.
            raise socket.timeout("timed out")
        return LEAST_LATE

    async def _stop(self) -> None:
        self._doubters.pop(self, None)
        for renewal in self._open:
            renewal.attempts.interrupt()
        if self._open:
            await self._session._runtime.finish(self._stop_jobs())

    async def _stop_jobs(self) -> None:
        for renewal in self._open:
            if renewal.job is not None:
                await renewal.job.stop()

    def _collect(self) -> None:
        """Remove the renewals that have ended. If another node has answered before the client's first node, move the client there."""
        for ended in [renewal for renewal in self._open if renewal.state != "open"]:
            overtaken = [renewal.node for renewal in self._open[: self._open.index(ended)]]
            self._open.remove(ended)
            if ended.state == "failed":
                self._failed.add(ended.node)
                continue
            if self._choice.first in overtaken and ended.is_early:
                self._choice.note_overtaken(self._choice.first, ended.node)
            elif self._choice.first in (*overtaken, *self._failed):
                # The cause may be load. So only requests move, and streams stay, which leaves the handshakes to renewals.
                self._choice.begin_with(ended.node)
            self._failed.clear()
            self._backoff.reset()
            self._resume = 0.0
            self._choice.look_around()

    async def _abort_useless(self) -> None:
        """With a single address, abort the open renewals that are older than the latest answered one.

        They cannot extend the lease. With several addresses they stay open, because they mark their nodes as silent.
        """
        for useless in [renewal for renewal in self._open if renewal.begun < self._session._renewed and self._choice.has_one_address]:
            await self._abort(useless)

    async def _abort(self, renewal: _Renewal) -> None:
        renewal.attempts.interrupt()
        if renewal.job is not None:
            await renewal.job.stop()
        self._open.remove(renewal)

    async def _step(self) -> _Renewal | float:
        """Return the renewal that is due, or else the seconds until the next step."""
        session = self._session
        with session._turn:
            in_doubt, renewed, lease, at = session.state != "alive", session._renewed, session._lease, now()
            deadline = at + time_to_deadline(at - renewed, lease, session.persistent and not session._held)
        open_for = [at - renewal.begun for renewal in self._open if renewal.begun > renewed and not renewal.is_early]
        if in_doubt:
            self._doubters[self] = os.getpid()
        else:
            self._doubters.pop(self, None)
        delay = hedge_delay(session._patience, lease, in_doubt, self._jitter) if open_for else 0
        step = next_renewal_step(at - renewed - delay, lease, [took - delay for took in open_for], in_doubt)
        # A crowd is not aligned: it keeps its nodes awake anyway, and its renewals would arrive in bursts.
        if step.action == "wait" and not open_for and not self._nodes.crowd.spread:
            wait = align_wait(step.wait, time.time(), lease)
            step = RenewalStep("wait", wait + TIMER_ERROR) if wait > 0 else RenewalStep("send")
        is_early = step.action == "wait"
        if self._choice.has_one_address:
            step = await self._redial(step, at, deadline, delay) if open_for and at >= self._resume else step
        elif is_early and len(open_for) == 1 and not self._open[-1].is_early and at >= self._resume:
            step = self._hedge_as_call(open_for[0], step.wait)
        if step.action in ("wait", "give up locks"):  # The session gives up its locks by itself, when its state is next read.
            return step.wait
        if at < self._resume:
            return self._resume - at

        node = self._find_free_node()
        if node is None:
            self._failed.clear()
            self._resume = at + min(self._backoff.next_pause(), lease / (3 if in_doubt else 24))
            return 0
        renewal = _Renewal(node, Attempts(session._runtime), is_early)
        renewal.attempts.needs_new_connection = step.action == "hedge" and self._choice.has_one_address
        renewal.attempts.is_early, renewal.attempts.is_urgent = is_early, deadline < inf
        if self._open:
            # Convert from the session's clock to time.monotonic.
            renewal.attempts.late_since = time.monotonic() - (at - self._open[-1].begun)
        if step.action == "send":
            # The wait is short enough that the renewal is sent at least a sixth of the lease before its hedge.
            renewal.attempts.queue_time = min(lease / 20, QUEUE_TIME)
        self._open.append(renewal)
        self._sent_at = renewal.begun
        self._jitter, self._hedges = random.random(), self._hedges + 1 if step.action == "hedge" else 0
        return renewal

    @property
    def _crowd_delay(self) -> float:
        """The seconds by which a crowd delays the next hedge: 0.5 to 1.5 times the spread, as for any late call.

        A node that hands over its clients announces an ever smaller spread, just when the handshakes of their moves make renewals late.
        """
        crowd = self._nodes.crowd
        return (0.5 + self._jitter) * max(crowd.spread, crowd.renewal_spread if self._choice.is_in_hand_over else 0)

    def _pause_before_redial(self, at: float, deadline: float, delay: float) -> float:
        """Return the pause between the latest renewal and an early hedge at a single address.

        It is the same as for any late call, unless too little of the lease is left for that.
        """
        lateness = self._choice.lateness
        # After the first hedge, use the shorter limit, because little of the lease may be left.
        limit = lateness.urgent_limit() if self._hedges else lateness.redial_limit(True, at)
        pause = pause_after_redials(self._hedges, limit) + self._crowd_delay
        longest = pause_within_lease(deadline - self._sent_at, limit)
        if not self._hedges:
            longest += delay
        elif any(hedge.attempts.has_handshake for hedge in self._open[1:]):  # A node that completes a handshake is probably only busy.
            longest *= 2
        return min(pause, longest)

    async def _redial(self, step: RenewalStep, at: float, deadline: float, delay: float) -> RenewalStep:
        """Adjust the next step for a client with a single address, which sends each hedge on a new connection.

        at is the current time. deadline is inf unless the renewal is urgent. delay is the result of hedge_delay.
        """
        await self._close_surplus(at, BALANCED)
        if step.action == "wait" and self._choice.redials.node:
            left = self._sent_at + self._pause_before_redial(at, deadline, delay) - at
            if left > 0:
                return RenewalStep("wait", min(step.wait, left))
        elif step.action != "hedge":
            return step
        is_free = step.action == "hedge" and sum(not renewal.is_early for renewal in self._open) < BALANCED
        if not is_free and not self._choice.take_redial(for_renewal=True, is_urgent=deadline < inf):
            return RenewalStep("wait", LEAST_LATE / 4 if deadline < inf else LEAST_LATE)
        await self._close_surplus(at, BALANCED - 1)
        self._failed.clear()
        return RenewalStep("hedge")

    async def _close_surplus(self, at: float, most: int) -> None:
        """Abort hedges, the early ones first, until no more than `most` renewals are open. The first attempt is never aborted.

        Each hedge gets at least LONG_SILENCE, because on a busy machine a handshake takes longer than several pauses between hedges.
        """
        while len(self._open) > most:
            oldest = next((renewal for renewal in self._open[1:] if renewal.is_early), self._open[1])
            if at - oldest.begun < LONG_SILENCE:
                return
            await self._abort(oldest)

    def _hedge_as_call(self, silence: float, wait: float) -> RenewalStep:
        """Return an early hedge if the open renewal is late by the rule for ordinary calls, and otherwise a wait.

        silence is the age of that renewal. wait is the time until the lease itself demands a hedge.
        """
        if self._find_free_node() is None:
            return RenewalStep("wait", wait)
        lateness, at = self._choice.lateness, time.monotonic()
        left = lateness.limit(is_write=True) + self._crowd_delay - silence
        # A late call has already moved the client to this node, so no search is needed.
        if left <= 0 and self._find_free_node() == self._choice.first:
            return RenewalStep("hedge")
        if left > 0 or lateness.wait_for_search(silence, at, self._open[-1].node) > 0:
            return RenewalStep("wait", min(wait, left if left > 0 else LEAST_LATE))
        lateness.begin_search(at)
        lateness.end_search(at)  # Any further hedges follow the lease, so the search ends at once.
        return RenewalStep("hedge")

    def _find_free_node(self) -> int | None:
        """Return the first node that has no open renewal, and has not failed in this round."""
        busy = [] if self._choice.has_one_address else [renewal.node for renewal in self._open]
        return next((node for node in self._choice.order() if node not in busy and node not in self._failed), None)

    async def _send(self, renewal: _Renewal, timeout: float) -> None:
        try:
            await self._session._send_renewal(renewal.begun, timeout, renewal.attempts, renewal.node)
            renewal.state = "answered"
        except DoozerError:
            renewal.state = "failed"
        if renewal.has_successor or renewal.attempts.alarm is no_alarm:
            self.wake.ring()
