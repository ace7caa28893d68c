"""Check sessions whose renewals get no answer, while the node keeps them. Its address is the first argument."""

from __future__ import annotations

import logging
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from typing import Any, Callable

from stalls import ignore_stalls, skip

import doozer

LEASE = 600  # seconds; they pass only for the client


def until(holds: Callable[[], object]) -> None:
    """Wait for a condition."""
    end = time.monotonic() + 60
    while not holds():
        assert time.monotonic() < end, "the condition is not met"
        time.sleep(0.005)


def hold_renewals(db: doozer.Client) -> threading.Event:
    """Let the renewals of a client wait while the returned event is set."""
    outage, ask, runtime = threading.Event(), db._nodes.ask, db._runtime

    async def ask_later(method: str, path: str, *args: Any, **named: Any) -> Any:
        while outage.is_set() and method == "PUT" and path.startswith("/v1/sessions/"):
            await runtime.sleep(0.005)
        return await ask(method, path, *args, **named)

    db._nodes.ask = ask_later
    return outage


def check_lost_deletion(db: doozer.Client) -> None:
    """If the answer to the deletion of a place is lost, a durable one follows, although the file is gone."""
    ask, durable = db._nodes.ask, []

    async def lose_answer(method: str, path: str, *args: Any, **named: Any) -> Any:
        if path == "/v1/txn" and args[0] == {"durable": 1}:
            durable.append(await ask(method, path, None, *args[1:]))  # this node has no journal
            if len(durable) == 1:
                raise doozer.OutcomeUnknown("a test")
            return durable[-1]
        return await ask(method, path, *args, **named)

    with db.session() as holder, db.session(persistent=True) as waiter:
        holder.lock("/lost")
        db._nodes.ask = lose_answer
        waiting = ThreadPoolExecutor().submit(waiter.lock, "/lost", 100)
        until(lambda: len(db.list("/lost")) == 2)
        skip(100)
        assert isinstance(waiting.exception(), doozer.DoozerError)
        until(lambda: len(durable) == 2)
        db._nodes.ask = ask


def check_early_expiry(db: doozer.Client, check: doozer.HealthCheck | None) -> None:
    """A registration whose session ends before its first write begins another one."""
    ask, expired = db._nodes.ask, []

    async def expire(*args: Any, **named: Any) -> Any:
        db._nodes.ask = ask
        answer = await ask(*args, **named)
        expired.append(answer.json()["session"])
        await ask("DELETE", "/v1/sessions/" + expired[0], timeout=60)
        return answer

    db._nodes.ask = expire
    with db.register("/early", "a", "x", check) as registration:
        assert registration.state == "alive" and registration._session.name != expired[0]


def main() -> None:
    """Take sessions through an outage."""
    ignore_stalls()
    logging.getLogger("doozer").setLevel(logging.ERROR)
    db = doozer.Client(sys.argv[1], timeout=60)
    db.set("/ctl/lease", f"{LEASE}s")
    for check in (None, doozer.HealthCheck(bool)):
        check_early_expiry(doozer.Client(sys.argv[1], timeout=60), check)
    check_lost_deletion(db)
    outage = hold_renewals(db)
    plain, rival = db.session(), db.session(timedelta(seconds=100 * LEASE))
    session, closed, deleted = (db.session(persistent=True) for _ in range(3))
    registration = db.register("/s", "a", "x")
    session.set("/s/b", "")
    files, lock, first = db.walk("/s/*").files, session.lock("/held"), rival.lock("/queue")
    waiter = ThreadPoolExecutor().submit(session.lock, "/queue", LEASE + 60)
    until(lambda: len(db.list("/queue")) == 2)
    place = max(entry.rev for entry in db.list("/queue"))
    assert lock.held and not lock.wait_lost(0)

    outage.set()
    skip(LEASE)
    assert (plain.wait_change("alive"), session.wait_change("alive"), registration.state) == ("ended", "in doubt", "in doubt")
    assert lock.wait_lost() and not session.wait_lost(0)
    first.release()
    refusal = ThreadPoolExecutor().submit(session.lock, "/free", 0).exception()
    assert isinstance(refusal, doozer.Unavailable) and not db.list("/free") and not waiter.done(), refusal
    closed.close()
    assert closed.name not in [entry.name for entry in db.list("/ctl/sess")]
    db.delete("/ctl/sess/" + deleted.name)

    outage.clear()
    assert (session.wait_change("in doubt", 60), deleted.wait_change("in doubt", 60)) == ("alive", "ended")
    assert waiter.result().token == place and waiter.result().held and not lock.held
    again = session.lock("/held", 60)
    lock.release()
    assert again.token > lock.token and again.held and not lock.held
    db.commit(again.check, doozer.put("/done", ""))
    until(lambda: registration.state == "alive")
    assert db.walk("/s/*").files == files
    for opened in (plain, rival, session, deleted, registration):
        opened.close()
    print("all is well")


main()
