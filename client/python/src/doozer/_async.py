"""The client for asyncio. It has the same calls as the client for threads, and shares their logic."""

from __future__ import annotations

import asyncio
import builtins
import inspect
import os
import ssl
import weakref
from collections.abc import AsyncIterator, Awaitable, Coroutine, Generator, Sequence
from typing import Any, Callable, Generic, TypeVar, overload

from ._candidate import BaseCandidate, stop_candidates
from ._choice import LOOK_JOB
from ._client import Entry, File, Stat, Step, Walk
from ._environment import find_cluster
from ._errors import DoozerError
from ._health import HealthCheck
from ._instance import Instance
from ._mirror import BaseMirror, Check, CheckOf, Difference, View, _Loop
from ._registration import BaseRegistration, RegisteringClient, service_path
from ._runtime import Work
from ._saved_copy import FilePath
from ._service import BaseService, Instances, ServiceParser, glob_of_service
from ._session import BaseLock, BaseSession, Leader, SessionState, await_other_leader, read_leader
from ._slips import Seconds
from ._stream import Change
from ._tasks import HANDSHAKE_JOB, OPEN_JOB, Tasks
from ._term_tasks import current_term
from ._values import Value, encode
from ._watch import BaseWatch, Follower

_C = TypeVar("_C", bound="_Closing")
_C_co = TypeVar("_C_co", bound="_Closing", covariant=True)
_V = TypeVar("_V")
_V_co = TypeVar("_V_co", covariant=True)


class _Closing:
    """The base of the objects that an async with statement closes at its end."""

    async def close(self) -> None:
        raise NotImplementedError

    def _note_entered(self) -> None:
        """Raise an error if async with enters an object that is already closed. Objects whose calls then fail anyway do not override this."""

    async def __aenter__(self: _C) -> _C:  # noqa: PYI019 typing.Self needs Python 3.11
        self._note_entered()
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()


class Opening(Coroutine[Any, Any, _C_co]):
    """The pending result of a call that opens something, such as a session or a lock.

    Use it in async with, or await it and close the result yourself.
    """

    def __init__(self, work: Work[_C_co], call: str) -> None:
        self._work = work
        work.__qualname__ = call  # Python shows this name in its warning about a forgotten await.

    def send(self, value: Any) -> Any:
        return self._work.send(value)

    def throw(self, *error: Any) -> Any:
        return self._work.throw(*error)

    def close(self) -> None:
        self._work.close()

    def __await__(self) -> Generator[Any, Any, _C_co]:
        return self._work.__await__()

    async def __aenter__(self) -> _C_co:
        self._result = await self._work
        return self._result

    async def __aexit__(self, *_: object) -> None:
        await self._result.close()


