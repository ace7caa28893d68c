"""Check each public call while its node fails. The arguments are a healthy node, and each list of addresses to try.

Each case has its own client, at the first address. The failure comes between the line "ready" and a line of input. The seconds of each
call go to the standard error. Without arguments, the program only checks that no call lacks a case.
"""

from __future__ import annotations

import inspect
import sys
import time
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any, Callable

from first_node import begin_at_first

import doozer
from doozer import _async, _blocking

LEASE = 600  # seconds, so that a busy machine costs no session. late.py checks renewals
THREADS = ThreadPoolExecutor(200)


class Trial:
    """A client with its own directory, and a rival at the healthy node."""

    def __init__(self, urls: str, folder: str) -> None:
        self.db, self.dir, self.file, self.queue = doozer.Client(urls, timeout=60), folder, folder + "/file", folder + "/queue"
        begin_at_first(self.db)
        self.db.nodes.choice.look_around = lambda: None
        self.rev = self.db.set(self.file, "old")

    def session(self) -> Any:
        return self.db.session(LEASE)

    def register(self) -> Any:
        return self.db.register(self.queue, "me", "")

    def lead(self) -> bool:
        """Lead once. An error of the work ends the call."""

        def work(leadership: Any) -> None:
            raise LookupError(leadership.held)

        try:
            self.db.lead(self.queue, work, lease=LEASE)
        except LookupError as why:
            return why.args == (True,) and self.count() == 0
        return False

    def change(self) -> int:
        return other.set(self.file, "new")

    def count(self) -> int:
        return len(other.list(self.queue))

    def wait_in_queue(self) -> tuple[Any, Future]:
        held, waiter = rival.lock(self.queue), THREADS.submit(self.session().lock, self.queue)
        while self.count() < 2:
            time.sleep(0.02)
        return held, waiter

    def wait_in_pool(self) -> tuple[Any, Future]:
        held = [session.semaphore(self.queue, 2) for session in (rival, second_rival)]
        waiter = THREADS.submit(self.session().semaphore, self.queue, 2)
        while self.count() < 3:
            time.sleep(0.02)
        return held[0], waiter

    def holds(self, lock: Any) -> bool:
        return lock.held and other.leader(self.queue).token == lock.token and self.count() == 1


def read_ahead(loop: Any, known: int = 0) -> Future:
    """Skip the known items of a loop, and wait for the next one in the background."""
    for _ in range(known):
        next(loop)
    return THREADS.submit(next, loop)


