"""What the client needs from threads or from asyncio.

The logic of the client exists once, in coroutines that wait only through a Runtime. That of asyncio suspends them. That of
threads blocks instead, so there a coroutine ends in its first step, without an event loop: see _threads.run_blocking.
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

# A wait for a node calls its alarm with the seconds of silence so far, beginning with 0. The alarm returns the seconds until its next
# call, or raises Overtaken.
Alarm = Callable[[float], float]


class Overtaken(Exception):
    """Another node has answered the request."""


def no_alarm(_: float) -> float:
    """The Alarm that never interrupts a wait."""
    return inf


def slices(timeout: float, alarm: Alarm) -> Iterator[float]:
    """Divide a wait of timeout seconds at the calls of an alarm. There is at least one part."""
    begun, silence = time.monotonic(), 0.0
    while (part := alarm(silence)) < timeout - silence:
        yield part
        if (silence := time.monotonic() - begun) >= timeout:
            return
    yield timeout - silence


class Connection(ABC):
    """A connection for one request at a time. All of its calls end in time."""

    def __init__(self, silence: float, alarm: Alarm) -> None:
        self.alarm = alarm  # of all waits
        self.silence = silence  # seconds after which a call fails if the other side does nothing
        self.end = inf  # when all calls fail
        self.needs_parking = False  # park has something to do
        self.dialed_at = time.monotonic()
        self.served_at = self.wrote_at = -inf  # when its node has last served a request on it, and a write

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
        """Return the next bytes, or none at the end. Cancellation loses no bytes."""

    @abstractmethod
    def stop(self) -> None:
        """End the calls of other threads or tasks."""

    @abstractmethod
    def close(self) -> None:
        """Release the socket."""

    @abstractmethod
    async def park(self) -> None:
        """Prepare for a time without a request. This never waits."""

    @abstractmethod
    def is_quiet(self) -> bool:
        """Return whether the caller can use an idle connection: the other side has neither sent anything nor closed it."""

    @abstractmethod
    def discard(self) -> None:
        """Close an idle connection, from any thread. That of a parent process stays usable there."""


class Signal(Protocol):
    """A reentrant lock for some state, which also announces changes of that state."""

    def __enter__(self) -> object: ...

    def __exit__(self, kind: type[BaseException] | None, why: BaseException | None, trace: TracebackType | None, /) -> object: ...

    def notify_all(self) -> None:
        """Announce a change. The caller holds the lock."""

    async def until(self, is_met: Callable[[], object], timeout: float | None = None) -> bool:
        """Wait for a condition, for timeout seconds at most, and return whether it is met. The caller holds the lock."""


class Bell(Protocol):
    """Wakes one reader. It costs less than a Signal, which counts where each change of a watch rings it."""

    def ring(self) -> None:
        """End the wait of a reader that has looked at the state before this call."""

    async def wait(self, timeout: float | None = None) -> bool:
        """Wait for a ring, for timeout seconds at most, and return whether it has come. The wait can end without a reason, as after a fork."""


class Job(Protocol):
    """Work in the background: a thread or a task."""

    async def join(self, timeout: float | None = None) -> bool:
        """Wait for the end, for timeout seconds at most, and return whether the job has ended."""

    def cancel(self) -> None:
        """Cancel a task. A thread cannot be cancelled: it has to notice by itself that it should end."""

    async def stop(self) -> None:
        """Cancel a task, and wait for its end. For a thread, do nothing."""


class Runtime(Protocol):
    """Threads, or asyncio."""

    has_costly_jobs: bool  # to begin or to wake one costs as much as a request, and Job.stop does nothing

    def scope(self) -> object:
        """Return what identifies the process and the event loop of the caller. A job serves no other one."""

    def caller(self) -> object:
        """Return what identifies the calling thread or task."""

    async def watch_end(self, report: Callable[[object], None]) -> None:
        """Call report with the present scope when that ends before the process does. It is called once for each scope."""

    def signal(self) -> Signal:
        """Return a new signal."""

    def bell(self) -> Bell:
        """Return a new bell."""

    def spawn(self, work: Work[object], name: str) -> Job:
        """Begin work in the background.

        The start of a thread is a wait, which gevent.Timeout or KeyboardInterrupt can interrupt. The work then runs although this
        call raises, so the caller has to tell the work to end.
        """

    def call_later(self, seconds: float, call: Callable[[], object]) -> None:
        """Call a function that does not wait, after some time and after the earlier ones. It is lost if the process or the loop ends first."""

    async def sleep(self, seconds: float) -> None:
        """Let other work run for some time."""

    async def connect(self, host: str, port: int, tls: ssl.SSLContext | None, timeout: float, alarm: Alarm = no_alarm) -> Connection:
        """Connect within timeout seconds for each step. Connection.secure has to follow."""

    async def offload(self, call: Callable[[], T]) -> T:
        """Call a function that blocks, without blocking other work. Cancellation does not end the function."""

    async def finish(self, work: Work[T]) -> T:
        """Do work to its end. Cancellation takes effect only then, so the work needs a time limit."""

    async def release(self, send: Callable[[float], Work[object]], timeout: float, grace: float) -> None:
        """Send a repeatable release, as a part of the work of finish. send gets its time limit.

        That is timeout seconds. If the caller of finish is interrupted, before the call or during it, only grace seconds are left,
        or less if another release has just used them up.
        """

    async def guard(self, work: Work[T], settle: Callable[[Job], Work[object]]) -> T:
        """Do work that may have sent a request when the caller is cancelled. Then settle runs, and only after it the work is cancelled."""


class Flag:
    """A fact that jobs can wait for."""

    def __init__(self, runtime: Runtime) -> None:
        self._runtime = runtime
        self._signals: list[Signal] = []  # most flags never have a waiter. If several threads add a signal at once, the first one counts
        self.is_set = False

    def set(self) -> None:
        """Set the flag, and wake all that wait."""
        self.is_set = True
        if self._signals:
            with self._signals[0]:
                self._signals[0].notify_all()

    def clear(self) -> None:
        """Let later calls of wait wait again."""
        self.is_set = False

    async def wait(self, timeout: float | None = None) -> bool:
        """Wait until the flag is set, for timeout seconds at most, and return whether it is."""
        if not self._signals:
            self._signals.append(self._runtime.signal())
        with self._signals[0]:
            return await self._signals[0].until(lambda: self.is_set, timeout)
