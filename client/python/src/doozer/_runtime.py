"""The interface between the client's logic and either threads or asyncio.

The logic exists once, in coroutines that wait only through a Runtime. The runtime for asyncio suspends them. The runtime for threads blocks
instead, so a coroutine runs to its end in one step, without an event loop: see _threads.run_blocking.
"""

from __future__ import annotations

import socket
import ssl
import time
from abc import ABC, abstractmethod
from collections.abc import Coroutine, Iterator
from math import inf
from types import TracebackType
from typing import Any, Callable, Protocol, TypeVar

from ._timeouts import MAX_WAIT

T = TypeVar("T")
Work = Coroutine[Any, Any, T]

# An Alarm is a callback that runs while an attempt waits for a node. It gets the seconds of silence so far, beginning with 0. It returns
# the seconds until its next call, or raises Overtaken to end the wait.
Alarm = Callable[[float], float]


class Overtaken(Exception):
    """An Alarm raises this to end a wait, because another attempt has been answered, or another connection has become free."""


def no_alarm(_: float) -> float:
    """The Alarm that never interrupts a wait."""
    return inf


def slices(timeout: float, alarm: Alarm) -> Iterator[float]:
    """Split a wait of timeout seconds into parts, and call the alarm before each one. Yield the seconds of each part, at least once."""
    begun, silence = time.monotonic(), 0.0
    while (part := alarm(silence)) < timeout - silence:
        yield part
        if (silence := time.monotonic() - begun) >= timeout:
            return
    yield timeout - silence


class Connection(ABC):
    """A connection that carries one request at a time. All of its calls have a time limit."""

    def __init__(self, silence: float, alarm: Alarm) -> None:
        self.alarm = alarm  # the Alarm that all waits on this connection call
        self.silence = silence  # A call fails if the other side is silent for this many seconds.
        self.end = inf  # the deadline after which every call fails
        self.needs_parking = False  # true if park has to be called before the connection becomes idle
        self.dialed_at = time.monotonic()
        self.served_at = self.wrote_at = -inf  # when the node last served any request on this connection, and when it last served a write

    def limit(self) -> float:
        """Return how many seconds the next call may wait, or raise an error if the time is over."""
        left = min(self.silence, MAX_WAIT, self.end - time.monotonic())
        if left <= 0:
            raise socket.timeout("no complete answer in time")
        return left

    @abstractmethod
    async def secure(self, timeout: float) -> None:
        """Complete the TLS handshake, if there is one. After socket.timeout or a cancellation, another call continues it."""

    @abstractmethod
    async def send(self, data: bytes) -> None:
        """Send all bytes."""

    @abstractmethod
    async def receive(self) -> bytes:
        """Return the next bytes, or b"" when the connection has ended. Cancellation loses no bytes."""

    @abstractmethod
    def stop(self) -> None:
        """Interrupt the calls that other threads or tasks are making on this connection."""

    @abstractmethod
    def close(self) -> None:
        """Release the socket."""

    @abstractmethod
    async def park(self) -> None:
        """Prepare the connection for being idle: with asyncio, ensure that it closes with its event loop. This never suspends."""

    @abstractmethod
    def is_quiet(self) -> bool:
        """Return whether the caller can use an idle connection: the other side has neither sent anything nor closed it."""

    @abstractmethod
    def discard(self) -> None:
        """Close an idle connection, from any thread. A connection that was inherited by a fork stays usable in the parent."""


class Signal(Protocol):
    """A condition variable: a reentrant lock for some state, with a way to wait for changes of that state."""

    def __enter__(self) -> object: ...

    def __exit__(self, kind: type[BaseException] | None, why: BaseException | None, trace: TracebackType | None, /) -> object: ...

    def notify_all(self) -> None:
        """Announce a change. The caller holds the lock."""

    async def until(self, is_met: Callable[[], object], timeout: float | None = None) -> bool:
        """Wait until is_met returns true, for at most timeout seconds, and return whether it has. The caller holds the lock."""


class Bell(Protocol):
    """Wakes a single reader. It is cheaper than a Signal, which matters because each change of a watch rings a bell."""

    def ring(self) -> None:
        """Wake the reader. If it is not waiting, its next wait returns at once."""

    async def wait(self, timeout: float | None = None) -> bool:
        """Wait for a ring, for at most timeout seconds, and return whether one came. The wait can end spuriously, as after a fork."""


