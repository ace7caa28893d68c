"""Let one of several machines lead, also after outages: python asyncio_leader.py http://localhost:8080 10.0.0.7"""

import asyncio
import contextlib
import signal
import sys
import time

import doozer


async def lead(db: doozer.AsyncClient, address: str) -> None:
    """Wait for the lead, and work until it is lost. Cancellation, as by a signal, passes the lead on at once."""
    async with db.session() as session, session.campaign("/leader", address) as office:
        print("this machine leads, with token", office.token, flush=True)
        while not await office.wait_lost(1):
            await db.commit(office.check, doozer.put("/worked", time.ctime()))


async def main(urls: str, address: str) -> None:
    """Join the election in a loop, each time with a new session, because a lost session cannot be resumed."""
    task = asyncio.current_task()
    if task is not None and sys.platform != "win32":
        for number in (signal.SIGTERM, signal.SIGINT):  # sys.exit would cancel the renewals, too
            asyncio.get_running_loop().add_signal_handler(number, task.cancel)
    db = doozer.AsyncClient(urls)
    while True:
        try:
            await lead(db, address)
        except (doozer.SessionLost, doozer.Unavailable, doozer.OutcomeUnknown, doozer.Mismatch) as why:
            print("trying again:", why, flush=True)
            await asyncio.sleep(1)


with contextlib.suppress(asyncio.CancelledError):
    asyncio.run(main(*sys.argv[1:]))
