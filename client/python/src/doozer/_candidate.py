"""The election loop of Client.lead: campaign, work as the leader, resign, and campaign again."""

from __future__ import annotations

import contextlib
import logging
import os
import time
from abc import ABC, abstractmethod
from collections.abc import Iterable

from ._attempts import Attempts, Backoff
from ._client import BaseClient
from ._errors import OUTAGES, Denied, DoozerError
from ._request import check_path
from ._runtime import Flag
from ._session import BaseLock, BaseSession
from ._slips import Seconds
from ._timeouts import GRACE
from ._values import Value, encode

log = logging.getLogger(__package__)

TERM_PAUSE = 0.1, 2.0  # the first and the greatest limit of the random pause between two campaigns, in seconds
STABLE_TERM = 10.0  # seconds; after a longer term, the next pause is the shortest again
STOP_WAIT = 2 * GRACE  # seconds that the client's close waits for the work to end, and for the resignation
_FINAL_STATUSES = 400, 409, 413  # a node refuses the path, the value or the lease, so another campaign would fail too


def _flatten(why: Exception) -> list[Exception]:
    """Return the errors in an ExceptionGroup, as from a TaskGroup, or else the error itself. Before Python 3.11, a package has that class."""
    members = getattr(why, "exceptions", None)
    return [error for member in members for error in _flatten(member)] if members and isinstance(members, tuple) else [why]


class BaseCandidate(ABC):
    """One call of lead. Each term has a new persistent session, so a waiting candidate keeps its place during an outage."""

    def __init__(self, client: BaseClient, path: str, value: Value, lease: Seconds | None) -> None:
        check_path(path)
        self._client, self._path, self._value, self._lease = client, path, encode(value), lease
        self._runtime, self._process = client._runtime, os.getpid()
        self._worker = self._runtime.caller()  # the thread that runs the work; with asyncio, the term whose tasks run it
        self._stopped, self._done = Flag(self._runtime), Flag(self._runtime)
        self._attempts = Attempts(self._runtime)  # of the request that stop has to interrupt
        self._leadership: BaseLock | None = None
        self._logged: object = None  # the kind of the latest problem in the log, so that retries do not repeat it

    @abstractmethod
    def _new_session(self) -> BaseSession:
        """Return a persistent session that has not begun."""

    @abstractmethod
    def _new_leadership(self, session: BaseSession, token: int) -> BaseLock:
        """Return the lock that the work gets."""

    @abstractmethod
    async def _work(self, leadership: BaseLock) -> None:
        """Run the program's work, and give the leadership up. The work has ended when this call returns or raises."""

    async def run(self) -> None:
        """Serve one term after the other until stop is called."""
        backoff = Backoff(*TERM_PAUSE, 0.5)
        try:
            while not self._stopped.is_set:
                begun, session = time.monotonic(), self._new_session()
                try:
                    if leadership := await self._campaign(session):
                        await self._serve(leadership)
                finally:
                    if session.name:
                        await self._runtime.finish(session._close())
                if time.monotonic() - begun > STABLE_TERM:
                    backoff.reset()
                await self._stopped.wait(backoff.next_pause())
        finally:
            self._done.set()

    def _new_attempts(self) -> Attempts:
        self._attempts = Attempts(self._runtime)
        if self._stopped.is_set:  # Another thread may have interrupted the previous attempts instead.
            self._attempts.interrupt()
        return self._attempts

    async def _campaign(self, session: BaseSession) -> BaseLock | None:
        """Wait for the leadership. Return None after stop, or after an error that can pass."""
        try:
            await session._begin(self._lease, "", self._new_attempts())
            token = await session._campaign(self._path, self._value, None, self._new_attempts())
        except DoozerError as why:
            if why.status in _FINAL_STATUSES and why.reason != "STALE_STAMP":
                raise
            self._log_problem("cannot campaign yet", why)
            return None
        self._leadership, self._logged = self._new_leadership(session, token), None
        return None if self._stopped.is_set else self._leadership

    async def _serve(self, leadership: BaseLock) -> None:
        """Run the work. Raise its error, unless an outage, a denial or the end of the leadership can explain that error."""
        try:
            await self._work(leadership)
        except Exception as why:
            errors = _flatten(why)
            can_pass = all(isinstance(error, (Denied, *OUTAGES)) for error in errors)
            if not can_pass and await self._still_leads(leadership):
                raise
            self._log_problem("has lost its term, and campaigns again", errors[0] if can_pass else why)

    async def _still_leads(self, leadership: BaseLock) -> bool:
        """Ask the cluster, because the lock learns of its loss later than a write that has failed for it."""
        with contextlib.suppress(DoozerError):
            if leadership._is_granted and not self._stopped.is_set:
                token = await leadership.session._find_place(self._path, self._client.timeout, self._new_attempts())
                return token == leadership.token and leadership._is_granted and not self._stopped.is_set
        return False

    def _log_problem(self, effect: str, why: Exception) -> None:
        is_of_work = not isinstance(why, DoozerError)  # The error may be a bug, so it is never hidden.
        if is_of_work or (type(why) is not self._logged and not self._stopped.is_set):
            log.warning("the candidate for %s %s: %s", self._path, effect, why, exc_info=why if is_of_work else None)
        self._logged = type(why)

    def stop(self) -> None:
        """End the campaign, or tell the work to end. The session stays until the work has ended, so two leaders never overlap."""
        self._stopped.set()
        self._attempts.interrupt()
        if self._leadership is not None:
            self._leadership._give_up()


async def stop_candidates(candidates: Iterable[BaseCandidate], caller: object) -> None:
    """Stop candidates, and wait briefly for their resignations. A candidate's work cannot wait for its own, nor can a forked process."""
    own = [candidate for candidate in candidates if candidate._process == os.getpid()]
    for candidate in own:
        candidate.stop()
    end = time.monotonic() + STOP_WAIT
    for candidate in own:
        if caller != candidate._worker:
            await candidate._done.wait(max(0.0, end - time.monotonic()))
