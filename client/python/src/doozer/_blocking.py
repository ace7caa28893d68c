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
from ._candidate import BaseCandidate, stop_candidates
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
from ._slips import Seconds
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

_STOP_CHECK = 1.0  # seconds that the thread which waits for the event stop can outlast its call of lead


class Client(RegisteringClient):
    """A client of a cluster. AsyncClient has the same calls for asyncio.

    urls are the HTTP addresses of the nodes, as a list or separated by commas. secret is a secret of the cluster, or of a user as in
    deploy:secret. The whole text of a secret file also works. tls is the SSL context for https, which by default trusts the certificate
    authorities of this machine. timeout is how many seconds a request may take, including all its attempts.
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
        # The objects that close has to close. Weak references suffice, because the thread of a running object keeps it alive.
        self.__opened: WeakBag[_Changes | Mirror | Session | Registration] = WeakBag()
        self.__candidates: WeakBag[_Candidate] = WeakBag()

    @classmethod
    def from_file(cls, path: str | os.PathLike[str] | None = None, timeout: float = 10.0) -> Client:
        """Return a client with the addresses, the CA and the secret in a client file. The client reads it again after a failed request.

        Without a path, the environment names the cluster: by the file in DOOZER_CLIENT_FILE, or the URLs in DOOZER_URI. If neither is set,
        the client uses ~/.doozer-client or /etc/doozer/client. Unless you name a file, a secret in DOOZER_USER, DOOZER_RWSECRET or
        DOOZER_ROSECRET comes first. With DOOZER_URI, the files for TLS are in DOOZER_TLSCA, DOOZER_TLSCERT and DOOZER_TLSKEY. The client
        reads these files again too, and that of a variable such as DOOZER_USER_FILE.
        """
        source = find_cluster(path)
        client = cls(source.content.urls, next(iter(source.content.secrets), None), source.content.tls, timeout=timeout)
        client._nodes.follow(source)
        return client

    async def _begin_session(self) -> BaseSession:
        return self.session(persistent=True)

    def __open(self, begin: Callable[[], _C]) -> _C:
        """Call begin, and track the object that it opens for Client.close. Fail if another thread closes the client meanwhile."""
        self._check_open()
        opened = begin()
        self.__opened.add(opened)
        if self._is_closed:
            opened.close()
            self._nodes.close_idle()
            raise DoozerError("the client was closed during this call")
        return opened

    def get(self, path: str, rev: int | None = None, local: bool = False) -> File:
        """Return the file at path. The result includes every write that any node has acknowledged.

        With rev, return the file as it was at that revision. With local, the node answers from its own copy, which may be stale.
        """
        return run_blocking(self._get(path, rev, local))

    def stat(self, path: str) -> Stat:
        """Return the size, the revision, the lifetime and the remaining lifetime of a file."""
        return run_blocking(self._stat(path))

    def list(self, path: str = "/") -> builtins.list[Entry]:
        """Return the entries of a directory. The list is empty if the directory does not exist."""
        return run_blocking(self._list(path))

    def set(self, path: str, value: Value, rev: int | None = None, durable: bool = False, ttl: float | None = None) -> int:
        """Set a file, and return its new revision.

        With rev, the call raises Mismatch if the file was written or deleted after that revision. rev can be the file's revision, or one of
        the whole tree, which also lets the call create a file that has been missing since then. With 0, the file must not exist. With
        durable, the call returns only when a majority of the members has the write on disk.

        With ttl, the cluster deletes the file when it has not been written for that many seconds, from 1 to a year. A write without ttl
        keeps the file's lifetime, and restarts it. put_persistent removes the lifetime.
        """
        return run_blocking(self._set(path, value, rev, durable, ttl))

    def delete(self, path: str, rev: int | None = None, *, now: bool = False) -> int:
        """Delete a file, and return the revision of the deletion.

        With rev, the call raises Mismatch if the file was written or deleted after that revision. Without rev, a missing file is no error.

        If the file is a session or the queue entry of a lock's holder, the call ends that session. Its locks pass on only after the holder
        has had time to stop. If the session of that entry owns other files too, the call raises Locked with the reason LOCK_HELD. Pass
        now=True only if you know that the holder has stopped: the file is then deleted at once, and the next holder does not wait.
        """
        return run_blocking(self._delete(path, rev, now))

    def commit(self, *steps: Step, now: bool = False) -> int:
        """Apply the steps as one transaction, and return its revision. Either all steps are applied, or none.

        The functions check, put, put_persistent and delete make the steps. now works as in Client.delete.
        """
        return self.send(steps, repeatable=False, now=now) if now else self.send(steps, repeatable=False)

    def send(self, steps: Sequence[Step], repeatable: bool, timeout: float | None = None, *, now: bool = False) -> int:
        """Apply the steps as one transaction, as commit does, and return its revision.

        Pass repeatable=True only if it does no harm to apply the transaction twice, which can then happen when an answer is lost.
        """
        return run_blocking(self._send(steps, repeatable, timeout, now))

    def walk(self, glob: str = "/**") -> Walk:
        """Return the files that match glob, and the revision at which they were read. To follow them, watch from the next revision.

        Here and in watch, follow and mirror, a path without wildcards stands for itself and all files below it.
        """
        return run_blocking(self._walk(glob))

    def watch(self, glob: str = "/**", rev: int | None = None) -> Watch:
        """Return an iterator over every change of the files that match glob, from the revision rev on, or by default from now on.

        When a node fails, the watch continues at another node, and misses no change. It raises TooLate if no node has the next change any
        longer, if the cluster has recovered in a way that the watch cannot continue across, or if the user's permission to read these
        files changes. Then read the files again, or use follow, which does that for you.
        """
        return self.__open(lambda: Watch(self, glob, rev))

    def follow(self, glob: str = "/**") -> Iterator[Change]:
        """Yield each file that matches glob as a Change, and then each later change. The iterator never ends by itself.

        It waits during an outage. If the nodes no longer have all changes, as after a long outage, or if the user's rights change, it reads
        the files again, and yields the differences.
        """
        return self.__open(lambda: _Follower(self, glob)).changes()

    @overload
    def mirror(self, glob: str = ..., save: FilePath | None = ..., wait: Seconds | None = ..., *, check: CheckOf[_V]) -> CheckedMirror[_V]: ...

    @overload
    def mirror(self, glob: str, save: FilePath | None, wait: Seconds | None, check: CheckOf[_V]) -> CheckedMirror[_V]: ...

    @overload
    def mirror(self, glob: str = ..., save: FilePath | None = ..., wait: Seconds | None = ..., check: None = ...) -> Mirror: ...

    def mirror(self, glob: str = "/**", save: FilePath | None = None, wait: Seconds | None = None, check: Check | None = None) -> Mirror:
        """Return a live copy of the files that match glob, as soon as it is complete. Use it in a with statement, or close it.

        save is the path of a local file in which the mirror keeps a private copy. If no node answers within wait seconds, the mirror starts
        from that copy, and becomes live when a node answers. Until then, its attributes problem and age show that the files may be stale.
        wait defaults to 3, or to the client's timeout if that is shorter. It counts from when the client first failed to reach the cluster,
        so the waits of several mirrors overlap.

        check is a function that gets each state of the files as a View. It returns the mirror's value, such as parsed settings, or rejects
        the state by raising an exception or returning False. The mirror shows and saves only states that pass. If neither the first state
        nor the saved copy passes, the call raises Rejected. True accepts a state, and is no value.
        """
        return self.__open(lambda: (Mirror if check is None else CheckedMirror)(self, glob, save, wait, check))

    def discover(self, service: str, save: FilePath | None = None, wait: Seconds | None = None) -> Service:
        """Return the live list of the servers of a service, such as "www" or its directory "/services/www".

        Use it in a with statement, or close it. It is a mirror of the directory, and save and wait work as in Client.mirror.
        """
        found = Service(self.mirror(glob_of_service(service), save, wait, ServiceParser()))
        run_blocking(found._check_directory())
        return found

    def session(self, lease: Seconds | None = None, label: str = "", persistent: bool = False) -> Session:
        """Begin a session, which can own files and locks. Use it in a with statement, or close it.

        lease is how many seconds the session lives after its last renewal: a number up to 3600, or a timedelta up to a day. It defaults to
        the cluster's lease. label tells operators whose session it is. It defaults to the program's name, its process id and the machine's
        name.

        A persistent session ends only when the cluster ends it or the program closes it. While no node answers, it is "in doubt": it loses
        the locks that it holds, keeps its files and its places in the queues of locks, and continues to send renewals.
        """
        return self.__open(lambda: Session(self, lease, label, persistent))

    def register(self, service: str, name: str, value: Value, check: HealthCheck | None = None, background: bool = False) -> Registration:
        """Register a server: keep value, such as an address, in the file <service>/<name> until the registration is closed.

        With a health check, the file exists only while the service is healthy. With background, the call returns at once, even while the
        cluster is down. The registration keeps trying through outages and refusals, and its attribute problem has the latest error.

        Below /services, the nodes refuse an address that no caller can connect to, such as 0.0.0.0:80, with the reason UNUSABLE. That
        error also ends a registration in the background.
        """
        return self.__open(lambda: Registration(self, service_path(service, name), encode(value), check, background))

    def lead(
        self, path: str, work: Callable[[Lock], object], value: Value = "", lease: Seconds | None = None, stop: threading.Event | None = None
    ) -> None:
        """Take part in the election at path, and call work in this thread each time that this program becomes the leader.

        work gets the leadership as a Lock, and has to return soon after its attribute held becomes false: see Lock.wait_lost. When work
        ends, held becomes false, and the program resigns and campaigns again. The call cannot wait for threads that work leaves behind, so
        work has to join them. Other clients can read value, such as an address. lease is as in Client.session.

        The call continues through outages, restores and denials. It resigns and returns after stop is set or the client is closed.
        It resigns and raises after KeyboardInterrupt or SystemExit, and after an error of work. Only Denied, and an error that an outage or
        the end of the leadership can explain, are logged instead. So is an ExceptionGroup of such errors.
        """
        if not callable(work) or inspect.iscoroutinefunction(work):
            raise TypeError("work is a function that takes the leadership: an async function needs doozer.AsyncClient")
        candidate = _Candidate(self, path, value, lease, work)
        self.__candidates.add(candidate)
        self._check_open()  # From here on, close finds the candidate.
        if stop is not None and stop.is_set():
            return
        if stop is not None:
            self._runtime.spawn(candidate.stop_at(stop), "doozer-stop")
        run_blocking(candidate.run())

    def leader(self, path: str) -> Leader | None:
        """Return the leader of the election at path, or None if it has no leader."""
        return run_blocking(read_leader(self, path, None))

    def leaders(self, path: str) -> Iterator[Leader | None]:
        """Yield the current leader of the election at path, and then each later one. None means that there is no leader."""
        return self.__follow_leaders(path, self._begin_observer())

    def __follow_leaders(self, path: str, attempts: Attempts) -> Iterator[Leader | None]:
        now = None if attempts.abandoned.is_set else self.leader(path)
        while not attempts.abandoned.is_set:
            yield now
            now = run_blocking(await_other_leader(self, path, now, attempts))

    def close(self) -> None:
        """Close the watches, loops over leaders, calls of lead, mirrors, sessions, registrations and idle connections of this client.

        This is final: each call that opens such an object fails from now on, also one that is under way in another thread. Single reads and
        writes still work. In a forked process, this does not affect the parent's objects.
        """
        self._is_closed = True
        self._end_observers()
        # The callbacks run in reverse, so registrations close before sessions. An open registration would replace a closed session.
        with shared_deadline(), contextlib.ExitStack() as stack:
            stack.callback(self._nodes.close_idle)
            for opened in sorted(self.__opened.members(), key=lambda opened: isinstance(opened, Registration)):
                stack.callback(opened.close)
            run_blocking(stop_candidates(self.__candidates.members(), self._runtime.caller()))

    def __enter__(self: _S) -> _S:  # noqa: PYI019 typing.Self needs Python 3.11
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class _Candidate(BaseCandidate):
    _client: Client

    def __init__(self, client: Client, path: str, value: Value, lease: Seconds | None, work: Callable[[Lock], object]) -> None:
        super().__init__(client, path, value, lease)
        self._call = work

    def _new_session(self) -> BaseSession:
        session = Session.__new__(Session)  # The constructor would begin the session with a request that stop cannot interrupt.
        BaseSession.__init__(session, self._client, persistent=True)
        return session

    def _new_leadership(self, session: BaseSession, token: int) -> Lock:
        return Lock(session, self._path, token)

    async def _work(self, leadership: BaseLock) -> None:
        assert isinstance(leadership, Lock)
        try:
            self._call(leadership)
        finally:
            leadership._give_up()

    async def stop_at(self, event: threading.Event) -> None:
        while not self._done.is_set:
            if event.wait(_STOP_CHECK):
                return self.stop()


class _Changes(ABC):
    """The base of the iterators over changes. One thread at a time can read such an iterator, and any thread can close it."""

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
        if self._process != os.getpid():  # After a fork, the stream belongs to the parent process.
            self._process, self._reading = os.getpid(), threading.Lock()
            self._drop()
        with self._reading:
            change = run_blocking(self._next())
        if self._closed:  # If another thread called close while this one held _reading, it could not release the stream.
            self.close()
        if change is None:
            raise StopIteration
        return change

    def close(self) -> None:
        """Stop the iteration. A thread that is waiting for the next change stops too."""
        self._closed = True
        if self._process == os.getpid():
            self._interrupt()
            if self._reading.acquire(blocking=False):  # If a thread is reading, that thread closes the stream.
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
            if not sys.is_finalizing():  # At interpreter exit, the stream's thread may have been stopped while it held a lock.
                self.close()


class Watch(BaseWatch, _Changes, Iterator[Change]):
    """An iterator over the changes of some files. It begins when it is created, and ends when any thread closes it.

    When a node fails, the watch continues as soon as another node answers, and misses no change.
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
    """A live copy of the files that match a glob. It is complete from the start, and applies each transaction as a whole.

    A thread follows the changes, and moves to another node when one fails. The mirror reads all files again if the nodes no longer have all
    changes, the user's rights have changed, or another cluster has replaced this one. The differences then appear as changes.

    The mirror retries every error until it is closed. During an outage, or while its login is refused, it keeps the latest files, and its
    attribute problem says why they may be stale. While a rule forbids the files, reads of files raise Denied, and loops over changes wait.
    After close, each read raises an error. A forked process inherits the files, and begins to follow their changes with its first read.
    """

    def __init__(self, client: Client, glob: str, save: FilePath | None = None, wait: Seconds | None = None, check: Check | None = None) -> None:
        super().__init__(client, glob, save, wait, check)
        # One lock for each process id. A child makes its own lock, because gevent may have patched threading since the fork.
        self._resuming: dict[int, threading.Lock] = {}
        run_blocking(self._begin())

    def _resume(self) -> None:
        if self._process != os.getpid():
            with self._resuming.setdefault(os.getpid(), threading.Lock()):
                if self._process != os.getpid():
                    self._begin_in_child()
        if self._catch_up_by:
            run_blocking(self._await_catch_up())

    def changes(self, since: View | None = None) -> Iterator[list[Difference]]:
        """Yield the changes since the view since, or by default since the mirror was made, and then each change as it happens.

        The changes of a transaction come in one list. A slow loop gets several transactions in one list, with the first and the last state
        of each file. The iterator ends when the mirror is closed.
        """
        self._check()
        return self._differences(since)

    def _differences(self, since: View | None) -> Iterator[list[Difference]]:
        loop = self._begin_loop(since)
        try:
            while found := run_blocking(self._await_differences(loop)):
                yield found
        finally:
            self._loops.discard(loop)  # This takes no lock, because a fork may have ended the thread that held the mirror's lock.

    def wait(self, rev: int, timeout: float | None = None) -> View:
        """Wait until the mirror includes the change with the revision rev, such as your own write, and return all files.

        The changed file must match the mirror's glob. timeout is in seconds, and defaults to the client's timeout. When it expires, the
        call raises Unavailable.
        """
        return run_blocking(self._wait(rev, timeout))

    def close(self) -> None:
        """Stop the mirror, and end all loops over its changes. In a forked process, this does not affect the parent's mirror."""
        run_blocking(self._close())

    def __enter__(self: _M) -> _M:  # noqa: PYI019 typing.Self needs Python 3.11
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class CheckedMirror(Mirror, Generic[_V_co]):
    """A mirror that was opened with a check function. Type checkers infer the type of value from that function's return type."""

    @property
    def value(self) -> _V_co:
        """The value that the check function has returned for the current files."""
        value: _V_co = super().value
        return value


