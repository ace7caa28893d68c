"""The client for threads: each call blocks until it is done."""

from __future__ import annotations

import builtins
import contextlib
import inspect
import os
import ssl
import sys
import threading
from abc import ABC, abstractmethod
from collections.abc import Iterator, Sequence
from typing import Callable, Generic, TypeVar, overload

from ._attempts import Attempts
from ._blocking_nodes import BlockingNodes
from ._cleanup import shared_deadline
from ._client import Entry, File, Stat, Step, Walk
from ._environment import find_cluster
from ._errors import DoozerError
from ._health import HealthCheck
from ._instance import Instance
from ._mirror import BaseMirror, Check, CheckOf, Difference, View
from ._registration import BaseRegistration, RegisteringClient, service_path
from ._saved_copy import FilePath
from ._service import BaseService, ServiceParser, glob_of_service
from ._session import BaseLock, BaseSession, Leader, SessionState, await_other_leader, read_leader
from ._stream import Change
from ._threads import Threads, run_blocking
from ._values import Value, encode
from ._watch import BaseWatch, Follower
from ._weak import WeakBag

_C = TypeVar("_C", bound="_Changes | Mirror | Session | Registration")
_S = TypeVar("_S", bound="Client")
_M = TypeVar("_M", bound="Mirror")
_V_co = TypeVar("_V_co", covariant=True)
_V = TypeVar("_V")


