"""Keep one of several machines working, also after outages: python worker.py http://localhost:8080"""

import sys
import time

import doozer

db = doozer.Client(sys.argv[1])
while True:
    try:
        with db.session() as session, session.lock("/locks/worker") as lock:
            print("this machine works, with token", lock.token, flush=True)
            while not lock.wait_lost(1):
                db.commit(lock.check, doozer.put("/worked", time.ctime()))
    except (doozer.SessionLost, doozer.Unavailable, doozer.OutcomeUnknown, doozer.Mismatch) as why:
        print("trying again:", why, flush=True)  # a lost session never returns, so begin another one
        time.sleep(1)
