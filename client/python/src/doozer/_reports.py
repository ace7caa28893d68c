"""The reports in which a mirror tells its node what the program runs. doc/dev/libraries.md has the rules, which reports.ts shares.

A stream of events leads only to the client, so reports are requests of their own. The job that sends them exists only while some are due.
"""

from __future__ import annotations

import contextlib
import itertools
import json
import os
import threading
import time
from collections.abc import Iterable, Sequence
from math import inf
from typing import NamedTuple

from ._attempts import Attempts, Backoff
from ._errors import Rejected
from ._http import BadAnswer
from ._nodes import Nodes
from ._runtime import Job, Runtime
from ._stream import Stream
from ._survey import try_to_spawn
from ._timeouts import BEHIND_DELAY, END_DELAY, REDIAL_PAUSE, REPORT_DELAY, REPORT_PAUSE, REPORT_TIMEOUT, UNASKED_PAUSE

MAX_REJECTION = 1000  # bytes of a check's message in a report
MAX_BATCH = 1 << 17  # A request takes no further report after this many bytes.
# Reports are given up after so many refusals in a row. Behind a proxy, the next attempt may reach a newer node, or the route is forbidden.
MAX_REFUSALS = 16


def entry_for(reporter: Reporter | None, is_listed: bool) -> str:
    """Return a watch's entry in the header Doozer-Mirrors. It is empty for a plain watch."""
    return "-" if not is_listed else str(reporter.place) if reporter else ""


class Reporting:
    """The part of the reports that the mirrors of a client share."""

    def __init__(self, nodes: Nodes, runtime: Runtime) -> None:
        self.nodes, self.runtime = nodes, runtime
        self.counter = itertools.count(1)  # numbers the reports, so a mirror that inherits the id of a closed one continues its count
        self.senders: dict[Outbox, Job] = {}  # the jobs that may still run
        # These take no lock, because a fork could leave a lock held.
        self._ids: dict[int, str] = {}  # the client's random id in each process
        self._places: dict[tuple[str, int], object] = {}  # has a key for each open mirror: its glob and its place

    def take_place(self, glob: str) -> int:
        """Return the lowest number that no open mirror of the glob has. With the client's id and the glob, it identifies a mirror."""
        own = object()
        return next(place for place in itertools.count(1) if self._places.setdefault((glob, place), own) is own)

    def free_place(self, glob: str, place: int) -> None:
        """Undo take_place."""
        self._places.pop((glob, place), None)

    def headers_for(self, entries: Iterable[str]) -> dict[str, str]:
        """Return the header that describes the watches of a request, and lets its stream take reports. entries are results of entry_for."""
        client = self._ids.setdefault(os.getpid(), os.urandom(12).hex())
        return {"Doozer-Mirrors": (client + " " + ",".join(entries)).rstrip()}

    def attach(self, stream: Stream, reporters: Sequence[Reporter | None]) -> Outbox | None:
        """Let the mirrors of a new stream report to its node, if that takes reports. reporters has an item for each watch."""
        if not stream.token:
            return None
        outbox = Outbox(self, stream.token, stream.node)
        stream.on_close = outbox.close
        for index, reporter in enumerate(reporters):
            if reporter is not None:
                reporter.add_route(outbox, index)
        return outbox

    async def settle(self) -> None:
        """Wait for the end of the tasks whose streams have ended."""
        for outbox, job in self.senders.copy().items():
            if outbox.is_closed and outbox.is_at_home:
                await job.stop()
                self.senders.pop(outbox, None)


class _Ask(NamedTuple):
    """A node's statement that it has sent all changes up to rev. The latest of them has the revision last_change."""

    rev: int
    last_change: int


