"""Notices when another program deletes or writes the file of a held lock."""

from __future__ import annotations

import time
from math import inf
from typing import Any, Callable

from ._choice import Choice
from ._errors import DoozerError
from ._sharing import Subscription
from ._stream import Event

MOVE_TIME = 3.0  # the seconds that a stream gets to reopen in a handover, before the session reads its locks


class LockGuard(Subscription):
    """Watches the file of a held lock in the shared stream. It calls lose directly, without a queue, so a slow reader cannot delay that."""

    def __init__(self, file: str, token: int, after: int, choice: Choice, lose: Callable[[], None]) -> None:
        super().__init__(file, str(max(token, after)), token, {})
        self._choice, self._lose = choice, lose
        # The client's first node when the stream last confirmed this watch; None while no events arrive.
        self._heard_with: int | None = None
        self._gap_at = -inf  # when the stream last stopped confirming this watch
        self.has_ended = False  # true once no stream carries this watch

    @property
    def is_live(self) -> bool:
        """Whether this watch would report the loss of the lock promptly, so that the session need not read the lock.

        It is False after the client has changed its node: renewals leave a silent node sooner than the stream does. A handover is the
        exception, where a read would only add a handshake to each move. A stream that does not reopen gets only MOVE_TIME.
        """
        works = self._heard_with is not None or time.monotonic() - self._gap_at < MOVE_TIME
        return not self.has_ended and (self._heard_with == self._choice.first or (works and self._choice.is_in_hand_over))

    def take_change(self, event: Event, told: dict[str, Any]) -> bool:
        """Report the lock as lost, because its file has changed, and leave the stream."""
        self._lose()
        return False

    def take_state(self, problem: DoozerError | None) -> None:
        """Record whether the stream currently confirms that the lock's file is unchanged."""
        if problem is None:
            self._heard_with = self._choice.first
        else:
            self.take_gap()

    def take_gap(self) -> None:
        """Record that no change would be reported while the stream reopens."""
        if self._heard_with is not None:
            self._gap_at = time.monotonic()
        self._heard_with = None

    def take_end(self, event: Event | None) -> None:
        """Record that the stream no longer carries this watch."""
        self.has_ended = True
