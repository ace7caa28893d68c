"""Sessions, and what belongs to them: files, locks, elections and registrations."""

from __future__ import annotations

import logging
import os
import socket
import sys
import threading
import time
from collections import deque
from math import ceil, inf
from typing import TYPE_CHECKING, NamedTuple

from ._errors import Denied, DoozerError, Locked, Mismatch, NotFound, OutcomeUnknown, SessionLost, Unavailable
from ._health import HealthCheck, Monitor
from ._nodes import Query, file_url
from ._values import ANY, MISSING, Value, encode, wait_limit
from ._watch import value_in

if TYPE_CHECKING:
    from ._client import Client, File, Step

log = logging.getLogger(__package__)

WAIT = 30  # seconds that one request waits for a lock
PAUSE = 0.1  # seconds between two requests for a lock if the node does not wait
HELD = -1  # stands for a lock that this session has, or waits for

LINKS = "/ctl/link"  # below it are the sessions that files belong to
UNHEALTHY = "/ctl/unhealthy"  # below it are the reasons why services are not listed


def _now() -> float:
    """Return a time that also advances while the machine sleeps, where the system has one."""
    clock = getattr(time, "CLOCK_BOOTTIME", None)
    return time.monotonic() if clock is None else time.clock_gettime(clock)


def _process_label() -> str:
    program = os.path.basename(sys.argv[0]) or "python"
    label = f"{program[:60]}[{os.getpid()}]@{socket.gethostname()[:60]}"
    return "".join(c if " " <= c <= "~" else "?" for c in label)


