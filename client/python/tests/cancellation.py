"""Check the client for asyncio against a node, whose address is the first argument: above all, that cancellation leaves nothing behind."""

from __future__ import annotations

import asyncio
import contextlib
import gc
import itertools
import logging
import os
import sys
import tempfile
import threading
import time
from collections.abc import Awaitable
from typing import Callable
from urllib.parse import urlsplit

from stalls import ignore_stalls

import doozer
from doozer import _session

URL = sys.argv[1]
LEASE = 600  # seconds; nothing may be cleaned up only because a session ends


class Loop(asyncio.SelectorEventLoop):
    """A loop that cancels a task after some of its own steps. These include the steps of the tasks that this one begins."""

    victim: asyncio.Task | None = None
    steps, cancel_at, has_hit = 0, (), False

    def hit(self, victim: asyncio.Task) -> None:
        self.has_hit |= victim.cancel()

    def call_soon(self, callback, *args, context=None):
        self.steps += 1
        if self.victim is not None and self.steps in self.cancel_at:
            super().call_soon(self.hit, self.victim)
        return super().call_soon(callback, *args, context=context)


def count_sockets() -> int:
    count = 0
    for number in os.listdir("/dev/fd"):
        with contextlib.suppress(OSError):  # that of the list itself
            count += os.fstat(int(number)).st_mode >> 12 == 0o14
    return count


async def await_true(condition: Callable[[], Awaitable[object]]) -> None:
    end = time.monotonic() + 60
    while not await condition():
        assert time.monotonic() < end, "the condition is not met"
        await asyncio.sleep(0.005)


async def paths(db: doozer.AsyncClient, glob: str) -> list[str]:
    return [file.path for file in (await db.walk(glob)).files]


async def cancel_everywhere(db: doozer.AsyncClient, use: Callable[[], Awaitable[object]], *globs: str) -> None:
    """Cancel some work at each of its steps, in every other run several times. Afterwards the files of the globs are as before."""
    loop = asyncio.get_running_loop()
    pool = db.nodes._pools[0]
    before = [await paths(db, glob) for glob in globs]
    for step in itertools.count(1):
        db.nodes.close_idle()
        await asyncio.sleep(0)  # for the socket of the last request
        tasks, sockets = asyncio.all_tasks(), count_sockets()
        task = loop.create_task(use())
        loop.steps, loop.cancel_at, loop.victim, loop.has_hit = 0, range(step, step + (40 if step % 2 else 1), 4), task, False
        await asyncio.wait([task])
        loop.victim = None

        what = use.__name__, step
        assert asyncio.all_tasks() <= tasks, (what, asyncio.all_tasks() - tasks)
        assert count_sockets() <= sockets + len(pool._idle) + len(pool._reserved), what
        assert not any(lane._admitted or lane._waiting for lane in (pool.requests, pool.renewals, pool.waits)), what
        assert [await paths(db, glob) for glob in globs] == before, what
        if not task.cancelled():
            task.result()
            assert step > 5 and not loop.has_hit, (what, "a cancellation was swallowed")
            return


async def check_cancellation(db: doozer.AsyncClient, folder: str) -> None:
    rev = await db.set("/c/a", "1")
    await db.set("/c/a", "2")

    async def read() -> None:
        await db.get("/c/a")

    async def watch() -> None:
        async for _ in db.watch("/c/*", rev):
            await asyncio.sleep(0)
            break

    async def follow() -> None:
        async with db.follow("/c/*") as changes:
            await changes.__anext__()

    async def mirror() -> None:
        async with db.mirror("/c/*", save=folder + "/copy") as files:
            await files.wait(rev)

    async def discover() -> None:
        async with db.discover("/nobody") as service:
            await service.updates().__anext__()

    async def session() -> None:
        async with db.session(LEASE) as own:
            await own.set("/c/own", "")

    async def register() -> None:
        async with db.register("/c", "server", "x", doozer.HealthCheck(asyncio.sleep, timeout=600)):
            pass

    gc.disable()  # nothing may depend on it
    for use in (read, watch, follow, mirror, discover):
        await cancel_everywhere(db, use)
    assert os.listdir(folder) == ["copy"]
    for use in (session, register):
        await cancel_everywhere(db, use, "/ctl/sess/*")
    gc.enable()

    async with db.session(LEASE) as own, db.session(LEASE) as other:

        async def lock() -> None:
            async with own.lock("/l"):
                await asyncio.sleep(0)

        await cancel_everywhere(db, lock, "/l/*")
        async with other.lock("/l"):
            for steps in range(1, 40):
                await cancel_waiter(db, own, steps)
        await (await own.lock("/l", timeout=0)).release()


