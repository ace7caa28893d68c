"""Run a job once per second, however many copies of this program run."""

import signal
import sys
import threading
import time

import doozer

PERIOD = 1  # seconds
MAX_SKEW = 60  # seconds by which the clocks of the copies may differ

stop = threading.Event()
for number in (signal.SIGTERM, signal.SIGINT):
    signal.signal(number, lambda *_: stop.set())
db = doozer.Client.from_file()


def read_record() -> int:
    """Return the Unix time of the latest run, or 0."""
    try:
        return int(db.get("/tick/last").text)
    except doozer.NotFound:
        return 0


def run_ticks(leadership: doozer.Lock) -> None:
    """Run the job in each period, until the leadership ends."""
    try:
        last = read_record()
        while not leadership.wait_lost(0.1):
            now = int(time.time())
            is_due = now // PERIOD > last // PERIOD
            if not is_due and last <= now + MAX_SKEW:
                continue
            db.commit(leadership.check, doozer.put("/tick/last", str(now)))
            if is_due:
                print("tick", now - now % PERIOD, flush=True)  # the job
            else:
                print(f"/tick/last was {last - now} s in the future: check the clocks", file=sys.stderr)
            last = now
    except doozer.DoozerError as why:
        print("trying again:", why, file=sys.stderr)  # lead joins the election again


db.lead("/tick/leader", run_ticks, stop=stop)
