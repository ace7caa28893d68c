"""When a stream of events is given up, and when the next one begins."""

from __future__ import annotations

import http.client
import random
import socket
import time
from math import inf

from ._attempts import Attempts, Backoff
from ._errors import DoozerError, Unavailable
from ._nodes import Nodes
from ._runtime import Runtime
from ._stream import Event, Stream
from ._timeouts import BEAT_MARGIN, QUICK_MARGIN, STANDSTILL, USUAL_BEAT


class Resumer:
    """The failover of a stream: that of a client, or that of a single watch. One thread or task at a time reads it."""

    def __init__(self, nodes: Nodes, runtime: Runtime, backoff: Backoff, glob: str, timeout: float) -> None:
        self._nodes, self._runtime, self._backoff = nodes, runtime, backoff
        self._glob, self._timeout = glob, timeout  # for the read that checks a node
        self._attempts = Attempts(runtime, backoff)
        self.problem: DoozerError | None = None  # why there may be changes that are not known yet
        self._stream: Stream | None = None
        self._opened = 0.0  # when the stream began
        self._resume = 0.0  # when the next stream may begin
        self._suspected: float | None = None  # since when the beat of the stream is overdue
        self._is_alone = False  # a request has had a result since then, so it is not the cluster that is silent
        self._is_new = True  # the stream has sent nothing yet
        self._beat = ""  # the id of the latest beat, unless a change has followed it
        self._beat_since = 0.0  # when that id was new, or last known to be the latest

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
        """Return the next event, or None if the stream has ended, is suspected, or was silent for limit seconds."""
        silence = begun = inf
        if not stream.received:  # the further events of a batch need no wait, and computing one costs as much as parsing them
            silence, begun = self._allowed_silence(stream), time.monotonic()
            stream.allow_silence(min(silence, limit))
        try:
            event = None if self._attempts.abandoned.is_set else await stream.next_event()
        except (OSError, http.client.HTTPException) as why:
            if isinstance(why, socket.timeout) and why.errno is None:  # not the system's report of the end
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
        """Leave a node that has no new revision for some time if the cluster has: it is cut off from the others."""
        self._nodes.note_sickness(stream.node, beat.get("sick"))
        if "crowded" in beat:
            self._nodes.choice.note_crowded(stream.node)
        is_new, self._is_new = self._is_new, False
        now, position = time.monotonic(), beat.get("id", self._beat)
        if position != self._beat:
            self.problem, self._beat, self._beat_since = None, position, now
            return
        patience = STANDSTILL if stream.beat < USUAL_BEAT else stream.beat if is_new else 0
        # A node without quorum calls itself sick.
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
        """Leave a silent stream only when the cluster answers elsewhere. If all nodes are paused, it continues without a handshake."""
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
        """Return a glob that the user may read."""
        return self._glob

    async def _read_rev(self) -> int:
        """Return the revision of the cluster."""
        answer = await self._nodes.ask("GET", "/v1/walk", {"glob": self._readable_glob(), "limit": 1}, timeout=self._timeout, attempts=self._attempts)
        return int(answer.json()["rev"])

    def _follow_choice(self) -> None:
        """End the stream if the client has found a better node. The next one begins at once."""
        choice = self._nodes.choice
        choice.look_around()
        if self._stream is not None and choice.should_leave(self._stream.node):
            self._drop()

    def _leave_node(self, why: str) -> None:
        """Begin the next stream after a random pause. The pauses grow while streams end soon."""
        self._drop()
        self._note_problem(Unavailable(why))
        if time.monotonic() - self._opened > self._backoff.most:
            self._backoff.reset()
        self._resume = time.monotonic() + self._backoff.next_pause() + random.uniform(1, 2) * self._nodes.choice.head_start_of_renewals

    def _drop(self) -> None:
        stream, self._stream = self._stream, None
        self._suspected, self._is_alone = None, False
        if stream is not None:
            stream.stop()  # a forked process may have a copy of the socket
            stream.close()

    def _interrupt(self) -> None:
        """End the stream for its reader, which can be another thread. The reader closes it."""
        self._attempts.interrupt()
        stream = self._stream  # the reader can drop it at any time
        if stream is not None:
            stream.stop()
