"""Greenlets survive a fork, and must leave the parent's work alone. The argument is a client file or a URL. Run it with on_gevent.py."""

from __future__ import annotations

import os
import sys
import tempfile
import threading
import time
import traceback
from typing import Callable

import gevent

import doozer
from doozer import _watch

DIR = "/trials/forks"
VALUES = [str(number) for number in range(1, 21)]


def connect() -> doozer.Client:
    """Return a client for the argument."""
    return doozer.Client(sys.argv[1], timeout=60) if "://" in sys.argv[1] else doozer.Client.from_file(sys.argv[1], timeout=60)


def until(holds: Callable[[], object]) -> None:
    """Wait for a condition."""
    end = time.monotonic() + 60
    while not holds():
        assert time.monotonic() < end, "the condition is not met"
        time.sleep(0.01)


def fork(work: Callable[[], object]) -> int:
    """Do work in a child, and return its process id."""
    time.sleep(0)  # gevent prints an error if a fork directly follows the start of a thread, such as a hedge
    if child := os.fork():
        return child
    try:
        work()
    except BaseException:  # noqa: BLE001 the child must not return
        traceback.print_exc()
        os._exit(1)
    os._exit(0)


def check_idle_child(db: doozer.Client, folder: str) -> None:
    """A child that does not use the client opens no connection, runs no check, and ends nothing of its parent."""
    calls, connect_really = [], db._runtime.connect
    db._runtime.connect = lambda *args: calls.append(os.getpid()) or connect_really(*args)
    mirror = db.mirror(DIR + "/idle/*", save=folder + "/copy", wait=60, check=lambda _: calls.append(os.getpid()))
    server = db.register(DIR, "server", "", doozer.HealthCheck(lambda _: calls.append(os.getpid()), interval=0.01, timeout=60))
    lock = db.session().lock(DIR + "/lock")

    def idle() -> None:
        until(lambda: os.path.exists(folder + "/done"))
        db.close()
        assert os.getpid() not in calls

    children = []
    for value in VALUES[:4]:
        children.append(fork(idle))
        mirror.wait(db.set(f"{DIR}/idle/{value}", ""))
    os.mkdir(folder + "/done")
    assert [os.waitpid(child, 0)[1] for child in children] == [0] * 4
    assert len(mirror) == 4 and lock.held and server.state == "alive" and db.leader(DIR + "/lock")


def check_readers(db: doozer.Client, folder: str) -> None:
    """Greenlets that wait during the fork get each change once, in both processes. So does the check of a mirror."""
    path, states = DIR + "/value", []
    db.set(path, "0")
    mirror = db.mirror(path, check=lambda view: states.append(view[path].text))
    shared = db.watch(path)
    until(lambda: shared._inbox)
    _watch.ALONE_TIME = 600
    readers = [gevent.spawn(lambda watch=watch: [next(watch).value.decode() for _ in VALUES]) for watch in (shared, db.watch(path))]
    loops = [gevent.spawn(any, (changes[0].new.text == VALUES[-1] for changes in mirror.changes())) for _ in range(2)]
    gevent.idle()

    def check() -> None:
        assert [reader.get(timeout=60) for reader in readers] == [VALUES] * 2 and all(loop.get(timeout=60) for loop in loops)
        assert states[-len(VALUES) - 1 :] == ["0", *VALUES], states

    def work() -> None:
        until(lambda: mirror.problem is None)
        os.mkdir(folder + "/ready")
        check()

    child = fork(work)
    until(lambda: os.path.exists(folder + "/ready"))
    for value in VALUES:
        db.set(path, value)
    check()
    assert os.waitpid(child, 0)[1] == 0


for check in (check_idle_child, check_readers):
    with tempfile.TemporaryDirectory() as temporary, connect() as client:
        check(client, temporary)
until(lambda: not any(thread.name == "doozer-stream" for thread in threading.enumerate()))
print("all is well")
