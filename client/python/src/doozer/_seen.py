"""What a program has seen at the revisions from which it may begin a watch."""

from __future__ import annotations

import threading
from collections import deque

MAX_REVISIONS = 1024  # beyond that, the oldest one is forgotten


class SeenChanges:
    """Knows the latest change that a program has seen, for the revisions of its latest reads and events.

    A watch tells it to the node. If a recovery has dropped that change, as after a start from an old disk, the watch is too late.
    """

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._latest: dict[int, int] = {}
        self._order: deque[int] = deque()  # its keys, the oldest first

    def note(self, rev: int, path: str, changed: int) -> None:
        """Note that an answer with the revision rev had a file of the revision changed."""
        if path.startswith("/ctl/"):  # any recovery can drop such changes
            return
        with self._lock:
            if rev not in self._latest:
                self._latest[rev] = changed
                self._order.append(rev)
                if len(self._order) > MAX_REVISIONS:
                    del self._latest[self._order.popleft()]
            elif changed > self._latest[rev]:
                self._latest[rev] = changed

    def before(self, start: int | None) -> int:
        """Return the latest change that was seen just before the start of a watch, or 0."""
        return self._latest.get(start - 1, 0) if isinstance(start, int) else 0
