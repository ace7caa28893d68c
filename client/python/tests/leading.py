"""Check Client.lead and AsyncClient.lead: python leading.py URL"""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import logging
import os
import queue
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Callable
from unittest import mock

import doozer

URL = sys.argv[1]
LEASE = 3600  # seconds, so that only a resignation frees the election


def until(is_met: Callable[[], object]) -> None:
    """Wait for a condition."""
    end = time.monotonic() + 60
    while not is_met():
        assert time.monotonic() < end, "the condition is not met"
        time.sleep(0.005)


def fail_first(db: Any, errors: list[doozer.DoozerError]) -> None:
    """Let the next requests of a client fail with these errors."""
    ask = db._nodes.ask

    async def fail_or_ask(*args: Any, **named: Any) -> Any:
        if errors:
            raise errors.pop()
        return await ask(*args, **named)

    db._nodes.ask = fail_or_ask


def passing_errors() -> list[doozer.DoozerError]:
    """Return the errors of an outage, of a refused login and of a full store."""
    return [doozer.Unavailable("down"), doozer.Denied("late", status=401), doozer.DoozerError("full", status=507)]


def check_terms(threads: ThreadPoolExecutor) -> None:
    """The candidate outlasts errors at its start, a deleted place and a lost session. It resigns only after its work has returned."""
    terms: queue.Queue[doozer.Lock] = queue.Queue()
    stop = threading.Event()

    def work(leadership: doozer.Lock) -> None:
        terms.put(leadership)
        leadership.wait_lost()
        db.commit(leadership.check, doozer.put("/finished", str(leadership.token)))  # This raises Mismatch after a loss.

    with doozer.Client(URL, timeout=60) as db:
        fail_first(db, passing_errors())
        call = threads.submit(db.lead, "/terms", work, "me", LEASE, stop)
        first = terms.get(timeout=60)
        assert admin.leader("/terms") == (b"me", first.token)
        admin.delete(first.check["path"], now=True)
        second = terms.get(timeout=60)
        admin.delete(second.session.check["path"], now=True)
        third = terms.get(timeout=60)
        assert first.token < second.token < third.token and third.held and not admin.walk("/finished").files
        stop.set()
        call.result(60)
        assert admin.get("/finished").text == str(third.token) and not admin.list("/terms")


def check_close(threads: ThreadPoolExecutor) -> None:
    """close ends a waiting candidate, a leader, a leader that closes its own client, and a candidate without a cluster."""
    clients = [doozer.Client(URL, timeout=60) for _ in range(2)]
    calls = []
    for db in clients:
        calls.append(threads.submit(db.lead, "/close", lambda leadership: leadership.wait_lost(), lease=LEASE))
        until(lambda: len(admin.list("/close")) == len(calls))
    for db in reversed(clients):
        db.close()
        calls.pop().result(60)
        assert len(admin.list("/close")) == len(calls)

    own = doozer.Client(URL, timeout=60)
    own.lead("/close", lambda _: own.close(), lease=LEASE)
    assert not admin.list("/close")

    stop, errors = threading.Event(), [doozer.Unavailable("down")] * 1000
    with doozer.Client(URL, timeout=60) as db:
        fail_first(db, errors)
        call = threads.submit(db.lead, "/close", print, stop=stop)
        until(lambda: len(errors) < 999)
        stop.set()
        call.result(60)


def check_errors(threads: ThreadPoolExecutor) -> None:
    """A return, an outage or a denial in the work leads to the next term. Another error of the work ends the call, and so does a bad path."""
    results: list[BaseException | None] = [KeyError("a bug"), doozer.OutcomeUnknown("down"), doozer.Denied("a rule", status=403), None]

    def work(_: doozer.Lock) -> None:
        if result := results.pop():
            raise result

    assert isinstance(threads.submit(admin.lead, "/errors", work, lease=LEASE).exception(60), KeyError) and not results
    results.append(SystemExit())
    assert isinstance(threads.submit(admin.lead, "/errors", work, lease=LEASE).exception(60), SystemExit)
    assert not admin.list("/errors")
    for path, says in ("/errors/*", "bad path"), ("/finished", "not a directory"):
        assert says in str(threads.submit(admin.lead, path, work).exception(60))


