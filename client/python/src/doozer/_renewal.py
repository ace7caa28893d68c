"""When and where a session is renewed. testdata/renewal.json tests the rule for all languages."""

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

BALANCED = 3  # open renewals at an only address, which may be a load balancer. A further one needs a redial, and replaces an old one
TIMER_ERROR = 0.001  # seconds by which the timer of an event loop can fire early

_CLOCK: int | None = getattr(time, "CLOCK_BOOTTIME", None)


def now() -> float:
    """Return a time that also advances while the machine sleeps, where the system has one."""
    return time.monotonic() if _CLOCK is None else time.clock_gettime(_CLOCK)


class RenewalStep(NamedTuple):
    """What a session does next. To hedge is to ask a further node."""

    action: Literal["wait", "send", "hedge", "give up locks"]
    wait: float = 0  # until the step would change


def next_renewal_step(age: float, lease: float, open_for: Sequence[float], in_doubt: bool) -> RenewalStep:
    """age is the time since the last answered renewal was sent. open_for says how long each later one has been open."""
    left = lease * 4 / 5 - age
    if left <= 0 and not in_doubt:
        return RenewalStep("give up locks")
    wait = max(lease * 11 / 20 - age, lease / 6 - min(open_for)) if open_for else lease / 3 - age
    if wait <= 0:
        return RenewalStep("hedge" if open_for else "send")
    return RenewalStep("wait", wait if in_doubt else min(wait, left))


def time_to_deadline(age: float, lease: float, survives_doubt: bool) -> float:
    """Return the time until a session loses its locks, or else until its lease ends. The result is inf while a renewal is not urgent.

    A session that survives a doubt is urgent only in doubt. An overloaded cluster waits for it, and handshakes would only add to the load.
    """
    start, end = (lease * 4 / 5, lease) if survives_doubt else (0, lease * 4 / 5)
    return end - age if start <= age < end else inf


def align_wait(wait: float, date: float, lease: float) -> float:
    """Shorten the wait for a renewal, so that it ends on RENEWAL_GRID. The result can be negative. date is the time of day."""
    return wait if lease < 10 * RENEWAL_GRID else wait - (date + wait) % RENEWAL_GRID  # a short lease would be renewed much more often


class Renewable(Protocol):
    """What a Renewer needs of its session. The times are seconds."""

    _runtime: Runtime
    _turn: Signal  # guards the state and the times
    _renewed: float  # when the last answered renewal was sent
    _lease: float
    _patience: float
    persistent: bool
    _held: dict[str, int]  # the token of each lock

    @property
    def state(self) -> str:
        """One of "alive", "in doubt" and "ended"."""

    def _tend(self) -> None:
        """Begin the jobs that have work. This is called about once in CLOCK_CHECK, so they need no timers at rest."""

    async def _send_renewal(self, begun: float, timeout: float, attempts: Attempts, node: int, /) -> object:
        """Renew the session at one node, or raise a DoozerError."""


class _Renewal:
    """A renewal at one node. Its job writes only the state."""

    def __init__(self, node: int, attempts: Attempts, is_early: bool) -> None:
        self.is_early = is_early  # a hedge that the lease has not demanded. It postpones no other renewal
        self.node, self.attempts, self.begun = node, attempts, now()
        self.state: Literal["open", "answered", "failed"] = "open"
        self.job: Job | None = None
        self.has_successor = False  # the renewer's thread has sent it, and another thread has become the renewer


