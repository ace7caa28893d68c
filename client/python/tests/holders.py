"""Check that a session's own requests pass its locks on at once, and that those of other programs wait: python holders.py URL"""

from __future__ import annotations

import sys
from typing import Callable

import doozer

LEASE = 600  # seconds, so that a wait for the holder outlasts the check

WAYS: dict[str, Callable[[doozer.Client, str, bool], object]] = {
    "delete": lambda db, path, now: db.delete(path, now=now),
    "commit": lambda db, path, now: db.commit(doozer.delete(path), now=now),
}


def is_free(session: doozer.Session, path: str) -> bool:
    """Return whether a session gets a lock at once."""
    try:
        return session.lock(path, 0).held
    except doozer.Locked:
        return False


with doozer.Client(sys.argv[1], timeout=60) as client, client.session(LEASE) as rival:
    client.session(LEASE).lock("/released").release()
    assert is_free(rival, "/released")
    client.session(LEASE).lock("/closed").session.close()
    assert rival.lock("/closed", 60).held

    for way, remove in WAYS.items():
        for target in "session", "entry":
            for has_stopped in False, True:
                name = f"/{way}/{target}/{has_stopped}"
                lock = client.session(LEASE).lock(name)
                remove(client, (lock if target == "entry" else lock.session).check["path"], has_stopped)
                assert rival.lock(name, 60).held if has_stopped else not is_free(rival, name), name

    owner = client.session(LEASE)
    owner.set("/owned", "")
    try:
        raise AssertionError(client.delete(owner.lock("/refused").check["path"]))
    except doozer.Locked as why:
        assert why.reason == "LOCK_HELD" and not is_free(rival, "/refused"), why
print("all is well")
