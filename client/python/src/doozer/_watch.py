"""Changes as they happen."""

from __future__ import annotations

import http.client
import json
import logging
import socket
import time
from collections import deque
from typing import Any, NamedTuple

from ._attempts import Attempts, Backoff
from ._client import BaseClient
from ._errors import OUTAGES, Denied, DoozerError, TooLate, Unavailable
from ._nodes import Stream, final_error_in
from ._timeouts import BEAT, BEAT_MARGIN
from ._values import check_glob, value_in

log = logging.getLogger(__package__)

TURN = 0.01  # seconds after which a watch with a backlog lets other tasks run, such as the renewal of a session


class Change(NamedTuple):
    """A change of a file. value is None if the file was deleted."""

    path: str
    value: bytes | None
    rev: int


class BaseWatch:
    """The logic of Watch and AsyncWatch."""

    def __init__(self, client: BaseClient, glob: str, rev: int | None, seen: int = 0, copy: Backoff | None = None) -> None:
        """With copy, the watch keeps a copy of the files up to date. It uses these pauses, and is too late when the user's rights change."""
        check_glob(glob)
        self._client, self._glob, self._rev = client, glob, rev
        self._last = ""  # the position after the last event, from which any node can continue
        # the latest revision whose files or changes the program has: no node continues if it was lost
        self._seen = seen or client._seen_changes.before(rev)
        self._until = {} if copy is None else {"Doozer-Until": "rights-change"}
        self._backoff = copy or Backoff.of_watches()
        self._attempts = Attempts(client._runtime, self._backoff)
        self._closed = False
        self.has_more = False  # the transaction of the latest change has more of them
        self.problem: DoozerError | None = None  # why there may be changes that are not known yet
        self._stream: Stream | None = None
        self._opened = 0.0  # when the stream began
        self._resume = 0.0  # when the next stream may begin
        self._turn = 0.0  # when other tasks have last had a turn
        self._suspected: float | None = None  # since when the beat of the stream is overdue
        self._is_alone = False  # a request has had a result since then, so it is not the cluster that is silent
        self._is_new = True  # the stream has sent nothing yet
        self._is_level = False  # the stream has sent its backlog
        self._confirmed = 0.0  # the time of day when a node last showed that there are no other changes; 0: never
        self._waits = False  # the log has said that the watch waits for a node
        self._began = False
        self._early: Change | None = None  # the first event, if it was a change

    async def _begin(self, timeout: float | None = None) -> None:
        """Find a node that accepts the watch, unless that has been done. timeout is by default that of the client."""
        if self._began or self._closed:
            return
        try:
            self._early, self._began = await self._read(timeout), True
        except BaseException as why:
            self._drop()
            if not (self._closed and isinstance(why, OUTAGES)):
                raise

    async def _next(self) -> Change | None:
        """Return the next change, or None when the watch is closed."""
        while not self._closed:
            change = await self._advance()
            if change is not None:
                return change
        self._drop()
        return None

    async def _advance(self) -> Change | None:
        """Wait for one event or problem, and return the change in it, if there is one."""
        if time.monotonic() - self._turn > TURN:
            await self._client._runtime.sleep(0)
            self._turn = time.monotonic()
        change, self._early = self._early, None
        try:
            return change or await self._read()
        except OUTAGES as why:
            self.problem, self._is_level = why, False
            if not self._waits and not self._closed:
                log.warning("the watch of %s waits for a node: %s", self._glob, why)
            self._waits = True
            return None

    async def _open(self, timeout: float) -> Stream:
        pause = self._resume - time.monotonic()
        if pause > 0:
            await self._attempts.abandoned.wait(pause)
        query = {"glob": self._glob, "rev": None if self._last else self._rev}
        headers = {"Last-Event-ID": self._last} if self._last else {}
        headers.update({"Doozer-Seen": str(self._seen), **self._until})
        nodes = self._client._nodes
        limit = max(timeout, nodes.round_time) if self._last else timeout
        self._stream = await nodes.open("/v1/watch", query, headers, limit, BEAT, self._attempts)
        self._attempts.in_background = True
        self._is_new, self._is_level, self._waits, self._opened = True, False, False, time.monotonic()
        return self._stream

    async def _read(self, timeout: float | None = None) -> Change | None:
        """Read an event, and return the change in it, if there is one. Without a stream, begin one."""
        self._leave_far_node()
        stream = self._stream or await self._open(timeout or self._client.timeout)
        stream.allow_silence(BEAT_MARGIN + (stream.beat if self._suspected is None else 0))
        try:
            event = None if self._closed else await stream.next_event()
        except (OSError, http.client.HTTPException) as why:
            if isinstance(why, socket.timeout) and why.errno is None:  # not the system's report of the end
                await self._suspect(stream)
                return None
            event = None
        self._suspected, self._is_alone = None, False
        if event is None or event.get("event") == "end":  # another node can still have the next change
            self._leave_node("the connection to the node has ended")
            if event is not None and (final := final_error_in(event)) is not None:
                self._backoff.reset()
                if not (isinstance(final, Denied) and self._client._nodes.other_secrets(stream.secret)):
                    raise final
            return None
        last, self._last = self._last, event.get("id", self._last)
        is_new, self._is_new = self._is_new, False
        if "data" not in event:
            if is_new or self._last != last:
                self.problem = None
            else:
                await self._check_node()
            self._is_level = self.problem is None
            if self._is_level and not is_new and not self.has_more:  # a node that is cut off sends a first comment, too
                self._confirmed = time.time()
            return None
        self.problem = None
        self._backoff.reset()
        told = json.loads(event["data"])
        self.has_more, self._seen = told.get("more", False), told["rev"]
        self._client._seen_changes.note(self._seen, told["path"], self._seen)
        if self._is_level and not self.has_more:
            self._confirmed = time.time()
        return _change(event["event"], told)

    async def _suspect(self, stream: Stream) -> None:
        """Leave a silent stream only when the cluster answers elsewhere. If all nodes are paused, it continues without a handshake."""
        nodes = self._client._nodes
        if self._is_alone:
            self._leave_node("the node is silent")
            return
        if self._suspected is None:
            self._suspected, self.problem, self._is_level = time.monotonic(), Unavailable("the node is silent"), False
        if nodes.served_at < self._suspected and not nodes.is_searching:
            nodes.choice.note_failure(stream.node)
            await self._read_rev()
        self._is_alone = nodes.served_at >= self._suspected

    async def _read_rev(self) -> int:
        """Return the revision of the cluster."""
        answer = await self._client._nodes.ask("GET", "/v1/walk", {"glob": self._glob, "limit": 1}, timeout=self._client.timeout, attempts=self._attempts)
        return int(answer.json()["rev"])

    async def _check_node(self) -> None:
        """Leave a node that has no new revision between two beats if the cluster has: it is cut off from the others."""
        rev = await self._read_rev()
        self.problem = None
        if rev > int(self._last.partition(".")[0]):
            self._leave_node("the node is behind the others")

    def _leave_far_node(self) -> None:
        """End a stream that has sent its backlog if the client has found a nearer node. The next one begins at once."""
        choice = self._client._nodes.choice
        if self._stream is not None and self._is_level and not self.has_more:
            choice.look_around()
            if choice.is_too_far(self._stream.node):
                self._drop()

    def _leave_node(self, why: str) -> None:
        """Begin the next stream after a random pause. The pauses grow while streams end soon."""
        self._drop()
        self.problem = Unavailable(why)
        if time.monotonic() - self._opened > self._backoff.most:
            self._backoff.reset()
        self._resume = time.monotonic() + self._backoff.next_pause()

    def _drop(self) -> None:
        stream, self._stream, self._is_level = self._stream, None, False
        self._suspected, self._is_alone = None, False
        if stream is not None:
            stream.close()

    def _interrupt(self) -> None:
        """End the watch for its reader, which can be another thread. The reader closes the stream."""
        self._closed = True
        self._attempts.interrupt()
        stream = self._stream  # the reader can drop it at any time
        if stream is not None:
            stream.stop()


