"""Keep one of several machines working, also after outages: python worker.py http://localhost:8080"""

import signal
import sys
import time

import doozer


def work(leadership: doozer.Lock) -> None:
    print("this machine works, with token", leadership.token, flush=True)
    while not leadership.wait_lost(1):
        db.commit(leadership.check, doozer.put("/worked", time.ctime()))


signal.signal(signal.SIGTERM, lambda *_: sys.exit())  # so that the next machine takes over at once
db = doozer.Client(sys.argv[1])
db.lead("/locks/worker", work)
