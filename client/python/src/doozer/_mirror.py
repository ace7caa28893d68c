"""Live copies of files."""

from __future__ import annotations

import os
import threading
import time
from collections.abc import ItemsView, Iterator, KeysView, Mapping, ValuesView
from typing import TYPE_CHECKING, NamedTuple, TypeVar, overload

from ._errors import Denied, DoozerError, NotFound, TooLate, Unavailable, error_of
from ._nodes import check_path
from ._values import check_rev, wait_limit
from ._watch import Watch, check_glob

if TYPE_CHECKING:
    from ._client import Client, File, Walk
    from ._watch import Change

PAUSE = 0.1  # seconds between two attempts to read the files

_T = TypeVar("_T")

_forked = threading.Lock()  # held while a mirror begins in a forked process


class Difference(NamedTuple):
    """A file in two states of a mirror. old is None if the file is new, and new is None if it was deleted."""

    path: str
    old: File | None
    new: File | None


class _Files:
    """Files by their paths. A copy takes O(sqrt(n)) steps, so a view after each change stays cheap."""

    def __init__(self, base: dict[str, File]) -> None:
        self._base = base  # never changes once a copy has it
        self._later: dict[str, File | None] | None = None  # the changes since then; None: no copy has the base
        self.count = len(base)

    def get(self, path: str) -> File | None:
        later = self._later
        return later[path] if later and path in later else self._base.get(path)

    def set(self, path: str, file: File | None) -> None:
        """Set a file, or delete it if it is None."""
        self.count += (file is not None) - (self.get(path) is not None)
        if self._later is None:
            _set(self._base, path, file)
            return

        self._later[path] = file
        if len(self._later) ** 2 > len(self._base):
            self._base, self._later = self.as_dict(), None

    def copy(self) -> _Files:
        self._later = self._later or {}
        other = _Files(self._base)
        other._later, other.count = dict(self._later), self.count
        return other

    def as_dict(self) -> dict[str, File]:
        files = dict(self._base)
        for path, file in (self._later or {}).items():
            _set(files, path, file)
        return files


def _set(files: dict[str, File], path: str, file: File | None) -> None:
    if file is None:
        files.pop(path, None)
    else:
        files[path] = file


class View(Mapping[str, "File"]):
    """The files of a mirror by their paths, all as they were at the revision rev. It never changes."""

    def __init__(self, files: _Files, rev: int) -> None:
        self._files = files
        self._paths: list[str] | None = None  # in the order of a walk; None: not sorted yet
        self.rev = rev

    def __getitem__(self, path: str) -> File:
        file = self._files.get(path)
        if file is None:
            raise KeyError(path)
        return file

    def __iter__(self) -> Iterator[str]:
        if self._paths is None:
            self._paths = sorted(self._files.as_dict(), key=_place)
        return iter(self._paths)

    def __len__(self) -> int:
        return self._files.count

    def __repr__(self) -> str:
        return f"<{len(self)} files at revision {self.rev}>"