class Client(RegisteringClient):
    """A client of a cluster. AsyncClient is the same for asyncio.

    urls are the addresses of the nodes' web pages, as a list or with commas between them. secret is a secret of the
    cluster, or of a user as in deploy:secret; the text of a secret file will do. tls is the context for https, by default with the
    authorities of this machine. timeout is how many seconds a request may take, with all its attempts.
    """

    def __init__(
        self,
        urls: str | Sequence[str],
        secret: Value | None = None,
        tls: ssl.SSLContext | None = None,
        timeout: float = 10.0,
    ) -> None:
        super().__init__(urls, secret, tls, timeout, Threads())
        self.nodes: BlockingNodes = BlockingNodes(self._nodes)
        self.__opened: WeakBag[_Changes | Mirror | Session | Registration] = WeakBag()  # what runs is referenced by its thread
        self.__closings = 0  # calls of close so far

    @classmethod
    def from_file(cls, path: str | os.PathLike[str] | None = None, timeout: float = 10.0) -> Client:
        """Return a client with the addresses, the CA and the secret in a client file. The client reads it again after a failed request.

        Without a path, the environment names the cluster: by the file in DOOZER_CLIENT_FILE, or the URLs in DOOZER_URI. If neither is set,
        the client uses ~/.doozer-client or /etc/doozer/client, or else http://localhost:8080. Where there is no file, the secret is from
        DOOZER_USER, DOOZER_RWSECRET or DOOZER_ROSECRET, and DOOZER_TLSCA, DOOZER_TLSCERT and DOOZER_TLSKEY name the files for TLS.
        """
        cluster = find_cluster(path)
        client = cls(cluster.urls, cluster.secret, cluster.tls, timeout=timeout)
        if cluster.file is not None:
            client._nodes.follow(cluster.file)
        return client

    async def _begin_session(self) -> BaseSession:
        return self.session(persistent=True)

    async def _transact(self, steps: Sequence[Step], repeatable: bool) -> int:
        return self.send(steps, repeatable)

    def __open(self, begin: Callable[[], _C]) -> _C:
        """Open something that close ends, also if another thread calls that meanwhile."""
        closings, opened = self.__closings, begin()
        self.__opened.add(opened)
        if closings != self.__closings:
            opened.close()
            self._nodes.close_idle()
            raise DoozerError("the client was closed during this call")
        return opened

    def get(self, path: str, rev: int | None = None, local: bool = False) -> File:
        """Return a file. It has every write that any node has acknowledged, unless local, or at the revision rev."""
        return run_blocking(self._get(path, rev, local))

    def stat(self, path: str) -> Stat:
        """Return the size and revision of a file, its lifetime, and the time that is left of it. Nodes of older releases send no times."""
        return run_blocking(self._stat(path))

    def list(self, path: str = "/") -> builtins.list[Entry]:
        """Return the entries of a directory, and none if it does not exist."""
        return run_blocking(self._list(path))

    def set(self, path: str, value: Value, rev: int | None = None, durable: bool = False, ttl: float | None = None) -> int:
        """Set a file, and return its new revision.

        With rev, the file must have exactly that revision, or not exist if rev is 0; otherwise the error is Mismatch. With
        durable, the call returns when the write is on disk at a majority.

        With ttl, the file is deleted when nobody has written it for so many seconds, from 1 to a year. A write without ttl keeps the
        lifetime that the file has, and lets it begin again. put_persistent removes it.
        """
        return run_blocking(self._set(path, value, rev, durable, ttl))

    def delete(self, path: str, rev: int | None = None) -> int:
        """Delete a file, and return the revision of that. Without rev it is no error if there is no such file."""
        return run_blocking(self._delete(path, rev))

    def commit(self, *steps: Step) -> int:
        """Do all steps at one revision, or none. See check, put, put_persistent and delete."""
        return self.send(steps, repeatable=False)

    def send(self, steps: Sequence[Step], repeatable: bool, timeout: float | None = None) -> int:
        """Send a transaction. One that is repeatable may be done twice if an answer is lost."""
        return run_blocking(self._send(steps, repeatable, timeout))

    def walk(self, glob: str = "/**") -> Walk:
        """Return the files that match glob, and the revision at which they were so. To follow them, watch from the next revision on."""
        return run_blocking(self._walk(glob))

    def watch(self, glob: str = "/**", rev: int | None = None) -> Watch:
        """Return every change of the files that match glob, from the revision rev on, or from this call on, as an iterator.

        It continues at another node when one fails, and leaves out nothing. The error TooLate means that no node has the next
        change any more, or that the cluster has recovered in a way that this watch cannot cross. Then read the files again,
        or use follow, which does that.
        """
        return self.__open(lambda: Watch(self, glob, rev))

    def follow(self, glob: str = "/**") -> Iterator[Change]:
        """Yield every file that matches glob, as a change, and then each change. It does not end by itself, and waits during an outage.

        If the nodes no longer have all changes, as after a long outage, or the user's rights change, it yields the difference.
        """
        return self.__open(lambda: _Follower(self, glob)).changes()

    @overload
    def mirror(self, glob: str = ..., save: FilePath | None = ..., wait: float | None = ..., *, check: CheckOf[_V]) -> CheckedMirror[_V]: ...

    @overload
    def mirror(self, glob: str, save: FilePath | None, wait: float | None, check: CheckOf[_V]) -> CheckedMirror[_V]: ...

    @overload
    def mirror(self, glob: str = ..., save: FilePath | None = ..., wait: float | None = ..., check: None = ...) -> Mirror: ...

    def mirror(self, glob: str = "/**", save: FilePath | None = None, wait: float | None = None, check: Check | None = None) -> Mirror:
        """Return a live copy of the files that match glob, once it is complete and has its watch. Use it in a with statement, or close it.

        With save, the mirror keeps a private copy in that file. If no node answers within wait seconds, it starts with that copy, and
        becomes live when it can. Until then, its problem and age say so. wait is by default 3, or the client's timeout if that is shorter.

        check gets each state as a View. It returns the mirror's value, such as parsed settings, or rejects the state by an exception or
        False. The mirror shows and saves only states that pass. If neither the first one nor the saved copy does, the error is Rejected.
        """
        return self.__open(lambda: (Mirror if check is None else CheckedMirror)(self, glob, save, wait, check))

    def discover(self, service: str, save: FilePath | None = None, wait: float | None = None) -> Service:
        """Return the live list of the servers that are registered in a directory, such as /services/www. Use it in a with statement, or close it.

        It is a mirror of that directory, so save and wait are those of mirror.
        """
        found = Service(self.mirror(glob_of_service(service), save, wait, ServiceParser()))
        run_blocking(found._check_directory())
        return found

    def session(self, lease: int | None = None, label: str = "", persistent: bool = False) -> Session:
        """Begin a session, to which files and locks can belong. Use it in a with statement, or close it.

        lease is how many seconds it lives after its last renewal, up to a day, in place of the cluster's lease. label says to
        people whose session it is; by default the program, its process id and the machine.

        Only the cluster or close ends a persistent session. Without answers it is "in doubt": it loses the locks that it holds, keeps
        its files and its places in queues, and goes on renewing.
        """
        return self.__open(lambda: Session(self, lease, label, persistent))

    def register(self, service: str, name: str, value: Value, check: HealthCheck | None = None, background: bool = False) -> Registration:
        """Keep the file <service>/<name> with a value, such as an address, until the registration is closed.

        With a health check, the file exists only while the service is healthy. With background, the call returns at once, also while the
        cluster is down. If a node then refuses the registration, its state is "ended", and its problem says why.
        """
        return self.__open(lambda: Registration(self, service_path(service, name), encode(value), check, background))

    def leader(self, path: str) -> Leader | None:
        """Return the leader of an election, or None."""
        return run_blocking(read_leader(self, path, None))

    def leaders(self, path: str) -> Iterator[Leader | None]:
        """Yield the leader of an election, and each new one. None means that there is none."""
        return self.__follow_leaders(path, self._begin_observer())

    def __follow_leaders(self, path: str, attempts: Attempts) -> Iterator[Leader | None]:
        now = None if attempts.abandoned.is_set else self.leader(path)
        while not attempts.abandoned.is_set:
            yield now
            now = run_blocking(await_other_leader(self, path, now, attempts))

    def close(self) -> None:
        """Close the watches, loops over leaders, mirrors, sessions, registrations and idle connections of this client. It stays usable.

        A call in another thread that is opening one of them fails. In a forked process, those of the parent continue.
        """
        self.__closings += 1
        self._end_observers()
        with shared_deadline(), contextlib.ExitStack() as stack:  # in reverse, so a registration ends before its session, which it would replace
            stack.callback(self._nodes.close_idle)
            for opened in sorted(self.__opened.members(), key=lambda opened: isinstance(opened, Registration)):
                stack.callback(opened.close)

    def __enter__(self: _S) -> _S:  # noqa: PYI019 typing.Self needs Python 3.11
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class _Changes(ABC):
    """Changes that one thread at a time reads, and that any thread can close."""

    _closed: bool

    def __init__(self) -> None:
        self._reading = threading.Lock()
        self._process = os.getpid()

    @abstractmethod
    async def _next(self) -> Change | None: ...

    @abstractmethod
    def _drop(self) -> None: ...

    @abstractmethod
    def _interrupt(self) -> None: ...

    def __next__(self) -> Change:
        if self._process != os.getpid():  # the stream belongs to the parent process
            self._process, self._reading = os.getpid(), threading.Lock()
            self._drop()
        with self._reading:
            change = run_blocking(self._next())
        if self._closed:  # perhaps while this thread had the lock
            self.close()
        if change is None:
            raise StopIteration
        return change

    def close(self) -> None:
        """End the changes, also for a thread that waits for the next one."""
        self._closed = True
        if self._process == os.getpid():
            self._interrupt()
            if self._reading.acquire(blocking=False):  # otherwise the reader closes the stream
                self._drop()
                self._reading.release()