async def check_tasks() -> None:
    """The loss of the leadership, a cancellation and close each cancel the work, which can still use its check in the last two cases."""
    terms: asyncio.Queue[doozer.AsyncLock] = asyncio.Queue()

    async def work(leadership: doozer.AsyncLock) -> None:
        terms.put_nowait(leadership)
        try:
            await asyncio.Future()
        finally:
            await db.commit(leadership.check, doozer.put("/cleaned", str(leadership.token)))

    async with doozer.AsyncClient(URL, timeout=60) as db:
        fail_first(db, passing_errors())
        call = asyncio.create_task(db.lead("/tasks", work, lease=LEASE))
        await db.delete((await terms.get()).check["path"], now=True)
        term = await terms.get()
        call.cancel()
        await asyncio.wait([call])
        assert call.cancelled() and (await db.get("/cleaned")).text == str(term.token) and not await db.list("/tasks")

        wrong = await asyncio.gather(db.lead("/tasks", lambda _: None), return_exceptions=True)
        assert "async function" in str(wrong[0])
        call = asyncio.create_task(db.lead("/tasks", work, lease=LEASE))
        term = await terms.get()
    await call
    assert admin.get("/cleaned").text == str(term.token) and not admin.list("/tasks")
    assert asyncio.all_tasks() == {asyncio.current_task()}


async def check_left_tasks() -> None:
    """The end of a term cancels the tasks that descend from its work. It spares those of the library and of the rest of the program."""
    left: list[asyncio.Task[Any]] = []
    kept: list[Any] = []
    cleaned = asyncio.Event()

    async def start_child() -> None:
        left.append(asyncio.create_task(asyncio.Event().wait()))

    async def clean_up() -> None:
        try:
            await asyncio.Future()
        finally:
            await start_child()
            await asyncio.wait_for(db.set("/left", "cleaned"), 60)
            cleaned.set()

    async def work(_: doozer.AsyncLock) -> None:
        if kept:
            raise KeyError("the second term")
        kept.extend([await db.mirror("/left"), await db.session(LEASE)])
        kept.append(contextvars.Context().run(asyncio.create_task, asyncio.Event().wait()))
        await asyncio.create_task(start_child())
        await asyncio.gather(clean_up(), deny())

    async with doozer.AsyncClient(URL, timeout=60) as db:
        other = asyncio.create_task(asyncio.Event().wait())
        result = await asyncio.gather(db.lead("/leaving", work, lease=LEASE), return_exceptions=True)
        assert isinstance(result[0], KeyError) and cleaned.is_set() and [task.cancelled() for task in left] == [True, True]
        mirror, session, detached = kept
        await mirror.wait(await db.set("/left", "live"))
        assert not any([await job.join(0) for job in session._jobs]) and detached.cancel() and other.cancel()