class Follower:
    """The logic of follow: all files as changes, and then each change."""

    def __init__(self, client: BaseClient, glob: str) -> None:
        self._client, self._glob = client, glob
        self._known: dict[str, int] | None = None  # the revisions of the files, after the changes that are due
        self._due: deque[Change] = deque()
        self._watch: BaseWatch | None = None
        self._backoff = Backoff.of_watches()
        self._closed = False

    async def _next(self) -> Change | None:
        """Return the next change, or None when the follower is closed."""
        while not self._closed:
            if self._due:
                return self._due.popleft()
            try:
                if self._watch is None or self._known is None:
                    await self._read_all()
                elif (change := await self._watch._next()) is not None:
                    if change.value is None:
                        self._known.pop(change.path, None)
                    else:
                        self._known[change.path] = change.rev
                    return change
                continue
            except TooLate:
                self._watch = None  # read the files again
            except OUTAGES:
                if self._known is None:
                    raise
            await self._client._runtime.sleep(self._backoff.next_pause())
        return None

    async def _read_all(self) -> None:
        files, rev = await self._client._walk(self._glob)
        known, now = self._known or {}, {file.path: file.rev for file in files}
        self._due.extend(Change(path, None, rev) for path in known if path not in now)
        self._due.extend(Change(*file) for file in files if known.get(file.path) != file.rev)
        self._known, self._watch = now, BaseWatch(self._client, self._glob, rev + 1, rev, self._backoff)

    def _drop(self) -> None:
        if self._watch is not None:
            self._watch._drop()

    def _interrupt(self) -> None:
        self._closed = True
        if self._watch is not None:
            self._watch._interrupt()


def _change(kind: str, told: dict[str, Any]) -> Change:
    return Change(told["path"], None if kind == "del" else value_in(told), told["rev"])
