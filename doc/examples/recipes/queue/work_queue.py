"""Work on the jobs in /queue/jobs, and write their results to /queue/done."""

import logging
import signal
import sys
import threading
import time

import doozer

RETRY_AFTER = 60  # the shortest time before a worker repeats a job that has failed, in seconds

stop = threading.Event()  # a signal does not interrupt a job
for number in (signal.SIGTERM, signal.SIGINT):
    signal.signal(number, lambda *_: stop.set())
db = doozer.Client.from_file()
logger = logging.getLogger("queue")


def run_job(session: doozer.Session, path: str) -> bool:
    """Run a job, and replace it by its result. Return False if another worker runs it, or has just finished it."""
    name = path.removeprefix("/queue/jobs/")
    try:
        lock = session.lock("/queue/locks/" + name, timeout=0)
    except doozer.Locked:
        return False
    with lock:
        try:
            job = db.get(path)
        except doozer.NotFound:
            return False
        print("running", name, flush=True)
        result = job.value.hex()  # the job, which may raise an error
        db.commit(lock.check, doozer.delete(path, job.rev), doozer.put("/queue/done/" + name, result))
    return True


def run_first_job(session: doozer.Session, jobs: doozer.Mirror, failed: dict[tuple[str, int], float]) -> bool:
    """Run the first job that is free and has not failed. Return False if there is none."""
    for path, job in jobs.view.items():
        try:
            if path in jobs.view and (path, job.rev) not in failed and run_job(session, path):
                return True
        except Exception:
            logger.exception("%s has failed", path)
            failed[path, job.rev] = time.monotonic()  # a rewritten job counts as a new one
            return True
    return False


while not stop.is_set():
    try:
        with db.session() as session, db.mirror("/queue/jobs/**") as jobs:
            failed: dict[tuple[str, int], float] = {}
            while session.alive and not stop.is_set():
                if not run_first_job(session, jobs, failed):
                    time.sleep(0.2)
                    failed = {job: at for job, at in failed.items() if time.monotonic() - at <= RETRY_AFTER}
    except doozer.DoozerError as why:
        print("trying again:", why, file=sys.stderr)
        time.sleep(1)