async def check_stop_from_within() -> None:
    """The work, or a task of it, closes the session or the client, or cancels the call of lead and awaits it. The call ends each time."""

    async def close_session(leadership: doozer.AsyncLock) -> None:
        await leadership.session.close()

    async def close_client(_: doozer.AsyncLock) -> None:
        await db.close()

    async def cancel_call(_: doozer.AsyncLock) -> None:
        call.cancel()
        with contextlib.suppress(asyncio.CancelledError):
            await call

    async def cancel_and_gather(_: doozer.AsyncLock) -> None:
        call.cancel()
        await asyncio.gather(call, return_exceptions=True)

    async def await_call_in_cleanup(_: doozer.AsyncLock) -> None:
        call.cancel()
        try:
            await asyncio.Future()
        finally:
            await asyncio.sleep(0)
            await asyncio.gather(call, return_exceptions=True)

    async def work(leadership: doozer.AsyncLock) -> None:
        if stoppers:
            raise KeyError("the second term")
        stoppers.append(asyncio.create_task(stop(leadership)) if in_task else asyncio.current_task())
        await (asyncio.Future() if in_task else stop(leadership))

    for stop in close_session, close_client, cancel_call, cancel_and_gather, await_call_in_cleanup:
        for in_task in True, False:
            stoppers: list[Any] = []
            async with doozer.AsyncClient(URL, timeout=60) as db:
                call = asyncio.create_task(db.lead("/within", work, lease=LEASE))
                await asyncio.wait([call], timeout=60)
                if not call.done():  # asyncio.run would wait for the call without limit
                    print("lead has not ended:", stop.__name__, in_task, flush=True)
                    os._exit(1)
                assert call.cancelled() or isinstance(call.exception(), KeyError) == (stop is close_session)
                assert not admin.list("/within") and (await asyncio.wait(stoppers, timeout=60))[0]


async def check_stubborn_task() -> None:
    """A task that ignores its cancellation delays the resignation, and the log names it."""
    may_end, works = asyncio.Event(), asyncio.Event()

    async def ignore_cancellation() -> None:
        works.set()
        with contextlib.suppress(asyncio.CancelledError):
            await asyncio.Future()
        await may_end.wait()

    async def work(_: doozer.AsyncLock) -> None:
        await asyncio.shield(asyncio.create_task(ignore_cancellation()))

    with mock.patch("doozer._term_tasks.SLOW_STOP", 0), mock.patch("doozer._term_tasks.log") as log:
        async with doozer.AsyncClient(URL, timeout=60) as db:
            call = asyncio.create_task(db.lead("/stubborn", work, lease=LEASE))
            await works.wait()
            call.cancel()
            await asyncio.to_thread(until, lambda: "ignore_cancellation" in str(log.warning.call_args))
            assert await db.leader("/stubborn")
            may_end.set()
            await asyncio.wait([call])


async def deny() -> None:
    """Fail as a write does that a rule forbids."""
    await asyncio.sleep(0)
    raise doozer.Denied("a rule", status=403)


async def check_groups() -> None:
    """Denials in nested task groups lead to the next term, and a bug among them ends the call. No cleanup of a gather is interrupted."""
    events: list[str] = []
    works = asyncio.Event()

    async def fail_in_group() -> None:
        async with asyncio.TaskGroup() as group:
            group.create_task(deny())

    async def fail(_: doozer.AsyncLock) -> None:
        events.append("term")
        async with asyncio.TaskGroup() as group:
            group.create_task(fail_in_group())
            try:
                await asyncio.Future()
            finally:
                assert len(events) == 1

    async def clean_up() -> None:
        try:
            works.set()
            await asyncio.Future()
        finally:
            await asyncio.wait_for(db.set("/gathered", ""), 60)
            events.append("cleaned")

    async with doozer.AsyncClient(URL, timeout=60) as db:
        result = await asyncio.gather(db.lead("/groups", fail, lease=LEASE), return_exceptions=True)
        assert "AssertionError" in repr(result[0]) and events == ["term", "term"], result
        call = asyncio.create_task(db.lead("/groups", lambda _: asyncio.gather(asyncio.Event().wait(), clean_up()), lease=LEASE))
        await works.wait()
        call.cancel()
        await asyncio.wait([call])
        assert events[-1] == "cleaned"


logging.getLogger("doozer").setLevel(logging.ERROR)
with doozer.Client(URL, timeout=60) as admin, ThreadPoolExecutor() as pool:
    for check in check_terms, check_close, check_errors:
        check(pool)
    async_checks = [check_tasks, check_left_tasks, check_stop_from_within, check_stubborn_task]
    for async_check in async_checks + ([check_groups] if hasattr(asyncio, "TaskGroup") else []):
        asyncio.run(async_check(), debug=False)
print("all is well")
