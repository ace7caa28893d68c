"""The Python program of TestMaintenanceThereAndBack, which describes it: busy.py DIRECTORY WRITERS PAUSE_MS"""

import itertools
import os
import sys
import threading
import time

import doozer


def report(line):
    """Prints a line with one system call, so that the lines of the threads do not mix."""
    os.write(sys.stdout.fileno(), f"{line}\n".encode())


def keep_reporting(settings):
    """Prints the number of the mirror's files and their highest value after each change."""
    for _ in settings.changes():
        view = settings.view
        report(f"mirrors {len(view)} {max((int(file.value) for file in view.values()), default=0)}")


def keep_writing(db, lock, directory, pause):
    """Writes one file after the other in the directory, and prints the result of each call."""
    for n in itertools.count():
        path, begun = f"{directory}/{n}", time.monotonic()
        try:
            rev = db.set(path, path) if n % 2 == 0 else db.commit(lock.check, doozer.put(path, path))
        except doozer.DoozerError as why:
            report(f"failed {path} {why!r}")
        else:
            report(f"wrote {path} {rev} {(time.monotonic() - begun) * 1000:.0f}")
        time.sleep(pause)


def main(directory, writers, pause_ms):
    """Starts the mirror and the registration, takes the lock, starts the writers, and exits when the lock is lost."""
    db = doozer.Client.from_file()
    threading.Thread(target=keep_reporting, args=(db.mirror("/app/settings/*"),), daemon=True).start()
    db.register("busy", os.path.basename(directory), "10.0.0.1:80", background=True)
    with db.session() as session, session.lock(f"{directory}/lock") as lock:
        report(f"locked {session.name} {lock.token}")
        for writer in range(int(writers)):
            args = (db, lock, f"{directory}/data/{writer}", int(pause_ms) / 1000)
            threading.Thread(target=keep_writing, args=args, daemon=True).start()
        lock.wait_lost()
        report("lost")
    sys.exit(1)


main(*sys.argv[1:])