class Service(BaseService):
    """The live list of a service's instances. The nodes parse their values, as for DNS and templates.

    A file with an unusable value is left out, with a warning. Reads come from memory. During an outage, after close and in a forked
    process, a Service behaves as a Mirror does.
    """

    _mirror: Mirror

    def updates(self) -> Iterator[list[Instance]]:
        """Yield the list of instances at once, and again after each change.

        A slow loop gets only the latest list. The iterator ends when the service is closed.
        """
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

    A thread renews the session. If no renewal succeeds for 0.8 of the lease, the session ends, or is "in doubt" if it is persistent. So the
    program learns of the loss before the cluster can give its locks to others.

    A session belongs to the process that began it. In a forked process it is not alive, and no call there ends it.
    """

    client: Client

    def __init__(self, client: Client, lease: Seconds | None = None, label: str = "", persistent: bool = False) -> None:
        super().__init__(client, persistent)
        run_blocking(self._begin(lease, label))

    def wait_lost(self, timeout: float | None = None) -> bool:
        """Wait until the session has ended, for at most timeout seconds. Return whether it has ended."""
        return run_blocking(self._wait_lost(timeout))

    def wait_change(self, state: SessionState, timeout: float | None = None) -> SessionState:
        """Wait until the session's state differs from state or is "ended", for at most timeout seconds. Return the current state."""
        return run_blocking(self._wait_change(state, timeout))

    def set(self, path: str, value: Value) -> int:
        """Set a file that the cluster deletes when the session ends, and return its revision.

        The write is safe to repeat, so the client retries it after a lost answer.
        """
        return run_blocking(self._set(path, value))

    def lock(self, path: str, timeout: float | None = None) -> Lock:
        """Wait for the lock at path, and take it. Raise Locked after timeout seconds. Without a timeout, wait without limit.

        Locks are not re-entrant: a session that locks the same path twice waits for itself, even from another thread.
        """
        return Lock(self, path, *run_blocking(self._lock(path, timeout)))

    def semaphore(self, path: str, holders: int, timeout: float | None = None) -> Lock:
        """Take a lock that up to holders callers can hold at the same time. It otherwise works as lock does.

        Each holder gets its own token, also the threads of one session. If other sessions use the lock with a different number of holders,
        the call raises a DoozerError with the reason HOLDERS_DIFFER.
        """
        return Lock(self, path, *run_blocking(self._lock(path, timeout, holders)))

    def campaign(self, path: str, value: Value, timeout: float | None = None) -> Lock:
        """Join the election at path, and wait until this session is the leader. Other clients can then read value, such as an address."""
        return Lock(self, path, run_blocking(self._campaign(path, value, timeout)))

    def close(self) -> None:
        """End the session. If no node answers, the cluster ends the session when its lease expires."""
        run_blocking(self._close())

    def __enter__(self) -> Session:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class Lock(BaseLock):
    """A lock that a session holds, or an election that it leads.

    A program can be paused for longer than its session's lease, and then still believe that it holds the lock. If two holders would do
    harm, send the attribute token with each request to the protected resource, and let the resource refuse lower tokens. To protect files
    in Doozer, add the attribute check to the transaction as a step.
    """

    session: Session

    def wait_lost(self, timeout: float | None = None) -> bool:
        """Wait until the lock is lost or released, for at most timeout seconds. Return whether that has happened."""
        return run_blocking(self._wait_lost(timeout))

    def release(self) -> None:
        """Release the lock, so that the next waiting session gets it."""
        run_blocking(self._release())

    def __enter__(self) -> Lock:
        self._note_entered()
        return self

    def __exit__(self, *_: object) -> None:
        self.release()


class Registration(BaseRegistration):
    """Keeps a server's file in the cluster as long as this program runs.

    If the file is deleted or the session ends, the registration writes the file again, unless another program has registered under the same
    name.

    With a health check, the file exists only while the service is healthy. Otherwise /ctl/unhealthy/<path> holds the reason.
    """

    client: Client

    def __init__(self, client: Client, path: str, value: bytes, check: HealthCheck | None = None, background: bool = False) -> None:
        if isinstance(check, HealthCheck) and inspect.iscoroutinefunction(check.run):
            raise TypeError("a health check that is an async function needs doozer.AsyncClient")
        super().__init__(client, path, value)
        run_blocking(self._begin(check, background))

    def drain(self, seconds: Seconds) -> None:
        """End the registration, and then sleep for seconds, so that the server's callers notice. Stop serving only after this call."""
        run_blocking(self._drain(seconds))

    def close(self) -> None:
        """End the registration, and delete its file. In a forked process this does nothing."""
        run_blocking(self._close())

    def __enter__(self) -> Registration:
        self._note_entered()
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