class Renewer:
    """Renews a session. A late renewal stays open, because it can still count, and a new one would cost its node a handshake.

    With threads, the renewer sends a punctual renewal itself. If that has to dial or becomes late, a new thread takes over as the renewer.
    """

    def __init__(self, session: Renewable, nodes: Nodes) -> None:
        self._session, self._nodes, self._choice = session, nodes, nodes.choice
        self._doubters = nodes.crowd.doubters
        self.wake = session._runtime.bell()  # rings when a renewal or the session has ended, or the lease is shorter
        self._open: list[_Renewal] = []  # the oldest first
        self._failed: set[int] = set()  # the nodes of this round
        self._backoff = Backoff.of_renewals()
        self._resume = 0.0  # when the next round may begin
        self._hedges = 0  # of the latest renewal
        self._sent_at = 0.0  # when the latest renewal began, also if it has failed since
        self._jitter = 0.0  # the part of the spread by which the next hedge is delayed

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
        """Wait for the next step. While no renewal is open, a look at the clock before that time needs no step."""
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
                await self._send(renewal, lease / 4)  # no hedge is possible meanwhile
        return renewal.has_successor

    def _hand_over(self, renewal: _Renewal, silence: float) -> float:
        """The Alarm of a renewal in the renewer's thread. Before any hedge can be due, it begins another renewer.

        The wait for a turn needs none: the renewal ahead searches if its node is silent.
        """
        if renewal.has_successor:
            return inf
        took, lease = now() - renewal.begun, self._session._lease
        if (left := min(LEAST_LATE, lease / 12) - max(took - renewal.attempts.queue_time, silence)) > 0:
            return left
        renewal.has_successor = try_to_spawn(self._session._runtime, self.run(), "doozer-session") is not None
        if not renewal.has_successor and took >= lease / 4:  # no hedge is possible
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
        """Forget the renewals that have ended. Requests move to a node whose answer has overtaken that of their own."""
        for ended in [renewal for renewal in self._open if renewal.state != "open"]:
            overtaken = [renewal.node for renewal in self._open[: self._open.index(ended)]]
            self._open.remove(ended)
            if ended.state == "failed":
                self._failed.add(ended.node)
                continue
            if self._choice.first in overtaken and ended.is_early:
                self._choice.note_overtaken(self._choice.first, ended.node)
            elif self._choice.first in (*overtaken, *self._failed):  # the cause may be load, so the streams leave the handshakes to renewals
                self._choice.begin_with(ended.node)
            self._failed.clear()
            self._backoff.reset()
            self._resume = 0.0
            self._choice.look_around()

    async def _abort_useless(self) -> None:
        """Free the places of the renewals that can no longer count. Behind a load balancer they do not mark a silent node."""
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
        if step.action == "wait" and not open_for and not self._nodes.crowd.spread:  # a crowd keeps its nodes awake, and would come in bursts
            wait = align_wait(step.wait, time.time(), lease)
            step = RenewalStep("wait", wait + TIMER_ERROR) if wait > 0 else RenewalStep("send")
        is_early = step.action == "wait"
        if self._choice.has_one_address:
            step = await self._redial(step, at, deadline, delay) if open_for and at >= self._resume else step
        elif is_early and len(open_for) == 1 and not self._open[-1].is_early and at >= self._resume:
            step = self._hedge_as_call(open_for[0], step.wait)
        if step.action in ("wait", "give up locks"):  # the next look at the session's state gives them up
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
            renewal.attempts.late_since = time.monotonic() - (at - self._open[-1].begun)  # the session has another clock
        if step.action == "send":
            renewal.attempts.queue_time = min(lease / 20, QUEUE_TIME)  # it is sent a sixth of the lease before its hedge at the latest
        self._open.append(renewal)
        self._sent_at = renewal.begun
        self._jitter, self._hedges = random.random(), self._hedges + 1 if step.action == "hedge" else 0
        return renewal

    @property
    def _crowd_delay(self) -> float:
        """The seconds that the size of the fleet adds before the next hedge, as for any late call."""
        return (0.5 + self._jitter) * self._nodes.crowd.spread

    def _pause_before_redial(self, at: float, deadline: float, delay: float) -> float:
        """Return the seconds from the latest renewal to an early hedge. They are those of any late call, unless the lease is too short."""
        lateness = self._choice.lateness
        limit = lateness.urgent_limit() if self._hedges else lateness.redial_limit(True, at)  # after a hedge, little of the lease may be left
        pause = pause_after_redials(self._hedges, limit) + self._crowd_delay
        longest = pause_within_lease(deadline - self._sent_at, limit)
        if not self._hedges:
            longest += delay
        elif any(hedge.attempts.has_handshake for hedge in self._open[1:]):  # a node that completes a handshake is probably only busy
            longest *= 2
        return min(pause, longest)

    async def _redial(self, step: RenewalStep, at: float, deadline: float, delay: float) -> RenewalStep:
        """At an only address, hedge on a new connection. deadline is inf unless the renewal is urgent. delay is from hedge_delay."""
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
        """Give up hedges until most renewals are open, the early ones first. The first attempt stays.

        On a busy machine a handshake takes longer than several pauses. So each hedge gets LONG_SILENCE.
        """
        while len(self._open) > most:
            oldest = next((renewal for renewal in self._open[1:] if renewal.is_early), self._open[1])
            if at - oldest.begun < LONG_SILENCE:
                return
            await self._abort(oldest)

    def _hedge_as_call(self, silence: float, wait: float) -> RenewalStep:
        """A renewal is late as soon as any other call. wait is the time until its lease demands a step."""
        if self._find_free_node() is None:
            return RenewalStep("wait", wait)
        lateness, at = self._choice.lateness, time.monotonic()
        left = lateness.limit(is_write=True) + self._crowd_delay - silence
        if left <= 0 and self._find_free_node() == self._choice.first:  # the search of a call has found it
            return RenewalStep("hedge")
        if left > 0 or lateness.wait_for_search(silence, at, self._open[-1].node) > 0:
            return RenewalStep("wait", min(wait, left if left > 0 else LEAST_LATE))
        lateness.begin_search(at)
        lateness.end_search(at)  # the lease times any further hedges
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
