"""Changes as they happen."""

from __future__ import annotations

import json
import logging
import threading
import time
import weakref
from collections import deque
from functools import partial
from math import ceil, inf
from typing import Callable, Optional

from ._attempts import Backoff
from ._client import BaseClient
from ._errors import OLD_NODES, OUTAGES, Denied, DoozerError, TooLate
from ._inbox import Delivery, Inbox
from ._reports import Reporter, entry_for
from ._request import CHECK, UNTIL, name_user, query_of_rules
from ._resumer import Resumer
from ._stream import Change, Event, Stream, change_in, final_error_in
from ._timeouts import ACCEPT_TIME, ALONE_TIME, BEAT, BUSY_TIME, QUEUE_TIME
from ._values import check_glob

log = logging.getLogger(__package__)

TURN = 0.01  # seconds after which a watch with a backlog lets other tasks run, such as the renewal of a session
BUSY_WAITS = 300  # handoffs that cost about as much as the handshakes that avoid them. A bulk of changes needs few

Sink = Callable[[Optional[Change]], None]  # takes the result of BaseWatch._advance, and does not block


class BaseWatch(Resumer):
    """The logic of Watch and AsyncWatch.

    Its events come from the client's shared stream. Where that cannot carry it, it has a stream of its own, and returns when it is up to date.
    A watch that may be short also begins on a stream of its own, since the shared one would have to reopen for it. It joins after ALONE_TIME,
    unless it is being read and has nothing to share with: a handoff from the stream's job adds half to the cost of a change. For the same
    reason, it has its own stream while it is busy.
    """

    def __init__(self, client: BaseClient, glob: str, rev: int | None, seen: int = 0, copy: Backoff | None = None) -> None:
        """With copy, the watch keeps a copy of the files up to date. It uses these pauses, and learns how old that copy is."""
        check_glob(glob)
        super().__init__(client._nodes, client._runtime, copy or Backoff.of_watches(), glob, client.timeout)
        self._client, self._sharing, self._rev = client, client._sharing, rev
        self._last = ""  # the position after the last event, from which any node can continue
        # the latest revision whose files or changes the program has: no node continues if it was lost
        self._seen = seen or client._seen_changes.before(rev)
        self._is_copy, self._rules = copy is not None, query_of_rules(glob)
        self._reporter: Reporter | None = None  # set if the watch feeds a mirror
        self._is_listed = True  # false for the library's own watches, which nodes leave out of their watchers
        self._inbox: Inbox | None = None
        self._shares = True  # without a stream or an inbox, it tries the shared stream next
        self._may_be_short = False  # the program itself reads it
        self._join_at = 0.0  # when a watch that has begun alone joins the shared stream; 0: it is no such watch
        self._joining = threading.Lock()  # held by the reader of such a watch, or by the timer that lets it join
        self._scope: object = None  # of its own stream
        self._read_at = -inf  # when its reader last returned from that stream
        self._wait_count, self._counted_at = 0, time.monotonic()  # how often the reader has waited for an event, and since when
        self._closed = False
        self.has_more = False  # the transaction of the latest change has more of them
        self._turn = 0.0  # when other tasks have last had a turn
        self._is_level = False  # the stream has sent its backlog
        self._confirmed = 0.0  # the time of day when a node last showed that there are no other changes; 0: never
        self._waits = False  # the log has said that the watch waits for a node
        self._began = False
        self._early: Change | None = None  # the first event, if it was a change

    def _note_entered(self) -> None:
        if self._closed:
            raise DoozerError(f"the watch of {self._glob} is closed, so it reports no change: begin another one")

    async def _begin_after(self, rev: int, timeout: float | None) -> None:
        """Begin in the shared stream, after a revision at which the caller has just read the files. Raise an error if no node accepts that.

        A stream that works takes the watch with its next batch, and the caller does not wait for that.
        """
        if self._sharing.is_offered:
            is_working, self._last, timeout = self._sharing.is_working, str(rev), timeout or self._client.timeout
            try:
                inbox = self._subscribe(None)
                if is_working or await self._await_acceptance(inbox, timeout):
                    return
            except BaseException:
                self._drop()
                raise
            self._drop()
            self._last, self._shares, self._attempts.in_background = "", False, False
        await self._begin(timeout)

    async def _await_acceptance(self, inbox: Inbox, timeout: float) -> bool:
        """Return whether the watch stays in a shared stream that is opening. If that is slow or gathers, ask a node for the watch's error."""
        gathering = inbox.stream if inbox.stream is not None and not inbox.stream.gathered.is_set else None
        end = time.monotonic() + (0 if gathering else min(ACCEPT_TIME, timeout / 2))
        while not (inbox.is_accepted or inbox.has_ended) and (left := end - time.monotonic()) > 0:
            await inbox.bell.wait(left)
        if inbox.is_accepted or inbox.has_ended:
            return inbox.is_accepted
        self._attempts.in_background = False
        stream = await self._request(timeout, only_check=True)
        self._attempts.in_background = True
        if not stream.is_only_checked:  # a proxy has removed the header
            stream.close()
        if gathering:
            gathering.is_checked = True
        return True

    async def _begin(self, timeout: float | None = None) -> None:
        """Find a node that accepts the watch, unless that has been done. timeout is by default that of the client."""
        if self._began or self._closed:
            return
        try:
            self._early, self._began = await self._read(timeout), True
        except BaseException as why:
            self._drop()
            self._sharing.places.pop(self._attempts, None)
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

    async def _advance(self, sink: Sink | None = None) -> Change | None:
        """Wait for one event or problem, and return the change in it, if there is one.

        During the wait, the job of the shared stream may pass earlier changes to sink. Those calls have ended when this one returns.
        """
        if time.monotonic() - self._turn > TURN:
            await self._client._runtime.sleep(0)
            self._turn = time.monotonic()
        change, self._early = self._early, None
        try:
            return change or await self._read(sink=sink)
        except OUTAGES as why:
            if why.reason == OLD_NODES:  # The request has failed long before its timeout.
                self._resume = time.monotonic() + self._backoff.next_pause()
                self._waits &= self.problem is not None and self.problem.reason == OLD_NODES
            self._note_problem(why)
            if not self._waits and not self._closed:
                log.warning("the watch of %s waits for a node: %s", self._glob, why)
            self._waits = True
            return None

    async def _connect(self, timeout: float) -> None:
        """Join the shared stream, or open an own one. A new watch gets its position, or its error, by one request.

        If many watches have just begun, that request opens no stream: the watch joins with the next batch, which saves a handshake.
        """
        await self._await_resume()
        shares = self._shares and self._sharing.is_offered
        is_alone = shares and self._may_be_short and (self._is_sole if self._last else self._sharing.take_place(self._attempts))
        if is_alone or not (shares and self._last):
            timeout, only_check = max(timeout, self._nodes.round_time) if self._last else timeout, shares and not is_alone
            stream = await self._request(timeout, only_check)
            self._last, self._waits = self._last or stream.position, False
            if not stream.is_only_checked:
                self._shares, self._attempts.in_background = is_alone and bool(stream.position), True
                self._adopt(stream)
                self._sharing.reporting.attach(stream, [self._reporter])
                if self._shares:
                    self._plan_join(ALONE_TIME)
                elif shares:
                    self._sharing.note_refusal()
                return
        self._subscribe(None)

    def _plan_join(self, seconds: float) -> None:
        self._joining, self._scope, self._join_at = threading.Lock(), self._runtime.scope(), time.monotonic() + seconds
        self._runtime.call_later(ALONE_TIME, partial(_join_unread, weakref.ref(self), self._joining))

    def _count_wait(self) -> bool:
        """Count a wait of the reader, and return whether the watch has just earned BUSY_TIME on its own stream."""
        self._wait_count += 1
        if self._wait_count < BUSY_WAITS:
            return False
        since, self._counted_at, self._wait_count = self._counted_at, time.monotonic(), 0
        return self._may_be_short and self._counted_at - since <= BUSY_TIME and self._sharing.take_busy_place(self._attempts)

    async def _leave_while_busy(self, inbox: Inbox) -> None:
        """Open an own stream after the last event that the reader has taken, and only then leave the shared one, which works."""
        try:
            stream = await self._request(ALONE_TIME, only_check=False)
        except DoozerError:
            self._may_be_short = False  # each further attempt would delay its changes again
            return
        shared = inbox.stream
        self._drop()
        self._adopt(stream)
        self._plan_join(BUSY_TIME)
        if shared is not None:
            shared.reopen_soon()

    @property
    def _is_sole(self) -> bool:
        """Whether the watch has nothing to share with. Older watches that are alone join, which opens a shared stream."""
        return self._sharing.newest is self._attempts and not self._sharing.streams

    def _subscribe(self, spare: Stream | None) -> Inbox:
        inbox = Inbox(self._runtime, self._client._budget, self._glob, self._last, self._seen, self._rules, self._is_copy)
        inbox.reporter, inbox.is_listed = self._reporter, self._is_listed
        if spare is not None:
            inbox.keep_spare(spare)
        self._inbox, self._is_level, self._attempts.in_background = inbox, False, True
        self._sharing.add(inbox)
        if self._closed:  # by another thread, which may have missed the inbox
            self._drop()
            inbox.leave()
            inbox.take_end(None)
        return inbox

    def _join(self) -> None:
        """Move a watch that has begun alone to the shared stream, which continues after the last event that the reader has taken."""
        self._shares = self._sharing.is_offered
        if self._shares:
            stream, self._stream = self._stream, None
            self._subscribe(stream)
        self._join_at = 0.0  # only now can the reader continue without the lock

    async def _request(self, timeout: float, only_check: bool) -> Stream:
        query = {"glob": self._glob, "rev": None if self._last else self._rev, **self._rules}
        headers = {"Last-Event-ID": self._last, "Doozer-Seen": str(self._seen), "Doozer-Until": UNTIL, CHECK: "1" if only_check else ""}
        if entry := entry_for(self._reporter, self._is_listed):
            headers |= self._sharing.reporting.headers_for([entry])
        self._attempts.queue_time = QUEUE_TIME if only_check else 0
        return await self._nodes.open("/v1/watch", query, {name: text for name, text in headers.items() if text}, timeout, BEAT, self._attempts)

    async def _read(self, timeout: float | None = None, sink: Sink | None = None) -> Change | None:
        """Read an event, and return the change in it, if there is one. Without a source of events, find one."""
        if self._join_at:
            return await self._read_alone()
        if (inbox := self._inbox) is None:
            if self._is_level and not self.has_more:
                self._follow_choice()
            if self._stream is None:
                await self._connect(timeout or self._client.timeout)
            return None if self._join_at or self._stream is None else await self._read_own(self._stream)

        while True:
            has_ended = inbox.has_ended
            if (delivery := inbox.take()) is not None:
                return self._take_delivery(delivery)
            if has_ended:
                self._continue_alone(inbox)
                return None
            if not inbox.is_at_home:  # after a fork, or in the next event loop
                self._drop()
                return None
            if self._count_wait():
                await self._leave_while_busy(inbox)
                return None
            await (inbox.bell.wait() if sink is None else inbox.wait_relaying(partial(self._relay, sink)))

    def _relay(self, sink: Sink, delivery: Delivery) -> None:
        sink(self._take_delivery(delivery))

    def _take_delivery(self, delivery: Delivery) -> Change | None:
        position, change, has_more, _, self.problem, confirmed = delivery
        self._last = position or self._last
        if change is not None:
            self._take_change(change, has_more)
        if confirmed > self._confirmed and not self.has_more:
            self._confirmed = confirmed
        return change

    def _continue_alone(self, ended: Inbox) -> None:
        spare, self._shares = ended.take_spare(), False
        self._drop()
        self._stream = spare
        if spare is None and ended.end is not None:
            self._note_end(ended.end, may_log_in=False)

    async def _read_alone(self) -> Change | None:
        """Read an event of a watch that has begun alone, or let it join."""
        stream = self._stream
        if stream is not None and not stream.received and self._scope != self._runtime.scope():  # after a fork, or in the next event loop
            self._drop()
            return None
        with self._joining:
            if not self._join_at or stream is None:
                return None
            if not stream.received and self._count_wait():
                self._join_at = time.monotonic() + BUSY_TIME
            left = inf if self._is_sole else self._join_at - time.monotonic()
            if left <= 0:
                self._join()
                return None
            change = await self._read_own(stream, left if left == inf else ceil(left * 10) / 10)  # each new timeout costs a system call
            self._read_at = time.monotonic()
            if self._is_level and not self.has_more and not stream.received:
                self._follow_choice()
            return change

    async def _read_own(self, stream: Stream, limit: float = inf) -> Change | None:
        event = await self._receive(stream, limit)
        if event is None:
            return None
        if event.get("event") == "end":
            self._note_end(event, may_log_in=bool(self._nodes.other_secrets(stream.secret)))
            return None
        if event.get("event") == "ask":
            if self._reporter is not None:
                self._reporter.note_ask(json.loads(event["data"])["rev"], self._seen)
            return None

        self._last, is_first, change = event.get("id", self._last), self._is_new, None
        if "data" in event:
            told = json.loads(event["data"])
            change = change_in(event, told)
            self._take_change(change, told.get("more", False))
        else:
            await self._note_beat(stream, event)
            self._is_level = self.problem is None
        if self._is_level and not is_first and not self.has_more:  # a node that is cut off sends a first beat, too
            self._confirmed = time.time()
            has_settled = change is None and time.monotonic() - self._opened >= stream.beat / 2
            if has_settled and not self._join_at and stream.position and self._sharing.is_offered:
                self._shares = True
                self._drop()
        return change

    def _take_change(self, change: Change, has_more: bool) -> None:
        self._note_change()
        path, _, rev = change
        self.has_more, self._seen = has_more, rev
        self._client._seen_changes.note(rev, path, rev)

    def _note_end(self, event: Event, may_log_in: bool) -> None:
        """Raise the error of the last event, unless another node or a newer secret may continue the watch."""
        self._leave_node("the connection to the node has ended")
        if (final := final_error_in(event)) is not None:
            self._backoff.reset()
            if isinstance(final, Denied):
                final._path, final._ends_watch = self._glob, True
                name_user(final, self._nodes._secret)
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
        if self._join_at and self._sharing.streams:
            self._join()
        shared = None if self._inbox is None else self._inbox.stream
        if shared is None or len(shared.subscriptions) <= 1:
            self._drop()

    def _drop(self) -> None:
        super()._drop()
        inbox, self._inbox, self._is_level, self._join_at = self._inbox, None, False, 0.0
        if inbox is not None:
            self._last = inbox.idle_position or self._last
            inbox.leave()
            inbox.close_spare()

    def _interrupt(self) -> None:
        """End the watch for its reader, which can be another thread."""
        self._closed = True
        self._sharing.places.pop(self._attempts, None)
        super()._interrupt()
        if (inbox := self._inbox) is not None:
            inbox.leave()
            inbox.take_end(None)

    def __del__(self) -> None:
        if hasattr(self, "_inbox"):  # otherwise an argument was wrong
            self._sharing.places.pop(self._attempts, None)
            if self._inbox is not None:  # the program has not closed the watch
                self._inbox.leave(is_garbage=True)
                self._inbox.close_spare()


def watch_file(client: BaseClient, path: str, after: int) -> BaseWatch:
    """Return a watch of one file after a revision. It also works at nodes of 1.11.0. It sends no request until it is read."""
    watch = BaseWatch(client, path, after + 1)
    watch._last, watch._rules, watch._is_listed = str(after), {}, False
    return watch


def _join_unread(reference: weakref.ref[BaseWatch], joining: threading.Lock) -> None:
    """Let a watch join that is still alone, on the stream to which the lock belongs. A reader that waits does that itself, but may not return."""
    watch = reference()
    if watch is None or not watch._join_at or watch._joining is not joining or watch._closed:
        return
    if joining.acquire(blocking=False):
        try:
            now = time.monotonic()
            if watch._join_at and not ((watch._is_sole or now < watch._join_at) and now - watch._read_at < ALONE_TIME):
                watch._join()
        finally:
            joining.release()
    watch._runtime.call_later(ALONE_TIME, partial(_join_unread, reference, joining))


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
        watch = BaseWatch(self._client, self._glob, rev + 1, rev, self._backoff)
        watch._may_be_short = True
        self._known, self._watch = now, watch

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
