"""Divide eight shards evenly among the running copies of this program."""

import contextlib
import signal
import sys
import time

import doozer

for stop in (signal.SIGTERM, signal.SIGINT):
    signal.signal(stop, lambda *_: sys.exit())
db = doozer.Client.from_file()
while True:
    try:
        with db.session() as session:
            me = "/shards/workers/" + session.name
            session.set(me, "")
            locks: dict[int, doozer.Lock] = {}
            with db.mirror("/shards/workers/*") as workers:
                while not session.wait_lost(0.2):
                    paths = sorted(workers.view)
                    for shard in range(8):
                        is_mine = bool(paths) and paths[shard % len(paths)] == me
                        if is_mine and shard not in locks:
                            with contextlib.suppress(doozer.Locked):  # the previous owner lets go soon
                                locks[shard] = session.lock(f"/shards/locks/{shard}", timeout=0)
                        elif is_mine:
                            db.commit(locks[shard].check, doozer.put(f"/shards/progress/{shard}", me))  # the work
                            print("shard", shard, "token", locks[shard].token, flush=True)
                        elif shard in locks:
                            locks.pop(shard).release()
    except doozer.DoozerError as why:
        print("trying again:", why, file=sys.stderr)
        time.sleep(1)
