"""Run a job once per second, however many copies of this program run."""

import signal
import sys
import time

import doozer

PERIOD = 1  # seconds

for stop in (signal.SIGTERM, signal.SIGINT):
    signal.signal(stop, lambda *_: sys.exit())
db = doozer.Client.from_file()
while True:
    try:
        with db.session() as session, session.campaign("/tick/leader", "") as leader:
            try:
                last = int(db.get("/tick/last").text)
            except doozer.NotFound:
                last = 0
            while not leader.wait_lost(0.1):
                tick = int(time.time() // PERIOD)
                if tick > last:
                    db.commit(leader.check, doozer.put("/tick/last", str(tick)))
                    last = tick
                    print("tick", tick, flush=True)  # the job
    except doozer.DoozerError as why:
        print("trying again:", why, file=sys.stderr)
        time.sleep(1)
