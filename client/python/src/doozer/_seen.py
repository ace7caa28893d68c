"""Remembers which changes a program has seen, so that a later watch can notice if the cluster has lost them."""

from __future__ import annotations

import threading
from collections import deque
from collections.abc import Iterable

MAX_REVISIONS = 1024  # the most revisions that SeenChanges remembers; then it forgets the oldest
_UNCOUNTED = "/ctl/"  # Any recovery can drop changes below this directory, so they do not count.


class SeenChanges:
    """Maps the revisions of a program's recent reads and events to the revision of the latest change that the program saw in each.

    A watch that continues from such a read sends the revision of that change to the node. If a recovery has lost the change, as after a
    start from an old disk, the watch fails with TooLate.
    """

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._latest: dict[int, int] = {}
        self._order: deque[int] = deque()  # the keys of _latest, the oldest first

    def note(self, rev: int, path: str, changed: int) -> None:
        """Record that an answer at the revision rev included the file at path, which was last written at the revision changed."""
        if path.startswith(_UNCOUNTED):
            return
        with self._lock:
            if rev not in self._latest:
                self._latest[rev] = changed
                self._order.append(rev)
                if len(self._order) > MAX_REVISIONS:
                    del self._latest[self._order.popleft()]
            elif changed > self._latest[rev]:
                self._latest[rev] = changed

    def note_files(self, rev: int, files: Iterable[tuple[str, bytes, int]]) -> None:
        """Record that an answer at the revision rev included these files."""
        latest, latest_path = 0, ""
        for path, _, changed in files:
            if changed > latest and not path.startswith(_UNCOUNTED):
                latest, latest_path = changed, path
        if latest:
            self.note(rev, latest_path, latest)

    def before(self, start: int | None) -> int:
        """Return the revision of the latest change that the program saw in an answer at the revision start - 1, or 0 if there was none."""
        return self._latest.get(start - 1, 0) if isinstance(start, int) else 0
