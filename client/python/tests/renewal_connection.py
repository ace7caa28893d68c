"""Check the connection of the renewals. See internal/test/ext/clients/renewal_connection_test.go, which has the arguments."""

from __future__ import annotations

import ssl
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from math import inf
from typing import Any

from stalls import ignore_stalls

import doozer
from doozer._attempts import Attempts
from doozer._runtime import Flag
from doozer._threads import run_blocking

_, URL, CA, PLAIN = sys.argv
TLS = ssl.create_default_context(cadata=CA)
RUN = globals().get("ON_LOOP", lambda call: run_blocking(call()))


def ask(
    db: doozer.Client, method: str, path: str, is_hedge: bool = False, field: str = "connection", headers: Any = None, late: Any = (inf, False), **query: int
) -> Any:
    """Make one attempt, and return its connection, or None after an outage."""
    attempts = Attempts(db._runtime)
    attempts.needs_new_connection = is_hedge
    attempts.late_since, attempts.is_early = late
    try:
        return RUN(lambda: db._nodes.ask(method, path, query, headers=headers, timeout=600, attempts=attempts, node=0)).json()[field]
    except doozer.Unavailable:
        return None


def check_new_session(db: doozer.Client, first_call: dict[str, Any]) -> None:
    """A new session shares its connection with short calls only. Afterwards no call takes or closes it."""
    own = ask(db, "POST", "/v1/sessions")
    assert ask(db, "POST", "/a", headers={"Prefer": "wait=0"}, wait=1) == own
    assert ask(db, "GET", "/a") == own and ask(db, "GET", **first_call) != own
    for call in {"path": "/a"}, {"path": "/a", "is_hedge": True}, {"path": "/refused"}, {"path": "/broken"}:
        assert ask(db, "PUT", "/v1/sessions/s") == own != ask(db, "GET", **call), call
    assert ask(db, "PUT", "/v1/sessions/s") == own


def check_failed_node(db: doozer.Client) -> None:
    """A renewal leaves a node that is late or refuses it, and the calls keep their connection."""
    own, of_calls = ask(db, "PUT", "/v1/sessions/s"), ask(db, "GET", "/a")
    hedged = ask(db, "PUT", "/v1/sessions/s", is_hedge=True)
    assert hedged != own and ask(db, "PUT", "/v1/sessions/s") == hedged
    assert ask(db, "PUT", "/v1/sessions/refused") is None
    assert ask(db, "PUT", "/v1/sessions/s") == own and ask(db, "GET", "/a") == of_calls


def check_refusal_without_redial(db: doozer.Client) -> None:
    """A refused renewal moves to a working connection of the calls."""
    db._nodes.choice.take_redial = lambda *_: False
    assert ask(db, "PUT", "/v1/sessions/refused") is None
    assert ask(db, "GET", "/a") == ask(db, "PUT", "/v1/sessions/s") is not None


def check_hedge(db: doozer.Client, method: str, is_early: bool, takes: bool) -> None:
    """A hedge that the lease demands takes a connection that has served a write since the late renewal."""
    since = time.monotonic()
    used = ask(db, method, "/a")
    assert (ask(db, "PUT", "/v1/sessions/s", is_hedge=True, late=(since, is_early)) == used) == takes
    assert (ask(db, "GET", "/a") == used) != takes


def check_turn(db: doozer.Client) -> None:
    """A renewal that waits for the connection of another one does not count as late at once, which would cost a thread."""
    turns, other, silences = db._nodes._pools[0].renewal_turns, Flag(db._runtime), []

    def note(silence: float) -> float:
        silences.append(silence)
        return inf

    assert ask(db, "PUT", "/v1/sessions/s") and turns.try_enter(other)
    attempts = Attempts(db._runtime)
    attempts.queue_time, attempts.alarm = 0.01, note
    RUN(lambda: db._nodes.ask("PUT", "/v1/sessions/s", timeout=600, attempts=attempts, node=0))
    assert silences[0] == 0 and inf not in silences, silences


def check_slow_handshake(db: doozer.Client) -> None:
    """A renewal without a connection takes one that becomes free."""
    with ThreadPoolExecutor() as threads, doozer.Client(PLAIN) as observer:
        pool = db._nodes._pools[0]
        keep = pool.keep

        async def keep_late(*args: Any) -> None:
            while not pool._dialing:
                await db._runtime.sleep(0.005)
            pool.keep = keep
            await keep(*args)

        pool.keep = keep_late
        call = threads.submit(ask, db, "GET", "/starve")
        while not ask(observer, "GET", "/starves", field="starves"):
            time.sleep(0.005)
        assert ask(db, "PUT", "/v1/sessions/s") == call.result() is not None


def check_freed_during_dial(db: doozer.Client, method: str, path: str) -> None:
    """A renewal takes a connection that has become free before its first look. While answers are slow, so does a call."""
    pool, dial = db._nodes._pools[0], db._nodes._dial
    busy = pool._idle.pop()[1]
    pool.requests.try_enter(Flag(db._runtime))
    db._nodes.choice.lateness.slowest = 1

    async def free_and_dial(index: int, _: float, __: float, alarm: Any) -> Any:
        busy.served_at = time.monotonic()
        await pool.keep(busy)
        return await dial(index, 60, 60, alarm)

    db._nodes._dial = free_and_dial
    assert ask(db, method, path) is not None


def check_no_further_dial(db: doozer.Client) -> None:
    """After a slow dial, a call waits for the connection of another one, and does not dial."""
    pool, db._nodes._dial = db._nodes._pools[0], None
    busy = pool._idle.pop()[1]
    db._nodes.choice.lateness.slowest = 60
    with ThreadPoolExecutor() as threads:
        call = threads.submit(ask, db, "GET", "/a")
        while not (pool._sharing or call.done()):
            time.sleep(0.005)
        RUN(lambda: pool.keep(busy))
        assert call.result() is not None


def check_needless_redial(db: doozer.Client) -> None:
    """The handshake of a redial ends with its call."""
    attempts, dial = Attempts(db._runtime), db._nodes._dial
    attempts.needs_new_connection = True

    async def give_up_and_dial(index: int, _: float, __: float, alarm: Any) -> Any:
        attempts.interrupt()
        return await dial(index, 60, 60, alarm)

    db._nodes._dial = give_up_and_dial
    try:
        RUN(lambda: db._nodes.ask("GET", "/a", timeout=600, attempts=attempts, node=0))
    except doozer.Unavailable as why:
        assert "given up" in str(why), why
    else:
        raise AssertionError("the redial was answered")


ignore_stalls()
renewing, calling = doozer.Client(URL, tls=TLS), doozer.Client(URL, tls=TLS)
assert ask(renewing, "GET", "/a") and ask(calling, "GET", "/a")  # later handshakes hang
for check, *args in (
    (check_new_session, {"path": "/a", "wait": 1}),
    (check_new_session, {"path": "/a", "is_hedge": True}),
    (check_failed_node,),
    (check_refusal_without_redial,),
    (check_hedge, "PUT", False, True),
    (check_hedge, "PUT", True, False),
    (check_hedge, "GET", False, False),
    (check_turn,),
    (check_slow_handshake,),
):
    with doozer.Client(URL, tls=TLS) as client:
        check(client, *args)
with renewing, calling:
    check_freed_during_dial(renewing, "PUT", "/v1/sessions/s")
    check_needless_redial(renewing)
    check_freed_during_dial(calling, "GET", "/a")
    check_no_further_dial(calling)
print("all is well")
