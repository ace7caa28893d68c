"""Check the shared stream against a real node. web/webtest/sharing_test.go has the arguments."""

from __future__ import annotations

import contextlib
import json
import logging
import os
import sys
import time
from typing import Any, Callable

import doozer
from doozer import _inbox, _sharing

_, USER, ADMIN, DIR, RULES = sys.argv
admin = doozer.Client.from_file(ADMIN, timeout=60)
warnings: list[str] = []


def until(holds: Callable[[], object]) -> None:
    """Wait for a condition."""
    end = time.monotonic() + 60
    while not holds():
        assert time.monotonic() < end, "the condition is not met"
        time.sleep(0.01)


def failure(kind: type, call: Callable, *args: Any) -> str:
    """Return the text of the error that a call has to raise."""
    try:
        call(*args)
    except kind as why:
        return str(why)
    raise AssertionError(f"no {kind.__name__}")


def carried(db: doozer.Client) -> list:
    """Return the watches in the shared streams."""
    return [watch for stream in list(db._sharing.streams.values()) for watch in list(stream.subscriptions)]


def check_many(db: doozer.Client, keep: Callable) -> None:
    """New watches join in batches, and cost the others no change, also inside a transaction."""
    dials, dial, begun = [], db._nodes._dial, time.monotonic()
    db._nodes._dial = lambda *args: dials.append(args) or dial(*args)
    first, revs, watches = keep(db.watch(DIR + "/many/*")), [], []
    for number in range(200):
        watches.append(keep(db.watch(f"{DIR}/many/{number // 10}")))
        if number % 10 == 9:
            revs.append(admin.commit(doozer.put(f"{DIR}/many/{number // 10}", ""), doozer.put(DIR + "/many/other", "")))
    assert [next(first).rev for _ in revs * 2] == sorted(revs * 2)
    assert [next(watch).rev for watch in watches] == sorted(revs * 10)
    assert len(dials) <= 3 + (time.monotonic() - begun) / 0.2 and len(carried(db)) == 201, len(dials)


def check_full_stream(db: doozer.Client, keep: Callable) -> None:
    """Further watches share another stream."""
    most, _sharing.MAX_WATCHES = _sharing.MAX_WATCHES, 2
    watches = [keep(db.watch(DIR + "/full")) for _ in range(4)]
    _sharing.MAX_WATCHES, rev = most, admin.set(DIR + "/full", "")
    assert [next(watch).rev for watch in watches] == [rev] * 4 and len(db._sharing.streams) == 2


def check_slow_reader(db: doozer.Client, keep: Callable) -> None:
    """A watch that is not read takes bounded memory, delays no lock, and loses nothing."""
    slow, lock = keep(db.watch(DIR + "/long")), keep(db.session()).lock(DIR + "/lock")
    until(lambda: len(carried(db)) == 2)
    inbox, value = carried(db)[0], "x" * (1 << 19)
    revs = [admin.set(DIR + "/long", value) for _ in range(8)]
    until(lambda: len(carried(db)) == 1)
    admin.delete(lock.check["path"])
    assert lock.wait_lost(60) and inbox._size < _inbox.MAX_UNREAD + 2 * len(value)
    assert [next(slow).rev for _ in revs] == revs


def check_errors(db: doozer.Client, keep: Callable) -> None:
    """An error ends only its own watch."""
    good, lent = keep(db.watch(DIR + "/good")), keep(db.watch("/lent/*"))
    failure(doozer.Denied, db.watch, "/forbidden/*")
    failure(doozer.TooLate, db.watch, DIR + "/good", 20000)
    admin.set(RULES, admin.get(RULES).text.replace("/lent/", "/other/"))
    failure(doozer.Denied, next, lent)
    assert admin.set(DIR + "/good", "") == next(good).rev and len(carried(db)) == 1


def check_short_history(db: doozer.Client, keep: Callable) -> None:
    """If the stream's node lacks the history, a mirror and a lock continue by themselves, and return."""
    mirror, lock = keep(db.mirror(DIR + "/short")), keep(db.session()).lock(DIR + "/lock")
    until(lambda: len(carried(db)) == 2)
    before, real = set(carried(db)), db._nodes.open

    def open_late(*args: Any) -> Any:
        if args[0] != "/v1/watches":
            return real(*args)
        db._nodes.open = real
        return real(*args[:-1], json.dumps({"watches": [{**watch, "after": "20000"} for watch in json.loads(args[-1])["watches"]]}).encode())

    db._nodes.open = open_late
    keep(db.mirror(DIR + "/short"))
    until(lambda: len(set(carried(db)) - before) == 3)
    mirror.wait(admin.set(DIR + "/short", ""))
    assert lock.held
    admin.delete(lock.check["path"])
    assert lock.wait_lost(60)


def check_older_node(db: doozer.Client, keep: Callable) -> None:
    """A node accepts the watches, and the stream reaches one that does not know its route."""
    real = db._nodes.open
    db._nodes.open = lambda path, *args: real(path.replace("watches", "unknown"), *args)
    watch, lock = keep(db.watch(DIR + "/old")), keep(db.session()).lock(DIR + "/lock")
    assert admin.set(DIR + "/old", "") == next(watch).rev
    admin.delete(lock.check["path"])
    assert lock.wait_lost(60) and not db._sharing.is_offered


def check_lock_without_stream(db: doozer.Client, keep: Callable) -> None:
    """A lost lock is noticed while requests work, and the stream does not open again."""
    lock, real = keep(db.session()).lock(DIR + "/lock"), db._nodes.open
    until(lambda: any(guard.is_live for guard in carried(db)))
    db._nodes.open = lambda path, *args: db._runtime.sleep(3600) if path == "/v1/watches" else real(path, *args)
    keep(db.watch(DIR + "/any"))
    until(lambda: not carried(db)[0].is_live)
    admin.delete(lock.check["path"])
    assert lock.wait_lost(60)


def check_fork(db: doozer.Client, keep: Callable) -> None:
    """Both processes get each change."""
    watch, rev = keep(db.watch(DIR + "/fork")), admin.set(DIR + "/fork", "")
    if os.fork() == 0:
        with watch:
            is_right = next(watch).rev == rev
        os._exit(0 if is_right else 1)
    assert os.wait()[1] == 0 and [rev, admin.set(DIR + "/fork", "")] == [next(watch).rev, next(watch).rev]


def check_warnings(db: doozer.Client, keep: Callable) -> None:
    """Mistakes that would be silent name their cause."""
    db.set(DIR + "/report/schedule", "")
    keep(db.watch(DIR + "/report"))
    session = keep(db.session())
    for timeout in (0, 1.9):
        assert "/report/schedule is in the way" in failure(doozer.Locked, session.lock, DIR + "/report", timeout)
    keep(db.register(DIR, "server", "", doozer.HealthCheck(lambda: True, timeout=60)))
    until(lambda: all(text in str(warnings) for text in ("/report/**", "schedule is in the way", "positional argument")))


logging.captureWarnings(True)  # Python 3.12 warns of the fork
logging.getLogger("doozer").addFilter(lambda record: warnings.append(record.getMessage()))
checks = [check_many, check_full_stream, check_slow_reader, check_errors, check_short_history, check_older_node, check_lock_without_stream, check_warnings]
for check in checks if "ON_LOOP" in globals() else [check_fork, *checks]:
    client = doozer.Client.from_file(USER, timeout=60)
    with contextlib.ExitStack() as stack:
        check(client, stack.enter_context)
    until(lambda client=client: not carried(client))
print("all is well")