class AsyncClient(RegisteringClient, _Closing):
    """A client of a cluster for asyncio. It has the same arguments and calls as Client, which describes them.

    Any call can be cancelled. The call then undoes its work before it raises CancelledError, so it leaves no lock, candidacy, session or
    task behind. A cancelled write may still have been applied, as after OutcomeUnknown. Use a client in one event loop at a time.
    """

    def __init__(
        self,
        urls: str | Sequence[str],
        secret: Value | None = None,
        tls: ssl.SSLContext | None = None,
        timeout: float = 10.0,
    ) -> None:
        self._tasks = Tasks()
        super().__init__(urls, secret, tls, timeout, self._tasks)
        self.nodes = self._nodes
        # The objects that close has to close. Weak references suffice, because the task of a running object keeps it alive.
        self._opened: weakref.WeakSet[_Closing] = weakref.WeakSet()
        self._candidates: weakref.WeakSet[_Candidate] = weakref.WeakSet()

    @classmethod
    def from_file(cls, path: str | os.PathLike[str] | None = None, timeout: float = 10.0) -> AsyncClient:
        """Return a client for the cluster that a client file names.

        Without a path, the environment names the cluster. See Client.from_file.
        """
        source = find_cluster(path)
        client = cls(source.content.urls, next(iter(source.content.secrets), None), source.content.tls, timeout=timeout)
        client._nodes.follow(source)
        return client

    async def _begin_session(self) -> BaseSession:
        session = AsyncSession(self, persistent=True)  # The client does not track this session, because its registration closes it.
        await session._begin(None, "")
        return session

    async def _open(self, begin: Callable[[], Work[_C]]) -> _C:
        """Run begin in a task that AsyncClient.close can cancel, and return the object that it has opened."""
        self._check_open()
        opened = await self._tasks.open(begin(), lambda result: result.close())
        if opened is None:
            raise DoozerError("the client was closed during this call")
        return opened

    def _track(self, opened: _C) -> _C:
        self._opened.add(opened)
        return opened

    async def get(self, path: str, rev: int | None = None, local: bool = False) -> File:
        """Return the file at path. The result includes every write that any node has acknowledged.

        With rev, return the file as it was at that revision. With local, the node answers from its own copy, which may be stale.
        """
        return await self._get(path, rev, local)

    async def stat(self, path: str) -> Stat:
        """Return the size, the revision, the lifetime and the remaining lifetime of a file."""
        return await self._stat(path)

    async def list(self, path: str = "/") -> builtins.list[Entry]:
        """Return the entries of a directory. The list is empty if the directory does not exist."""
        return await self._list(path)

    async def set(self, path: str, value: Value, rev: int | None = None, durable: bool = False, ttl: float | None = None) -> int:
        """Set a file, and return its new revision.

        rev makes it a compare-and-set, and ttl is the lifetime in seconds. See Client.set.
        """
        return await self._set(path, value, rev, durable, ttl)

    async def delete(self, path: str, rev: int | None = None, *, now: bool = False) -> int:
        """Delete a file, and return the revision of the deletion.

        With rev, the call raises Mismatch if the file was written or deleted after that revision. Without rev, a missing file is no error.

        now says that the holder of a lock has stopped, so that its lock passes on without a wait. See Client.delete.
        """
        return await self._delete(path, rev, now)

    async def commit(self, *steps: Step, now: bool = False) -> int:
        """Apply the steps as one transaction, and return its revision. Either all steps are applied, or none.

        The functions check, put, put_persistent and delete make the steps. now works as in Client.delete.
        """
        return await (self.send(steps, repeatable=False, now=now) if now else self.send(steps, repeatable=False))

    async def send(self, steps: Sequence[Step], repeatable: bool, timeout: float | None = None, *, now: bool = False) -> int:
        """Apply the steps as one transaction, as commit does, and return its revision.

        Pass repeatable=True only if it does no harm to apply the transaction twice, which can then happen when an answer is lost.
        """
        return await self._send(steps, repeatable, timeout, now)

    async def walk(self, glob: str = "/**") -> Walk:
        """Return the files that match glob, and the revision at which they were read."""
        return await self._walk(glob)

    def watch(self, glob: str = "/**", rev: int | None = None) -> AsyncWatch:
        """Return an async iterator over every change of the files that match glob. See Client.watch.

        Without rev, the watch begins when it is first awaited, entered with async with, or iterated.
        """
        self._check_open()
        return self._track(AsyncWatch(self, glob, rev))

    def follow(self, glob: str = "/**") -> AsyncFollower:
        """Return an async iterator that yields each file that matches glob as a Change, and then each later change. See Client.follow."""
        self._check_open()
        return self._track(AsyncFollower(self, glob))

    @overload
    def mirror(
        self, glob: str = ..., save: FilePath | None = ..., wait: Seconds | None = ..., *, check: CheckOf[_V]
    ) -> Opening[AsyncCheckedMirror[_V]]: ...

    @overload
    def mirror(self, glob: str, save: FilePath | None, wait: Seconds | None, check: CheckOf[_V]) -> Opening[AsyncCheckedMirror[_V]]: ...

    @overload
    def mirror(self, glob: str = ..., save: FilePath | None = ..., wait: Seconds | None = ..., check: None = ...) -> Opening[AsyncMirror]: ...

    def mirror(self, glob: str = "/**", save: FilePath | None = None, wait: Seconds | None = None, check: Check | None = None) -> Opening[AsyncMirror]:
        """Return a live copy of the files that match glob. See Client.mirror.

        save is the path of a local file. The mirror keeps a copy there, and can start from it during an outage.
        """

        async def begin() -> AsyncMirror:
            mirror = (AsyncMirror if check is None else AsyncCheckedMirror)(self, glob, save, wait, check)
            await mirror._begin()
            return self._track(mirror)

        return Opening(self._open(begin), "AsyncClient.mirror")

    def discover(self, service: str, save: FilePath | None = None, wait: Seconds | None = None) -> Opening[AsyncService]:
        """Return the live list of the servers that are registered in a directory, such as /services/www. See Client.discover."""

        async def begin() -> AsyncService:
            found = AsyncService(await self.mirror(glob_of_service(service), save, wait, ServiceParser()))
            await found._check_directory()
            return found

        return Opening(self._open(begin), "AsyncClient.discover")

    def session(self, lease: Seconds | None = None, label: str = "", persistent: bool = False) -> Opening[AsyncSession]:
        """Begin a session, which can own files and locks. See Client.session."""

        async def begin() -> AsyncSession:
            session = AsyncSession(self, persistent)
            await session._begin(lease, label)
            return self._track(session)

        return Opening(self._open(begin), "AsyncClient.session")

    def register(self, service: str, name: str, value: Value, check: HealthCheck | None = None, background: bool = False) -> Opening[AsyncRegistration]:
        """Register a server: keep value in the file <service>/<name> until the registration is closed. See Client.register."""

        async def begin() -> AsyncRegistration:
            registration = AsyncRegistration(self, service_path(service, name), encode(value))
            await registration._begin(check, background)
            return self._track(registration)

        return Opening(self._open(begin), "AsyncClient.register")

    async def lead(self, path: str, work: Callable[[AsyncLock], Awaitable[object]], value: Value = "", lease: Seconds | None = None) -> None:
        """Take part in the election at path, and run work in a task each time that this program becomes the leader. See Client.lead.

        That task is cancelled when the leadership ends. However it ends, the tasks that it has started, directly or not, are cancelled
        next, and the program resigns only after their end. To stop, cancel this call or close the client.
        """
        if not callable(work):
            raise TypeError(f"work is an async function that takes the leadership, not {type(work).__name__}")
        self._check_open()
        candidate = _Candidate(self, path, value, lease, work)
        self._candidates.add(candidate)
        await candidate.run()

    async def leader(self, path: str) -> Leader | None:
        """Return the leader of the election at path, or None if it has no leader."""
        return await read_leader(self, path, None)

    def leaders(self, path: str) -> AsyncIterator[Leader | None]:
        """Return an async iterator over the current leader of an election and each later one. It yields None when there is no leader."""
        return _Leaders(self, path)

    async def close(self) -> None:
        """Close the watches, loops over leaders, calls of lead, mirrors, sessions, registrations and idle connections of this client.

        This includes those that are still being opened. It is final: see Client.close.
        """
        self._is_closed = True

        async def close_all(caller: object) -> None:
            self._end_observers()
            await stop_candidates(self._candidates, caller)
            await self._tasks.stop_jobs(OPEN_JOB)
            await self._tasks.finish_all([opened.close() for opened in self._opened])
            await self._sharing.settle()
            await self._tasks.stop_jobs(LOOK_JOB)
            await self._tasks.stop_jobs(HANDSHAKE_JOB)
            self._nodes.close_idle()

        await self._runtime.finish(close_all(current_term()))