async def cancel_waiter(db: doozer.AsyncClient, session: doozer.AsyncSession, steps: int) -> None:
    """Cancel a candidate that waits behind another session, after some turns of the loop. The last ones have their place by then."""
    waiter = asyncio.create_task(session.campaign("/l", "me"))
    for _ in range(steps):
        await asyncio.sleep(0)
    if steps > 35:
        await await_true(lambda: has_place(db, session))
    waiter.cancel()
    await asyncio.wait([waiter])
    assert waiter.cancelled() and not await has_place(db, session), steps


async def has_place(db: doozer.AsyncClient, session: doozer.AsyncSession) -> bool:
    return any(session.name in path for path in await paths(db, "/l/*"))


class Relay:
    """Passes requests on to the node. It holds back those for a lock, and then passes them on even if their client has left."""

    def __init__(self) -> None:
        self.holds, self.passes, self.has_passed = asyncio.Event(), asyncio.Event(), asyncio.Event()
        self.tasks = []  # asyncio forgets a task whose client has left

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.tasks.append(asyncio.current_task())
        with contextlib.closing(writer), contextlib.suppress(ConnectionError):
            request = await reader.read(1 << 16)  # the client sends it in one piece
            is_lock = request.startswith(b"POST /v1/locks/")
            if is_lock:
                self.holds.set()
                await self.passes.wait()
            if request:
                answers, node = await asyncio.open_connection(urlsplit(URL).hostname, urlsplit(URL).port)
                with contextlib.closing(node):
                    node.write(request.replace(b"keep-alive", b"close"))
                    answer = await answers.read()
                if is_lock:
                    self.has_passed.set()
                writer.write(answer)


async def check_delayed_request(db: doozer.AsyncClient, is_lost: bool) -> None:
    """A request for a lock reaches the node after its call was cancelled: while the call waits for it, or only after that."""
    relay = Relay()
    async with await asyncio.start_server(relay.serve, "127.0.0.1", 0) as server:
        slow = doozer.AsyncClient(f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}", timeout=60)
        async with slow.session(LEASE) as session:
            waiter = asyncio.create_task(session.lock("/l"))
            await relay.holds.wait()
            _session.GRACE = 0.05 if is_lost else 60
            waiter.cancel()
            await asyncio.wait([waiter], timeout=None if is_lost else 0.1)
            assert waiter.done() == is_lost
            relay.passes.set()
            await relay.has_passed.wait()
            await asyncio.wait([waiter])

            async def is_free() -> bool:
                return not await has_place(db, session)

            if is_lost:
                await await_true(is_free)
            assert waiter.cancelled() and await is_free() and session.alive
        await asyncio.gather(*relay.tasks)


async def check_cancelled_reads(db: doozer.AsyncClient) -> None:
    """Loops continue after a read was cancelled, and leave out nothing. close ends them."""
    async with db.watch("/r/*") as entered, db.mirror("/r/*") as mirror:
        loops = [entered, await db.watch("/r/*"), db.follow("/r/*"), mirror.__aiter__(), db.leaders("/r/boss")]
        assert await loops[-1].__anext__() is None
        for number in range(3):
            for loop in loops:
                reader = asyncio.ensure_future(loop.__anext__())
                await asyncio.wait([reader], timeout=0.01)
                assert reader.cancel()
                await asyncio.wait([reader])
            rev = await db.set("/r/a", str(number))
            got = [await loop.__anext__() for loop in loops[:4]]
            assert [change.rev for change in (*got[:3], got[3][0].new)] == [rev] * 4, got

        readers = [asyncio.ensure_future(loop.__anext__()) for loop in loops[:4]]
        await asyncio.sleep(0.01)
        await db.close()
        assert all(isinstance(end, StopAsyncIteration) for end in await asyncio.gather(*readers, return_exceptions=True))


async def check_close_while_opening(db: doozer.AsyncClient) -> None:
    """close also ends what is being opened, at whichever step that is."""
    for call, *args in ("session",), ("mirror", "/o/*"), ("discover", "/o"), ("register", "/o", "a", "x"):
        for turns in range(0, 60, 6):
            closing = doozer.AsyncClient(URL, timeout=60)
            await closing.list("/o")
            tasks, opening = asyncio.all_tasks(), asyncio.create_task(getattr(closing, call)(*args))
            for _ in range(turns):
                await asyncio.sleep(0)
            await closing.close()
            await asyncio.wait([opening])
            assert opening.exception() is None or "closed" in str(opening.exception())
            assert asyncio.all_tasks() <= tasks and not await paths(db, "/ctl/sess/*"), turns


