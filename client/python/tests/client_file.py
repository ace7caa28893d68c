"""Writes with a new client for each line of its input: the path of a client file, or nothing for the default."""

import asyncio
import sys

import doozer


async def write(path: str) -> str:
    """Return "ok" if both kinds of client write, and the first client's mirror sees that. Else return the error."""
    try:
        doozer.Client.from_file(path or None, timeout=60).set("/web/python", "blocking")
        async with doozer.AsyncClient.from_file(path or None, timeout=60) as db:
            mirror.wait(await db.set("/web/python", "asyncio"))
    except (OSError, ValueError, doozer.DoozerError) as why:
        return str(why)
    return "ok"


with doozer.Client.from_file(timeout=60).mirror("/web/**") as mirror:
    for line in sys.stdin:
        print(asyncio.run(write(line.strip())), flush=True)