class _Candidate(BaseCandidate):
    _client: AsyncClient

    def __init__(self, client: AsyncClient, path: str, value: Value, lease: Seconds | None, work: Callable[[AsyncLock], Awaitable[object]]) -> None:
        super().__init__(client, path, value, lease)
        self._call = work

    def _new_session(self) -> BaseSession:
        return AsyncSession(self._client, persistent=True)

    def _new_leadership(self, session: BaseSession, token: int) -> AsyncLock:
        return AsyncLock(session, self._path, token)

    async def _work(self, leadership: BaseLock) -> None:
        assert isinstance(leadership, AsyncLock)

        async def work(lock: AsyncLock) -> None:
            result = self._call(lock)
            if not inspect.isawaitable(result):
                raise TypeError("work is an async function: a function that blocks needs doozer.Client")
            await result

        self._worker = leadership
        await self._client._tasks.run_term(leadership, work(leadership), leadership.wait_lost(), leadership._give_up)


class _Changes(_Closing):
    """The base of the async iterators over changes.

    Outside async with, the program may never close the iterator. So a cancelled read closes the stream, unless other watches share it, and
    the next read connects again. No change is lost in either case.
    """

    def __init__(self, source: BaseWatch | Follower) -> None:
        self._source = source
        self._is_entered = False
        self._is_read = False

    async def _begin(self) -> None:
        pass

    def __aiter__(self) -> AsyncIterator[Change]:
        return self

    async def __anext__(self) -> Change:
        if self._is_read:
            raise RuntimeError("another task waits for the next change: each task needs a watch of its own")
        self._is_read = True
        try:
            await self._begin()
            change = await self._source._next()
        except BaseException:
            if not self._is_entered:
                self._source._rest()
                await self._source._client._sharing.settle()
            raise
        finally:
            self._is_read = False
        if change is None:
            raise StopAsyncIteration
        return change

    async def close(self) -> None:
        """Stop the iteration. A task that is waiting for the next change stops too."""
        self._source._interrupt()
        self._source._drop()
        await self._source._client._sharing.settle()
        await asyncio.sleep(0)  # asyncio closes the socket in the next turn of the event loop.

    aclose = close  # contextlib.aclosing calls this name.

    def __del__(self) -> None:
        # Release the stream of a loop that was left by break or an error. _source is missing if __init__ has failed.
        if hasattr(self, "_source"):
            self._source._drop()