class Session:
    """Ties files and locks to this program: the cluster deletes them when the session ends.

    A thread renews it. If that does not succeed for 0.8 of its lease, the session is lost for this program, before the cluster can
    give its locks to others. It belongs to the process that began it: in a forked process it is not alive, and nothing there ends it.
    """

    def __init__(self, client: Client, lease: int | None = None, label: str = "") -> None:
        self.client = client
        self._process = os.getpid()
        self._begin({"lease": lease, "label": label or _process_label()})
        self._ended = threading.Event()
        self._turn = threading.Condition()  # protects the next one, and says when it changes
        self._places: dict[str, int] = {}  # the locks of this session: HELD, or the token of a place that is still to be deleted
        threading.Thread(target=self._keep, name="doozer-session", daemon=True).start()

    def _begin(self, query: Query) -> None:
        """Create the session. A lost answer does no harm: that session ends with its lease.

        If nodes that hang have used up half of the lease, create another session. That request begins with the node that answered.
        """
        for _ in range(2):
            self._renewed = _now()
            told = self.client.nodes.ask("POST", "/v1/sessions", query, timeout=self.client.timeout).json()
            self.name: str = told["session"]
            self._lease: float = told["lease_ms"] / 1000
            if _now() - self._renewed < self._lease / 2:
                return

    @property
    def _own(self) -> bool:
        return self._process == os.getpid()

    @property
    def _left(self) -> float:
        """How many seconds the session lives without another renewal."""
        return self._renewed + 0.8 * self._lease - _now()

    @property
    def alive(self) -> bool:
        """Whether the session lives. It looks at the clock, so it is right also after the machine has slept."""
        if not self._own:
            return False
        if self._left < 0:
            self._end()
        return not self._ended.is_set()

    @property
    def check(self) -> Step:
        """A step that lets a transaction succeed only while the session lives."""
        from ._client import check

        return check("/ctl/sess/" + self.name, ANY)

    def wait_lost(self, timeout: float | None = None) -> bool:
        """Wait until the session has ended, or for timeout seconds, and return whether it has."""
        return not self._own or self._ended.wait(wait_limit(timeout))

    def _end(self) -> None:
        self._ended.set()
        with self._turn:
            self._turn.notify_all()

    def _keep(self) -> None:
        while not self._ended.wait(max(0.01, min(self._renewed + self._lease / 3 - _now(), 1.0))):
            if not self.alive:
                return
            try:
                if _now() - self._renewed >= self._lease / 3:
                    self._renew()
                self._delete_places()
            except DoozerError:
                self._ended.wait(self._lease / 24)

    def _renew(self) -> None:
        """Renew the session. If the cluster has ended it, it ends for this program, too."""
        begun = _now()
        try:
            told = self.client.nodes.ask("PUT", "/v1/sessions/" + self.name, timeout=max(0.01, min(self._lease / 6, self._left))).json()
        except NotFound:
            self._end()
        else:
            self._renewed, self._lease = max(begun, self._renewed), told["lease_ms"] / 1000

    def _check(self) -> None:
        if not self._own:
            raise SessionLost("the session belongs to the process that has forked this one: begin another session here")
        if not self.alive:
            raise SessionLost("the session has ended")

    def _check_lost(self, why: NotFound) -> None:
        """Raise SessionLost if a request has failed because the session has ended."""
        try:
            self._renew()
        except DoozerError:
            pass  # the thread tries again
        if not self.alive:
            raise SessionLost("the session has ended") from why

    def set(self, path: str, value: Value) -> int:
        """Set a file that is deleted when the session ends. It can be repeated, so it retries until it is done."""
        self._check()
        url, body = file_url("/v1/files", path), encode(value)
        try:
            answer = self.client.nodes.ask("PUT", url, {"session": self.name}, body, timeout=self.client.timeout)
        except NotFound as why:
            self._check_lost(why)
            raise
        return int(answer.json()["rev"])

    def lock(self, path: str, timeout: float | None = None) -> Lock:
        """Take the lock at path, and wait for it: without limit, or for timeout seconds. Then the error is Locked.

        Locks are not re-entrant: a session that locks the same path twice waits for itself, also in other threads.
        """
        return self._take(file_url("/v1/locks", path), path, b"", timeout)

    def campaign(self, path: str, value: Value, timeout: float | None = None) -> Lock:
        """Wait until this session leads the election at path. Others can read value, such as an address."""
        return self._take(file_url("/v1/elections", path), path, encode(value), timeout)

    def _take(self, url: str, path: str, value: bytes, timeout: float | None) -> Lock:
        self._check()
        limit = wait_limit(timeout)
        end = _now() + (inf if limit is None else limit)
        self._await_turn(path, end)
        try:
            return Lock(self, path, self._await_lock(url, value, end))
        except BaseException:
            self._leave(path)  # else the session would get the lock later
            raise

    def _await_turn(self, path: str, end: float) -> None:
        """Wait until no other thread has the lock: the cluster knows only the session."""
        with self._turn:
            while True:
                self._check()
                if path not in self._places:
                    self._places[path] = HELD
                    return
                left = end - _now()
                if left <= 0:
                    raise Locked("this session has the lock already", status=423)
                self._turn.wait(min(left, 1.0))

    def _await_lock(self, url: str, value: bytes, end: float) -> int:
        """Wait for the lock in the cluster's queue, and return the token."""
        wait = int(max(0.0, min(WAIT, end - _now())))  # the cluster counts whole seconds, so a request for the rest has to end early
        cut = inf
        while True:
            self._check()
            begun = _now()
            why: DoozerError = Locked("another session has the lock", status=423)
            try:
                query = {"session": self.name, "wait": wait or None}
                told = self.client.nodes.ask("POST", url, query, value, timeout=min(cut, wait + self.client.timeout)).json()
                if told["held"]:  # otherwise the session has a place in the queue, or the lock is not on disk yet
                    return int(told["token"])
            except NotFound as lost:
                self._check_lost(lost)  # otherwise another program has deleted the place in the queue
            except Locked:
                pass
            except (Unavailable, OutcomeUnknown) as problem:
                if cut == inf:
                    why = problem
            left = end - _now()
            if left <= 0:
                raise why
            if wait > 0 and _now() - begun < PAUSE:
                self._ended.wait(min(PAUSE, left / 2))
            wait = ceil(min(WAIT, left))
            cut = left if left < 1 else inf

    def _leave(self, path: str, token: int = 0) -> None:
        """Leave the queue of a lock, and let other threads join it. If no node answers, the thread that renews the session tries again."""
        if not self.alive:
            return
        done = False
        try:
            self._delete_place(path, token, self.client.timeout)
            done = True
        except DoozerError as why:
            log.warning("the lock %s is not released yet: %s", path, why)
        finally:
            self._free(path, None if done else token)

    def _free(self, path: str, token: int | None) -> None:
        """Let other threads join the queue of a lock. With a token, the place in it is still to be deleted first."""
        with self._turn:
            if token is None:
                del self._places[path]
                self._turn.notify_all()
            else:
                self._places[path] = token

    def _delete_places(self) -> None:
        """Delete the places that are left, while there is time until the next renewal."""
        for path, token in list(self._places.items()):
            if token != HELD and _now() - self._renewed < self._lease / 3:
                self._delete_place(path, token, self._lease / 6)
                self._free(path, None)

    def _delete_place(self, path: str, token: int, timeout: float) -> None:
        """Delete a place in a queue, but not a later one, which a request that was delayed on its way could meet."""
        from ._client import delete

        place = f"{path}/{self.name}-http"
        try:
            rev = token or self.client.nodes.ask("GET", file_url("/v1/files", place), timeout=timeout).rev
            self.client.send([delete(place, rev or ANY)], repeatable=True, timeout=timeout)
        except DoozerError as why:
            if why.status // 100 != 4:
                raise
            # There is no such place, or this session may not have one.

    def close(self) -> None:
        """End the session. If no node answers, the cluster ends it after its lease."""
        if self.alive:
            self._end()
            try:
                self.client.nodes.ask("DELETE", "/v1/sessions/" + self.name, timeout=min(self._lease, self.client.timeout))
            except DoozerError:
                pass

    def __enter__(self) -> Session:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class Lock:
    """A lock or an election that this session has.

    A program can be stopped for longer than its session lives. If two holders would do harm, send token with each request to
    what the lock protects, and refuse lower ones there. For files in Doozer, add check to the transaction.
    """

    def __init__(self, session: Session, path: str, token: int) -> None:
        self.session = session
        self.path = path
        self.token = token  # higher than that of each earlier holder
        self._released = False

    @property
    def check(self) -> Step:
        """A step that lets a transaction succeed only while this session has the lock."""
        from ._client import check

        return check(f"{self.path}/{self.session.name}-http", self.token)

    def release(self) -> None:
        """Give the lock to the next one."""
        if not self._released:
            self._released = True
            self.session._leave(self.path, self.token)

    def __enter__(self) -> Lock:
        return self

    def __exit__(self, *_: object) -> None:
        self.release()


