"""Live copies of files."""

from __future__ import annotations

import contextlib
import heapq
import inspect
import logging
import numbers
import os
import time
from abc import ABC, abstractmethod
from collections.abc import ItemsView, Iterable, Iterator, KeysView, Mapping, ValuesView
from functools import partial
from typing import Any, Callable, Literal, NamedTuple, TypeVar, Union, overload

from ._attempts import Backoff
from ._client import BaseClient, File, file_of
from ._errors import OUTAGES, Denied, DoozerError, Rejected, TooLate, Unavailable
from ._forks import stop_inherited_job
from ._glob_guard import check_inside
from ._relisting import RELISTING, is_relisting, lacks_instance
from ._reports import Reporter
from ._request import check_path, query_of_rules
from ._runtime import Job
from ._saved_copy import FilePath, Saved, Saver, read_cluster, resolve_path
from ._slips import Seconds, seconds_of
from ._stream import Change, InstanceChange
from ._values import check_glob, check_rev, wait_limit
from ._watch import BaseWatch

log = logging.getLogger(__package__)

PAUSE = 0.1  # seconds between two attempts to read the files while the caller waits
SAVED_WAIT = 3.0  # seconds without an answer after which a mirror starts with its saved copy, by default
LEAST_WAIT = 0.25  # seconds that a mirror waits for a node during a known outage: at its start, or at the first read after a fork

_T = TypeVar("_T")

Check = Callable[["View"], object]
CheckOf = Callable[["View"], Union[Literal[False], _T]]  # a mirror never has the value False


class InstancesCheck(ABC):
    """The check of a mirror whose files come with the fields of their instances. See InstanceFile."""

    @abstractmethod
    def __call__(self, view: View) -> object:
        """Return the value of the mirror."""

    @abstractmethod
    def update(self, value: Any, changed: Mapping[str, File | None]) -> object:
        """Return the value that follows an earlier one after some files have changed. Deleted files are None. This must not block."""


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
        self._order: list[list[str]] = []  # has the sorted paths of the base once they are needed; copies share it
        self.count = len(base)

    def get(self, path: str) -> File | None:
        later = self._later
        return later[path] if later and path in later else self._base.get(path)

    def set(self, path: str, file: File | None) -> None:
        """Set a file, or delete it if it is None."""
        self.count += (file is not None) - (self.get(path) is not None)
        if self._later is None:
            _set(self._base, path, file)
            self._order.clear()
            return

        self._later[path] = file
        if len(self._later) ** 2 > len(self._base):
            self._base, self._later, self._order = self.as_dict(), None, []

    def copy(self) -> _Files:
        self._later = self._later or {}
        other = _Files(self._base)
        other._later, other._order, other.count = dict(self._later), self._order, self.count
        return other

    def walk(self) -> Iterator[str]:
        """Return the paths in the order of a walk. The first ones are cheap, so a queue can look for its head after each change."""
        if not self._order:
            self._order.append(sorted(self._base, key=_place))
        later = self._later or {}
        kept = (path for path in self._order[0] if later.get(path, True) is not None)
        new = sorted((path for path, file in later.items() if file is not None and path not in self._base), key=_place)
        return heapq.merge(kept, new, key=_place) if new else kept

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

    def __init__(self, files: _Files, rev: int, cluster: str = "") -> None:
        self._files = files
        self._cluster = cluster  # known only to a mirror with a saved copy
        self.rev = rev
        self._value: Any = None

    @property
    def value(self) -> Any:
        """The result of the mirror's check. A bool is no value: False rejects a state, so the value could never become False."""
        if self._value is True:
            raise TypeError("the check has returned a bool, which only accepts or rejects the files: return a flag as in {'on': flag}")
        return self._value

    def __getitem__(self, path: str) -> File:
        file = self._files.get(path)
        if file is None:
            check_path(path)
            raise KeyError(path)
        return file

    def __iter__(self) -> Iterator[str]:
        return self._files.walk()

    def __len__(self) -> int:
        return self._files.count

    def __repr__(self) -> str:
        return f"<{len(self)} files at revision {self.rev}>"