class AsyncWatch(_Changes):
    """An async iterator over the changes of some files. When a node fails, it continues at another node, and misses no change."""

    def __init__(self, client: AsyncClient, glob: str, rev: int | None) -> None:
        self._watch = BaseWatch(client, glob, rev)
        self._watch._may_be_short = True
        super().__init__(self._watch)

    @property
    def has_more(self) -> bool:
        """Whether further changes of the same transaction follow the latest change."""
        return self._watch.has_more

    @property
    def problem(self) -> DoozerError | None:
        """The error that currently keeps the watch from receiving changes, or None."""
        return self._watch.problem

    async def _begin(self) -> None:
        await self._watch._begin()

    async def _open(self) -> AsyncWatch:
        await self._begin()
        return self

    def __await__(self) -> Generator[Any, Any, AsyncWatch]:
        return self._open().__await__()

    async def __aenter__(self) -> AsyncWatch:
        self._watch._note_entered()
        await self._begin()
        self._is_entered = True
        return self


class AsyncFollower(_Changes):
    """An async iterator that yields some files as changes, and then each later change of them. See Client.follow."""

    def __init__(self, client: AsyncClient, glob: str) -> None:
        super().__init__(Follower(client, glob))

    async def __aenter__(self) -> AsyncFollower:
        self._is_entered = True
        return self


class _Leaders(AsyncIterator["Leader | None"]):
    def __init__(self, client: AsyncClient, path: str) -> None:
        self._client, self._path, self._attempts = client, path, client._begin_observer()
        self._began = False
        self._leader: Leader | None = None

    async def __anext__(self) -> Leader | None:
        if self._began or self._attempts.abandoned.is_set:
            self._leader = await await_other_leader(self._client, self._path, self._leader, self._attempts)
        else:
            self._leader, self._began = await self._client.leader(self._path), True
        if self._attempts.abandoned.is_set:
            raise StopAsyncIteration
        return self._leader

    async def aclose(self) -> None:
        """Do nothing, because the iterator holds no connection between two reads. contextlib.aclosing needs this method."""


class AsyncMirror(BaseMirror, _Closing):
    """A live copy of the files that match a glob, which a task keeps up to date. Reads come from memory, and need no await. See Mirror."""

    def changes(self, since: View | None = None) -> AsyncIterator[list[Difference]]:
        """Return an async iterator over the changes since the view since, or by default since the mirror was made. See Mirror.changes."""
        return _Differences(self, self._begin_loop(since))

    def __aiter__(self) -> AsyncIterator[list[Difference]]:
        return self.changes()

    async def wait(self, rev: int, timeout: float | None = None) -> View:
        """Wait until the mirror includes the change with the revision rev, such as your own write, and return all files.

        See Mirror.wait.
        """
        return await self._wait(rev, timeout)

    async def close(self) -> None:
        """Stop the mirror, and end all loops over its changes."""
        await self._client._runtime.finish(self._close())


class AsyncCheckedMirror(AsyncMirror, Generic[_V_co]):
    """A mirror that was opened with a check function. Type checkers infer the type of value from that function's return type."""

    @property
    def value(self) -> _V_co:
        """The value that the check function has returned for the current files."""
        value: _V_co = super().value
        return value


class _Differences(AsyncIterator[list[Difference]]):
    """An async iterator over the changes of a mirror. Unlike an async generator, it stays usable after a cancelled read."""

    def __init__(self, mirror: AsyncMirror, loop: _Loop) -> None:
        self._mirror, self._loop = mirror, loop

    async def __anext__(self) -> list[Difference]:
        if self._loop in self._mirror._loops and (found := await self._mirror._await_differences(self._loop)):
            return found
        raise StopAsyncIteration

    async def aclose(self) -> None:
        """End the iteration. contextlib.aclosing calls this method."""
        self._mirror._loops.discard(self._loop)

    def __del__(self) -> None:
        self._mirror._loops.discard(self._loop)


