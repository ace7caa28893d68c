"""Hold locks and write files as ../load does, at the URLs in the variable URLS."""

import itertools
import logging
import os
import ssl
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import doozer


def hold_and_write(folder: str, stop: threading.Event) -> bool:
    """Create files under a lock until stop is set. Return False at the first failure."""
    tls = ssl.create_default_context(cafile=os.environ["DOOZER_TLSCA"])
    db = doozer.Client(os.environ["URLS"].split(","), secret=os.environ["DOOZER_USER"].strip(), tls=tls)
    try:
        with db, db.session() as session, session.lock(f"{folder}/lock") as lock:
            slowest = 0.0
            for n in itertools.count():
                if not lock.held:
                    raise RuntimeError(f"the lock is lost; the session is {session.state}, and the slowest write took {slowest:.1f} s")
                if stop.wait(0.5):
                    break
                begun = time.monotonic()
                db.commit(lock.check, doozer.put(f"{folder}/{n}", "", rev=0))
                slowest = max(slowest, time.monotonic() - begun)
                os.write(1, f"{folder}/{n}\n".encode())
    except Exception:
        logging.getLogger("load").exception(folder)
        return False
    return True


def main() -> None:
    """Run three holders until standard input ends."""
    logging.basicConfig(format="%(asctime)s %(message)s")
    stop = threading.Event()
    with ThreadPoolExecutor() as pool:
        holders = [pool.submit(hold_and_write, f"{sys.argv[1]}/{i}", stop) for i in range(3)]
        sys.stdin.read()
        stop.set()
    sys.exit(0 if all(holder.result() for holder in holders) else 1)


main()