class Mirror:
    """A live copy of the files that match a glob. It is complete from the beginning, and shows the changes of a transaction together.

    A thread follows the changes, at another node when one fails. If the nodes no longer have all of them, or another cluster has replaced
    this one, it reads the files again, and the differences appear as changes.

    During an outage the mirror keeps the latest files, and problem says why they may be old. After close, or an error that another attempt
    would not solve, reads raise the reason. A forked process reads the files again.
    """

    def __init__(self, client: Client, glob: str) -> None:
        check_glob(glob)
        if not glob:  # such as a variable that is not set, which a node would take for all files
            raise error_of(400, "BAD_PATH", "the glob is empty: all files are '/**'")

        self._client, self._glob = client, glob
        self._end: DoozerError | None = None  # why the mirror has ended
        self._closed = False
        self._files, self._rev = _Files({}), 0
        self._view: View | None = None  # of the present files; None: there is none yet
        self._loops: set[_Loop] = set()

        walk = self._read_all()
        if not walk.files:
            self._check_no_directory()
        self._begin(walk)
        self._first = self.view

    def _check_no_directory(self) -> None:
        """Raise an error if the glob is the path of a directory. Such a mirror would stay empty."""
        if "*" in self._glob or "?" in self._glob:
            return

        try:
            self._client.get(self._glob)
        except (NotFound, Denied):
            pass
        except DoozerError as why:
            if why.code != "ISDIR":
                raise
            below = self._glob.rstrip("/") + "/**"
            raise error_of(409, "ISDIR", f"{self._glob} is a directory: its files are {below!r}") from None

    def _begin(self, walk: Walk) -> None:
        """Take all files, and start the thread that follows them."""
        self._changed = threading.Condition()  # guards the files, their revision, the view and the loops
        self._watch: Watch | None = None
        self._outage: DoozerError | None = None  # why there is no watch
        self._replace(walk)

        self._process = os.getpid()
        threading.Thread(target=self._run, name="doozer-mirror", daemon=True).start()

    def _read_all(self) -> Walk:
        """Read all files. If the history is short, the revision of the first ones can be gone before the last ones are read."""
        end = time.monotonic() + self._client.timeout
        while True:
            try:
                return self._client.walk(self._glob)
            except TooLate:
                if time.monotonic() > end:
                    raise
            time.sleep(PAUSE)

    def _run(self) -> None:
        """Follow the files until another attempt would not help."""
        is_late = False  # the next change is gone, so all files have to be read
        try:
            while self._end is None:
                try:
                    if is_late:
                        self._replace(self._client.walk(self._glob))
                        is_late = False
                    self._follow()
                except (TooLate, Unavailable) as why:
                    is_late = is_late or isinstance(why, TooLate)
                    self._outage, self._watch = why, None
                    time.sleep(PAUSE)
        except DoozerError as why:
            self._finish(why)
        except BaseException as why:
            self._finish(DoozerError(f"the mirror of {self._glob} has failed: {why!r}"))
            raise

    def _follow(self) -> None:
        """Apply transactions when they are complete."""
        with Watch(self._client, self._glob, self._rev + 1, seen=self._rev) as watch:
            self._watch, self._outage = watch, None
            if self._end is not None:  # close did not see the watch
                return
            changed: dict[str, File | None] = {}
            for change in watch:
                changed[change.path] = _file_after(change)
                if not watch.has_more:
                    self._apply(changed, change.rev)
                    changed = {}

    def _replace(self, walk: Walk) -> None:
        """Apply the differences to all files."""
        changed: dict[str, File | None] = dict.fromkeys(self._files.as_dict())
        changed.update({file.path: file for file in walk.files})
        self._apply(changed, walk.rev)

    def _apply(self, changed: dict[str, File | None], rev: int) -> None:
        """Set files, and delete those that are None."""
        with self._changed:
            for path, new in changed.items():
                old = self._files.get(path)
                if new == old:
                    continue
                for loop in tuple(self._loops):  # a loop that ends takes no lock
                    loop.known.setdefault(path, old)
                self._files.set(path, new)
            self._rev, self._view, self._outage = rev, None, None
            self._changed.notify_all()

    def _finish(self, why: DoozerError) -> None:
        with self._changed:
            self._end = self._end or why
            self._changed.notify_all()

    def _check(self) -> None:
        """Raise an error if the mirror has ended."""
        if self._end is not None:
            raise self._end.with_traceback(None)
        self._check_process()

    def _check_process(self) -> None:
        """Begin again in a forked process: the thread is not there."""
        if self._process != os.getpid():
            with _forked:
                if self._process != os.getpid():
                    self._files = _Files(self._files.as_dict())  # the thread may have been within a change
                    self._begin(self._read_all())

    @property
    def view(self) -> View:
        """All files, as they were at the latest revision that the mirror has."""
        self._check()
        with self._changed:
            if self._view is None:
                self._view = View(self._files.copy(), self._rev)
            return self._view

    @property
    def problem(self) -> DoozerError | None:
        """Why the files may be old, or why the mirror has ended. None while it follows the cluster."""
        watch = self._watch
        return self._end or self._outage or (watch.problem if watch is not None else None)

    @overload
    def get(self, path: str) -> File | None: ...

    @overload
    def get(self, path: str, default: _T) -> File | _T: ...

    def get(self, path: str, default: object = None) -> object:
        """Return the latest state of a file, or default if there is no such file."""
        check_path(path)
        self._check()
        with self._changed:  # not between the changes of a transaction
            file = self._files.get(path)
        return default if file is None else file

    def keys(self) -> KeysView[str]:
        """Return the paths of the present view."""
        return self.view.keys()

    def values(self) -> ValuesView[File]:
        """Return the files of the present view."""
        return self.view.values()

    def items(self) -> ItemsView[str, File]:
        """Return the paths and files of the present view."""
        return self.view.items()

    def __getitem__(self, path: str) -> File:
        file = self.get(path)
        if file is None:
            raise KeyError(path)
        return file

    def __contains__(self, path: str) -> bool:
        return self.get(path) is not None

    def __iter__(self) -> Iterator[str]:
        return iter(self.view)

    def __len__(self) -> int:
        return len(self.view)

    def changes(self, since: View | None = None) -> Iterator[list[Difference]]:
        """Yield what has changed since a view, or since the mirror was made, and then each change as it happens.

        The changes of a transaction come together. A loop that is slow gets several transactions as one, with the first and the last state
        of each file. It ends when the mirror is closed.
        """
        self._check()
        return self._differences(self._first if since is None else since)

    def _differences(self, since: View) -> Iterator[list[Difference]]:
        self._check()
        loop = _Loop()
        with self._changed:
            then, now = since._files.as_dict(), self._files.as_dict()
            loop.known.update({path: then.get(path) for path in {**then, **now} if then.get(path) != now.get(path)})
            self._loops.add(loop)
        try:
            while True:
                if self._end is None:
                    self._check_process()  # the body of the loop may have forked
                with self._changed:
                    while not loop.known and self._end is None:
                        self._changed.wait()
                    found = loop.take(self._files)
                if found:
                    yield found
                elif self._closed:
                    return
                elif self._end is not None:
                    raise self._end.with_traceback(None)
        finally:
            self._loops.discard(loop)  # without the lock: in a forked process, no thread may ever release it

    def wait(self, rev: int, timeout: float | None = None) -> View:
        """Wait until the mirror has the change of a revision, such as one of your own, and return all files.

        The change must match the glob. timeout is in seconds, by default that of the client. The error is Unavailable if it was too short.
        """
        check_rev(rev)
        limit = wait_limit(self._client.timeout if timeout is None else timeout)
        self._check()
        with self._changed:
            self._changed.wait_for(lambda: self._rev >= rev or self._end is not None, limit)
            if self._rev < rev and self._end is None:
                raise Unavailable(f"the mirror of {self._glob} is at revision {self._rev}, not yet at {rev}")
        return self.view

    def close(self) -> None:
        """End the mirror and its loops. In a forked process, that of the parent continues."""
        self._closed = True
        why = DoozerError(f"the mirror of {self._glob} is closed")
        if self._process != os.getpid():  # no thread is here, and one of the parent may have had the lock
            self._end, self._changed = self._end or why, threading.Condition()
            return
        self._finish(why)
        watch = self._watch
        if watch is not None:
            watch.close()

    def __enter__(self) -> Mirror:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class _Loop:
    """A loop over the changes of a mirror."""

    def __init__(self) -> None:
        self.known: dict[str, File | None] = {}  # the files that have changed since, as the loop knows them

    def take(self, files: _Files) -> list[Difference]:
        """Return the differences, after which the loop knows these files."""
        known, self.known = self.known, {}
        return [Difference(path, known[path], files.get(path)) for path in sorted(known, key=_place) if known[path] != files.get(path)]


def _place(path: str) -> str:
    """Return the key that sorts paths as a walk does: the files of a directory come before names that only begin like it."""
    return path.replace("/", "\0")


def _file_after(change: Change) -> File | None:
    from ._client import File

    return None if change.value is None else File(change.path, change.value, change.rev)