async def check_no_threads() -> None:
    """Neither requests nor watches nor ready-made checks need a thread. Only the first lookup of a name does."""
    started, start = [], threading.Thread.start
    threading.Thread.start = lambda thread: started.append(thread.name) or start(thread)
    tasks, sockets = asyncio.all_tasks(), count_sockets()
    async with doozer.AsyncClient(URL.replace("127.0.0.1", "localhost"), timeout=60) as db:
        watches = [await db.watch("/t/*") for _ in range(20)]
        mirror = await db.mirror("/t/*")
        await (await db.session(LEASE)).lock("/l")
        await db.register("/t", "a", "x", doozer.HealthCheck.http(URL.rstrip("/") + "/livez", timeout=60))
        for watch in watches:
            change = await watch.__anext__()
        assert (await mirror.wait(change.rev))["/t/a"].text == "x"
    assert started == ["doozer-lookup"], started
    assert asyncio.all_tasks() <= tasks and count_sockets() <= sockets and not await paths(db, "/ctl/sess/*"), "close has left something"
    threading.Thread.start = start


async def check_async_health(db: doozer.AsyncClient) -> None:
    """A check that takes too long is cancelled, and has failed even if it swallows that."""
    hangs = True

    async def run(_: float) -> None:
        with contextlib.suppress(asyncio.CancelledError):
            await asyncio.sleep(600 if hangs else 0)

    async def has_reason() -> bool:
        return [file.text for file in (await db.walk("/ctl/unhealthy/h/*")).files] == ["no result within 0.05 s"]

    async with db.register("/h", "a", "x", doozer.HealthCheck(run, interval=0.01, timeout=0.05)):
        await await_true(has_reason)
        hangs = False
        await await_true(lambda: paths(db, "/h/*"))


async def check_backlog(db: doozer.AsyncClient) -> None:
    """A slow loop over changes that have all arrived lets other tasks run, such as the renewals of sessions."""
    rev = await db.commit(*[doozer.put(f"/b/{i}", "") for i in range(20)])
    turns = []
    async with db.watch("/b/*", rev) as changes:
        async for _ in changes:
            asyncio.get_running_loop().call_soon(turns.append, None)
            time.sleep(0.011)  # noqa: ASYNC251 the work of a program
            if not changes.has_more:
                break
        assert len(turns) >= 10, turns


async def check_long_values(db: doozer.AsyncClient) -> None:
    """Values pass that are longer than the buffers, and the refusal of one that is too long arrives."""
    value = bytes(range(256)) * 2000
    async with db.watch("/long") as changes:
        revs = [await db.set("/long", value) for _ in range(4)]
        assert [await changes.__anext__() for _ in revs] == [("/long", value, rev) for rev in revs]
    assert (await db.get("/long")).value == (await db.walk("/long")).files[0].value == value
    refusal, *_ = await asyncio.gather(db.set("/long", value * 20), return_exceptions=True)
    assert refusal.reason == "VALUE_TOO_LARGE", refusal


async def check_all() -> None:
    problems = []
    asyncio.get_running_loop().set_exception_handler(lambda _, problem: problems.append(problem))
    db = doozer.AsyncClient(URL, timeout=60)
    type(db.nodes.choice).take_redial = lambda _: False  # on a busy machine, hedges would add to the counted tasks
    await db.set("/ctl/lease", f"{LEASE}s")
    _session.GRACE = 60
    await check_no_threads()
    await check_close_while_opening(db)
    with tempfile.TemporaryDirectory() as folder:
        await check_cancellation(db, folder)
    for is_lost in (False, True):
        await check_delayed_request(db, is_lost)
    for check in (check_async_health, check_backlog, check_long_values, check_cancelled_reads):  # the last one closes the client
        await check(db)
    await db.close()
    gc.collect()
    assert not problems, problems


def main() -> None:
    ignore_stalls()
    logging.getLogger("doozer").setLevel(logging.ERROR)
    with contextlib.closing(Loop()) as loop:
        loop.set_debug(False)  # it reports slow steps
        asyncio.set_event_loop(loop)
        loop.run_until_complete(check_all())
        loop.run_until_complete(loop.shutdown_asyncgens())
    print("all is well")


main()
