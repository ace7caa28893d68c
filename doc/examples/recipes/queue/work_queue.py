"""Work on the jobs in /queue/jobs, and write their results to /queue/done."""

import contextlib
import signal
import sys
import time

import doozer

for stop in (signal.SIGTERM, signal.SIGINT):
    signal.signal(stop, lambda *_: sys.exit())
db = doozer.Client.from_file()


def run_job(session: doozer.Session, path: str) -> None:
    """Run a job. The error is Locked if another worker runs it, and NotFound if one has just finished it."""
    name = path.rpartition("/")[2]
    with session.lock("/queue/locks/" + name, timeout=0) as lock:
        job = db.get(path)
        print("running", name, flush=True)
        result = job.value.hex()  # the job
        db.commit(lock.check, doozer.delete(path, job.rev), doozer.put("/queue/done/" + name, result))


while True:
    try:
        with db.session() as session, db.mirror("/queue/jobs/*") as jobs:
            while not session.wait_lost(0.2):
                for path in jobs.view:
                    if path in jobs.view:  # still open
                        with contextlib.suppress(doozer.Locked, doozer.NotFound):
                            run_job(session, path)
    except doozer.DoozerError as why:
        print("trying again:", why, file=sys.stderr)
        time.sleep(1)
