"""Registrations: files that exist while their program runs, and while it is healthy."""

from __future__ import annotations

import logging
import math
import os
import random
import time
from abc import ABC, abstractmethod
from collections import deque
from collections.abc import Sequence

from ._attempts import Backoff
from ._client import BaseClient, File, NotedSteps, Step, check, delete, put
from ._errors import OUTAGES, Denied, DoozerError, Mismatch, NotFound, SessionLost, TooLate, error_of
from ._health import HealthCheck, Monitor
from ._instance import SERVICES, directory_of, has_port, why_left_out
from ._leftovers import note_holder
from ._request import check_path
from ._runtime import Flag, Job
from ._session import BaseSession, SessionState
from ._slips import check_seconds, warn_once
from ._timeouts import RECONNECT_PAUSE
from ._values import ANY, MISSING
from ._watch import BaseWatch

log = logging.getLogger(__package__)

LINKS = "/ctl/link"  # LINKS + path holds the name of the session that owns the file at path
UNHEALTHY = "/ctl/unhealthy"  # UNHEALTHY + path holds the reason why the server at path is not listed
DRAINED = "/ctl/drained"  # DRAINED + path is the drain mark, which takes the server at path out of rotation. See internal/meta/services/drain.go
# A registration confirms its drain mark by a reason under UNHEALTHY that begins with these words.
DRAINED_WORDS = "drained: out of rotation"
MARK_INTERVAL = 2.0  # seconds between two reads of a drain mark, which can expire
CHECK_MARK = b"health-check:"  # the start of the note in each transaction of a registration that has a health check or is drained
MAX_NOTED_VALUE = 512  # the longest registered value, in bytes, that the note includes while the server is not listed


def service_path(service: str, name: str) -> str:
    """Return the path of the file that lists a server."""
    service = directory_of(service)
    check_path(service)
    if not isinstance(name, str):
        raise TypeError(f"the name of a server is str, not {type(name).__name__}")
    if service.rstrip("/") + "/" == SERVICES and "/" not in name:
        raise error_of(400, "BAD_PATH", f"{SERVICES}{name} belongs to no service: register in a directory such as {SERVICES}www")
    if service.startswith(SERVICES) and service != SERVICES and "/" in name:
        raise error_of(400, "BAD_PATH", f"the name {name!r} has a slash, so it is no instance of {service}")
    return service.rstrip("/") + "/" + name


def _hides_mark(why: DoozerError) -> bool:
    """Return whether an error can mean that the registered path cannot have a drain mark."""
    return why.code in ("BAD_PATH", "ISDIR", "NOTDIR")


class RegisteringClient(BaseClient, ABC):
    """A client with the methods that a registration needs."""

    @abstractmethod
    async def _begin_session(self) -> BaseSession:
        """Begin the persistent session of a registration.

        Client calls its public method session for that, which a subclass may override.
        """

    @abstractmethod
    async def _transact(self, steps: Sequence[Step], repeatable: bool) -> int:
        """Send a registration's transaction through the public method send, which a subclass may override."""


