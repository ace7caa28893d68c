"""Check the client during an upgrade: python old_nodes.py OLD NEW

The arguments are the URLs of two nodes of one cluster. The first runs release 1.11.0.
"""

from __future__ import annotations

import contextlib
import logging
import sys
import time
from dataclasses import replace
from typing import Any, Callable
from urllib.parse import urlsplit

from first_node import begin_at_first

import doozer

_, OLD, NEW = sys.argv


def until(is_met: Callable[[], object]) -> None:
    """Wait for a condition."""
    end = time.monotonic() + 60
    while not is_met():
        assert time.monotonic() < end, "the condition is not met"
        time.sleep(0.01)


def names_step(why: doozer.DoozerError | None) -> bool:
    """Return whether an error says that the nodes have to be upgraded."""
    return isinstance(why, doozer.Unavailable) and why.reason == "OLD_NODES" and "upgrade the nodes first" in str(why)


def first_of(changes: Any) -> Any:
    """Return the first change of an iterator, and close it."""
    with contextlib.closing(changes):
        return next(changes)


def move(db: doozer.Client, url: str) -> None:
    """Let the client's only address lead to another node, and end its connections, as a restart with another release does."""
    nodes = db._nodes

    def restart() -> None:
        nodes._nodes[0] = replace(nodes._nodes[0], port=urlsplit(url).port or 0)
        nodes.close_idle()
        for stream in nodes.choice.streams.members():
            stream.stop()

    globals().get("ON_LOOP", lambda call: call())(restart)


# The calls to which an old node would give a wrong result. The revision is that of the file /dir/file.
NEW_CALLS: dict[str, Callable[[doozer.Client, int], Any]] = {
    "set": lambda db, rev: db.set("/dir/file", "new", rev=rev),
    "delete": lambda db, rev: db.delete("/dir/file", rev=rev),
    "commit": lambda db, rev: db.commit(doozer.put("/dir/file", "new", rev)),
    "repeatable send": lambda db, rev: db.send([doozer.delete("/dir/file", rev)], True),
    "delete now": lambda db, _: db.delete("/dir/file", now=True),
    "commit now": lambda db, _: db.commit(doozer.delete("/dir/file"), now=True),
    "delete a session": lambda db, _: db.delete(db.session().check["path"]),
    "delete a session by a step": lambda db, _: db.commit(doozer.delete(db.session().check["path"])),
    "write a queue entry": lambda db, _: db.set(f"/queue/{'A' * 26}-http", ""),
    "write a queue entry by a step": lambda db, _: db.commit(doozer.put(f"/queue/{'A' * 26}-http", "")),
    "walk": lambda db, _: db.walk("/dir"),
    "watch": lambda db, rev: first_of(db.watch("/dir", rev)),
    "follow": lambda db, _: first_of(db.follow("/dir")),
    "mirror": lambda db, _: db.mirror("/dir")["/dir/file"],
    "discover": lambda db, _: db.discover("/dir").pick(),
    "register": lambda db, _: db.register("/dir", "server", "a:1").state,
}


def check_new_calls() -> None:
    """Each call fails with the step to take, and writes nothing. It succeeds if the client knows a new node too."""
    for name, call in NEW_CALLS.items():
        with doozer.Client(OLD, timeout=60) as db:
            rev = db.set("/dir/file", "old")
            try:
                raise AssertionError(name, call(db, rev))
            except doozer.DoozerError as why:
                assert names_step(why), (name, why)
            assert db.walk("/dir/*").files == [("/dir/file", b"old", rev)], name
        with doozer.Client([OLD, NEW], timeout=60) as db:
            begin_at_first(db)
            assert call(db, rev), name


def check_other_calls() -> None:
    """All other calls work."""
    with doozer.Client(OLD, timeout=60) as db, db.mirror("/other/*") as mirror, db.watch("/other/*") as watch, db.session() as session:
        rev = db.set("/other/a", "", rev=0)
        with session.lock("/lock") as lock:
            db.commit(lock.check, doozer.check("/other/a", rev), doozer.delete("/other/a"))
        assert next(watch).rev == rev and not db.list("/lock")
        assert list(mirror.wait(session.set("/other/b", ""))) == ["/other/b"]


def check_rollback() -> None:
    """Whatever runs already waits for a new node, says so, and delays no other watch. A server that falls ill does not stay listed."""
    health = [True]
    with doozer.Client(NEW, timeout=60) as db, doozer.Client(NEW, timeout=60) as other:
        db.register("/servers", "ill", "a:1", doozer.HealthCheck(lambda _: health[0], interval=0.01, timeout=60, failures=1))
        service, by_path, by_glob = db.discover("/servers"), db.mirror("/empty"), db.mirror("/empty/*")
        until(lambda: service.active)

        move(db, OLD)
        server = db.register("/servers", "late", "b:1", background=True)
        until(lambda: all(names_step(waiting.problem) for waiting in (service, by_path, server)))
        rev, health[0] = other.set("/empty/a", ""), False
        assert list(by_glob.wait(rev)) == ["/empty/a"] and service.active
        until(lambda: not other.list("/servers"))

        move(db, NEW)
        assert list(by_path.wait(rev)) == ["/empty/a"]
        until(lambda: [instance.name for instance in service.active] == ["late"] and server.problem is None)


logging.getLogger("doozer").setLevel(logging.ERROR)
check_new_calls()
check_other_calls()
check_rollback()
print("all is well")
