"""The runtime of the client for threads. Its coroutines block, and never suspend."""

from __future__ import annotations

import os
import ssl
import threading
import time
from typing import Callable

from ._connection import BlockingConnection
from ._runtime import Connection, Job, Runtime, Signal, T, Work


def run_blocking(work: Work[T]) -> T:
    """Return the result of a coroutine that waits only through Threads."""
    try:
        work.send(None)
    except StopIteration as end:
        result: T = end.value
        return result
    work.close()
    raise RuntimeError("this coroutine needs an event loop: use doozer.AsyncClient")


class _Signal(threading.Condition):
    async def until(self, is_met: Callable[[], object], timeout: float | None = None) -> bool:
        return bool(self.wait_for(is_met, timeout))


class _Thread:
    def __init__(self, work: Work[object], name: str) -> None:
        self._thread = threading.Thread(target=run_blocking, args=(work,), name=name, daemon=True)
        self._thread.start()

    async def join(self, timeout: float | None = None) -> bool:
        self._thread.join(timeout)
        return not self._thread.is_alive()

    def cancel(self) -> None:
        pass

    async def stop(self) -> None:
        pass


class Threads(Runtime):
    """Runs each job in a thread. Nothing is ever cancelled."""

    def scope(self) -> object:
        return os.getpid()

    def signal(self) -> Signal:
        return _Signal()

    def spawn(self, work: Work[object], name: str) -> Job:
        return _Thread(work, name)

    async def sleep(self, seconds: float) -> None:
        time.sleep(seconds)  # noqa: ASYNC251 this runtime blocks

    async def connect(self, host: str, port: int, tls: ssl.SSLContext | None, timeout: float) -> Connection:
        return BlockingConnection(host, port, tls, timeout)

    async def offload(self, call: Callable[[], T]) -> T:
        return call()

    async def finish(self, work: Work[T]) -> T:
        return await work

    async def guard(self, work: Work[T], settle: Callable[[Job], Work[object]]) -> T:
        return await work