class BaseRegistration:
    """The code that Registration and AsyncRegistration share."""

    def __init__(self, client: RegisteringClient, path: str, value: bytes) -> None:
        self.client, self.path, self.value = client, path, value
        self.replaced = False  # true if another program has registered under this name, which ends this registration
        self.problem: DoozerError | None = None  # the error of the latest attempt to write or keep the file, if it has failed
        self._runtime = client._runtime
        self._process, self._scope = os.getpid(), self._runtime.scope()
        self._names: deque[str] = deque(maxlen=16)  # the names of this registration's latest sessions, any of which may own the file
        self._session: BaseSession | None = None
        self._written: tuple[str, bytes] | None = None  # the path and the content of the file as last written or read; None if unknown
        self._rev = 0  # a revision at which _written was true; 0 before the first write
        self._is_listed = False  # true if the latest successful write has listed the server, and _unlist_by_session has not run since
        self._watcher: tuple[Job, BaseWatch] | None = None
        self._closed = Flag(self._runtime)
        self._ending = self._runtime.signal()
        self._wake = Flag(self._runtime)
        self._monitor: Monitor | None = None
        self._is_marked = False  # true if the drain mark exists: the file by which an operator takes this server out of rotation
        self._is_mark_hidden = False  # true if Doozer has refused the latest read of the drain mark, so that _is_marked may be stale
        self._mark_due = 0.0  # when to read the drain mark again, while the server is drained

    @property
    def state(self) -> SessionState:
        """Whether the registration is "alive", "in doubt" or "ended". An ended registration never lists the server again.

        It is "in doubt" until the first write, and while its session is not alive, as during an outage. The registration does not delete
        its file meanwhile, but the cluster does if the session expires.
        """
        if self._closed.is_set:
            return "ended"
        return "alive" if self._session is not None and self._rev and self._session.alive else "in doubt"

    @property
    def _lacks_session(self) -> bool:
        return self._session is None or self._session.state == "ended"

    async def _begin(self, health: HealthCheck | None, background: bool) -> None:
        """Check the arguments, and start the job that keeps the file. Unless background is true, write the file first."""
        if health is not None and not isinstance(health, HealthCheck):
            raise TypeError(f"check is a HealthCheck, as in HealthCheck.http(url), not {type(health).__name__}")
        if why := why_left_out(self.path, self.value):
            log.warning("DNS, templates and Prometheus leave %s out: %s", self.path, why)
        elif self.path.startswith(SERVICES) and has_port(self.path.rpartition("/")[2].encode()) and not has_port(self.value):
            warn_once(f"the name of {self.path} has a port, and its value has none: the arguments are service, name and value")
        await note_holder(self, self._runtime)
        try:
            if health is not None:
                self._monitor = Monitor(self.path, health, self._wake.set, self._runtime)
            if not background:
                await self._write_first()
            self._keeper = self._runtime.spawn(self._keep(), "doozer-registration")
        except BaseException:
            await self._runtime.finish(self._end())
            raise

    def _list_leftovers(self) -> list[str]:
        """Describe this registration if it is still open, for the warning when the program ends. See _leftovers.Holder."""
        return [f"the registration {self.path}"] if self._rev and not self._closed.is_set else []

    def _note_entered(self) -> None:
        if self._closed.is_set and not self.replaced:
            raise DoozerError(f"the registration {self.path} is closed, and a with statement does not list it again: call register each time")

    def _wanted(self) -> tuple[str, bytes]:
        """Return the path and the content of the file that should exist: the server's own file, or the reason why it is not listed."""
        reason = None if self._monitor is None else self._monitor.reason
        if self._is_marked:
            reason = DRAINED_WORDS if reason is None else f"{DRAINED_WORDS}; {reason}"
        return (self.path, self.value) if reason is None else (UNHEALTHY + self.path, reason.encode())

    async def _write_first(self) -> None:
        """Write the file for the first time, with retries until the client's timeout.

        Under overload the session can expire before the write, and an existing drain mark makes the first attempt fail.
        """
        end = time.monotonic() + self.client.timeout
        while not self._rev and not self._closed.is_set:
            try:
                await self._write()
            except (SessionLost, Mismatch):
                if time.monotonic() >= end:
                    raise

    async def _write(self, *checks: Step) -> None:
        """Write the file that _wanted names, and delete its counterpart. Begin a session if there is none."""
        session = self._session
        if session is None or session.state == "ended":
            if session is not None:
                await session._close()  # The session has ended, but its background job still has to stop.
            session = self._session = await self.client._begin_session()
            self._names.append(session.name)
        if self._closed.is_set:  # Another thread has closed the registration, perhaps before this session existed.
            return

        if not self._is_mark_hidden:
            try:
                return await self._send(session, [*checks, check(DRAINED + self.path, ANY if self._is_marked else MISSING)], not checks)
            except DoozerError as why:
                # A denial of the write without the check names the registered file, and not its mark.
                if not (isinstance(why, Denied) or _hides_mark(why)):
                    raise
        await self._send(session, checks, not checks)

    async def _send(self, session: BaseSession, checks: Sequence[Step], repeatable: bool) -> None:
        """Send one write of the wanted file, on the condition that the checks pass."""
        path, content = wanted = self._wanted()
        has_note = self._monitor is not None or self._is_marked
        if not has_note and not checks:
            self._note_written(await session._set(path, content), wanted)
            return
        other = self.path if path != self.path else UNHEALTHY + self.path
        steps = [*checks, session.check, put(path, content), put(LINKS + path, session.name), delete(other)]
        if has_note:
            with_value = path != self.path and len(self.value) <= MAX_NOTED_VALUE
            steps = NotedSteps(steps, CHECK_MARK + (self.value if with_value else b""))
        try:
            self._note_written(await self.client._transact(steps, repeatable), wanted)
        except Mismatch:
            await session._renew()  # A check has failed. The renewal finds out whether the cluster has ended the session.
            await self._read_mark()
            raise

    def _note_written(self, rev: int, file: tuple[str, bytes]) -> None:
        self._rev, self._written, self._is_listed = rev, file, file[0] == self.path

    async def _read_mark(self) -> None:
        """Read the drain mark, to learn whether an operator has taken the server out of rotation."""
        self._mark_due = time.monotonic() + MARK_INTERVAL
        try:
            is_marked = await self._read(DRAINED + self.path) is not None
        except DoozerError as why:
            if not _hides_mark(why):
                raise
            self._is_mark_hidden = True
            return
        if is_marked and not self._is_marked:
            log.warning("%s is drained, so it is not listed", self.path)
        self._is_marked, self._is_mark_hidden = is_marked, False

    async def _repair(self) -> None:
        """Read the server's file and its counterpart under UNHEALTHY, and write the wanted file if it is missing or wrong.

        End the registration if another program has registered under the same name.
        """
        rev = (await self.client._walk(self.path)).rev
        await self._read_mark()  # Read the drain mark after rev. A later drain rewrites the file, so the watch from rev on reports it.
        unchanged = []
        for path in (self.path, UNHEALTHY + self.path):
            file, owner = await self._read(path), await self._read(LINKS + path)
            unchanged += [check(place, MISSING if found is None else found.rev) for place, found in ((LINKS + path, owner), (path, file))]
            if file is None:
                continue
            # A file that no session owns can be a copy of this registration's file, as from a backup. Then its value decides.
            is_own = owner.text in self._names if owner else path != self.path or file.value == self.value
            if not is_own and owner and await self._is_predecessor(owner):
                break
            if not is_own:
                log.warning("another program has registered as %s, so this registration ends", self.path)
                self.replaced = True
                self._closed.set()
                return
            if self._is_marked and path == self.path:
                self.value = file.value  # The program may have written a new value itself. Restore that value after the drain.
            wanted = self._wanted()
            # The value of the server's own file is not compared, because the program may write a new one.
            is_right = path == wanted[0] and (path == self.path or file.value == wanted[1])
            if is_right and owner and owner.text == self._names[-1] and not self._lacks_session:
                self._note_written(rev, wanted)
                return
            break
        await self._write(*unchanged)

    async def _is_predecessor(self, owner: File) -> bool:
        """Tell whether another program's link is one that a forced quorum or a restore has brought back: see doc/dev/libraries.md."""
        has_ttl = owner.text.startswith("for ")
        return owner.rev < self._rev or (not has_ttl and await self._read("/ctl/sess/" + owner.text) is None)

    async def _read(self, path: str) -> File | None:
        try:
            return await self.client._get(path)
        except NotFound:
            return None

    async def _keep(self) -> None:
        backoff = Backoff(0.5, 4.0, 0.5)
        while not self._closed.is_set:
            self._wake.clear()
            try:
                await self._update()
            except DoozerError as why:
                if type(why) is not type(self.problem) and not self._closed.is_set:
                    log.warning("%s may not be registered: %s", self.path, why)
                self.problem = why
                if not isinstance(why, (SessionLost, Mismatch, *OUTAGES)):
                    await self._unlist_by_session()
                await self._closed.wait(backoff.next_pause())
            else:
                self.problem = None
                backoff.reset()
                if not self._closed.is_set:
                    await self._wake.wait(1.0)
        await self._runtime.finish(self._end())

    async def _unlist_by_session(self) -> None:
        """End the session of a listed server that is unhealthy or drained. That deletes its file, although the nodes refuse its writes."""
        if self._is_listed and self._wanted()[0] != self.path and self._session is not None:
            self._is_listed = False
            await self._runtime.finish(self._session._close())

    async def _update(self) -> None:
        """Ensure that the wanted file exists and is watched.

        If nothing has changed, this sends no request, unless the server is drained.
        """
        if self._session is not None and self._session.state == "in doubt" and (problem := self._session._problem):
            raise problem.with_traceback(None)
        if self._is_marked and time.monotonic() >= self._mark_due:
            await self._read_mark()
        if self._lacks_session or self._written != self._wanted():
            await self._stop_watcher()
            self._written = None
            await (self._repair() if self._rev else self._write_first())
        if self._watcher is None and self._written is not None:
            watch = BaseWatch(self.client, self._written[0], self._rev + 1)
            watch._skip_check(self._rev)
            self._watcher = self._runtime.spawn(self._await_change(watch), "doozer-registration-watch"), watch

    async def _await_change(self, watch: BaseWatch) -> None:
        """Wait until the file has changed or may have changed, and then wake the job that repairs it.

        If this watch has its own connection and loses it, the watch reconnects only when the session's renewals work.
        """
        stopped = watch._attempts.abandoned
        try:
            while not stopped.is_set and await watch._advance() is None:
                while watch._is_lost and not await stopped.wait(random.uniform(*RECONNECT_PAUSE)):
                    if self._session is not None and self._session._problem is None:
                        break
        except DoozerError as why:
            await stopped.wait(random.random() if isinstance(why, TooLate) else RECONNECT_PAUSE[1])
        finally:
            watch._drop()
        if not stopped.is_set:
            self._written = None
            self._wake.set()

    async def _stop_watcher(self) -> None:
        watcher, self._watcher = self._watcher, None
        if watcher is not None:
            watcher[1]._interrupt()
            await watcher[0].stop()
        await self.client._sharing.settle()

    async def _end(self) -> None:
        """Stop the background jobs, and end the session.

        Each write depends on the session, so a write that is still under way cannot list the server again.
        """
        # Setting _wake makes the keeper's thread call _end too. The lock lets the first caller end the session, within that caller's time
        # limit.
        with self._ending:
            self._closed.set()
            self._wake.set()
            await self._stop_watcher()
            if self._monitor is not None:
                await self._monitor.close()
            if self._session is not None:
                await self._session._close()

    async def _close(self) -> None:
        """End the registration. The caller has to protect this coroutine from cancellation."""
        if self._process == os.getpid():
            await self._keeper.stop()
            await self._end()

    async def _drain(self, seconds: float) -> None:
        if not 0 <= seconds < math.inf:
            raise ValueError(f"the time to drain is a number of seconds from 0 on, not {seconds}")
        check_seconds("the time to drain", seconds)
        await self._runtime.finish(self._close())
        await self._runtime.sleep(seconds)
