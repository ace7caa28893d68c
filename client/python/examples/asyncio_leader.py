"""Let one of several machines lead, also after outages: python asyncio_leader.py http://localhost:8080 10.0.0.7"""

import asyncio
import contextlib
import signal
import sys
import time

import doozer


async def main(urls: str, address: str) -> None:
    """Take part in the election until a signal cancels this task, which passes the lead on at once."""
    task = asyncio.current_task()
    if task is not None and sys.platform != "win32":
        for number in (signal.SIGTERM, signal.SIGINT):  # sys.exit would cancel the renewals, too
            asyncio.get_running_loop().add_signal_handler(number, task.cancel)

    async def work(leadership: doozer.AsyncLock) -> None:
        """Work until the end of the leadership cancels this task."""
        print("this machine leads, with token", leadership.token, flush=True)
        while True:
            await db.commit(leadership.check, doozer.put("/worked", time.ctime()))
            await asyncio.sleep(1)

    async with doozer.AsyncClient(urls) as db:
        await db.lead("/leader", work, value=address)


with contextlib.suppress(asyncio.CancelledError):
    asyncio.run(main(*sys.argv[1:]))
