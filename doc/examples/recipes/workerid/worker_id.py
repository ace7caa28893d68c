"""Hold the lowest id that no other running copy of this program has."""

import contextlib
import signal
import sys
import time

import doozer

IDS = 1024  # how many there are, from 0 on

for stop in (signal.SIGTERM, signal.SIGINT):
    signal.signal(stop, lambda *_: sys.exit())
db = doozer.Client.from_file()
while True:
    try:
        with db.session() as session:
            for worker_id in range(IDS):
                with contextlib.suppress(doozer.Locked), session.lock(f"/ids/{worker_id}", timeout=0) as lock:
                    while not lock.wait_lost(0.1):
                        print("id", worker_id, "token", lock.token, flush=True)  # the work
                    break
        print("trying again: the id is lost, or all are taken", file=sys.stderr)
        time.sleep(1)
    except doozer.DoozerError as why:
        print("trying again:", why, file=sys.stderr)
        time.sleep(1)
