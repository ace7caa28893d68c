"""Changes as they happen."""

from __future__ import annotations

import json
import logging
import time
from collections import deque
from typing import Any, NamedTuple

from ._attempts import Backoff
from ._client import BaseClient
from ._errors import OUTAGES, Denied, DoozerError, TooLate
from ._inbox import Inbox
from ._nodes import CHECK
from ._resumer import Resumer
from ._stream import Event, Stream, final_error_in
from ._timeouts import BEAT, QUEUE_TIME
from ._values import check_glob, value_in

log = logging.getLogger(__package__)

TURN = 0.01  # seconds after which a watch with a backlog lets other tasks run, such as the renewal of a session


class Change(NamedTuple):
    """A change of a file. value is None if the file was deleted."""

    path: str
    value: bytes | None
    rev: int


class BaseWatch(Resumer):
    """The logic of Watch and AsyncWatch.

    Its events come from the client's shared stream. Where that cannot carry it, it has a stream of its own, and returns when it is up to date.
    """

    def __init__(self, client: BaseClient, glob: str, rev: int | None, seen: int = 0, copy: Backoff | None = None) -> None:
        """With copy, the watch keeps a copy of the files up to date. It uses these pauses, and is too late when the user's rights change."""
        check_glob(glob)
        super().__init__(client._nodes, client._runtime, copy or Backoff.of_watches(), glob, client.timeout)
        self._client, self._sharing, self._rev = client, client._sharing, rev
        self._last = ""  # the position after the last event, from which any node can continue
        # the latest revision whose files or changes the program has: no node continues if it was lost
        self._seen = seen or client._seen_changes.before(rev)
        self._until = "" if copy is None else "rights-change"
        self._inbox: Inbox | None = None
        self._shares = True  # without a stream or an inbox, it tries the shared stream next
        self._closed = False
        self.has_more = False  # the transaction of the latest change has more of them
        self._turn = 0.0  # when other tasks have last had a turn
        self._is_level = False  # the stream has sent its backlog
        self._confirmed = 0.0  # the time of day when a node last showed that there are no other changes; 0: never
        self._waits = False  # the log has said that the watch waits for a node
        self._began = False
        self._early: Change | None = None  # the first event, if it was a change

    def _skip_check(self, rev: int) -> None:
        """Begin after a revision without asking a node first. No caller waits for an error."""
        self._last = str(rev)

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
            self._note_problem(why)
            if not self._waits and not self._closed:
                log.warning("the watch of %s waits for a node: %s", self._glob, why)
            self._waits = True
            return None

    async def _connect(self, timeout: float) -> None:
        """Join the shared stream, or open an own one. A new watch first asks a node for its position, or for its error."""
        await self._await_resume()
        shares = self._shares and self._sharing.is_offered
        if not (shares and self._last):
            stream = await self._request(timeout, only_check=shares)
            if stream.is_of_directory and not self._last:
                log.warning("%s is a directory, so its watch reports no file in it: did you mean %r?", self._glob, self._glob.rstrip("/") + "/**")
            self._last, self._waits = self._last or stream.position, False
            if not stream.is_only_checked:
                if shares:
                    self._sharing.note_refusal()
                self._shares, self._attempts.in_background = False, True
                self._adopt(stream)
                return

        inbox = self._inbox = Inbox(self._runtime, self._glob, self._last, self._seen, self._until)
        self._attempts.in_background = True
        self._sharing.add(inbox)
        if self._closed:  # by another thread, which may have missed the inbox
            self._drop()

    async def _request(self, timeout: float, only_check: bool) -> Stream:
        query = {"glob": self._glob, "rev": None if self._last else self._rev}
        headers = {"Last-Event-ID": self._last, "Doozer-Seen": str(self._seen), "Doozer-Until": self._until, CHECK: "1" if only_check else ""}
        limit = max(timeout, self._nodes.round_time) if self._last else timeout
        self._attempts.queue_time = QUEUE_TIME if only_check else 0
        return await self._nodes.open("/v1/watch", query, {name: text for name, text in headers.items() if text}, limit, BEAT, self._attempts)

    async def _read(self, timeout: float | None = None) -> Change | None:
        """Read an event, and return the change in it, if there is one. Without a source of events, find one."""
        if (inbox := self._inbox) is not None:
            return await self._read_shared(inbox)
        if self._is_level and not self.has_more:
            self._follow_choice()
        if self._stream is None:
            await self._connect(timeout or self._client.timeout)
        return None if self._stream is None else await self._read_own(self._stream)

    async def _read_shared(self, inbox: Inbox) -> Change | None:
        if inbox.stream is None or not inbox.stream.is_at_home:  # after a fork, or in the next event loop
            self._drop()
            return None
        delivery = await inbox.next()
        if delivery is None or delivery.event.get("event") == "end":
            self._shares = False
            self._drop()
            if delivery is not None:
                self._note_end(delivery.event, may_log_in=False)
            return None

        self._last, self.problem = delivery.event.get("id", self._last), delivery.problem
        change = None if delivery.told is None else self._take_change(delivery.event, delivery.told)
        if not self.has_more:
            self._confirmed = max(self._confirmed, delivery.confirmed)
        return change

    async def _read_own(self, stream: Stream) -> Change | None:
        event = await self._receive(stream)
        if event is None:
            return None
        if event.get("event") == "end":
            self._note_end(event, may_log_in=bool(self._nodes.other_secrets(stream.secret)))
            return None

        self._last, is_first, change = event.get("id", self._last), self._is_new, None
        if "data" in event:
            change = self._take_change(event, json.loads(event["data"]))
        else:
            await self._note_beat(stream, event)
            self._is_level = self.problem is None
        if self._is_level and not is_first and not self.has_more:  # a node that is cut off sends a first beat, too
            self._confirmed = time.time()
            has_settled = change is None and time.monotonic() - self._opened >= stream.beat / 2
            if has_settled and stream.position and self._sharing.is_offered:
                self._shares = True
                self._drop()
        return change

    def _take_change(self, event: Event, told: dict[str, Any]) -> Change:
        self._note_change()
        self.has_more, self._seen = told.get("more", False), told["rev"]
        self._client._seen_changes.note(self._seen, told["path"], self._seen)
        return _change(event["event"], told)

    def _note_end(self, event: Event, may_log_in: bool) -> None:
        """Raise the error of the last event, unless another node or a newer secret may continue the watch."""
        self._leave_node("the connection to the node has ended")
        if (final := final_error_in(event)) is not None:
            self._backoff.reset()
            if not (isinstance(final, Denied) and may_log_in):
                raise final

    @property
    def _is_lost(self) -> bool:
        """Whether the watch has to find another node by itself."""
        return self._stream is None and self._inbox is None and self.problem is not None

    def _note_problem(self, problem: DoozerError) -> None:
        self.problem, self._is_level = problem, False

    def _rest(self) -> None:
        """Keep no connection and no task open for this watch alone."""
        shared = None if self._inbox is None else self._inbox.stream
        if shared is None or len(shared.subscriptions) <= 1:
            self._drop()

    def _drop(self) -> None:
        super()._drop()
        inbox, self._inbox, self._is_level = self._inbox, None, False
        if inbox is not None:
            inbox.leave()

    def _interrupt(self) -> None:
        """End the watch for its reader, which can be another thread."""
        self._closed = True
        super()._interrupt()
        if (inbox := self._inbox) is not None:
            inbox.leave()
            inbox.take_end(None)

    def __del__(self) -> None:
        if inbox := getattr(self, "_inbox", None):  # the program has not closed the watch
            inbox.leave()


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

    def _rest(self) -> None:
        if self._watch is not None:
            self._watch._rest()

    def _drop(self) -> None:
        if self._watch is not None:
            self._watch._drop()

    def _interrupt(self) -> None:
        self._closed = True
        if self._watch is not None:
            self._watch._interrupt()


def _change(kind: str, told: dict[str, Any]) -> Change:
    return Change(told["path"], None if kind == "del" else value_in(told), told["rev"])