class _Follower(Follower, _Changes):
    def __init__(self, client: Client, glob: str) -> None:
        Follower.__init__(self, client, glob)
        _Changes.__init__(self)

    def changes(self) -> Iterator[Change]:
        try:
            while (change := next(self, None)) is not None:
                yield change
        finally:
            if not sys.is_finalizing():  # then the stream's thread may have stopped with a lock
                self.close()


class Watch(BaseWatch, _Changes, Iterator[Change]):
    """The changes of some files, as an iterator. It begins with the call that made it, and ends when any thread closes it.

    When a node fails, it continues at another one, as soon as there is one, and leaves out nothing.
    """

    def __init__(self, client: Client, glob: str, rev: int | None, seen: int = 0) -> None:
        BaseWatch.__init__(self, client, glob, rev, seen)
        _Changes.__init__(self)
        self._may_be_short = True
        run_blocking(self._begin())

    def __enter__(self) -> Watch:
        self._note_entered()
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class Mirror(BaseMirror):
    """A live copy of the files that match a glob. It is complete from the beginning, and shows the changes of a transaction together.

    A thread follows the changes, at another node when one fails. If the nodes no longer have all of them, the user's rights have changed,
    or another cluster has replaced this one, it reads the files again, and the differences appear as changes.

    During an outage the mirror keeps the latest files, and problem says why they may be old. After close, or an error that another attempt
    would not solve, reads raise the reason. A forked process inherits the files, and follows them from its first read on.
    """

    def __init__(self, client: Client, glob: str, save: FilePath | None = None, wait: float | None = None, check: Check | None = None) -> None:
        super().__init__(client, glob, save, wait, check)
        self._resuming: dict[int, threading.Lock] = {}  # each process makes its own, since gevent may have patched it since the fork
        run_blocking(self._begin())

    def _resume(self) -> None:
        if self._process != os.getpid():
            with self._resuming.setdefault(os.getpid(), threading.Lock()):
                if self._process != os.getpid():
                    self._begin_in_child()
        if self._catch_up_by:
            run_blocking(self._await_catch_up())

    def changes(self, since: View | None = None) -> Iterator[list[Difference]]:
        """Yield what has changed since a view, or since the mirror was made, and then each change as it happens.

        The changes of a transaction come together. A loop that is slow gets several transactions as one, with the first and the last state
        of each file. It ends when the mirror is closed.
        """
        self._check()
        return self._differences(since)

    def _differences(self, since: View | None) -> Iterator[list[Difference]]:
        loop = self._begin_loop(since)
        try:
            while found := run_blocking(self._await_differences(loop)):
                yield found
        finally:
            self._loops.discard(loop)  # without the lock: in a forked process, no thread may ever release it

    def wait(self, rev: int, timeout: float | None = None) -> View:
        """Wait until the mirror has the change of a revision, such as one of your own, and return all files.

        The change must match the glob. timeout is in seconds, by default that of the client. The error is Unavailable if it was too short.
        """
        return run_blocking(self._wait(rev, timeout))

    def close(self) -> None:
        """End the mirror and its loops. In a forked process, that of the parent continues."""
        run_blocking(self._close())

    def __enter__(self: _M) -> _M:  # noqa: PYI019 typing.Self needs Python 3.11
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class CheckedMirror(Mirror, Generic[_V_co]):
    """A mirror with a check. For a type checker, its value has the type that the check returns."""

    @property
    def value(self) -> _V_co:
        """The result of the check for the present view."""
        value: _V_co = self.view.value
        return value


