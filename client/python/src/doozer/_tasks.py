"""The runtime of the client for asyncio.

It avoids asyncio.wait_for, which can swallow a cancellation before Python 3.12. It also avoids asyncio's locks and events, which in Python
3.9 are bound to the event loop in which they were created.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import socket
import ssl
import threading
import time
from collections import deque
from collections.abc import AsyncGenerator, Iterable
from contextvars import ContextVar
from typing import Any, Callable, cast

from ._cleanup import GraceTimer, Send, is_interrupted, out_of_time
from ._connection import READ_SIZE, poller_of, tls_name
from ._errors import OUTAGES
from ._lookup import Address, Lookup
from ._runtime import Alarm, Bell, Connection, Job, Runtime, Signal, T, Work, no_alarm, slices
from ._term_tasks import stop_term, tasks_belong_to
from ._timeouts import LONGEST_ATTEMPT
from ._tls import Tls

OPEN_JOB = "doozer-open"  # the name of a task that opens a session, a mirror or a registration
HANDSHAKE_JOB = "doozer-handshake"  # the name of a task that performs a TLS handshake
MAX_UNREAD = 1 << 18  # the most unread bytes that a connection buffers; then it stops reading, and the node has to wait

# Within the work of Tasks.finish: a future that completes when the caller of finish is interrupted.
_interrupted: ContextVar[asyncio.Future[None] | None] = ContextVar("doozer_interrupted", default=None)
# Keeps the generators of Tasks.watch_end alive, because an event loop has only weak references to them.
_end_watchers: dict[asyncio.AbstractEventLoop, AsyncGenerator[None, None]] = {}


class ProtectedTask(asyncio.Task):  # type: ignore[type-arg]
    """A task that only its owner can cancel, by abort. asyncio.run cancels all tasks at its end, and so do many signal handlers."""

    def cancel(self, *_: Any, **__: Any) -> bool:
        """Ignore the cancellation. The task ends by its own time limit."""
        return False

    def abort(self) -> None:
        """Cancel the task."""
        super().cancel()


class _Signal:
    """The Signal for asyncio. It needs no lock, because tasks switch only at an await."""

    def __init__(self) -> None:
        self._waiters: set[asyncio.Future[None]] = set()

    def __enter__(self) -> None:
        pass

    def __exit__(self, *_: object) -> None:
        pass

    def notify_all(self) -> None:
        for waiter in self._waiters:
            _wake(waiter)

    async def until(self, is_met: Callable[[], object], timeout: float | None = None) -> bool:
        loop = asyncio.get_running_loop()
        end = None if timeout is None else loop.time() + timeout
        while not is_met():
            waiter: asyncio.Future[None] = loop.create_future()
            timer = None if end is None else loop.call_at(end, _wake, waiter)
            self._waiters.add(waiter)
            try:
                await waiter  # Await even if no time is left, so that a loop of such calls lets other tasks run.
            finally:
                self._waiters.discard(waiter)
                if timer is not None:
                    timer.cancel()
            if end is not None and loop.time() >= end:
                return bool(is_met())
        return True


class _Bell:
    def __init__(self) -> None:
        self._waiter: asyncio.Future[None] | None = None
        self._has_rung = False  # true if the bell has rung since the latest wait ended

    def ring(self) -> None:
        waiter, self._waiter, self._has_rung = self._waiter, None, True
        if waiter is not None:
            _wake(waiter)

    async def wait(self, timeout: float | None = None) -> bool:
        if not self._has_rung:
            loop = asyncio.get_running_loop()
            waiter = self._waiter = loop.create_future()
            timer = None if timeout is None else loop.call_later(timeout, _wake, waiter)
            try:
                await waiter
            finally:
                if timer is not None:
                    timer.cancel()
        has_rung, self._has_rung = self._has_rung, False
        return has_rung


def _wake(waiter: asyncio.Future[None]) -> None:
    if not waiter.done() and not waiter.get_loop().is_closed():
        waiter.set_result(None)


def _wake_from_thread(waiter: asyncio.Future[None]) -> None:
    with contextlib.suppress(RuntimeError):  # The event loop is closed.
        waiter.get_loop().call_soon_threadsafe(_wake, waiter)


async def _outlast(task: asyncio.Future[Any], interrupted: asyncio.Future[None] | None = None) -> None:
    """Wait for the end of a task, even if the caller is cancelled meanwhile. Raise that cancellation afterwards.

    A cancellation also completes the future interrupted.
    """
    cancelled: asyncio.CancelledError | None = None
    while not task.done():
        try:
            await asyncio.wait([task])
        except asyncio.CancelledError as why:
            cancelled = why
            if interrupted is not None:
                _wake(interrupted)
    if not task.cancelled():
        task.exception()  # Retrieve the exception, or asyncio would log it as never retrieved.
    if cancelled is not None:
        raise cancelled


class _Task:
    def __init__(self, task: asyncio.Future[Any]) -> None:
        self._task = task

    async def join(self, timeout: float | None = None) -> bool:
        if not self._task.done():
            await asyncio.wait([self._task], timeout=timeout)
        return self._task.done()

    def cancel(self) -> None:
        self._task.cancel()

    async def stop(self) -> None:
        self._task.cancel()
        await _outlast(self._task)


async def _attend(wait: Callable[[float], Work[bool]], timeout: float, alarm: Alarm) -> bool:
    """Call wait in slices, with the alarm between them. Return whether it succeeds within timeout seconds."""
    for seconds in slices(timeout, alarm):
        if await wait(seconds):
            return True
    return False


async def _within(timeout: float, work: Work[object], alarm: Alarm = no_alarm) -> None:
    """Run work, and raise socket.timeout if it takes longer than timeout seconds. In either case the work has ended on return."""
    with tasks_belong_to(None):
        task = asyncio.ensure_future(work)
    job = _Task(task)
    try:
        in_time = await _attend(job.join, timeout, alarm)
    finally:
        await job.stop()
    if not in_time:
        raise socket.timeout("timed out")
    if task.cancelled():  # Something has cancelled all tasks of the loop, but the caller is a ProtectedTask, and continues.
        raise ConnectionAbortedError("the connection was given up")
    task.result()


class _Channel(Connection, asyncio.BufferedProtocol):
    """The Connection for asyncio."""

    def __init__(self, silence: float, alarm: Alarm) -> None:
        super().__init__(silence, alarm)
        self.needs_parking = True
        self._loop = asyncio.get_running_loop()
        self._transport: asyncio.Transport | None = None
        self._tls: Tls | None = None
        self._buffer = memoryview(bytearray(READ_SIZE))
        self._waiter: asyncio.Future[None] | None = None  # the future that the connection's single reader is waiting for
        self._timer: asyncio.TimerHandle | None = None
        self._timer_at = self._wake_at = 0.0  # when the timer fires, and when the reader's wait ends, both by the event loop's clock
        self._parts: deque[bytes] = deque()
        self._unread = 0  # the total bytes in _parts
        self._ended = False
        self._why: Exception | None = None  # the error that has ended the connection, if any
        self._silent_since: float | None = None  # when the wait for the next bytes began; it survives a cancelled wait
        self._process = os.getpid()
        self._closer: AsyncGenerator[None, None] | None = None
        self._handshake: asyncio.Future[Any] | None = None

    async def open(self, address: Address, timeout: float, is_plain: bool) -> None:
        """Connect within timeout seconds. Unless is_plain is true, the caller has to call begin_tls next."""
        raw = self._socket = socket.socket(address[0], socket.SOCK_STREAM)
        try:
            self._poll = poller_of(raw)
            raw.setblocking(False)
            await _within(timeout, self._loop.sock_connect(raw, address[1]), self.alarm)
            raw.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if is_plain:
                await _within(self.silence, self._hand_over())
        except BaseException:
            if self._transport is None:
                raw.close()
            self.close()
            raise

    async def _hand_over(self) -> None:
        """Give the socket to an asyncio transport. The transport owns it from then on, even if this call fails."""
        try:
            await self._loop.create_connection(lambda: self, sock=self._socket)
        except BaseException:
            # asyncio's transports close the socket object, but uvloop's close only its descriptor. Detach it, so that the object does not
            # later close a descriptor that another file has reused.
            if not isinstance(self._loop, asyncio.BaseEventLoop):
                self._socket.detach()
            raise

    def begin_tls(self, tasks: Tasks, host: str, lookup: Lookup, tls: ssl.SSLContext) -> None:
        """Begin the handshake in a task of its own, which can outlast the request."""

        async def shake_hands() -> None:
            self._tls = Tls(tls, tls_name(host))
            await self._hand_over()
            self.buffer_updated(0)  # This sends the first message of the handshake.
            if not (self._tls.is_established or self._ended):
                await self._wait(2 * LONGEST_ATTEMPT)
            if not self._tls.is_established:
                raise self._why or ConnectionResetError("the node has not completed the handshake")
            await self.park()

        def clean_up(task: asyncio.Future[Any]) -> None:
            if task.cancelled() or task.exception():
                lookup.expire()  # The host name may have other addresses by now.
                if self._transport is None:
                    self._socket.close()
                self.close()

        self._handshake = tasks._begin(shake_hands(), HANDSHAKE_JOB)
        self._handshake.add_done_callback(clean_up)

    async def secure(self, timeout: float) -> None:
        if self._handshake is None:
            return
        if self._is_in_own_loop() and not await _attend(_Task(self._handshake).join, timeout, self.alarm):
            raise socket.timeout("the handshake has timed out")
        if not self._is_in_own_loop() or self._handshake.cancelled():
            raise ConnectionAbortedError("the handshake was given up")
        self._handshake.result()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)

    def get_buffer(self, sizehint: int) -> memoryview:
        return self._buffer

    def buffer_updated(self, nbytes: int) -> None:
        tls, transport = self._tls, self._transport
        if transport is None or self._ended:
            return
        if tls is None:
            self._deliver(bytes(self._buffer[:nbytes]), transport)
            return

        was_established = tls.is_established
        try:
            if data := tls.decrypt(self._buffer[:nbytes]):
                self._deliver(data, transport)
        except OSError as why:
            self.connection_lost(why)
        if tls.outgoing.pending:
            transport.write(tls.outgoing.read())
        if tls.has_ended or self._ended:
            self.connection_lost(None)
            transport.abort()
        elif tls.is_established and not was_established:
            self._wake_reader()

    def _deliver(self, data: bytes, transport: asyncio.Transport) -> None:
        self._parts.append(data)
        self._unread += len(data)
        if self._unread > MAX_UNREAD:
            transport.pause_reading()
        waiter, self._waiter = self._waiter, None
        if waiter is not None and not waiter.done():
            waiter.set_result(None)

    def _wait(self, seconds: float) -> asyncio.Future[None]:
        """Return a future that completes at _wake_reader, or after some seconds.

        The timer of an earlier wait is reused, because creating a timer is costly.
        """
        self._waiter, self._wake_at = self._loop.create_future(), self._loop.time() + seconds
        if self._timer is None or self._timer_at > self._wake_at:
            self._set_timer()
        return self._waiter

    def _set_timer(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self._timer, self._timer_at = self._loop.call_at(self._wake_at, self._check_time), self._wake_at

    def _check_time(self) -> None:
        self._timer = None
        if self._loop.time() >= self._wake_at:
            self._wake_reader()
        elif self._waiter is not None:
            self._set_timer()

    def _wake_reader(self) -> None:
        waiter, self._waiter = self._waiter, None
        if waiter is not None:
            _wake(waiter)

    def eof_received(self) -> None:
        self.connection_lost(None)

    def connection_lost(self, exc: Exception | None) -> None:
        if not self._ended:
            self._ended, self._why = True, exc
            self._wake_reader()
            if self._timer is not None:
                self._timer.cancel()

    async def send(self, data: bytes) -> None:
        self.limit()
        if self._transport is not None and not self._ended and not self._transport.is_closing():
            # This only buffers the data. receive waits while the node reads it.
            self._transport.write(self._tls.encrypt(data) if self._tls else data)

    def _count_unsent(self) -> int:
        return 0 if self._transport is None or self._ended else self._transport.get_write_buffer_size()

    async def receive(self) -> bytes:
        while True:
            unsent = self._count_unsent()
            now = time.monotonic()
            left, silence = self.limit(), 0.0
            if self._silent_since is None:
                self._silent_since = now
            else:
                left = min(left, self._silent_since + self.silence - now)
            while not (self._parts or self._ended):
                await self._wait(min(self.alarm(silence), left - silence))
                if self._parts or (silence := time.monotonic() - now) >= left:
                    break
            self._silent_since = None
            if self._parts or self._ended:
                break
            if self._count_unsent() == unsent:  # If the send buffer has shrunk, the node is not silent: it is reading a long request.
                raise socket.timeout("timed out")

        if not self._parts:
            if self._why is not None:
                raise self._why
            return b""
        part = self._parts.popleft()
        self._unread -= len(part)
        if self._unread <= MAX_UNREAD < self._unread + len(part) and self._transport is not None and not self._ended:
            self._transport.resume_reading()
        return part

    def stop(self) -> None:
        self.close()

    def close(self) -> None:
        if self._process != os.getpid():
            # After a fork, the parent shares the loop's selector. Closing the transport here would remove the socket for the parent too.
            return
        transport, self._transport = self._transport, None
        self.connection_lost(None)
        if transport is not None and not self._loop.is_closed():
            transport.abort()  # transport.close would wait for a node that hangs.
        if self._handshake is not None and not self._loop.is_closed():
            self._handshake.cancel()
        closer, self._closer = self._closer, None
        if closer is not None:
            with contextlib.suppress(StopIteration):
                next(closer.aclose().__await__())  # Close the generator now, or the event loop would start a task to do it.

    async def park(self) -> None:
        if self.needs_parking:
            self.needs_parking, self._closer = False, self._close_with_loop()
            await self._closer.asend(None)

    async def _close_with_loop(self) -> AsyncGenerator[None, None]:
        """Close the connection when the event loop ends.

        A loop closes its async generators before it ends. So a client that is never closed leaks no socket, and needs no task for that.
        """
        try:
            yield
        finally:
            self._closer = None
            self.close()

    def _is_in_own_loop(self) -> bool:
        try:
            return asyncio.get_running_loop() is self._loop
        except RuntimeError:
            return False

    def is_quiet(self) -> bool:
        if self._ended or self._parts or not self._is_in_own_loop():
            return False
        if self._poll:  # Poll the socket itself, because the event loop may not have read it yet.
            return not self._poll(0)
        try:
            self._socket.recv(1, socket.MSG_PEEK)
        except OSError as why:
            return isinstance(why, BlockingIOError)
        return False

    def discard(self) -> None:
        if self._process != os.getpid():
            return
        if self._is_in_own_loop():
            self.close()
            return
        try:
            self._loop.call_soon_threadsafe(self.close)
        except RuntimeError:  # The event loop is closed.
            self._socket.close()


async def _report_end(report: Callable[[object], None], scope: object) -> AsyncGenerator[None, None]:
    """Call report when the event loop ends. A loop closes its async generators after its tasks have finished their cleanup."""
    loop = asyncio.get_running_loop()
    try:
        yield
    finally:
        _end_watchers.pop(loop, None)
        report(scope)


class Tasks(Runtime):
    """The Runtime for asyncio, which runs each job as a task of the current event loop."""

    has_costly_jobs = False
    cancellations = (asyncio.CancelledError,)

    def __init__(self) -> None:
        self._running: set[asyncio.Task[Any]] = set()  # keeps the tasks alive, because the event loop has only weak references to them
        self._grace_timer = GraceTimer()

    def scope(self) -> object:
        try:
            return os.getpid(), asyncio.get_running_loop()
        except RuntimeError:
            return None

    def caller(self) -> object:
        return asyncio.current_task()

    async def watch_end(self, report: Callable[[object], None]) -> None:
        loop = asyncio.get_running_loop()
        if loop not in _end_watchers:
            for closed in [other for other in _end_watchers.copy() if other.is_closed()]:
                _end_watchers.pop(closed, None)
            _end_watchers[loop] = watcher = _report_end(report, self.scope())
            await watcher.asend(None)

    def signal(self) -> Signal:
        return _Signal()

    def bell(self) -> Bell:
        return _Bell()

    def call_later(self, seconds: float, call: Callable[[], object]) -> None:
        asyncio.get_running_loop().call_later(seconds, call)

    def _begin(self, work: Work[T], name: str, term: object = None) -> asyncio.Task[T]:
        with tasks_belong_to(term):
            task = asyncio.get_running_loop().create_task(work, name=name)
        self._keep(task)
        return task

    def _begin_protected(self, work: Work[object]) -> ProtectedTask:
        with tasks_belong_to(None):
            task = ProtectedTask(work, loop=asyncio.get_running_loop(), name="doozer-finish")
        self._keep(task)
        return task

    def _keep(self, task: asyncio.Task[Any]) -> None:
        self._running.add(task)
        task.add_done_callback(self._running.discard)

    def spawn(self, work: Work[object], name: str) -> Job:
        return _Task(self._begin(work, name))

    async def open(self, work: Work[T], undo: Callable[[T], Work[object]]) -> T | None:
        """Run work in a task named OPEN_JOB, and return its result, or None if stop_jobs cancels it.

        If the caller is cancelled, and the work still has a result, pass that result to undo.
        """
        task = self._begin(work, OPEN_JOB)
        job = _Task(task)

        async def settle() -> None:
            await job.stop()
            if not task.cancelled() and task.exception() is None:
                await undo(task.result())

        try:
            await job.join()
        except asyncio.CancelledError:
            await self.finish(settle())
            raise
        return None if task.cancelled() else task.result()

    async def run_term(self, term: object, work: Work[object], end: Work[object], announce_end: Callable[[], None]) -> None:
        """Run work in a task that belongs to a term, until work or end returns, or the caller is cancelled. Raise the error of work.

        The term then ends in this order: announce_end is called, the task is stopped, and the tasks that it has left behind are stopped.
        """
        task, ending = self._begin(work, "doozer-work", term), self._begin(end, "doozer-work-end")
        task.add_done_callback(lambda _: task.cancelled() or task.exception())  # or asyncio would log the error as never retrieved
        caller = asyncio.current_task()

        async def stop() -> None:
            await stop_term(term, task, caller)
            await _Task(ending).stop()

        try:
            await asyncio.wait([task, ending], return_when=asyncio.FIRST_COMPLETED)
        finally:
            announce_end()
            await self.finish(stop())
        if task.done() and not task.cancelled():
            task.result()

    async def stop_jobs(self, name: str) -> None:
        """Cancel this runtime's tasks that have the given name in the current event loop, and wait for their end."""
        loop = asyncio.get_running_loop()
        await self.finish_all([_Task(task).stop() for task in self._running if task.get_name() == name and task.get_loop() is loop])

    async def finish_all(self, works: Iterable[Work[object]]) -> None:
        """Run several coroutines concurrently, each protected from cancellation. The caller runs within finish."""
        await asyncio.gather(*map(self._begin_protected, works))

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds)

    async def connect(
        self, host: str, port: int, tls: ssl.SSLContext | None, timeout: float, alarm: Alarm = no_alarm, server_name: str | None = None
    ) -> Connection:
        lookup = await _look_up(host, port, timeout)
        failures: list[OSError] = []
        for address, seconds, is_last in lookup.turns(timeout):
            channel = _Channel(timeout, alarm)
            try:
                await channel.open(address, seconds, tls is None)
                if tls is not None:
                    channel.begin_tls(self, server_name or host, lookup, tls)
                if not is_last:  # Complete the handshake here, so that its failure leads to the next address.
                    await channel.secure(timeout)
                return channel
            except BaseException as why:
                channel.close()
                if not isinstance(why, OSError):
                    raise
                failures.append(why)
        raise lookup.error_after(failures)

    async def offload(self, call: Callable[[], T]) -> T:
        """Run a blocking function in a new daemon thread. A call that hangs in the loop's executor would keep the program from exiting."""
        ended: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        results: list[T] = []
        errors: list[BaseException] = []

        def run() -> None:
            try:
                results.append(call())
            except BaseException as why:  # noqa: BLE001 offload raises it again in the calling task
                errors.append(why)
            _wake_from_thread(ended)

        threading.Thread(target=run, name="doozer-call", daemon=True).start()
        await ended
        if errors:
            raise errors[0]
        return results[0]

    async def finish(self, work: Work[T]) -> T:
        interrupted = _interrupted.get() or asyncio.get_running_loop().create_future()
        if is_interrupted():
            _wake(interrupted)
        token = _interrupted.set(interrupted)
        task: asyncio.Task[T] = self._begin_protected(work)
        _interrupted.reset(token)
        await _outlast(task, interrupted)
        return task.result()

    async def release(self, send: Send, timeout: float, grace: float) -> None:
        task = self._begin_protected(send(self._grace_timer.limit(timeout)))
        await asyncio.wait([task, _interrupted.get() or task], return_when=asyncio.FIRST_COMPLETED)
        limit = self._grace_timer.limit(grace)
        if not await _Task(task).join(limit):
            self._grace_timer.note_expired(limit, grace)
            task.abort()
            await _outlast(task)
        elif not task.cancelled() and isinstance(task.exception(), OUTAGES):
            self._grace_timer.note_expired(limit, grace)
        if task.cancelled():
            raise out_of_time(limit)
        task.result()

    async def guard(self, work: Work[T], settle: Callable[[Job], Work[object]]) -> T:
        task = self._begin(work, "doozer-request")
        job = _Task(task)
        try:
            await job.join()
        except asyncio.CancelledError:
            try:
                await self.finish(settle(job))
            finally:
                await job.stop()
            raise
        return task.result()


async def _look_up(host: str, port: int, timeout: float) -> Lookup:
    """Return the lookup of a host when it has ended, or has taken too long. Each lookup needs a thread, so a fresh result is reused."""
    lookup = Lookup.of(host, port)
    end, pause = time.monotonic() + lookup.patience(timeout), 0.001
    while not lookup.done.is_set():
        left = end - time.monotonic()
        if left <= 0:
            break
        await asyncio.sleep(min(pause, left))
        pause = min(2 * pause, 0.05)
    return lookup
