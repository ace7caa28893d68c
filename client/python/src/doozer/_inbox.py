"""The events that a shared stream has received for one watch, until its reader takes them."""

from __future__ import annotations

import time
from collections import deque
from typing import Any, NamedTuple

from ._errors import DoozerError
from ._runtime import Runtime
from ._sharing import Subscription, size_of
from ._stream import Event

MAX_UNREAD = 2 << 20  # bytes; beyond them the watch continues on its own connection, where the node waits for the reader


class Delivery(NamedTuple):
    """An event, with the state of its watch at that time."""

    event: Event
    told: dict[str, Any] | None = None  # the data of a change
    problem: DoozerError | None = None
    confirmed: float = 0  # the time of day when there was no other change; 0: unknown


class Inbox(Subscription):
    """A bounded queue from the job of a stream to the reader of a watch."""

    def __init__(self, runtime: Runtime, glob: str, after: str, seen: int, until: str) -> None:
        super().__init__(glob, after, seen, until)
        self._changed = runtime.signal()
        self._unread: deque[Delivery] = deque()
        self._size = 0  # of the unread changes
        self._is_level = False  # the node has sent the backlog
        self._has_ended = False

    def take_change(self, event: Event, told: dict[str, Any]) -> bool:
        """See Subscription. One large value does not fill the queue."""
        with self._changed:
            has_room = self._size <= MAX_UNREAD
            self._size += size_of(event)
            self._put(Delivery(event, told, confirmed=time.time() if self._is_level else 0))
        return has_room

    def take_state(self, problem: DoozerError | None) -> None:
        """See Subscription."""
        with self._changed:
            self._is_level = problem is None
            is_confirmed = self._is_level and self.stream is not None and self.stream.is_proven
            self._put(Delivery({"id": self.spec["after"]} if self._is_level else {}, None, problem, time.time() if is_confirmed else 0))

    def take_gap(self) -> None:
        """See Subscription."""
        self._is_level = False

    def take_end(self, event: Event | None) -> None:
        """See Subscription."""
        with self._changed:
            if event is not None:
                self._unread.append(Delivery(event))
            self._has_ended = True
            self._changed.notify_all()

    def _put(self, delivery: Delivery) -> None:
        """Append a delivery. It absorbs an unread one without data, so beats do not pile up."""
        if self._unread and "data" not in self._unread[-1].event:
            delivery = delivery._replace(event={**self._unread.pop().event, **delivery.event})
        self._unread.append(delivery)
        self._changed.notify_all()

    async def next(self) -> Delivery | None:
        """Return the next delivery, or None after the last one. Cancellation loses nothing."""
        with self._changed:
            await self._changed.until(lambda: self._unread or self._has_ended)
            if not self._unread:
                return None
            delivery = self._unread.popleft()
            if delivery.told is not None:
                self._size -= size_of(delivery.event)
            return delivery