class Service(BaseService):
    """The instances of a service, by the rule that DNS and templates use. A file with an unusable value is left out, with a warning.

    Reads come from memory. During an outage, after close and in a forked process, a service behaves as a Mirror does.
    """

    _mirror: Mirror

    def updates(self) -> Iterator[list[Instance]]:
        """Yield the instances at once, and again after each change. A slow loop gets only the latest list. It ends when the service is closed."""
        self._mirror._check()
        return self._updates()

    def _updates(self) -> Iterator[list[Instance]]:
        state = None
        while state := run_blocking(self._await_other(state)):
            yield list(state.listed)

    def close(self) -> None:
        """Stop following the service, and end the loops over its updates."""
        self._mirror.close()

    def __enter__(self) -> Service:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class Session(BaseSession):
    """Ties files and locks to this program: the cluster deletes them when the session ends.

    A thread renews it. If that does not succeed for 0.8 of its lease, the session ends or is in doubt, before the cluster can
    give its locks to others. It belongs to the process that began it: in a forked process it is not alive, and nothing there ends it.
    """

    client: Client

    def __init__(self, client: Client, lease: int | None = None, label: str = "", persistent: bool = False) -> None:
        super().__init__(client, persistent)
        run_blocking(self._begin(lease, label))

    def wait_lost(self, timeout: float | None = None) -> bool:
        """Wait until the session has ended, or for timeout seconds, and return whether it has."""
        return run_blocking(self._wait_lost(timeout))

    def wait_change(self, state: SessionState, timeout: float | None = None) -> SessionState:
        """Wait until the session has another state than this one, or has ended, or for timeout seconds. Return its state."""
        return run_blocking(self._wait_change(state, timeout))

    def set(self, path: str, value: Value) -> int:
        """Set a file that is deleted when the session ends. It can be repeated, so it retries until it is done."""
        return run_blocking(self._set(path, value))

    def lock(self, path: str, timeout: float | None = None) -> Lock:
        """Take the lock at path, and wait for it: without limit, or for timeout seconds. Then the error is Locked.

        Locks are not re-entrant: a session that locks the same path twice waits for itself, also in other threads.
        """
        return Lock(self, path, run_blocking(self._lock(path, timeout)))

    def semaphore(self, path: str, holders: int, timeout: float | None = None) -> Lock:
        """Like lock, but up to holders sessions have the lock at a time, each with its own token. A session takes only one of the places.

        While the lock is in use with another number, the error is a DoozerError with the reason HOLDERS_DIFFER.
        """
        return Lock(self, path, run_blocking(self._lock(path, timeout, holders)))

    def campaign(self, path: str, value: Value, timeout: float | None = None) -> Lock:
        """Wait until this session leads the election at path. Others can read value, such as an address."""
        return Lock(self, path, run_blocking(self._campaign(path, value, timeout)))

    def close(self) -> None:
        """End the session. If no node answers, the cluster ends it after its lease."""
        run_blocking(self._close())

    def __enter__(self) -> Session:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class Lock(BaseLock):
    """A lock or an election that this session has.

    A program can be stopped for longer than its session lives. If two holders would do harm, send token with each request to
    what the lock protects, and refuse lower ones there. For files in Doozer, add check to the transaction.
    """

    session: Session

    def wait_lost(self, timeout: float | None = None) -> bool:
        """Wait until the lock is lost or released, or for timeout seconds, and return whether it is."""
        return run_blocking(self._wait_lost(timeout))

    def release(self) -> None:
        """Give the lock to the next one."""
        run_blocking(self._release())

    def __enter__(self) -> Lock:
        self._note_entered()
        return self

    def __exit__(self, *_: object) -> None:
        self.release()


class Registration(BaseRegistration):
    """Keeps a file as long as this program runs. If the file is deleted, or the session ends, it writes the file again, unless another program has
    registered under the same name.

    With a health check, the file exists only while the service is healthy. At other times /ctl/unhealthy/<path> says why it is not.
    """

    client: Client

    def __init__(self, client: Client, path: str, value: bytes, check: HealthCheck | None = None, background: bool = False) -> None:
        if isinstance(check, HealthCheck) and inspect.iscoroutinefunction(check.run):
            raise TypeError("a health check that is an async function needs doozer.AsyncClient")
        super().__init__(client, path, value)
        run_blocking(self._begin(check, background))

    def drain(self, seconds: float) -> None:
        """Unlist the server, and then wait, so that its callers notice. Stop serving only after that."""
        run_blocking(self._drain(seconds))

    def close(self) -> None:
        """End the registration, and delete the file. In a forked process this does nothing."""
        run_blocking(self._close())

    def __enter__(self) -> Registration:
        self._note_entered()
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
