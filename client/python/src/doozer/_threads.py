"""The runtime of the client for threads. Its coroutines block, and never suspend."""

from __future__ import annotations

import os
import ssl
import threading
import time
from collections import deque
from math import inf
from typing import Callable

from ._cleanup import GraceTimer, Send, release_in_thread
from ._connection import BlockingConnection
from ._forks import begin_job, note_inherited, stop_inherited_job
from ._runtime import Alarm, Bell, Connection, Job, Runtime, Signal, T, Work, no_alarm
from ._survey import try_to_spawn


def run_blocking(work: Work[T]) -> T:
    """Run a coroutine without an event loop, and return its result. It must wait only through the runtime Threads, which blocks."""
    try:
        work.send(None)
    except StopIteration as end:
        result: T = end.value
        return result
    work.close()
    raise RuntimeError("this coroutine needs an event loop: use doozer.AsyncClient")


class _Signal(threading.Condition):
    async def until(self, is_met: Callable[[], object], timeout: float | None = None) -> bool:
        end = inf if timeout is None else time.monotonic() + timeout
        while not is_met():
            if (left := end - time.monotonic()) <= 0:
                return False
            note_inherited(self)
            self.wait(None if timeout is None else left)
            stop_inherited_job(self.wait)
        return True

    def end_waits_in_child(self) -> None:
        if self.acquire(blocking=False):  # If the lock is taken, the fork has ended the thread that held it.
            self.notify_all()
            self.release()


class _Bell:
    def __init__(self) -> None:
        self._silent = threading.Lock()  # a lock that serves as the bell: ring releases it, and wait acquires it
        self._silent.acquire()
        note_inherited(self)

    def ring(self) -> None:
        if self._silent.locked():
            try:
                self._silent.release()
            except RuntimeError:
                pass  # Another thread has rung the bell first.

    end_waits_in_child = ring

    async def wait(self, timeout: float | None = None) -> bool:
        has_rung = self._silent.acquire(True, -1 if timeout is None else max(timeout, 0))
        stop_inherited_job()
        return has_rung


def _run_job(work: Work[object], process: int) -> None:
    begin_job(process)
    run_blocking(work)
    stop_inherited_job()  # A forked child no longer knows this thread, so ending the thread there would raise an error.


class _Thread:
    def __init__(self, work: Work[object], name: str) -> None:
        self._thread = threading.Thread(target=_run_job, args=(work, os.getpid()), name=name, daemon=True)
        self._thread.start()

    async def join(self, timeout: float | None = None) -> bool:
        self._thread.join(timeout)
        stop_inherited_job()
        return not self._thread.is_alive()

    def cancel(self) -> None:
        pass

    async def stop(self) -> None:
        pass


class _Timer:
    """Runs the delayed calls of Threads.call_later in one thread, which ends when no call is left."""

    def __init__(self, runtime: Runtime) -> None:
        self._runtime, self.process = runtime, os.getpid()
        self._lock = threading.RLock()  # guards _calls and _runs; never held during a wait
        self._calls: deque[tuple[float, Callable[[], object]]] = deque()
        self._runs = False

    def add(self, due: float, call: Callable[[], object]) -> None:
        with self._lock:
            self._calls.append((due, call))
            ran, self._runs = self._runs, True
        if not ran and try_to_spawn(self._runtime, self._run(), "doozer-timer") is None:
            self._runs = False

    async def _run(self) -> None:
        while True:
            with self._lock:
                if not self._calls:
                    self._runs = False
                    return
                due, call = self._calls.popleft()
            if (left := due - time.monotonic()) > 0:
                await self._runtime.sleep(left)
            call()


class Threads(Runtime):
    """The Runtime for threads, which runs each job in a thread. Jobs cannot be cancelled."""

    has_costly_jobs = True
    cancellations = ()
    _timer: _Timer | None = None

    def __init__(self) -> None:
        self._grace_timer = GraceTimer()

    def scope(self) -> object:
        return os.getpid()

    def caller(self) -> object:
        return threading.get_ident()

    async def watch_end(self, report: Callable[[object], None]) -> None:
        pass

    def signal(self) -> Signal:
        return _Signal()

    def bell(self) -> Bell:
        return _Bell()

    def spawn(self, work: Work[object], name: str) -> Job:
        job = _Thread(work, name)
        stop_inherited_job()
        return job

    def call_later(self, seconds: float, call: Callable[[], object]) -> None:
        if self._timer is None or self._timer.process != os.getpid():
            self._timer = _Timer(self)
        self._timer.add(time.monotonic() + seconds, call)

    async def sleep(self, seconds: float) -> None:
        time.sleep(seconds)  # noqa: ASYNC251 this runtime blocks
        stop_inherited_job()

    async def connect(
        self, host: str, port: int, tls: ssl.SSLContext | None, timeout: float, alarm: Alarm = no_alarm, server_name: str | None = None
    ) -> Connection:
        return BlockingConnection(host, port, tls, timeout, alarm, server_name)

    async def offload(self, call: Callable[[], T]) -> T:
        try:
            return call()
        finally:
            stop_inherited_job()

    async def finish(self, work: Work[T]) -> T:
        return await work

    async def release(self, send: Send, timeout: float, grace: float) -> None:
        await release_in_thread(send, timeout, grace, self._grace_timer)

    async def guard(self, work: Work[T], settle: Callable[[Job], Work[object]]) -> T:
        return await work