# Each case has a step before the failure, and a call during it, which gets that step's result and returns whether its own is right.
CASES: dict[str, tuple[Callable[[Trial], Any] | None, Callable[[Trial, Any], object]]] = {
    "Client.get": (None, lambda t, _: t.db.get(t.file).text == "old"),
    "Client.stat": (None, lambda t, _: t.db.stat(t.file).rev == t.rev),
    "Client.list": (None, lambda t, _: len(t.db.list(t.dir)) == 1),
    "Client.walk": (None, lambda t, _: len(t.db.walk(t.file).files) == 1),
    "Client.set": (None, lambda t, _: t.db.set(t.file, "", t.rev) > t.rev),
    "Client.delete": (None, lambda t, _: t.db.delete(t.file, t.rev) > t.rev),
    "Client.commit Client.send": (None, lambda t, _: t.db.commit(doozer.put(t.file, "", t.rev)) > t.rev),
    "Client.watch": (None, lambda t, _: next(t.db.watch(t.file, t.rev)).rev == t.rev),
    "Client.follow": (None, lambda t, _: next(t.db.follow(t.file)).rev == t.rev),
    "Client.mirror": (None, lambda t, _: t.db.mirror(t.file)[t.file].rev == t.rev),
    "Client.discover": (None, lambda t, _: t.db.discover(t.queue).instances == []),
    "Client.session": (None, lambda t, _: t.session().alive),
    "Client.register": (None, lambda t, _: t.register().state == "alive" and t.count() == 1),
    "Client.lead": (None, lambda t, _: t.lead()),
    "Client.leader": (None, lambda t, _: t.db.leader(t.queue) is None),
    "Client.close Session.close": (lambda t: t.session().lock(t.queue), lambda t, _: t.db.close() or t.count() == 0),
    "Session.set": (Trial.session, lambda t, session: session.set(t.file, "") > t.rev),
    "Session.lock": (Trial.session, lambda t, session: t.holds(session.lock(t.queue))),
    "Session.lock at once": (Trial.session, lambda t, session: t.holds(session.lock(t.queue, 0))),
    "Session.semaphore": (Trial.session, lambda t, session: t.holds(session.semaphore(t.queue, 2))),
    "Session.campaign": (Trial.session, lambda t, session: t.holds(session.campaign(t.queue, "me"))),
    "Lock.release Lock.close": (lambda t: t.session().lock(t.queue), lambda t, lock: t.holds(lock) and (lock.release() or t.count() == 0)),
    "Registration.close": (Trial.register, lambda t, server: server.close() or t.count() == 0),
    "Registration.drain": (Trial.register, lambda t, server: server.drain(0) or t.count() == 0),
    "idle Client.watch": (lambda t: read_ahead(t.db.watch(t.file, t.rev), 1), lambda t, change: t.change() == change.result().rev),
    "idle Client.leaders": (lambda t: read_ahead(t.db.leaders(t.queue), 1), lambda t, leader: rival.lock(t.queue).token == leader.result().token),
    "idle Mirror.wait": (lambda t: t.db.mirror(t.file), lambda t, mirror: mirror.wait(t.change())[t.file].text == "new"),
    "idle Session.lock": (Trial.wait_in_queue, lambda t, locks: locks[0].release() or t.holds(locks[1].result())),
    "idle Session.semaphore": (Trial.wait_in_pool, lambda t, locks: locks[0].release() or (locks[1].result().held and t.count() == 2)),
    "idle Lock.wait_lost": (lambda t: t.session().lock(t.queue), lambda _, lock: other.delete(lock.check["path"], now=True) and lock.wait_lost()),
}
WITHOUT_REQUEST = """Client.from_file Session.wait_change Session.wait_lost Watch.close Watch.aclose
    Mirror.changes Mirror.close Mirror.get Mirror.items Mirror.keys Mirror.values Service.close Service.pick Service.updates"""


def check_coverage() -> None:
    """Fail for a public method that neither list has."""
    known = " ".join([*CASES, WITHOUT_REQUEST]).split()
    for kind in ("Client", "Session", "Lock", "Registration", "Mirror", "Service", "Watch"):
        for owner in (getattr(_blocking, kind), getattr(_async, "Async" + kind)):
            missing = [name for name, _ in inspect.getmembers(owner, callable) if name[0] != "_" and f"{kind}.{name}" not in known]
            assert not missing, f"add a case for {missing} of {owner.__name__}"


def run_case(name: str, trial: Trial, prepared: Any) -> None:
    """Make the call of a case."""
    begun = time.monotonic()
    assert CASES[name][1](trial, prepared), (name, trial.dir)
    sys.stderr.write(f"{time.monotonic() - begun:.2f} s {trial.dir} {name}\n")


check_coverage()
if sys.argv[1:]:
    other = doozer.Client(sys.argv[1], timeout=60)
    other.set("/ctl/lease", f"{LEASE}s")
    rival, second_rival = other.session(), other.session()
    trials = [(name, Trial(urls, f"/{rival.name}/{i}/{k}")) for i, urls in enumerate(sys.argv[2:]) for k, name in enumerate(CASES)]
    runs = [(name, trial, CASES[name][0] and CASES[name][0](trial)) for name, trial in trials]
    print("ready", flush=True)
    input()
    for run in [THREADS.submit(run_case, *run) for run in runs]:
        run.result()
print("all is well")
