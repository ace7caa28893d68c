"""Check waiters that are denied for a while. See internal/test/ext/clients/late_places_test.go for the arguments."""

import logging
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from typing import Callable

from stalls import ignore_stalls, skip

import doozer


def until(holds: Callable[[], object], step: float = 0) -> None:
    """Wait for a condition, while the clock skips some seconds at each look."""
    end = time.time() + 60
    while not holds():
        assert time.time() < end, "a condition never holds"
        skip(step)
        time.sleep(0.02)


def is_denied(call: Callable[[], object]) -> bool:
    try:
        call()
    except doozer.Denied:
        return True
    return False


ignore_stalls()
logging.getLogger("doozer").setLevel(logging.ERROR)
url, admin_secret, secret, secret_line, other_line = sys.argv[1:]
admin, threads, allowed = doozer.Client(url, secret=admin_secret, timeout=3600), ThreadPoolExecutor(), f"{secret_line}\nwrite /l/**"
until(lambda: any(file.text != "0" for file in admin.walk("/ctl/format").files))
admin.set("/ctl/user/app", allowed)
rival, session = admin.session(lease=timedelta(days=1)), doozer.Client(url, secret=secret, timeout=3600).session(lease=timedelta(days=1))

for refusing in (f"{secret_line}\nwrite /other/**", f"{other_line}\nwrite /l/**"):
    holder, waiter = rival.lock("/l"), threads.submit(session.lock, "/l")
    until(lambda: len(admin.list("/l")) == 2)
    admin.set("/ctl/user/app", refusing)
    holder.release()
    assert is_denied(waiter.result)
    assert is_denied(lambda: session.lock("/l")), "a further call does not wait for the place"
    assert len(admin.list("/l")) == 1

    admin.set("/ctl/user/app", allowed)
    until(lambda: not admin.list("/l"), 0.1)
    session.lock("/l").release()
print("all is well")