class Reporter:
    """Knows what one mirror runs, and decides when the mirror reports. No method blocks.

    An ask does not wait in line with the changes. It names the last change before it, and is answered when the mirror has checked that one.
    """

    def __init__(self, reporting: Reporting, place: int) -> None:
        self._reporting, self.place, self._process = reporting, place, os.getpid()
        self._lock = threading.RLock()  # guards the other fields; never held during a wait
        self._routes: dict[Outbox, int] = {}  # the streams that carry the mirror's watch, with the index of the watch in each
        self._asks: list[_Ask] = []  # the oldest and the newest ask that the mirror has not reached
        self._checked = 0  # the mirror has applied or rejected all changes up to this revision; 0 while it reads all files
        self._rev = 0  # the revision of the files that the program has; 0 if that is none of this cluster
        self._rejection = ""
        self._has_sent_rejection = False  # true if the latest report had a rejection
        self._since = 0.0  # when the mirror began to run _rev, or to reject
        self._unasked_at = -inf  # when the latest unasked rejection was or is due

    def note_reread(self) -> None:
        """Confirm nothing until the next state, since the files may be from another cluster, with lower revisions."""
        with self._lock:
            self._checked, self._asks = 0, []

    def note_state(self, checked: int, rev: int, rejected: Rejected | None) -> None:
        """Record that the files of the revision checked have been through the check, and that the program can read those of rev."""
        if self._process != os.getpid():  # The check has forked.
            return
        rejection, now = "" if rejected is None else _message_of(rejected), time.monotonic()
        with self._lock:
            if not (rejection and self._rejection):
                self._rev, self._since = rev, now
            if self._rev > checked:  # The files are from a cluster that this one has replaced.
                self._rev = 0
            self._checked, self._rejection = max(self._checked, checked), rejection
            if (self._asks and self._take_asks()) or (self._has_sent_rejection and not rejection):
                self._post(now)
            elif rejection:
                if self._unasked_at <= now:
                    self._unasked_at = max(now, self._unasked_at + UNASKED_PAUSE)
                self._post(self._unasked_at)

    def note_ask(self, rev: int, last_change: int) -> None:
        """Answer an ask. last_change is the revision of the watch's latest change before it, or of the files with which the watch began."""
        with self._lock:
            self._asks[1:] = [_Ask(rev, last_change)]
            self._post(time.monotonic() + (0 if self._take_asks() else BEHIND_DELAY))

    def add_route(self, outbox: Outbox, index: int) -> None:
        """Note a new stream with the mirror's watch. A node keeps reports with the watch, so a rejection is sent again."""
        with self._lock:
            self._routes = {other: at for other, at in self._routes.items() if not other.is_closed} | {outbox: index}
            if self._rejection:
                outbox.add(index, self, time.monotonic())

    def format_report(self, index: int) -> str:
        """Return the JSON of the mirror's present state, or "" if it has none."""
        with self._lock:
            if not self._checked:
                return ""
            self._has_sent_rejection = bool(self._rejection)
            report: dict[str, object] = {"watch": index, "number": next(self._reporting.counter), "checked": self._checked}
            report |= {"rev": self._rev, "since_ms": round(1000 * (time.monotonic() - self._since))}
            return json.dumps(report | {"rejection": self._rejection} if self._rejection else report, separators=(",", ":"))

    def _take_asks(self) -> bool:
        """Remove the asks that the mirror has reached, and return whether there were any."""
        reached = [ask for ask in self._asks if self._checked and ask.last_change <= self._checked]
        self._asks = [ask for ask in self._asks if ask not in reached]
        self._checked = max([self._checked, *(ask.rev for ask in reached)])
        return bool(reached)

    def _post(self, due: float) -> None:
        for outbox, index in self._routes.items():
            outbox.add(index, self, due)


