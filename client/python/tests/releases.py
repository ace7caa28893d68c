"""Check that each release outlasts an interruption, and then soon gives up on a dead cluster: python releases.py URL

The clients have neither a timeout nor a lease that could end a check. So a release without a limit of its own hangs.
"""

from __future__ import annotations

import asyncio
import contextlib
import faulthandler
import itertools
import logging
import signal
import socket
import sys
import threading
from collections.abc import Awaitable, Iterator
from typing import Any, Callable
from unittest import mock
from urllib.parse import urlsplit

import doozer
from doozer import _cleanup, _session

URL = sys.argv[1]
FOR_EVER = 3600  # seconds
SHORT_GRACE = 0.02  # seconds that the releases wait for a dead cluster


class Relay:
    """Passes bytes between a client and the node, and can hold back the releases."""

    def __init__(self) -> None:
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.url = f"http://127.0.0.1:{self.listener.getsockname()[1]}"
        self.passes = True
        self.holds = threading.Event()  # it has held back a release
        self.sockets: list[socket.socket] = []
        self.threads = [threading.Thread(target=self.accept)]
        self.threads[0].start()

    def accept(self) -> None:
        """Connect each client to the node."""
        with contextlib.suppress(OSError):
            while True:
                self.sockets.append(client := self.listener.accept()[0])
                self.sockets.append(node := socket.create_connection((urlsplit(URL).hostname, urlsplit(URL).port)))
                for ends in (client, node), (node, client):
                    self.threads.append(threading.Thread(target=self.copy, args=ends))
                    self.threads[-1].start()

    def copy(self, source: socket.socket, sink: socket.socket) -> None:
        """Copy one direction. A request that is held back is lost, so only the client's next attempt can succeed."""
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                is_release = data.startswith((b"DELETE /v1/sessions/", b"POST /v1/txn"))
                if is_release and not self.passes:
                    self.holds.set()
                else:
                    sink.sendall(data)
            sink.shutdown(socket.SHUT_RDWR)

    def disconnect(self) -> None:
        """End all connections."""
        for connection in self.sockets.copy():
            with contextlib.suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)

    def resume(self) -> None:
        """Pass requests again, on new connections."""
        self.passes = True
        self.disconnect()

    def close(self) -> None:
        """End the threads, and close the sockets."""
        self.listener.shutdown(socket.SHUT_RDWR)
        self.threads[0].join()
        self.disconnect()
        for thread in self.threads:
            thread.join()
        for connection in self.listener, *self.sockets:
            connection.close()


# How each kind takes a file in a directory, from a client and a session; and the call that releases it, from these two and the result.
KINDS: dict[str, tuple[Callable[[Any, Any, str], Any], Callable[[Any, Any, Any], Any]]] = {
    "session": (lambda _, session, path: session.lock(path), lambda _, session, __: session.close()),
    "lock": (lambda _, session, path: session.lock(path), lambda _, __, lock: lock.release()),
    "semaphore": (lambda _, session, path: session.semaphore(path, 2), lambda _, __, lock: lock.release()),
    "election": (lambda _, session, path: session.campaign(path, "me"), lambda _, __, lock: lock.release()),
    "registration": (lambda db, _, path: db.register(path, "me", "a:1"), lambda _, __, server: server.close()),
    "drain": (lambda db, _, path: db.register(path, "me", "a:1"), lambda _, __, server: server.drain(0)),
    "client with a lock": (lambda _, session, path: session.lock(path), lambda db, _, __: db.close()),
    "client with a registration": (lambda db, _, path: db.register(path, "me", "a:1"), lambda db, _, __: db.close()),
}
PATHS = (f"/releases/{number}" for number in itertools.count())


