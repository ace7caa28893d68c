"""Buffers the changes that a shared stream has received, until the readers of the watches take them. _failover.py defines the terms."""

from __future__ import annotations

import threading
import time
from collections import deque
from math import inf
from typing import Any, Callable, Optional

from ._errors import DoozerError
from ._request import Query
from ._runtime import Runtime
from ._sharing import Subscription, size_of
from ._stream import Change, Event, Stream, change_in
from ._timeouts import CONFIRM_PAUSE
from ._weak import WeakBag

# A watch whose unread changes exceed one of these limits continues on its own connection, where the node waits for the reader.
MAX_UNREAD = 2 << 20  # bytes of unread changes of one watch
CLIENT_UNREAD = 16 << 20  # bytes of unread changes of all watches of a client

# An event, with the state of its watch at that time. It is a plain tuple for speed, because each change creates one. Its fields are:
# - the position after the event, or ""
# - the change, or None if the event has none
# - whether the transaction has further changes
# - the size of the event in bytes
# - the error that keeps changes from arriving, or None
# - the wall-clock time at which the watch was up to date, or 0
Delivery = tuple[str, Optional[Change], bool, int, Optional[DoozerError], float]


class Budget:
    """Limits the memory for a client's unread changes.

    It empties the fullest inboxes first, so a reader that keeps up stays in the shared stream.
    """

    def __init__(self) -> None:
        self.inboxes: WeakBag[Inbox] = WeakBag()
        # The bytes that may arrive before enforce has to run again. It is a lower bound, because reads free memory without raising it.
        self.room = 0

    def enforce(self) -> None:
        """Empty the fullest inboxes until a quarter of CLIENT_UNREAD is free, so that this does not have to run again soon."""
        sizes = sorted(((inbox.size, inbox) for inbox in self.inboxes.members() if inbox.is_at_home), key=lambda pair: pair[0])
        room = CLIENT_UNREAD - sum(size for size, _ in sizes)
        while room < CLIENT_UNREAD // 4:
            size, fullest = sizes.pop()
            fullest.discard()
            room += size
        self.room = room


