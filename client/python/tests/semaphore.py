"""Check semaphores. The argument is the address of a proxy that refuses watches, so a holder has to read its place."""

import sys
import time
from concurrent.futures import ThreadPoolExecutor

import doozer


def error_of(holders: object) -> Exception:
    """Return why a try of the third session fails."""
    try:
        sessions[2].semaphore("/pool", holders, 0)
    except (doozer.DoozerError, TypeError, ValueError) as why:
        return why
    raise AssertionError(f"{holders!r} has got the semaphore")


with doozer.Client(sys.argv[1], timeout=60) as db, ThreadPoolExecutor() as threads:
    sessions = [db.session(lease=3600) for _ in range(3)]
    first, second = (session.semaphore("/pool", 2) for session in sessions[:2])
    db.commit(first.check, second.check)
    assert [type(error_of(n)) for n in (2, 0, 2.5, None)] == [doozer.Locked, ValueError, TypeError, TypeError]
    assert [error_of(n).reason for n in (1, 3)] == ["HOLDERS_DIFFER"] * 2
    assert "1 to 500" in str(error_of(501))

    waiter = threads.submit(sessions[2].semaphore, "/pool", 2)
    while len(db.list("/pool")) < 3:
        time.sleep(0.02)
    assert not second.wait_lost(3) and not waiter.done()  # although it is not the first of the queue
    db.delete(second.check["path"], now=True)
    assert second.wait_lost() and first.held
    assert first.token < second.token < waiter.result().token

    with db.session(lease=3600) as session:  # Its threads hold a semaphore together, up to the limit.
        locks = list(threads.map(lambda _: session.semaphore("/own", 3, 0), range(3)))
        db.commit(*(lock.check for lock in locks))
        assert len({lock.token for lock in locks}) == 3 and isinstance(threads.submit(session.semaphore, "/own", 3, 0).exception(), doozer.Locked)
        waiter = threads.submit(session.semaphore, "/own", 3)
        max(locks, key=lambda lock: lock.token).release()
        assert waiter.result().held and sum(lock.held for lock in locks) == 2 and len(db.list("/ctl/sess")) == 6
    assert not any(lock.held for lock in locks) and not db.list("/own") and len(db.list("/ctl/sess")) == 3
print("all is well")