class AsyncService(BaseService, _Closing):
    """The instances of a service, which a task keeps up to date. Reads come from memory, and need no await. See Service."""

    _mirror: AsyncMirror

    def updates(self) -> AsyncIterator[list[Instance]]:
        """Return an async iterator that yields the list of instances at once, and again after each change. See Service.updates."""
        self._mirror._check()
        return _Updates(self)

    async def close(self) -> None:
        """Stop following the service, and end the loops over its updates."""
        await self._mirror.close()


class _Updates(AsyncIterator[list[Instance]]):
    """An async iterator over the lists of a service's instances. Unlike an async generator, it stays usable after a cancelled read."""

    def __init__(self, service: AsyncService) -> None:
        self._service = service
        self._known: Instances | None = None

    async def __anext__(self) -> list[Instance]:
        self._known = await self._service._await_other(self._known)
        if self._known is None:
            raise StopAsyncIteration
        return list(self._known.listed)

    async def aclose(self) -> None:
        """Do nothing, because the iterator holds no resources. contextlib.aclosing needs this method."""


class AsyncSession(BaseSession, _Closing):
    """Ties files and locks to this program: the cluster deletes them when the session ends. See Session.

    A task renews the session. So code that blocks the event loop for about half of the lease loses the session.
    """

    client: AsyncClient

    async def wait_lost(self, timeout: float | None = None) -> bool:
        """Wait until the session has ended, for at most timeout seconds. Return whether it has ended."""
        return await self._wait_lost(timeout)

    async def wait_change(self, state: SessionState, timeout: float | None = None) -> SessionState:
        """Wait until the session's state differs from state or is "ended", for at most timeout seconds. Return the current state."""
        return await self._wait_change(state, timeout)

    async def set(self, path: str, value: Value) -> int:
        """Set a file that the cluster deletes when the session ends, and return its revision.

        The write is safe to repeat, so the client retries it after a lost answer.
        """
        return await self._set(path, value)

    def lock(self, path: str, timeout: float | None = None) -> Opening[AsyncLock]:
        """Wait for the lock at path, and take it. Raise Locked after timeout seconds. Without a timeout, wait without limit.

        Locks are not re-entrant: a session that locks the same path twice waits for itself, even from another task.
        """

        async def take() -> AsyncLock:
            return AsyncLock(self, path, *await self._lock(path, timeout))

        return Opening(take(), "AsyncSession.lock")

    def semaphore(self, path: str, holders: int, timeout: float | None = None) -> Opening[AsyncLock]:
        """Take a lock that up to holders callers can hold at the same time. It otherwise works as lock does.

        Each holder gets its own token, also the tasks of one session. If other sessions use the lock with a different number of holders,
        the call raises a DoozerError with the reason HOLDERS_DIFFER.
        """

        async def take() -> AsyncLock:
            return AsyncLock(self, path, *await self._lock(path, timeout, holders))

        return Opening(take(), "AsyncSession.semaphore")

    def campaign(self, path: str, value: Value, timeout: float | None = None) -> Opening[AsyncLock]:
        """Join the election at path, and wait until this session is the leader. Other clients can then read value, such as an address."""

        async def take() -> AsyncLock:
            return AsyncLock(self, path, await self._campaign(path, value, timeout))

        return Opening(take(), "AsyncSession.campaign")

    async def close(self) -> None:
        """End the session. If no node answers, the cluster ends the session when its lease expires."""
        await self._runtime.finish(self._close())


class AsyncLock(BaseLock, _Closing):
    """A lock that a session holds, or an election that it leads. Lock describes the attributes token and check."""

    session: AsyncSession

    async def wait_lost(self, timeout: float | None = None) -> bool:
        """Wait until the lock is lost or released, for at most timeout seconds. Return whether that has happened."""
        return await self._wait_lost(timeout)

    async def release(self) -> None:
        """Release the lock, so that the next waiting session gets it."""
        await self._release()

    close = release


class AsyncRegistration(BaseRegistration, _Closing):
    """Keeps a server's file in the cluster while this program runs and its health check, if any, passes. See Registration."""

    client: AsyncClient

    async def drain(self, seconds: Seconds) -> None:
        """End the registration, and then sleep for seconds, so that the server's callers notice. Stop serving only after this call."""
        await self._drain(seconds)

    async def close(self) -> None:
        """End the registration, and delete the file."""
        await self._runtime.finish(self._close())
