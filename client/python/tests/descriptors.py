"""A call that is cancelled while it connects closes its own descriptor once. The argument is a client file or a URL. Run it with on_uvloop.py."""

import asyncio
import gc
import os
import sys

import doozer


async def cancel_after(turns: int) -> bool:
    """Cancel a call after some turns of the loop, while other work opens files. Return whether the call had its connection by then."""
    db = doozer.AsyncClient(sys.argv[1]) if "://" in sys.argv[1] else doozer.AsyncClient.from_file(sys.argv[1])
    files, channels, connect = [], [], db._runtime.connect

    async def note_channel(*args: object) -> object:
        channels.append(await connect(*args))
        return channels[-1]

    db._runtime.connect = note_channel
    async with db:
        call = asyncio.ensure_future(db.walk("/trials/none"))
        for _ in range(turns):
            await asyncio.sleep(0)
        has_connected = call.done() or any(channel._transport for channel in channels)
        call.cancel()
        for _ in range(10):
            await asyncio.sleep(0)
            files.append(os.open(os.devnull, os.O_RDONLY))
        await asyncio.wait([call])
    files.append(os.open(os.devnull, os.O_RDONLY))
    del call, channels[:]
    gc.collect()
    for file in files:
        os.close(file)  # fails if the client has closed it
    return has_connected


async def main() -> None:
    """Cancel at each turn, and at later and later ones while the node has not answered."""
    problems = []
    asyncio.get_running_loop().set_exception_handler(lambda _, problem: problems.append(problem))
    before, turns = set(os.listdir("/dev/fd")), 0
    gc.freeze()  # so a collection is quick
    while not await cancel_after(turns):
        turns += 1 if turns < 30 else turns
    assert not problems and len(os.listdir("/dev/fd")) <= len(before) + 1, problems  # libuv keeps one in reserve


asyncio.run(main(), debug=False)
print("all is well")
