"""Interrupt calls at the start of each of their threads, as gevent.Timeout and Ctrl-C can: python interrupts.py URL"""

from __future__ import annotations

import itertools
import logging
import sys
import tempfile
import threading
import time
from typing import Callable
from unittest import mock

import doozer

PATIENCE = 30  # Seconds after which a thread or a file counts as left behind.


def is_interrupted(call: Callable[[doozer.Client], object], db: doozer.Client, nth: int) -> bool:
    """Interrupt a call when its nth thread has started. Return False if the call starts fewer threads."""
    start, caller, count = threading.Thread.start, threading.get_ident(), itertools.count(1)

    def start_and_interrupt(thread: threading.Thread) -> None:
        start(thread)
        if threading.get_ident() == caller and next(count) == nth:
            raise KeyboardInterrupt

    with mock.patch.object(threading.Thread, "start", start_and_interrupt):
        try:
            call(db)
        except KeyboardInterrupt:
            return True
    return False


def list_leftovers(db: doozer.Client) -> list[str]:
    """Return the names of all sessions, listed servers and threads of the library. The timer ends by itself."""
    threads = [thread.name for thread in threading.enumerate() if thread.name.startswith("doozer") and thread.name != "doozer-timer"]
    return threads + [entry.name for path in ("/ctl/sess", "/services/web") for entry in db.list(path)]


def check(name: str, call: Callable[[doozer.Client], object]) -> None:
    """Check that a call leaves nothing behind, wherever it is interrupted."""
    for nth in itertools.count(1):
        with doozer.Client(sys.argv[1], timeout=PATIENCE) as db:
            if not is_interrupted(call, db, nth):
                assert nth > 1, f"{name} starts no thread"
                return
            end = time.monotonic() + PATIENCE
            while left := list_leftovers(db):
                assert time.monotonic() < end, f"{name} was interrupted at thread {nth}, and has left {left}"
                time.sleep(0.02)


logging.disable()
check("session", lambda db: db.session())
check("register", lambda db: db.register("/services/web", "a", "10.0.0.1:80"))
check("register with a check", lambda db: db.register("/services/web", "a", "10.0.0.1:80", check=doozer.HealthCheck(lambda _: True)))
check("register in the background", lambda db: db.register("/services/web", "a", "10.0.0.1:80", background=True))
with tempfile.TemporaryDirectory() as directory:
    check("mirror", lambda db: db.mirror("/config/**", save=directory + "/copy"))
print("all is well")
