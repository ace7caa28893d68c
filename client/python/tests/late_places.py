"""Check requests for locks that resume late. The arguments are the address of a pausingProxy, and "ids" if the node offers those."""

import asyncio
import logging
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from typing import Callable
from urllib.request import ProxyHandler, build_opener

from stalls import ignore_stalls, skip

import doozer


def control(command: str) -> bytes:
    """Send a command to the proxy."""
    with build_opener(ProxyHandler({})).open(f"{sys.argv[1]}/{command}") as answer:
        return answer.read()


def until(holds: Callable[[], object], step: float = 0) -> None:
    """Wait for a condition, while the clock skips some seconds at each look. The caller of the program has the time limit."""
    while not holds():
        skip(step)
        time.sleep(0.02)


def give_up() -> None:
    """Let a request for the lock time out, or cancel it."""
    control("keep-all/v1/locks/l")
    if "ON_LOOP" in globals():
        call = THREADS.submit(globals()["ON_LOOP"], lambda: asyncio.wait_for(session.inner.lock("/l"), 30))
    else:
        call = THREADS.submit(session.lock, "/l", 0)
    until(lambda: control("kept"))
    skip(60)
    assert call.exception() is not None


def repeat_and_release() -> None:
    """Get the lock by a second attempt, and release it."""
    control("keep-one/v1/locks/l")
    session.lock("/l").release()


ignore_stalls()
logging.getLogger("doozer").setLevel(logging.ERROR)
THREADS, db, other = ThreadPoolExecutor(), doozer.Client(sys.argv[1], timeout=60), doozer.Client(sys.argv[1], timeout=3600)
session = db.session(lease=timedelta(days=1))
for abandon in (give_up, repeat_and_release):
    abandon()
    control("resume")
    until(lambda: not other.list("/l"), 0.1)
    until(lambda: not session._places)

give_up()
if sys.argv[2] == "ids":
    until(lambda: not session._doubts)
    control("resume")
    assert not other.list("/l")
else:
    skip(1000)
    until(lambda: session._doubts["/l"].due > time.monotonic())
    control("resume")
    assert other.list("/l")
    skip(64)
    until(lambda: not other.list("/l"))

if sys.argv[2] == "ids":
    for command in ("resume", "resume-before/new"):  # a campaign does not take over the place of an earlier one
        control("keep-one/v1/elections/e")
        session.campaign("/e", "old").release()
        control(command)
        with session.campaign("/e", "new"):
            assert other.leader("/e").value == b"new"

    other.set(f"/e/{session.name}-http", "old")  # as by a request without an id
    with session.campaign("/e", "new"):
        assert other.leader("/e").value == b"new"

lock = session.lock("/again")
control("keep-one/v1/txn")
lock.release()
lock = session.lock("/again")
control("resume")
db.commit(lock.check, doozer.put("/done", ""))
db.close()
print("all is well")