class Trial:
    """One release. It is interrupted before it begins or while its request is under way, and the cluster is alive or dead."""

    def __init__(self, kind: str, is_under_way: bool, is_dead: bool) -> None:
        self.take, self.release = KINDS[kind]
        self.is_under_way, self.is_dead = is_under_way, is_dead
        self.relay, self.path = Relay(), next(PATHS)

    def begin_outage(self) -> None:
        """Note that the file is taken, and hold back the requests if the trial needs that."""
        assert len(admin.list(self.path)) == 1
        self.relay.passes = not (self.is_under_way or self.is_dead)

    def end_outage(self) -> None:
        """Let the cluster answer after the interruption, unless it is dead."""
        if self.is_under_way and not self.is_dead:
            self.relay.resume()


@contextlib.contextmanager
def begin_trial(kind: str, is_under_way: bool, is_dead: bool, way: object) -> Iterator[Trial]:
    """Run a trial, and name it if it fails."""
    trial = Trial(kind, is_under_way, is_dead)
    faulthandler.dump_traceback_later(60, exit=True)
    try:
        with contextlib.closing(trial.relay), mock.patch.object(_session, "GRACE", SHORT_GRACE if is_dead else FOR_EVER):
            yield trial
    except BaseException as why:
        raise AssertionError(f"{kind}, {way}, under way: {is_under_way}, dead: {is_dead}") from why


def check_threads(trial: Trial, interruption: type[BaseException]) -> None:
    """Interrupt the main thread by a signal."""

    def interrupt(*_: object) -> None:
        if not trial.is_dead:
            trial.relay.passes = True  # the lost request gets no answer, and the client must send it again by itself
        raise interruption

    def signal_when_held() -> None:
        trial.relay.holds.wait()
        signal.pthread_kill(threading.main_thread().ident or 0, signal.SIGTERM)

    signal.signal(signal.SIGTERM, interrupt)
    db = doozer.Client(trial.relay.url, timeout=FOR_EVER)
    session = db.session()
    taken = trial.take(db, session, trial.path)
    trial.begin_outage()
    with contextlib.suppress(interruption):
        try:
            if trial.is_under_way:
                threading.Thread(target=signal_when_held).start()
            else:
                raise interruption
        finally:
            trial.release(db, session, taken)
        raise AssertionError("the interruption was swallowed")
    assert len(admin.list(trial.path)) == trial.is_dead
    with contextlib.suppress(interruption), db:
        raise interruption


def check_shared_limit() -> None:
    """The sessions of a client share one time limit, so a dead cluster gets no request for the later ones."""
    with begin_trial("session", False, True, "many sessions") as trial:
        db = doozer.Client(trial.relay.url, timeout=FOR_EVER)
        sessions = [db.session() for _ in range(5)]
        trial.relay.passes = False
        with mock.patch.object(db._nodes, "ask", wraps=db._nodes.ask) as ask, contextlib.suppress(SystemExit), db:
            sys.exit()
        assert [call.args[0] for call in ask.call_args_list] == ["DELETE"] and not any(session.alive for session in sessions)


def check_nested_limits() -> None:
    """Nested with statements wait a whole grace only once."""

    def exit_threads(trial: Trial) -> None:
        db = doozer.Client(trial.relay.url, timeout=FOR_EVER)
        with db.session() as session, session.lock(trial.path + "/a"), session.lock(trial.path + "/b"):
            trial.relay.passes = False
            sys.exit()

    async def exit_task(trial: Trial) -> None:
        db = doozer.AsyncClient(trial.relay.url, timeout=FOR_EVER)
        async with db, db.session() as session, session.lock(trial.path + "/a"), session.lock(trial.path + "/b"):
            trial.relay.passes = False
            raise asyncio.CancelledError

    for leave in exit_threads, lambda trial: asyncio.run(exit_task(trial)):
        expiries = mock.patch.object(_cleanup.GraceTimer, "note_expired", autospec=True, side_effect=_cleanup.GraceTimer.note_expired)
        with begin_trial("lock", False, True, "nested") as trial, mock.patch.object(_cleanup, "SHORT_PERIOD", FOR_EVER), expiries as noted:
            with contextlib.suppress(SystemExit, asyncio.CancelledError):
                leave(trial)
            limits = [call.args[1] for call in noted.call_args_list]
            assert limits[0] == SHORT_GRACE and set(limits[1:]) == {SHORT_GRACE * _cleanup.SHORT_SHARE}, limits


