"""Registrations: the library reports that an instance exists and how its check went, and the nodes list it or not."""

from __future__ import annotations

import logging
import math
import os
import random
import time
from abc import ABC, abstractmethod
from typing import Any
from urllib.parse import quote

from ._attempts import Backoff
from ._client import BaseClient
from ._errors import OLD_NODES, OUTAGES, DoozerError, NotFound, SessionLost, TooLate, error_of
from ._health import HealthCheck, Monitor, Verdict
from ._instance import SERVICES, directory_of
from ._leftovers import note_holder
from ._request import NEW_RULES, Query, check_path, file_url
from ._runtime import Flag, Job
from ._session import BaseSession, SessionState
from ._slips import Seconds, seconds_of
from ._timeouts import RECONNECT_PAUSE
from ._values import Value, encode, value_in
from ._watch import BaseWatch, watch_file

log = logging.getLogger(__package__)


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


def _is_unusable(why: DoozerError | None) -> bool:
    """Return whether a node has refused the address itself, so that no later report can succeed."""
    return why is not None and why.reason == "UNUSABLE"


class RegisteringClient(BaseClient, ABC):
    """A client with the method that a registration needs."""

    @abstractmethod
    async def _begin_session(self) -> BaseSession:
        """Begin the persistent session of a registration.

        Client calls its public method session for that, which a subclass may override.
        """