class BaseMirror:
    """The logic of Mirror and AsyncMirror.

    Each state is a new View, which one assignment publishes. So neither a reader nor a forked process sees half of a transaction.
    """

    def __init__(self, client: BaseClient, glob: str, save: FilePath | None, wait: Seconds | None, check: Check | None = None) -> None:
        check_glob(glob)
        wait = None if wait is None else seconds_of("wait", wait)
        if wait is not None and not (isinstance(wait, numbers.Real) and wait > 0):
            raise ValueError("wait is a number of seconds above 0")
        if check is not None and (not callable(check) or inspect.iscoroutinefunction(check)):
            raise TypeError("check is a function that takes a view, and is not async")

        self._client, self._glob, self._parse = client, glob, check
        self._has_instances = isinstance(check, InstancesCheck)
        self._rules = query_of_rules(glob, self._has_instances)
        self._saved_as = None if save is None else resolve_path(save)
        self._saved_wait = wait or min(SAVED_WAIT, client.timeout)
        self._process = os.getpid()
        self._confirmed = 0.0  # the time of day when a node last confirmed that the files were current; 0: there are none yet
        self._end: DoozerError | None = None  # why the mirror has ended
        self._forbidden: Denied | None = None  # set while a rule forbids the files, so that reads must not show them
        self._closed = False
        self._latest = View(_Files({}), 0)  # the latest state from a node
        self._view = self._latest  # the latest state that has passed the check
        self._rejected: Rejected | None = None  # why these two differ
        self._is_saved = False  # the mirror has begun with old files, and has not been live since
        self._catch_up_by = 0.0  # until when reads in a forked process wait for current files, by time.monotonic; 0: they do not
        self._first: View | None = None
        self._loops: set[_Loop] = set()
        self._place = 0  # the result of Reporting.take_place, while the mirror is open

    def _reset(self) -> None:
        """Set the state that a process cannot inherit."""
        self._changed = self._client._runtime.signal()  # guards changes of the views, and the loops
        self._watch: BaseWatch | None = None
        self._outage: DoozerError | None = None  # why there is no watch
        self._is_late = True  # no watch can continue from the present files, so all have to be read
        self._has_other_rights = False  # than when the latest state was read
        self._backoff = Backoff.of_watches()
        self._job: Job | None = None
        self._reporter = Reporter(self._client._sharing.reporting, self._place)
        self._saver = None if self._saved_as is None else Saver(self._saved_as, self._client, self._glob, self._snapshot)

    async def _begin(self) -> None:
        """Read all files, and start the job that follows them."""
        self._place = self._client._sharing.reporting.take_place(self._glob)
        self._reset()
        try:
            with self._client._sharing.gathering():
                await self._load_or_use_saved()
            if self._rejected is not None and not self._confirmed:
                await self._use_saved_instead(self._rejected)
            if self._saver is not None:
                await self._saver.begin(is_current=self._view is self._latest)
        except BaseException as why:
            if self._watch is not None:
                self._watch._drop()
            self._free_place()
            await self._client._sharing.settle()
            if isinstance(why, Denied) and self._saver is not None:
                await self._saver.discard(why.cluster)
            raise

        self._first = self._view
        try:
            self._report_state()
            self._job = self._client._runtime.spawn(self._run(), "doozer-mirror")
        except BaseException:
            await self._client._runtime.finish(self._close())
            raise

    def _free_place(self) -> None:
        place, self._place = self._place, 0
        self._client._sharing.reporting.free_place(self._glob, place)

    def _report_state(self) -> None:
        """Pass the state to the reporter, if the program can read it, and it is from a node."""
        if self._first is not None and not self._is_late:
            self._reporter.note_state(self._latest.rev, self._view.rev, self._rejected)

    def _begin_in_child(self) -> None:
        """Start the job in a forked process. The inherited files stay until there are newer ones."""
        outage = self._outage or (self._watch.problem if self._watch is not None else None)
        self._reset()
        self._outage = outage or Unavailable("the files are those of the parent process, and no node has confirmed them yet")
        self._catch_up_by = time.monotonic() + (self._saved_wait if outage is None else LEAST_WAIT)
        self._job = self._client._runtime.spawn(self._run_in_child(), "doozer-mirror")
        self._process = os.getpid()

    async def _run_in_child(self) -> None:
        if self._saver is not None:
            with contextlib.suppress(OSError, ValueError):
                saved = await self._saver.load(self._view._cluster)
                if saved.rev > self._view.rev:  # another process has saved it since the fork, and the nodes may no longer give it
                    self._show_saved(saved)
            await self._saver.begin(is_current=False)
        await self._run()

    async def _await_catch_up(self) -> None:
        """Wait briefly for current files, because the first read can come long after the fork."""
        with self._changed:
            await self._changed.until(lambda: self._outage is None or self._end, max(0.0, self._catch_up_by - time.monotonic()))
        self._catch_up_by = 0.0

    async def _load_or_use_saved(self) -> None:
        """Read all files and begin the watch, or else take the saved copy. Without a usable one, the nodes get the client's whole timeout."""
        if self._saver is None:
            return await self._load_in_time(self._client.timeout)
        wait = min(self._saved_wait, max(LEAST_WAIT, self._saved_wait - self._client._nodes.outage_time(self._client.timeout)))
        try:
            return await self._load_in_time(wait)
        except OUTAGES as outage:
            why: DoozerError = outage
        try:
            return self._use_saved(await self._saver.load(self._latest._cluster), why)
        except (OSError, ValueError) as error:
            unusable = error

        if wait < self._client.timeout:
            try:
                return await self._load_in_time(self._client.timeout - wait)
            except OUTAGES as outage:
                why = outage
        raise _outage_with(f"{why.detail}; the saved copy cannot be used: {unusable}", why) from why

    async def _load_in_time(self, timeout: float) -> None:
        """Read all files and begin the watch, with timeout seconds for each request.

        If the history is short, the revision of the first files can be gone before the last ones are read.
        """
        end = time.monotonic() + self._client.timeout
        while True:
            try:
                return await self._load(timeout)
            except TooLate:
                if time.monotonic() > end:
                    raise
            await self._client._runtime.sleep(PAUSE)

    def _use_saved(self, saved: Saved, why: DoozerError) -> None:
        """Continue with old files during an outage."""
        if not self._confirmed:  # otherwise the mirror has files that are newer
            self._show_saved(saved)
        self._outage, self._is_saved = why, True
        log.warning("the mirror of %s is not live: %s", self._glob, self.problem)

    async def _use_saved_instead(self, rejected: Rejected) -> None:
        """Start with the saved copy in place of files that did not pass the check."""
        if self._saver is None:
            raise rejected
        try:
            self._show_saved(await self._saver.load(self._latest._cluster))
        except (OSError, ValueError) as unusable:
            rejected.detail += f"; the saved copy cannot be used: {unusable}"
            raise rejected from rejected.__cause__
        log.warning("the mirror of %s starts with its saved copy, which is %.0f s old: %s", self._glob, self.age, rejected.detail)

    def _show_saved(self, saved: Saved) -> None:
        """Show a saved copy, or raise ValueError. It may be from a program with another check."""
        view = _view_of(saved.files, saved.rev, saved.cluster)
        rejected = _run_check(self._parse, view)
        if rejected is not None:
            raise ValueError(rejected.detail)
        with self._changed:
            self._show(view, None, saved.confirmed)

    async def _load(self, timeout: float | None = None) -> None:
        """Read all files, and begin a watch from there. Only with that watch the mirror is live."""
        begun = time.time()
        walk = await self._client._walk(self._glob, timeout, self._rules)
        cluster = "" if self._saver is None else await read_cluster(self._client, walk.rev, timeout)
        shown = self._view  # Unchanged files keep their objects, and their memory. Those of a saved copy may lack the node's fields.
        keeps_files = shown and not self._has_instances
        files = (shown[file.path] if shown._files.get(file.path) == file else file for file in walk.files) if keeps_files else walk.files
        view = _view_of(files, walk.rev, cluster)
        await self._check_relisting(view, timeout)
        if self._has_other_rights and any(path in self._latest and path not in view for path in shown):
            self._withdraw_copy()
        self._reporter.note_reread()
        try:
            await self._open_watch(walk.rev, timeout)
        except OUTAGES as outage:
            self._offer(view, None, begun, outage)
            raise
        self._offer(view, None, begun)

    async def _check_relisting(self, view: View, timeout: float | None) -> None:
        """Raise Unavailable if a view lacks a server that may yet register again. Without files, compare with the saved copy."""
        if self._confirmed:
            if lacks_instance(view, self._view.values()) and await is_relisting(self._client, view.rev, timeout):
                raise Unavailable(RELISTING)
        elif self._saver is not None and await is_relisting(self._client, view.rev, timeout):
            with contextlib.suppress(OSError, ValueError):  # an unusable copy has no servers to keep
                if lacks_instance(view, (await self._saver.load(view._cluster)).files):
                    raise Unavailable(RELISTING)

    def _withdraw_copy(self) -> None:
        """Delete the saved copy, since it may have files that are hidden now."""
        if self._saver is not None:
            self._saver.withdraw()

    async def _open_watch(self, rev: int, timeout: float | None = None) -> BaseWatch:
        watch = self._watch = BaseWatch(self._client, self._glob, rev + 1, rev, self._backoff)
        watch._rules, watch._reporter = self._rules, self._reporter
        if self._end is None:  # otherwise close did not see the watch
            try:
                await watch._begin_after(rev, timeout)
            except BaseException:
                self._watch = None
                raise
        return watch

    async def _run(self) -> None:
        """Follow the files until the mirror is closed."""
        try:
            while self._end is None:
                try:
                    await self._follow()
                except DoozerError as why:
                    await self._note_problem(why)
                    with self._changed:  # at random, since all mirrors of a node or a user get here together
                        await self._changed.until(lambda: self._end, self._backoff.next_pause())
        except BaseException as why:
            self._note_failure(why)
            raise
        finally:
            if self._watch is not None:
                self._watch._drop()
            if self._saver is not None:
                await self._saver.close()

    async def _note_problem(self, why: DoozerError) -> None:
        """Record why the mirror is not live, and hide or delete what the user may no longer read."""
        is_refusal = not isinstance(why, (TooLate, *OUTAGES))
        if self._watch is not None:
            self._watch._drop()
        if why.reason == "RIGHTS_CHANGED":
            self._has_other_rights = True
            if self._parse is None:  # with a check, no new copy may follow
                self._withdraw_copy()
        if is_refusal and type(why) is not type(self._outage) and self._end is None:
            log.warning("the mirror of %s is not live, and keeps trying: %s", self._glob, why)
            if isinstance(why, Denied) and self._saver is not None:
                await self._saver.discard(why.cluster)
        with self._changed:
            self._outage, self._watch = why, None
            self._is_late |= not isinstance(why, OUTAGES)
            if isinstance(why, Denied) and _is_by_rule(why):
                self._forbidden = why
                self._changed.notify_all()

    async def _follow(self) -> None:
        """Apply transactions when they are complete."""
        if self._is_late:
            await self._load()
        watch = self._watch or await self._open_watch(self._latest.rev)
        self._outage, self._is_saved = None, False
        changed: dict[str, File | None] = {}
        # A program's own check can be slow, so it never runs in the job of the shared stream.
        sink = partial(self._take_relayed, watch, changed) if self._parse is None or self._has_instances else None
        while self._end is None:
            self._take_event(watch, changed, await watch._advance(sink))

    def _take_event(self, watch: BaseWatch, changed: dict[str, File | None], change: Change | None) -> None:
        """Take a change, or the news of an event without one. changed collects the files of the current transaction."""
        if change is not None:
            changed[change.path] = _file_after(change)
            if not watch.has_more:
                self._apply(changed, change.rev, max(self._confirmed, watch._confirmed))
                changed.clear()
        elif self._rejected is None:
            self._confirmed = max(self._confirmed, watch._confirmed)
            if self._saver is not None:
                self._saver.note(has_changed=False)

    def _take_relayed(self, watch: BaseWatch, changed: dict[str, File | None], change: Change | None) -> None:
        """Is _take_event in the job of the shared stream. After an error the mirror would lack the change, so it ends."""
        try:
            self._take_event(watch, changed, change)
        except BaseException as why:
            self._note_failure(why)
            raise

    def _note_failure(self, why: BaseException) -> None:
        self._finish(DoozerError(f"the mirror of {self._glob} has failed: {why!r}"))

    def _snapshot(self) -> Saved:
        with self._changed:
            return Saved(self._view.values(), self._view.rev, self._confirmed, self._view._cluster)

    def _apply(self, changed: dict[str, File | None], rev: int, confirmed: float) -> None:
        """Set files, and delete those that are None."""
        files = self._latest._files.copy()
        for path, file in changed.items():
            files.set(path, file)
        self._offer(View(files, rev, self._latest._cluster), changed if self._view is self._latest else None, confirmed)

    def _offer(self, view: View, changed: Mapping[str, File | None] | None, confirmed: float, outage: DoozerError | None = None) -> None:
        """Take a state from a node, and show it if it passes the check.

        changed has its differences from the shown view, if they are known. outage says why no watch follows it.
        """
        rejected = _run_check(self._parse, view, self._view, changed)  # without the lock, since it can be slow
        stop_inherited_job()
        if rejected is not None and self._rejected is None and self._confirmed:
            log.warning("the mirror of %s keeps its files: %s", self._glob, rejected.detail)
        with self._changed:
            self._latest, self._is_late, self._outage, self._rejected = view, False, outage, rejected
            self._has_other_rights, self._forbidden = False, None
            self._changed.notify_all()
            if rejected is None:
                self._show(view, changed, confirmed)
                if self._saver is not None:
                    self._saver.note(has_changed=True)
        self._report_state()

    def _show(self, view: View, paths: Iterable[str] | None, confirmed: float) -> None:
        """Replace the view. paths are the files that may differ, or None for all. The caller holds the lock."""
        for loop in tuple(self._loops):  # a loop that ends takes no lock
            loop.note(self._view._files, view._files, paths)
        self._view, self._confirmed = view, confirmed
        self._changed.notify_all()

    def _finish(self, why: DoozerError) -> None:
        with self._changed:
            self._end = self._end or why
            self._changed.notify_all()

    def _check(self) -> None:
        """Raise an error if the mirror has ended."""
        if self._end is None:
            self._check_process()
        if self._end is not None:
            raise self._end.with_traceback(None)

    def _resume(self) -> None:
        """Continue in a forked process, if this kind of mirror can."""

    def _check_process(self) -> None:
        """Raise an error in a forked process that cannot have the job."""
        self._resume()
        if self._process != os.getpid():
            raise DoozerError(f"the mirror of {self._glob} belongs to the process that has forked this one: begin another mirror here")

    @property
    def view(self) -> View:
        """All files, as they were at the latest revision that has passed the check."""
        self._check()
        with self._changed:
            if self._forbidden is not None:
                raise self._forbidden.with_traceback(None)
            return self._view

    @property
    def value(self) -> Any:
        """The result of the check for the latest state that has passed it. It stays while a rule forbids the files."""
        if self._parse is None:
            raise AttributeError(f"the mirror of {self._glob} has no check, so it has no value: the value of a file is mirror[path].value")
        self._check()
        with self._changed:
            return self._view.value

    @property
    def rejected(self) -> Rejected | None:
        """Why the latest state did not pass the check, or None if the mirror shows it."""
        if self._end is None:
            self._resume()
        return self._rejected

    @property
    def problem(self) -> DoozerError | None:
        """Why the files may be old, or why the mirror has ended. None while it shows the state of the cluster."""
        rejected = self.rejected
        watch, outage = self._watch, self._outage
        if isinstance(outage, OUTAGES) and self._is_saved:
            age = max(0.0, time.time() - self._confirmed)
            outage = _outage_with(f"the files are a saved copy that is {age:.0f} s old: {outage.detail}", outage)
        return self._end or outage or (watch.problem if watch is not None else None) or rejected

    @property
    def age(self) -> float:
        """How many seconds ago a node last confirmed the files, also those of a saved copy. 0 while there is no problem."""
        return 0.0 if self.problem is None else max(0.0, time.time() - self._confirmed)

    @overload
    def get(self, path: str) -> File | None: ...

    @overload
    def get(self, path: str, default: _T) -> File | _T: ...

    def get(self, path: str, default: object = None) -> object:
        """Return the latest state of a file, or default if there is no such file. A path outside the mirror's glob is an error."""
        check_path(path)
        file = self.view._files.get(path)
        if file is None:
            check_inside(self._glob, path)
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
        return self.view[path]

    def __contains__(self, path: str) -> bool:
        return path in self.view

    def __iter__(self) -> Iterator[str]:
        return iter(self.view)

    def __len__(self) -> int:
        return len(self.view)

    def _begin_loop(self, since: View | None) -> _Loop:
        """Return a loop that knows the files of a view, or the first ones. The caller removes it from the loops in the end."""
        self._check()
        if since is not None and not isinstance(since, View):
            raise TypeError(f"since is a view of the mirror, not {type(since).__name__}: db.watch takes a revision")
        loop, since = _Loop(), self._first if since is None else since
        assert since is not None  # the mirror has begun
        with self._changed:
            if since is not self._view:
                loop.note(since._files, self._view._files, None)
            self._loops.add(loop)
        return loop

    async def _until(self, is_met: Callable[[], object], timeout: float | None) -> bool:
        """Wait for a condition, or the end of the mirror. A fork also ends the wait of a greenlet, since the child has another signal."""
        process = os.getpid()
        return await self._changed.until(lambda: is_met() or self._end or process != os.getpid(), timeout)

    async def _await_differences(self, loop: _Loop) -> list[Difference]:
        """Return the next differences for a loop, or none when the mirror is closed."""
        while True:
            if self._end is None:
                self._check_process()  # the body of the loop may have forked
            with self._changed:
                await self._until(lambda: loop.known and not self._forbidden, None)
                found = [] if self._forbidden else loop.take(self._view._files)
            if found or self._closed:
                return found
            if self._end is not None:
                raise self._end.with_traceback(None)

    async def _wait(self, rev: int, timeout: float | None) -> View:
        check_rev(rev)
        limit = wait_limit(self._client.timeout if timeout is None else timeout)
        self._check()
        if self._latest.rev < rev:
            self._client._sharing.end_gathering()
        process = os.getpid()
        with self._changed:
            if not await self._until(lambda: max(self._view.rev, self._latest.rev) >= rev or self._forbidden, limit):
                raise Unavailable(f"the mirror of {self._glob} is at revision {self._view.rev}, not yet at {rev}")
            if self._end is None and self._rejected is not None and self._view.rev < rev:
                raise self._rejected.with_traceback(None)
        return self.view if process == os.getpid() else await self._wait(rev, timeout)

    async def _close(self) -> None:
        """End the mirror. The caller protects this from cancellation."""
        self._closed = True
        self._free_place()
        why = DoozerError(f"the mirror of {self._glob} is closed")
        if self._process != os.getpid():  # no job is here, and a thread of the parent may have had the lock
            self._end, self._changed = self._end or why, self._client._runtime.signal()
            return
        self._finish(why)
        watch = self._watch
        if watch is not None:
            watch._interrupt()
        if self._job is not None:
            await self._job.stop()
        await self._client._sharing.settle()
        if self._saver is not None:
            await self._saver.close()


