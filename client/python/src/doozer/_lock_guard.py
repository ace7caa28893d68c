"""Notices when another program deletes or writes the file of a held lock."""

from __future__ import annotations

from typing import Any, Callable

from ._choice import Choice
from ._errors import DoozerError
from ._sharing import Subscription
from ._stream import Event


class LockGuard(Subscription):
    """The watch of a lock's file. It has no queue, so no reader can delay the news."""

    def __init__(self, file: str, token: int, after: int, choice: Choice, lose: Callable[[], None]) -> None:
        super().__init__(file, str(max(token, after)), token)
        self._choice, self._lose = choice, lose
        self._heard_with: int | None = None  # the client's node at the latest position; None while no events come
        self.has_ended = False  # no stream carries it

    @property
    def is_live(self) -> bool:
        """Whether a loss would be reported now. Renewals can work while the stream does not, and they leave a silent node sooner."""
        return not self.has_ended and self._heard_with == self._choice.first

    def take_change(self, event: Event, told: dict[str, Any]) -> bool:
        """End the lock."""
        self._lose()
        return False

    def take_state(self, problem: DoozerError | None) -> None:
        """See Subscription."""
        self._heard_with = self._choice.first if problem is None else None

    def take_gap(self) -> None:
        """See Subscription."""
        self._heard_with = None

    def take_end(self, event: Event | None) -> None:
        """See Subscription."""
        self.has_ended = True