class BaseRegistration:
    """The code that Registration and AsyncRegistration share."""

    def __init__(self, client: RegisteringClient, path: str, value: bytes) -> None:
        self.client, self.path, self._value = client, path, value
        self.replaced = False  # true if another program has registered under this name, which ends this registration
        self.problem: DoozerError | None = None  # the error of the latest attempt to write or keep the file, if it has failed
        self._runtime = client._runtime
        self._process, self._scope = os.getpid(), self._runtime.scope()
        self._session: BaseSession | None = None
        self._rev = 0  # the revision of the latest answer; 0 before the first one
        self._reported: Verdict | None = None  # the health in the latest answered report; None without a check
        self._reported_value: bytes | None = None  # the value in the latest answered report, or the one that its answer has kept
        self._due = 0.0  # when to repeat the report even though the check has the same result, by time.monotonic
        self._is_listed = False  # true if the latest answer has listed the server, and _unlist_by_session has not run since
        self._is_drained = False  # true if the latest answer says that an operator has taken the server out of rotation
        self._warning = ""  # the node's latest warning, which is logged once
        self._notice = ""  # why callers get no metadata, according to the latest answer
        self._watched = ""  # the file whose change calls for another report
        self._changed_rev = 0  # the revision of the latest change that the watcher has seen
        self._watcher: tuple[Job, BaseWatch] | None = None
        self._closed = Flag(self._runtime)
        self._ending = self._runtime.signal()
        self._wake = Flag(self._runtime)
        self._monitor: Monitor | None = None

    @property
    def value(self) -> bytes:
        """The value of the server's file. The registration reports an assigned value in the background."""
        return self._value

    @value.setter
    def value(self, value: Value) -> None:
        self._value = encode(value)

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
        await note_holder(self, self._runtime)
        try:
            if health is not None:
                self._monitor = Monitor(self.path, health, self._wake.set, self._runtime)
            if not background:
                with self.client._sharing.gathering():
                    await self._report_first()
            self._keeper = self._runtime.spawn(self._keep(), "doozer-registration")
        except BaseException:
            await self._runtime.finish(self._end())
            raise

    def _list_leftovers(self) -> list[str]:
        """Describe this registration if it is still open, for the warning when the program ends. See _leftovers.Holder."""
        return [f"the registration {self.path}"] if self._rev and not self._closed.is_set else []

    def _note_entered(self) -> None:
        if self._closed.is_set and not self.replaced and not _is_unusable(self.problem):
            raise DoozerError(f"the registration {self.path} is closed, and a with statement does not list it again: call register each time")

    @property
    def _failure(self) -> str | None:
        """Why the health check fails, or None."""
        return None if self._monitor is None else self._monitor.reason

    @property
    def _verdict(self) -> Verdict | None:
        return None if self._monitor is None else self._monitor.verdict

    async def _report_first(self) -> None:
        """Send the first report, with retries until the client's timeout, because under overload the session can expire before it."""
        end = time.monotonic() + self.client.timeout
        while not self._rev and not self._closed.is_set:
            try:
                await self._report()
            except SessionLost:
                if time.monotonic() >= end:
                    raise

    async def _report(self) -> None:
        """Tell a node that the instance exists, and how its check went. Begin a session if there is none."""
        self._due = 0.0  # A report that fails may have had an effect, so it is repeated.
        session = self._session
        if session is None or session.state == "ended":
            await self._stop_watcher()  # The cluster may have been replaced by one with other revisions.
            if session is not None:
                await session._close()  # The session has ended, but its background job still has to stop.
            session = self._session = await self.client._begin_session()
        if self._closed.is_set:  # Another thread has closed the registration, perhaps before this session existed.
            return

        url, value, verdict = file_url("/v1/instances", self.path), self._value, self._verdict
        check, output = verdict or (None, None)
        keep = 1 if value == self._reported_value else None  # A value that the program has written stays, unless it has also assigned one.
        query: Query = {"session": session.name, "check": check, "since": self._rev or None, "keep": keep, **NEW_RULES}
        headers = None if output is None else {"Doozer-Check-Output": quote(output, safe="")}
        try:
            answer = await self.client._nodes.ask("PUT", url, query, value, headers, self.client.timeout)
        except NotFound as why:
            await session._check_lost(why)
            raise
        self._reported, self._reported_value = verdict, value
        self._note_answer(answer.json())

    def _note_answer(self, told: dict[str, Any]) -> None:
        self._rev, self._is_listed, self._watched = told["rev"], told.get("listed", False), told["watch"]
        self._due = time.monotonic() + told.get("again_ms", math.inf) / 1000
        if "value" in told or "base64" in told:  # The program has written the file itself.
            sent, self._reported_value = self._reported_value, value_in(told)
            if self._value == sent:
                self._value = self._reported_value

        is_drained, warning = told["state"] == "drained", told.get("warning", "")
        if is_drained and not self._is_drained:
            log.warning("%s is drained, so it is not listed", self.path)
        if warning and warning != self._warning:
            log.warning("some callers leave %s out: %s", self.path, warning)
        if (notice := told.get("notice", "")) not in ("", self._notice):
            log.warning("callers get %s without its metadata: %s", self.path, notice)
        self._is_drained, self._warning, self._notice = is_drained, warning or self._warning, notice

    async def _keep(self) -> None:
        backoff = Backoff(0.5, 4.0, 0.5)
        while not self._closed.is_set:
            self._wake.clear()
            try:
                await self._update()
            except DoozerError as why:
                await self._note_problem(why)
                await self._closed.wait(backoff.next_pause())
            else:
                self.problem = None
                backoff.reset()
                if not self._closed.is_set:
                    await self._wake.wait(max(0.0, min(1.0, self._due - time.monotonic())))
        await self._runtime.finish(self._end())

    async def _note_problem(self, why: DoozerError) -> None:
        if why.reason == "REPLACED":
            log.warning("another program has registered as %s, so this registration ends", self.path)
            self.problem, self.replaced = None, True
            self._closed.set()
            return
        before, self.problem = self.problem, why
        if _is_unusable(why):
            log.warning("the registration %s ends: %s", self.path, why)
            self._closed.set()
            return
        is_known = before is not None and type(why) is type(before) and (why.reason == OLD_NODES) == (before.reason == OLD_NODES)
        if not is_known and not self._closed.is_set:
            log.warning("%s may not be registered: %s", self.path, why)
        is_refusal = why.reason == OLD_NODES or not isinstance(why, (SessionLost, *OUTAGES))
        if is_refusal and (self._failure is not None or why.reason == "NOT_UNLISTED"):
            await self._unlist_by_session()

    async def _unlist_by_session(self) -> None:
        """End the session of a listed server that is unhealthy or drained. That deletes its file, although the nodes refuse its reports."""
        if self._is_listed and self._session is not None:
            self._is_listed = False
            await self._runtime.finish(self._session._close())

    async def _update(self) -> None:
        """Send a report if one is due, and watch the file that its answer names."""
        if self._session is not None and self._session.state == "in doubt" and (problem := self._session._problem):
            raise problem.with_traceback(None)
        if self._watcher is not None and self._watcher[1]._closed:  # The watch has ended, so the file may have changed.
            self._due = 0.0
            await self._stop_watcher()
        has_news = self._verdict != self._reported or self._value != self._reported_value
        if self._lacks_session or has_news or self._changed_rev > self._rev or time.monotonic() >= self._due:
            await (self._report() if self._rev else self._report_first())
        if self._watcher is not None and self._watcher[1]._glob != self._watched:
            await self._stop_watcher()
        if self._watcher is None and not self._closed.is_set:
            watch = watch_file(self.client, self._watched, self._rev)
            self._watcher = self._runtime.spawn(self._note_changes(watch), "doozer-registration-watch"), watch

    async def _note_changes(self, watch: BaseWatch) -> None:
        """Wake the job that reports after each change of the file, and at the end of the watch.

        If this watch has its own connection and loses it, the watch reconnects only when the session's renewals work.
        """
        stopped = watch._attempts.abandoned
        try:
            while not stopped.is_set:
                if (change := await watch._advance()) is not None and not stopped.is_set:
                    self._changed_rev = change.rev
                    self._wake.set()
                while watch._is_lost and not await stopped.wait(random.uniform(*RECONNECT_PAUSE)):
                    if self._session is not None and self._session._problem is None:
                        break
        except DoozerError as why:
            await stopped.wait(random.random() if isinstance(why, TooLate) else RECONNECT_PAUSE[1])
        finally:
            watch._drop()
        watch._closed = True
        self._wake.set()

    async def _stop_watcher(self) -> None:
        watcher, self._watcher = self._watcher, None
        if watcher is not None:
            watcher[1]._interrupt()
            await watcher[0].stop()
        self._changed_rev = 0
        await self.client._sharing.settle()

    async def _end(self) -> None:
        """Stop the background jobs, and end the session.

        Each report depends on the session, so a report that is still under way cannot list the server again.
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

    async def _drain(self, seconds: Seconds) -> None:
        await self._runtime.finish(self._close())  # A server that shuts down must leave the list, even if its time is wrong.
        seconds = seconds_of("the time to drain", seconds)
        if not 0 <= seconds < math.inf:
            raise ValueError(f"the time to drain is a number of seconds from 0 on, not {seconds}")
        await self._runtime.sleep(seconds)