class Job(Protocol):
    """Work in the background: a thread or a task."""

    async def join(self, timeout: float | None = None) -> bool:
        """Wait for the end, for timeout seconds at most, and return whether the job has ended."""

    def cancel(self) -> None:
        """Cancel a task. A thread cannot be cancelled: it has to notice by itself that it should end."""

    async def stop(self) -> None:
        """Cancel a task, and wait for its end. For a thread, do nothing."""


class Runtime(Protocol):
    """The concurrency primitives that the client's logic uses. Threads and Tasks (for asyncio) implement them."""

    has_costly_jobs: bool  # true for threads: starting or waking a job costs as much as a request, and Job.stop does nothing
    cancellations: tuple[type[BaseException], ...]  # the exceptions that a cancelled call gets; threads have none

    def scope(self) -> object:
        """Return a value that identifies the caller's process and event loop. A job runs only in the scope that has started it."""

    def caller(self) -> object:
        """Return a value that identifies the calling thread or task."""

    async def watch_end(self, report: Callable[[object], None]) -> None:
        """Arrange that report is called with the current scope when the event loop ends. It is called only once for each scope."""

    def signal(self) -> Signal:
        """Return a new Signal, which is this runtime's condition variable."""

    def bell(self) -> Bell:
        """Return a new Bell, which wakes a single reader."""

    def spawn(self, work: Work[object], name: str) -> Job:
        """Start work in the background.

        Starting a thread blocks briefly, and gevent.Timeout or KeyboardInterrupt can interrupt that. The work then runs although this call
        raises, so the caller has to tell the work to end.
        """

    def call_later(self, seconds: float, call: Callable[[], object]) -> None:
        """Call a non-blocking function after some seconds. With threads, the calls run in the order in which they were scheduled.

        The call is lost if the process or the event loop ends first.
        """

    async def sleep(self, seconds: float) -> None:
        """Let other work run for some time."""

    async def connect(
        self, host: str, port: int, tls: ssl.SSLContext | None, timeout: float, alarm: Alarm = no_alarm, server_name: str | None = None
    ) -> Connection:
        """Open a connection, with timeout seconds for each step. The caller has to call Connection.secure next.

        server_name replaces host in the TLS handshake.
        """

    async def offload(self, call: Callable[[], T]) -> T:
        """Call a function that blocks, without blocking other work. Cancellation does not end the function."""

    async def finish(self, work: Work[T]) -> T:
        """Run work to its end, even if the caller is cancelled. The cancellation is raised afterwards, so the work needs a time limit."""

    async def release(self, send: Callable[[float], Work[object]], timeout: float, grace: float) -> None:
        """Send a request that releases something, such as a lock. The caller runs within finish. send must be safe to repeat.

        send gets its time limit, which is normally timeout seconds. If the caller of finish is interrupted, before or during this call,
        only grace seconds remain. Both limits are shorter if another release has just run out of time.
        """

    async def guard(self, work: Work[T], settle: Callable[[Job], Work[object]]) -> T:
        """Run work whose request may already be sent when the caller is cancelled.

        On cancellation, first run settle, which can wait for the work or undo it, and only then cancel the work.
        """


class Flag:
    """A boolean that threads or tasks can wait for, like threading.Event."""

    def __init__(self, runtime: Runtime) -> None:
        self._runtime = runtime
        # The signal is created by the first wait, because most flags never have a waiter. If several threads add one at once, all use the
        # first.
        self._signals: list[Signal] = []
        self.is_set = False

    def set(self) -> None:
        """Set the flag, and wake all waiters."""
        self.is_set = True
        if self._signals:
            with self._signals[0]:
                self._signals[0].notify_all()

    def clear(self) -> None:
        """Clear the flag, so that later calls of wait block again."""
        self.is_set = False

    async def wait(self, timeout: float | None = None) -> bool:
        """Wait until the flag is set, for at most timeout seconds. Return whether it is set."""
        if not self._signals:
            self._signals.append(self._runtime.signal())
        with self._signals[0]:
            return await self._signals[0].until(lambda: self.is_set, timeout)