class Inbox(Subscription):
    """A bounded queue of events, from the job of a shared stream to the reader of one watch."""

    def __init__(self, runtime: Runtime, budget: Budget, glob: str, after: str, seen: int, rules: Query, is_copy: bool) -> None:
        super().__init__(glob, after, seen, rules)
        self._runtime, self._scope, self._budget = runtime, runtime.scope(), budget
        self._lock = threading.RLock()  # guards _unread, size and has_ended; never held during a wait
        self._unread: deque[Delivery] = deque()
        self.size = 0  # the bytes of the unread changes
        self.is_accepted = False  # true once the node has sent a change or a position for this watch
        self.has_ended = False  # true once no further delivery will be added
        self.end: Event | None = None  # the event with which the node has ended the watch, if it has
        self.bell = runtime.bell()  # wakes the reader after a change, a new problem, or the end; most beats do not ring it
        self._relay: Callable[[Delivery], None] | None = None  # set during wait_relaying
        self._relaying = threading.Lock()  # guards _relay, and is held while it runs
        self._spare: list[Stream] = []  # the watch's own stream, if keep_spare has kept it; a list, so that pop gives it to only one thread
        self._is_level = False  # true once the node has sent all earlier changes, so that the watch is up to date
        # From this time on, a beat wakes the reader. Only copies of files, such as mirrors, need that, to know their age.
        self._confirm_at = 0.0 if is_copy else inf
        budget.inboxes.add(self)

    @property
    def is_at_home(self) -> bool:
        """Whether the inbox belongs to the caller's process and event loop."""
        return self._scope == self._runtime.scope()

    def keep_spare(self, stream: Stream) -> None:
        """Keep the watch's own stream open until the shared stream has accepted the watch.

        The node may refuse it there, if the watch's position has dropped out of the history meanwhile.
        """
        self._spare.append(stream)

    def take_spare(self) -> Stream | None:
        """Take the stream that keep_spare has kept. Return None if it is gone, as after a delivery has moved the watch's position."""
        try:
            return self._spare.pop()
        except IndexError:
            return None

    def close_spare(self) -> None:
        """Close the watch's own stream, if it is still open."""
        if self._spare and (spare := self.take_spare()):
            spare.stop()  # A forked process may have a copy of the socket, so close alone would not end the connection.
            spare.close()

    def take_change(self, event: Event, told: dict[str, Any]) -> bool:
        """Queue a change, and return whether there is room for more.

        The change itself is not counted, so one large value cannot fill the queue.
        """
        budget, size, has_room = self._budget, size_of(event), self.size <= MAX_UNREAD
        if budget.room < 0:
            budget.enforce()
        budget.room -= size
        self._put((event["id"], change_in(event, told), told.get("more", False), size, None, time.time() if self._is_level else 0))
        if self._relay is None or not self._relay_change():
            self.bell.ring()
        return has_room

    async def wait_relaying(self, relay: Callable[[Delivery], None]) -> None:
        """Wait for the bell. Meanwhile the stream's job passes single changes to relay, which saves the reader's wake-ups.

        relay must not block. A backlog still goes to the reader, so that it delays no other watch.
        """
        self._relay = relay
        try:
            await self.bell.wait()
        finally:
            with self._relaying:
                self._relay = None

    def _relay_change(self) -> bool:
        with self._relaying:
            relay, stream = self._relay, self.stream
            if relay is None or len(self._unread) != 1 or stream is None or stream.has_backlog or (delivery := self.take()) is None:
                return False
            relay(delivery)
            return True

    def take_state(self, problem: DoozerError | None) -> None:
        """Queue the stream's state for the reader. Wake the reader only if the state is news, or a mirror has to update its age."""
        was_level = self._is_level
        self._is_level = is_level = problem is None
        is_confirmed = is_level and self.stream is not None and self.stream.is_proven
        self._put((self.spec["after"] if is_level else "", None, False, 0, problem, time.time() if is_confirmed else 0))
        if is_confirmed and (now := time.monotonic()) >= self._confirm_at:
            self._confirm_at = now + CONFIRM_PAUSE
        elif was_level and is_level:
            return
        self.bell.ring()

    @property
    def idle_position(self) -> str:
        """The position of the first unread event if that is a beat, and otherwise "".

        It takes no lock, so the garbage collector can read it.
        """
        try:
            position, change, *_ = self._unread[0]
        except IndexError:
            return ""
        return position if change is None else ""

    def take_gap(self) -> None:
        """Record that the watch is not known to be up to date while the stream reopens."""
        self._is_level = False

    def take_end(self, event: Event | None) -> None:
        """Record that the shared stream no longer carries the watch, and wake the reader."""
        with self._lock:
            if not self.has_ended:
                self.end, self.has_ended = event, True
        self.bell.ring()

    def discard(self) -> None:
        """Drop the unread changes, and leave the shared stream. The reader then gets them again from a node, on a stream of its own."""
        with self._lock:
            self._unread.clear()
            self.size, self.end, self.has_ended = 0, None, True
        self.bell.ring()
        self.leave()

    def _put(self, delivery: Delivery) -> None:
        """Append a delivery. If the last unread delivery has no change, merge the two, so that beats do not pile up."""
        if delivery[0] and not self.is_accepted:
            self.is_accepted = True
            self.close_spare()
        with self._lock:
            unread = self._unread
            if self.has_ended:
                return
            if unread and unread[-1][1] is None:
                absorbed = unread.pop()
                if not delivery[0]:
                    delivery = (absorbed[0], *delivery[1:5], absorbed[5])
            unread.append(delivery)
            self.size += delivery[3]

    def take(self) -> Delivery | None:
        """Return the next delivery, if there is one."""
        with self._lock:
            if not self._unread:
                return None
            delivery = self._unread.popleft()
            self.size -= delivery[3]
            return delivery
