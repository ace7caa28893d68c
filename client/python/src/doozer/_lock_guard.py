"""Notices when another program deletes or writes the file of a held lock."""

from __future__ import annotations

from typing import Any, Callable

from ._errors import DoozerError
from ._sharing import Subscription
from ._stream import Event


class LockGuard(Subscription):
    """The watch of a lock's file. It has no queue, so no reader can delay the news."""

    def __init__(self, file: str, token: int, after: int, lose: Callable[[], None]) -> None:
        super().__init__(file, str(max(token, after)), token)
        self._lose = lose
        self.has_ended = False  # changes may be missing, so the session has to read the lock

    def take_change(self, event: Event, told: dict[str, Any]) -> bool:
        """End the lock."""
        self._lose()
        return False

    def take_state(self, problem: DoozerError | None) -> None:
        """Do nothing: in an outage, the lease ends the lock."""

    def take_end(self, event: Event | None) -> None:
        """See Subscription."""
        self.has_ended = True