class Registration:
    """Keeps a file as long as this program runs. If its session is lost, a new one writes the file again, unless another program has
    registered under the same name.

    With a health check, the file exists only while the service is healthy. At other times /ctl/unhealthy/<path> says why it is not.
    """

    def __init__(self, client: Client, path: str, value: bytes, check: HealthCheck | None = None) -> None:
        self.client, self.path, self.value = client, path, value
        self.replaced = False  # another program has registered under this name, which ends this registration
        self.problem: DoozerError | None = None  # why the latest attempt to write the file has failed
        self._process = os.getpid()
        self._names: deque[str] = deque(maxlen=16)  # the latest sessions, which may own the file
        self._written = ("", b"")  # with a health check: the path and the content of the present file
        self._closed = threading.Event()
        self._wake = threading.Event()
        self._monitor = None if check is None else Monitor(check, self._wake.set)
        try:
            self._session = self._write()
        except BaseException:
            self._end()
            raise
        self._thread = threading.Thread(target=self._keep, name="doozer-registration", daemon=True)
        self._thread.start()

    def _wanted(self) -> tuple[str, bytes]:
        """Return the path and the content of the file that there should be."""
        reason = None if self._monitor is None else self._monitor.reason
        return (self.path, self.value) if reason is None else (UNHEALTHY + self.path, reason.encode())

    def _write(self, *checks: Step) -> Session:
        """Write the file with a new session, and return that session."""
        session = self.client.session()
        self._names.append(session.name)
        try:
            if self._monitor is None and not checks:
                session.set(self.path, self.value)
            else:
                self._place(session, *checks)
        except BaseException:
            session.close()
            raise
        return session

    def _place(self, session: Session, *checks: Step) -> None:
        """Write the wanted file, and delete the one in the other place."""
        from ._client import delete, put

        path, content = wanted = self._wanted()
        other = self.path if path != self.path else UNHEALTHY + self.path
        steps = [*checks, session.check, put(path, content), put(LINKS + path, session.name), delete(other)]
        self._rev = self.client.send(steps, repeatable=not checks)
        self._written = wanted

    def _follow_health(self) -> None:
        """Write the wanted file in place of the present one, if that still belongs to this registration."""
        from ._client import check

        checks = [check(LINKS + self._written[0], self._rev)]
        if self._written[0] != self.path:
            checks.append(check(self.path, MISSING))  # else a program has registered later
        try:
            self._place(self._session, *checks)
        except (Mismatch, OutcomeUnknown):
            self._find_file()

    def _restore(self) -> None:
        """Write the file with a new session, if no other program has registered."""
        from ._client import check

        unchanged = []
        for path in (self.path, UNHEALTHY + self.path):
            try:
                owner, file = self._read(LINKS + path), self._read(path)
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
            self._end()
        else:
            self._session = self._write(*unchanged)

    def _find_file(self) -> None:
        """Find out which file this registration has after a write that has failed, or whose outcome is unknown."""
        found = False
        for path in (self.path, UNHEALTHY + self.path):
            owner = self._read(LINKS + path)
            if self._read(path) is None:
                continue
            if owner is not None and owner.text == self._session.name:
                found, self._written, self._rev = True, (path, b""), owner.rev
            elif owner is not None or path == self.path:
                self.replaced = True
        if self.replaced:
            self._end()
            self._session.close()
        elif not found:
            self._session._end()  # the cluster has deleted its files
        self._wake.set()

    def _read(self, path: str) -> File | None:
        try:
            return self.client.get(path)
        except NotFound:
            return None

    def _keep(self) -> None:
        while not self._closed.is_set():
            self._wake.wait(1.0)
            self._wake.clear()
            try:
                if self._closed.is_set():
                    return
                if not self._session.alive:
                    self._restore()
                elif self._monitor is not None and self._written != self._wanted():
                    self._follow_health()
                self.problem = None
            except DoozerError as why:
                if str(why) != str(self.problem):
                    log.warning("%s is not registered as it should be: %s", self.path, why)
                self.problem = why
                self._closed.wait(0.5)
                self._wake.set()

    def _end(self) -> None:
        self._closed.set()
        self._wake.set()
        if self._monitor is not None:
            self._monitor.close()

    def close(self) -> None:
        """End the registration, and delete the file. In a forked process this does nothing."""
        if self._process != os.getpid():
            return
        self._end()
        self._session.close()
        self._thread.join()
        self._session.close()  # the thread may have begun another one

    def __enter__(self) -> Registration:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class Leader(NamedTuple):
    """The leader of an election."""

    value: bytes
    token: int


def read_leader(client: Client, path: str, known: int | None) -> Leader | None:
    """Return the leader of an election, after a while or when it is not the one with the token known."""
    query: Query = {} if known is None else {"token": known, "wait": WAIT}
    answer = client.nodes.ask("GET", file_url("/v1/elections", path), query, timeout=client.timeout + (0 if known is None else WAIT))
    told = answer.json()["leader"]
    if told is None:
        return None
    return Leader(value_in(told), told["token"])
