"""Divide the shards evenly among the running copies of this program."""

import contextlib
import signal
import sys
import time

import doozer

SHARDS = 8
WARM_UP = 6  # seconds before a new worker gets shards; no less than the session lease

for stop in (signal.SIGTERM, signal.SIGINT):
    signal.signal(stop, lambda *_: sys.exit())
db = doozer.Client.from_file()


def work(session: doozer.Session, workers: doozer.Mirror) -> None:
    """Work on this copy's shards until the session is lost."""
    me = "/shards/workers/" + session.name
    session.set(me, "starting")
    begun, is_warm = time.monotonic(), False
    locks: dict[int, doozer.Lock] = {}
    while not session.wait_lost(0.2):
        if not is_warm and time.monotonic() - begun > WARM_UP:
            session.set(me, "")
            is_warm = True
        view = workers.view
        paths = [path for path in view if not view[path].value] or list(view)  # the warm workers, or else all
        for shard in range(SHARDS):
            is_mine = bool(paths) and paths[shard % len(paths)] == me
            if is_mine and shard not in locks:
                with contextlib.suppress(doozer.Locked):  # the previous owner lets go soon
                    locks[shard] = session.lock(f"/shards/locks/{shard}", timeout=0)
            elif is_mine:
                db.commit(locks[shard].check, doozer.put(f"/shards/progress/{shard}", me))  # the work
                print("shard", shard, "token", locks[shard].token, flush=True)
            elif shard in locks:
                locks.pop(shard).release()


while True:
    try:
        with db.session() as session, db.mirror("/shards/workers/*") as workers:
            work(session, workers)
    except doozer.DoozerError as why:
        print("trying again:", why, file=sys.stderr)
        time.sleep(1)
