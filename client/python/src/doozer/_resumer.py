"""Decides when a stream of events is given up, and when the next one opens. _failover.py defines the terms."""

from __future__ import annotations

import random
import socket
import time
from math import inf

from ._attempts import Attempts, Backoff
from ._errors import DoozerError, Unavailable
from ._http import BadAnswer
from ._nodes import Nodes
from ._runtime import Runtime
from ._stream import Event, Stream
from ._timeouts import BEAT_MARGIN, QUICK_MARGIN, STANDSTILL, USUAL_BEAT


class Resumer:
    """The failover of a stream of events, which is either a client's shared stream or the stream of a single watch.

    Only one thread or task at a time reads the stream.
    """

    def __init__(self, nodes: Nodes, runtime: Runtime, backoff: Backoff, glob: str, timeout: float) -> None:
        self._nodes, self._runtime, self._backoff = nodes, runtime, backoff
        self._glob, self._timeout = glob, timeout  # the glob and the timeout for the read in _read_rev
        self._attempts = Attempts(runtime, backoff)
        self.problem: DoozerError | None = None  # the error that currently keeps changes from arriving, or None
        self._stream: Stream | None = None
        self._opened = 0.0  # when the stream began
        self._resume = 0.0  # when the next stream may begin
        self._suspected: float | None = None  # when the stream's beat became overdue; None while beats arrive in time
        self._is_alone = False  # true if another request has succeeded since the beat became overdue, so that only this stream is silent
        self._is_new = True  # true until the stream's first event
        self._beat = ""  # the position in the latest beat, or "" if a change has followed that beat
        self._beat_since = 0.0  # when the position in _beat first arrived, or was last confirmed to be current

    def _note_problem(self, problem: DoozerError) -> None:
        self.problem = problem

    async def _await_resume(self) -> None:
        pause = self._resume - time.monotonic()
        if pause > 0:
            await self._attempts.abandoned.wait(pause)

    def _adopt(self, stream: Stream) -> Stream:
        self._is_new, self._opened = True, time.monotonic()
        self._stream = stream
        self._nodes.choice.streams.add(stream)
        return stream

    def _allowed_silence(self, stream: Stream) -> float:
        if self._suspected is None:
            return stream.beat + self._stretch_margin(stream, self._nodes.choice.lateness.beat_margin()) + self._nodes.choice.head_start_of_renewals
        return self._stretch_margin(stream, QUICK_MARGIN) if self._is_alone else BEAT_MARGIN

    def _stretch_margin(self, stream: Stream, margin: float) -> float:
        return min(margin + self._nodes.crowd.spread, BEAT_MARGIN) if stream.beat < USUAL_BEAT else BEAT_MARGIN

    def _resume_within_spread(self) -> None:
        self._resume = min(self._resume, time.monotonic() + random.uniform(0, self._nodes.crowd.spread))

    async def _receive(self, stream: Stream, limit: float = inf) -> Event | None:
        """Return the next event. Return None if the stream has ended, its beat is overdue, or it was silent for limit seconds."""
        silence = begun = inf
        if not stream.received:  # An event that has already arrived needs no timeout, and computing one costs as much as parsing the event.
            silence, begun = self._allowed_silence(stream), time.monotonic()
            stream.allow_silence(min(silence, limit))
        try:
            event = None if self._attempts.abandoned.is_set else await stream.next_event()
        except (OSError, BadAnswer) as why:
            # This is the client's own timeout. With an errno, the system would be reporting a dead connection.
            if isinstance(why, socket.timeout) and why.errno is None:
                if silence <= limit:
                    await self._suspect(stream)
                return None
            event = None

        if event is not None and "data" not in event and "watch" not in event:
            self._nodes.choice.lateness.note_beat(time.monotonic() - begun - stream.beat if self._suspected is None else BEAT_MARGIN)
        self._suspected, self._is_alone = None, False
        if event is None and stream.is_stopped:
            self._drop()
        elif event is None:
            self._leave_node("the connection to the node has ended")
        return event

    def _note_change(self) -> None:
        self.problem, self._is_new, self._beat = None, False, ""
        self._backoff.reset()

    async def _note_beat(self, stream: Stream, beat: Event) -> None:
        """Handle a beat. If the node reports no new revision for some time although the cluster has one, leave the node: it is cut off."""
        self._nodes.note_sickness(stream.node, beat.get("sick"))
        if "crowded" in beat:
            self._nodes.choice.note_crowded(stream.node)
        is_new, self._is_new = self._is_new, False
        now, position = time.monotonic(), beat.get("id", self._beat)
        if position != self._beat:
            self.problem, self._beat, self._beat_since = None, position, now
            return
        patience = STANDSTILL if stream.beat < USUAL_BEAT else stream.beat if is_new else 0
        # A node that has lost its quorum reports itself as sick.
        is_cut_off = "sick" in beat and stream.beat < USUAL_BEAT and now - self._beat_since >= self._nodes.crowd.spread
        if position and (is_cut_off or now - self._beat_since >= patience):
            if await self._read_rev() > int(position.partition(".")[0]):
                self._leave_node("the node is behind the others")
                if is_cut_off and (self._nodes.choice.first != stream.node or self._nodes.choice.take_redial()):
                    self._resume_within_spread()
                return
            self._beat_since = now
        self.problem = None

    async def _suspect(self, stream: Stream) -> None:
        """Handle an overdue beat. The stream is given up only when the cluster answers another request.

        So if all nodes were merely paused, the stream continues without a new handshake.
        """
        nodes = self._nodes
        if self._is_alone:
            self._leave_node("the node is silent")
            if stream.beat < USUAL_BEAT:
                self._resume_within_spread()
            return
        if self._suspected is None:
            self._suspected = time.monotonic()
            self._note_problem(Unavailable("the node is silent"))
        if nodes.served_at < self._suspected and not nodes.is_searching:
            nodes.choice.note_failure(stream.node)
            await self._read_rev()
        self._is_alone = nodes.served_at >= self._suspected

    def _readable_glob(self) -> str:
        """Return a glob that the user may read, for the request in _read_rev."""
        return self._glob

    async def _read_rev(self) -> int:
        """Return the revision of the cluster."""
        answer = await self._nodes.ask("GET", "/v1/walk", {"glob": self._readable_glob(), "limit": 1}, timeout=self._timeout, attempts=self._attempts)
        return int(answer.json()["rev"])

    def _follow_choice(self) -> None:
        """Close the stream if the client has found a better node. The next stream opens without a pause."""
        choice = self._nodes.choice
        choice.look_around()
        if self._stream is not None and choice.should_leave(self._stream.node):
            self._drop()

    def _leave_node(self, why: str) -> None:
        """Close the stream, and schedule the next one after a random pause. The pauses grow while streams keep ending early."""
        self._drop()
        self._note_problem(Unavailable(why))
        if time.monotonic() - self._opened > self._backoff.most:
            self._backoff.reset()
        self._resume = time.monotonic() + self._backoff.next_pause() + random.uniform(1, 2) * self._nodes.choice.head_start_of_renewals

    def _drop(self) -> None:
        stream, self._stream = self._stream, None
        self._suspected, self._is_alone = None, False
        if stream is not None:
            stream.stop()  # A forked process may have a copy of the socket, so close alone would not end the connection.
            stream.close()

    def _interrupt(self) -> None:
        """Interrupt the stream's reader, which may be another thread. The reader then closes the stream."""
        self._attempts.interrupt()
        stream = self._stream  # Read the attribute once, because the reader can clear it at any time.
        if stream is not None:
            stream.stop()
