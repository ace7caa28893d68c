"""The changes that a shared stream has received for the watches of a client, until their readers take them."""

from __future__ import annotations

import threading
import time
from collections import deque
from math import inf
from typing import Any, Optional

from ._errors import DoozerError
from ._runtime import Runtime
from ._sharing import Subscription, size_of
from ._stream import Change, Event, Stream, change_in
from ._timeouts import CONFIRM_PAUSE
from ._weak import WeakBag

# Beyond these bytes, a watch continues on its own connection, where the node waits for the reader.
MAX_UNREAD = 2 << 20  # of one watch
CLIENT_UNREAD = 16 << 20  # of all watches of a client

# An event, with the state of its watch at that time. It is a plain tuple, since each change makes one:
# - the position after it, or ""
# - its change, whether the transaction has more of them, and its bytes
# - why changes may be missing
# - the time of day when there was no other change, or 0
Delivery = tuple[str, Optional[Change], bool, int, Optional[DoozerError], float]


class Budget:
    """Limits the unread changes of a client. It empties the fullest inboxes, so a reader that keeps up stays in the stream."""

    def __init__(self) -> None:
        self.inboxes: WeakBag[Inbox] = WeakBag()
        self.room = 0  # bytes that can arrive before the next call of enforce. Readers only make more room

    def enforce(self) -> None:
        """Empty inboxes until a quarter of the budget is free, so that the next call is not due soon."""
        sizes = sorted(((inbox.size, inbox) for inbox in self.inboxes.members() if inbox.is_at_home), key=lambda pair: pair[0])
        room = CLIENT_UNREAD - sum(size for size, _ in sizes)
        while room < CLIENT_UNREAD // 4:
            size, fullest = sizes.pop()
            fullest.discard()
            room += size
        self.room = room


class Inbox(Subscription):
    """A bounded queue from the job of a stream to the reader of a watch."""

    def __init__(self, runtime: Runtime, budget: Budget, glob: str, after: str, seen: int, until: str) -> None:
        super().__init__(glob, after, seen, until)
        self._runtime, self._scope, self._budget = runtime, runtime.scope(), budget
        self._lock = threading.RLock()  # guards the next three; never held during a wait
        self._unread: deque[Delivery] = deque()
        self.size = 0  # of the unread changes
        self.has_ended = False  # no further delivery comes
        self.end: Event | None = None  # the node's reason for that
        self.bell = runtime.bell()  # rings after each change of these, except for a mere beat
        self._spare: list[Stream] = []  # at most one; pop gives it to one thread
        self._is_level = False  # the node has sent the backlog
        self._confirm_at = 0.0 if until else inf  # when a beat next wakes the reader: a copy of files has to know its age
        budget.inboxes.add(self)

    @property
    def is_at_home(self) -> bool:
        """Whether the inbox is of the caller's process and event loop."""
        return self._scope == self._runtime.scope()

    def keep_spare(self, stream: Stream) -> None:
        """Keep the watch's own stream until the shared one has accepted the watch. Its position may have left the history by then."""
        self._spare.append(stream)

    def take_spare(self) -> Stream | None:
        """Return the watch's own stream, if no delivery has moved the position since keep_spare."""
        try:
            return self._spare.pop()
        except IndexError:
            return None

    def close_spare(self) -> None:
        """Close the watch's own stream, if it is still open."""
        if self._spare and (spare := self.take_spare()):
            spare.stop()  # a forked process may have a copy of the socket
            spare.close()

    def take_change(self, event: Event, told: dict[str, Any]) -> bool:
        """See Subscription. One large value does not fill the queue."""
        budget, size, has_room = self._budget, size_of(event), self.size <= MAX_UNREAD
        if budget.room < 0:
            budget.enforce()
        budget.room -= size
        self._put((event["id"], change_in(event, told), told.get("more", False), size, None, time.time() if self._is_level else 0))
        self.bell.ring()
        return has_room

    def take_state(self, problem: DoozerError | None) -> None:
        """See Subscription."""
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
        """The position of an unread beat that no change precedes, or "". It takes no lock, so the garbage collector can ask."""
        try:
            position, change, *_ = self._unread[0]
        except IndexError:
            return ""
        return position if change is None else ""

    def take_gap(self) -> None:
        """See Subscription."""
        self._is_level = False

    def take_end(self, event: Event | None) -> None:
        """See Subscription."""
        with self._lock:
            if not self.has_ended:
                self.end, self.has_ended = event, True
        self.bell.ring()

    def discard(self) -> None:
        """Drop the unread changes, and leave the stream. The reader asks a node for all that follows the last delivery that it took."""
        with self._lock:
            self._unread.clear()
            self.size, self.end, self.has_ended = 0, None, True
        self.bell.ring()
        self.leave()

    def _put(self, delivery: Delivery) -> None:
        """Append a delivery. It absorbs an unread one without a change, so beats do not pile up."""
        if self._spare and delivery[0]:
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
