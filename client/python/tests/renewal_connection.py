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


ignore_stalls()
for check, *args in (
    (check_new_session, {"path": "/a", "wait": 1}),
    (check_new_session, {"path": "/a", "is_hedge": True}),
    (check_failed_node,),
    (check_refusal_without_redial,),
    (check_hedge, "PUT", False, True),
    (check_hedge, "PUT", True, False),
    (check_hedge, "GET", False, False),
    (check_slow_handshake,),
):
    with doozer.Client(URL, tls=TLS) as client:
        check(client, *args)
print("all is well")
