"""The Python candidate of TestEndOfTerm, which describes its events: python term.py threads|asyncio LOG DIRECTORY"""

from __future__ import annotations

import asyncio
import contextlib
import signal
import sys
import threading
import time
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import doozer

LOG, DIRECTORY = Path(sys.argv[2]), sys.argv[3]
SHAPES = "one-loop", "two-loops", "timer"
PAUSE = 0.02


def has(shape: str, event: str) -> bool:
    """Return whether the log has an event."""
    return f"{shape}: {event}\n" in LOG.read_text(encoding="utf-8")


def record(shape: str, event: str) -> None:
    """Append an event to the log, unless it is there."""
    if not has(shape, event):
        with LOG.open("a", encoding="utf-8") as log:
            log.write(f"{shape}: {event}\n")


def step(shape: str, worker: str, leadership: doozer.Lock | doozer.AsyncLock | None = None) -> bool:
    """Do one step of a worker, unless the term has ended. A task passes no leadership, because it relies on its cancellation."""
    is_late = has(shape, "rival leads")
    if leadership is not None and not leadership.held:
        if worker == "side":
            record(shape, "side stopped")
        return False
    if is_late:
        record(shape, "overlap")
    record(shape, f"{worker} works")
    if worker == "main" and has("all", "error"):
        raise KeyError("a bug")
    return worker != "main" or not has("all", "return")


@contextlib.contextmanager
def recording_end(shape: str) -> Iterator[None]:
    """Record how a call of lead ends."""
    event = "lead stopped"
    try:
        yield
    except (KeyError, doozer.DoozerError):
        event = "lead failed"
    finally:
        record(shape, event)


def await_event(shape: str, event: str) -> None:
    """Block until the log has an event."""
    while not has(shape, event):
        time.sleep(PAUSE)


def run_threads(db: doozer.Client) -> None:
    """Run each candidate in a thread."""
    stop = threading.Event()

    def run_side_loop(shape: str, leadership: doozer.Lock) -> None:
        while step(shape, "side", leadership):
            time.sleep(PAUSE)

    def tick(shape: str, leadership: doozer.Lock) -> None:
        if step(shape, "side", leadership):
            threading.Timer(PAUSE, tick, (shape, leadership)).start()

    def work(shape: str, leadership: doozer.Lock) -> None:
        if shape != "one-loop":
            threading.Thread(target=tick if shape == "timer" else run_side_loop, args=(shape, leadership)).start()
        try:
            while step(shape, "main", leadership):
                if has("all", "denial"):
                    db.set("/forbidden", "")
                time.sleep(PAUSE)
        finally:
            record(shape, "main stopping")
            await_event(shape, "main may stop")
            record(shape, "main stopped")

    def lead(shape: str) -> None:
        with recording_end(shape):
            db.lead(f"{DIRECTORY}/{shape}", partial(work, shape), stop=stop)

    signal.signal(signal.SIGTERM, lambda *_: stop.set())
    for shape in SHAPES:
        threading.Thread(target=lead, args=(shape,)).start()
    while not has("all", "exit"):
        if has("all", "close") and not has("all", "closed"):
            db.close()
            record("all", "closed")
        time.sleep(PAUSE)


async def run_tasks(db: doozer.AsyncClient) -> None:
    """Run each candidate in a task."""
    loop = asyncio.get_running_loop()
    sides: list[asyncio.Task[None]] = []

    async def run_loop(shape: str, worker: str) -> None:
        try:
            while step(shape, worker):
                if worker == "main" and has("all", "denial"):
                    await db.set("/forbidden", "")
                await asyncio.sleep(PAUSE)
        finally:
            record(shape, f"{worker} stopping")
            while not has(shape, f"{worker} may stop"):
                await asyncio.sleep(PAUSE)
            record(shape, f"{worker} stopped")

    def tick(shape: str, leadership: doozer.AsyncLock) -> None:
        if step(shape, "side", leadership):
            loop.call_later(PAUSE, tick, shape, leadership)

    async def work(shape: str, leadership: doozer.AsyncLock) -> None:
        if shape == "two-loops":
            sides.append(asyncio.create_task(run_loop(shape, "side")))
        elif shape == "timer":
            tick(shape, leadership)
        await run_loop(shape, "main")

    async def lead(shape: str) -> None:
        with recording_end(shape):
            await db.lead(f"{DIRECTORY}/{shape}", partial(work, shape))

    candidates = asyncio.gather(*map(lead, SHAPES), return_exceptions=True)
    loop.add_signal_handler(signal.SIGTERM, candidates.cancel)
    while not has("all", "exit"):
        if has("all", "close") and not has("all", "closed"):
            await db.close()
            record("all", "closed")
        await asyncio.sleep(PAUSE)
    with contextlib.suppress(asyncio.CancelledError):
        await candidates


if sys.argv[1] == "threads":
    run_threads(doozer.Client.from_file(timeout=60))
else:
    asyncio.run(run_tasks(doozer.AsyncClient.from_file(timeout=60)))