class Outbox:
    """Sends the reports of one stream, in one request at a time. It has at most one entry for each watch."""

    def __init__(self, reporting: Reporting, token: str, node: int) -> None:
        self._reporting, self._token, self._node = reporting, token, node
        self._runtime, self._scope = reporting.runtime, reporting.runtime.scope()
        self._lock = threading.RLock()  # guards _waiting and _runs; never held during a wait
        self._waiting: dict[int, tuple[float, Reporter | None]] = {}  # by the index of its watch: when a report is due
        self._ended: set[int] = set()  # the indexes of the watches that have left the stream
        self._runs = False
        self._bell, self._attempts = self._runtime.bell(), Attempts(self._runtime)
        self._refusals = 0  # the requests that were refused since the last success

    @property
    def is_closed(self) -> bool:
        """Whether the stream has ended."""
        return self._attempts.abandoned.is_set

    @property
    def is_at_home(self) -> bool:
        """Whether the stream belongs to the caller's process and event loop."""
        return self._scope == self._runtime.scope()

    def add(self, index: int, reporter: Reporter | None, due: float) -> None:
        """Send the state that a watch has at the time due, or at an earlier time that is already planned."""
        if self.is_closed or not self.is_at_home:
            return
        with self._lock:
            if index in self._waiting and self._waiting[index][0] <= due:
                return
            self._waiting[index] = due, reporter
            if not self._runs and (job := try_to_spawn(self._runtime, self._run(), "doozer-reports")):
                self._runs, self._reporting.senders[self] = True, job
        self._bell.ring()

    def end_watch(self, index: int) -> None:
        """Tell the node that a watch has left the stream. Further calls do nothing."""
        if index not in self._ended:
            self._ended.add(index)
            self.add(index, None, time.monotonic() + END_DELAY)

    def close(self) -> None:
        """Give up the reports, because their stream has ended."""
        if self.is_at_home and not self.is_closed:
            self._attempts.interrupt()
            self._bell.ring()

    async def _run(self) -> None:
        backoff, ended = Backoff(*REPORT_PAUSE, 0.5), self._attempts.abandoned
        while (due := self._next_due()) is not None:
            if (left := due - time.monotonic()) > 0:
                await self._bell.wait(left)
            elif self._reporting.nodes.crowd.holds_watches:  # A handshake would compete with those of the renewals.
                await ended.wait(REDIAL_PAUSE)
            elif not await ended.wait(REPORT_DELAY) and not await self._send_batch():
                await ended.wait(backoff.next_pause())

    def _next_due(self) -> float | None:
        """Return when the next report is due. After None, the job has to end."""
        with self._lock:
            if self._waiting and not self.is_closed:
                return min(due for due, _ in self._waiting.values())
            self._runs = False
            self._reporting.senders.pop(self, None)
            return None

    def _take_batch(self) -> tuple[dict[int, Reporter | None], list[str]]:
        """Remove the entries that are due. Return them, and their reports."""
        batch: dict[int, Reporter | None] = {}
        reports: list[str] = []
        size, now = 0, time.monotonic()
        for index, (due, reporter) in self._waiting.copy().items():
            if due <= now and size < MAX_BATCH:
                with self._lock:
                    self._waiting.pop(index, None)
                # This runs without the lock, which a reporter takes after its own.
                report = reporter.format_report(index) if reporter and index not in self._ended else f'{{"watch":{index},"ended":true}}'
                if report:
                    batch[index], size = reporter, size + len(report)
                    reports.append(report)
        return batch, reports

    async def _send_batch(self) -> bool:
        """Send the reports that are due. Return False if they have to be sent again."""
        batch, reports = self._take_batch()
        if not batch:
            return True
        body, status = f'{{"stream":{json.dumps(self._token)},"reports":[{",".join(reports)}]}}'.encode(), 0
        with contextlib.suppress(OSError, BadAnswer):
            status = await self._reporting.nodes.post_aside(self._node, "/v1/reports", body, REPORT_TIMEOUT, self._attempts)
        if status == 204:
            self._refusals = 0
            return True
        if status not in (0, 408, 429, 502, 503, 504):
            self._refusals += 1
            if self._refusals >= MAX_REFUSALS:
                return True
        for index, reporter in batch.items():
            self.add(index, reporter, 0)
        return False


def _message_of(rejected: Rejected) -> str:
    """Return the message of a check. It has no revision, so that the equal rejections of a fleet add up to one row."""
    why = rejected.__cause__
    return f"{type(why).__name__}: {why}"[:MAX_REJECTION].encode(errors="replace")[:MAX_REJECTION].decode(errors="ignore")