# Each way runs some work, and interrupts it when a second awaitable has ended.
Way = Callable[[Awaitable[None], Awaitable[None]], Awaitable[None]]


async def cancel_again_and_again(work: Awaitable[None], moment: Awaitable[None]) -> None:
    """Cancel the task until it has ended."""
    task = asyncio.ensure_future(work)
    await moment
    while task.cancel():
        await asyncio.wait([task], timeout=0.001)
    assert task.cancelled()


async def cancel_all_tasks(work: Awaitable[None], moment: Awaitable[None]) -> None:
    """Cancel all tasks several times, as handlers of signals do."""
    task = asyncio.ensure_future(work)
    await moment
    for _ in range(20):
        for other in asyncio.all_tasks() - {asyncio.current_task()}:
            other.cancel()
        await asyncio.sleep(0)
    await asyncio.wait([task])
    assert task.cancelled()


async def end_loop(work: Awaitable[None], moment: Awaitable[None]) -> None:
    """Leave the task to the end of asyncio.run."""
    BACKGROUND.append(asyncio.ensure_future(work))
    await moment


async def exit_in_loop(work: Awaitable[None], moment: Awaitable[None]) -> None:
    """Raise SystemExit in the loop, as a handler of a signal does."""
    await end_loop(work, moment)
    asyncio.get_running_loop().call_soon(sys.exit)
    await asyncio.sleep(FOR_EVER)


async def time_out(work: Awaitable[None], moment: Awaitable[None]) -> None:
    """End the work by asyncio.timeout."""
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(None) as limit:
            BACKGROUND.append(asyncio.ensure_future(moment))
            BACKGROUND[-1].add_done_callback(lambda _: limit.reschedule(0))
            await work
        raise AssertionError("the cancellation was swallowed")


async def fail_in_group(work: Any, moment: Awaitable[None]) -> None:
    """End the work by the failure of its TaskGroup."""
    with contextlib.suppress(Exception):
        async with asyncio.TaskGroup() as group:
            task = group.create_task(work)
            await moment
            raise RuntimeError
    assert task.cancelled()


BACKGROUND: list[asyncio.Future[None]] = []
WAYS: list[Way] = [cancel_again_and_again, cancel_all_tasks, end_loop, exit_in_loop]
if sys.version_info >= (3, 11):
    WAYS += [time_out, fail_in_group]


def check_asyncio(trial: Trial, way: Way) -> None:
    """Interrupt a task in one way."""
    db = doozer.AsyncClient(trial.relay.url, timeout=FOR_EVER)
    has_taken = threading.Event()
    files_left: list[int] = []

    async def work() -> None:
        session = await db.session()
        taken = await trial.take(db, session, trial.path)
        trial.begin_outage()
        has_taken.set()
        try:
            try:
                await asyncio.sleep(0 if trial.is_under_way else FOR_EVER)
            finally:
                await trial.release(db, session, taken)
        finally:
            files_left.append(len(admin.list(trial.path)))
            await db.close()

    async def moment() -> None:
        while not (trial.relay.holds if trial.is_under_way else has_taken).is_set():
            await asyncio.sleep(0.001)
        asyncio.get_running_loop().call_later(0.005, trial.end_outage)

    with contextlib.suppress(SystemExit):
        asyncio.run(way(work(), moment()), debug=False)
    assert files_left == [trial.is_dead], files_left


logging.getLogger("doozer").setLevel(logging.ERROR)
with doozer.Client(URL, timeout=60) as admin:
    admin.set("/ctl/lease", f"{FOR_EVER}s")
    check_shared_limit()
    check_nested_limits()
    for case in itertools.product(KINDS, (False, True), (False, True)):
        for error in KeyboardInterrupt, SystemExit:
            with begin_trial(*case, error) as one:
                check_threads(one, error)
        for each_way in WAYS:
            with begin_trial(*case, each_way.__name__) as one:
                check_asyncio(one, each_way)
print("all is well")
