"""Let one of several machines lead, also after outages: python asyncio_leader.py http://localhost:8080 10.0.0.7"""

import asyncio
import sys
import time

import doozer


async def lead(db: doozer.AsyncClient, address: str) -> None:
    """Wait for the lead, and work until it is lost. Cancellation, as by Ctrl-C, passes the lead on at once."""
    async with db.session() as session, session.campaign("/leader", address) as office:
        print("this machine leads, with token", office.token, flush=True)
        while not await session.wait_lost(1):
            await db.commit(office.check, doozer.put("/worked", time.ctime()))


async def main(urls: str, address: str) -> None:
    """Stand for election again and again: a lost session never returns."""
    db = doozer.AsyncClient(urls)
    while True:
        try:
            await lead(db, address)
        except (doozer.SessionLost, doozer.Unavailable, doozer.OutcomeUnknown, doozer.Mismatch) as why:
            print("trying again:", why, flush=True)
            await asyncio.sleep(1)


asyncio.run(main(*sys.argv[1:]))
