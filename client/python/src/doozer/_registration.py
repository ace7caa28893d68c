"""Registrations: files that exist while their program runs, and while it is healthy."""

from __future__ import annotations

import logging
import os
from collections import deque

from ._client import BaseClient, File, NotedSteps, Step, check, delete, put
from ._errors import Denied, DoozerError, Mismatch, NotFound, OutcomeUnknown
from ._health import HealthCheck, Monitor
from ._nodes import check_path
from ._runtime import Flag
from ._session import BaseSession, SessionState
from ._values import MISSING

log = logging.getLogger(__package__)

LINKS = "/ctl/link"  # below it are the sessions that files belong to
UNHEALTHY = "/ctl/unhealthy"  # below it are the reasons why services are not listed
CHECK_MARK = b"health-check:"  # begins the note of the files of a registration with a health check
MAX_NOTED_VALUE = 512  # bytes of the registered value that follow it while the service is not listed


def service_path(service: str, name: str) -> str:
    """Return the path of the file that lists a server."""
    check_path(service)
    return service.rstrip("/") + "/" + name


class BaseRegistration:
    """The logic of Registration and AsyncRegistration."""

    def __init__(self, client: BaseClient, path: str, value: bytes) -> None:
        self.client, self.path, self.value = client, path, value
        self.replaced = False  # another program has registered under this name, which ends this registration
        self.problem: DoozerError | None = None  # why the latest attempt to write or keep the file has failed
        self._runtime = client._runtime
        self._process = os.getpid()
        self._names: deque[str] = deque(maxlen=16)  # the latest sessions, which may own the file
        self._written = ("", b"")  # with a health check: the path and the content of the present file
        self._closed = Flag(self._runtime)
        self._wake = Flag(self._runtime)
        self._monitor: Monitor | None = None

    @property
    def state(self) -> SessionState:
        """The state of the present session. The file stays while that is "in doubt"."""
        return self._session.state

    async def _begin(self, health: HealthCheck | None) -> None:
        """Write the file, and begin the job that keeps it."""
        if health is not None:
            if not isinstance(health, HealthCheck):
                raise TypeError(f"check is a HealthCheck, as in HealthCheck.http(url), not {type(health).__name__}")
            self._monitor = Monitor(health, self._wake.set, self._runtime)
        try:
            self._session: BaseSession = await self._write()
        except BaseException:
            await self._runtime.finish(self._end())
            raise
        self._keeper = self._runtime.spawn(self._keep(), "doozer-registration")

    def _wanted(self) -> tuple[str, bytes]:
        """Return the path and the content of the file that there should be."""
        reason = None if self._monitor is None else self._monitor.reason
        return (self.path, self.value) if reason is None else (UNHEALTHY + self.path, reason.encode())

    async def _write(self, *checks: Step) -> BaseSession:
        """Write the file with a new session, and return that session."""
        session = await self.client._begin_session()
        self._names.append(session.name)
        try:
            if self._monitor is None and not checks:
                await session._set(self.path, self.value)
            else:
                await self._place(session, *checks)
        except BaseException:
            await self._runtime.finish(session._close())
            raise
        return session

    async def _place(self, session: BaseSession, *checks: Step) -> None:
        """Write the wanted file, and delete the one in the other place."""
        path, content = wanted = self._wanted()
        other = self.path if path != self.path else UNHEALTHY + self.path
        steps = [*checks, session.check, put(path, content), put(LINKS + path, session.name), delete(other)]
        if self._monitor is not None:
            with_value = path != self.path and len(self.value) <= MAX_NOTED_VALUE
            steps = NotedSteps(steps, CHECK_MARK + (self.value if with_value else b""))
        self._rev = await self.client._transact(steps, repeatable=not checks)
        self._written = wanted

    async def _follow_health(self) -> None:
        """Write the wanted file in place of the present one, if that still belongs to this registration."""
        checks = [check(LINKS + self._written[0], self._rev)]
        if self._written[0] != self.path:
            checks.append(check(self.path, MISSING))  # else a program has registered later
        try:
            await self._place(self._session, *checks)
        except (Mismatch, OutcomeUnknown):
            await self._find_file()

    async def _restore(self) -> None:
        """Write the file with a new session, if no other program has registered."""
        unchanged = []
        for path in (self.path, UNHEALTHY + self.path):
            try:
                owner, file = await self._read(LINKS + path), await self._read(path)
            except Denied:
                if path == self.path or self._monitor is not None:
                    raise
                continue  # nodes of older releases show the second one only to administrators
            if owner is not None:
                self.replaced |= owner.text not in self._names
            elif file is not None and path == self.path:
                self.replaced |= file.value != self.value  # otherwise it is a copy, for example from a backup
            unchanged += [check(place, MISSING if found is None else found.rev) for place, found in ((LINKS + path, owner), (path, file))]
        if self.replaced:
            await self._end()
        else:
            await self._session._close()  # only its job is left
            self._session = await self._write(*unchanged)

    async def _find_file(self) -> None:
        """Find out which file this registration has after a write that has failed, or whose outcome is unknown."""
        found = False
        for path in (self.path, UNHEALTHY + self.path):
            owner = await self._read(LINKS + path)
            if await self._read(path) is None:
                continue
            if owner is not None and owner.text == self._session.name:
                found, self._written, self._rev = True, (path, b""), owner.rev
            elif owner is not None or path == self.path:
                self.replaced = True
        if self.replaced:
            await self._end()
            await self._runtime.finish(self._session._close())
        elif not found:
            self._session._end()  # the cluster has deleted its files
        self._wake.set()

    async def _read(self, path: str) -> File | None:
        try:
            return await self.client._get(path)
        except NotFound:
            return None

    async def _keep(self) -> None:
        while not self._closed.is_set:
            await self._wake.wait(1.0)
            self._wake.clear()
            try:
                if self._closed.is_set:
                    return
                if self.state == "in doubt" and (problem := self._session._problem) is not None:
                    if self.problem is None:
                        log.warning("the registration of %s is in doubt: %s", self.path, problem)
                    self.problem = problem
                    continue
                if self.state == "ended":
                    await self._restore()
                elif self._monitor is not None and self._written != self._wanted():
                    await self._follow_health()
                self.problem = None
            except DoozerError as why:
                if str(why) != str(self.problem):
                    log.warning("%s is not registered as it should be: %s", self.path, why)
                self.problem = why
                await self._closed.wait(0.5)
                self._wake.set()

    async def _end(self) -> None:
        self._closed.set()
        self._wake.set()
        if self._monitor is not None:
            await self._monitor.close()

    async def _close(self) -> None:
        """End the registration. The caller protects this from cancellation."""
        if self._process != os.getpid():
            return
        await self._keeper.stop()
        await self._end()
        await self._session._close()
        await self._keeper.join()
        await self._session._close()  # a thread may have begun another one