class _Loop:
    """A loop over the changes of a mirror."""

    def __init__(self) -> None:
        self.known: dict[str, File | None] = {}  # the files that have changed since, as the loop knows them

    def note(self, old: _Files, new: _Files, paths: Iterable[str] | None) -> None:
        """Note the differences between two states, at some paths or at all."""
        for path in {**old.as_dict(), **new.as_dict()} if paths is None else paths:
            if old.get(path) != new.get(path):
                self.known.setdefault(path, old.get(path))

    def take(self, files: _Files) -> list[Difference]:
        """Return the differences, after which the loop knows these files."""
        known, self.known = self.known, {}
        return [Difference(path, known[path], files.get(path)) for path in sorted(known, key=_place) if known[path] != files.get(path)]


def _view_of(files: Iterable[File], rev: int, cluster: str) -> View:
    return View(_Files({file.path: file for file in files}), rev, cluster)


def _run_check(check: Check | None, view: View, before: View | None = None, changed: Mapping[str, File | None] | None = None) -> Rejected | None:
    """Set the value of a view, or return why it does not pass. changed has its differences from the view before, if they are known."""
    if check is None:
        return None
    try:
        if before is not None and changed is not None and isinstance(check, InstancesCheck):
            view._value = check.update(before._value, changed)
            return None
        view._value = check(view)
        if view._value is False:
            raise ValueError("the check has returned False")
        if inspect.isawaitable(view._value):
            raise TypeError("the check must not be async")
    except (Exception, SystemExit) as why:  # parsers of settings often call sys.exit
        rejected = Rejected(f"the files of revision {view.rev} did not pass the check: {type(why).__name__}: {why}")
        rejected.rev, rejected.__cause__ = view.rev, why
        return rejected
    return None


def _is_by_rule(why: Denied) -> bool:
    """Return whether a denial shows that a rule forbids the files. A refused secret, host or certificate says nothing about them."""
    return why.status == 403 and not why._ends_watch and (why.reason == "PERMISSION_DENIED" or "permission denied" in why.detail)


def _outage_with(detail: str, cause: DoozerError) -> Unavailable:
    outage = Unavailable(detail, cause.code, cause.status)
    outage.reason = cause.reason
    return outage


def _place(path: str) -> str:
    """Return the key that sorts paths as a walk does: the files of a directory come before names that only begin like it."""
    return path.replace("/", "\0")


def _file_after(change: Change) -> File | None:
    if change.value is None:
        return None
    return file_of(change.path, change.value, change.rev, change.instance if isinstance(change, InstanceChange) else None)
