"""Hold a lock while two nodes stop. internal/test/ext/clients/hand_over_test.go has the arguments, and counts the requests."""

import ssl
import sys
import time
from math import inf
from typing import Callable
from urllib.request import ProxyHandler, build_opener

from stalls import ignore_stalls

import doozer
from doozer._threads import run_blocking

ignore_stalls()
_, URLS, CA, OPERATOR = sys.argv
TLS = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
TLS.load_verify_locations(cadata=CA)
RUN = globals().get("ON_LOOP", lambda call: run_blocking(call()))
operate = build_opener(ProxyHandler({})).open


def until(holds: Callable[[], object]) -> None:
    """Wait for a condition."""
    end = time.monotonic() + 60
    while not holds():
        assert time.monotonic() < end, "the condition is not met"
        time.sleep(0.01)


with doozer.Client(URLS, tls=TLS, timeout=600) as db, db.session() as session:
    choice, lock = db._nodes.choice, session.lock("/lock")
    choice.look_around, renew = lambda: None, session._renewer._session._renew
    RUN(renew)
    until(lambda: any(guard.is_live for guard in session._guards.copy().values()))
    [guard], [first, second, third], probe = session._guards.values(), choice.order(), choice._probe

    async def probe_late(node: int) -> bool:
        """Report as late as a job in a busy process, for the node that the client tries first."""
        await db._runtime.sleep(0.2 * (node == choice.first))
        return await probe(node)

    choice._probe = probe_late
    operate(f"{OPERATOR}/refuse/{first}").close()
    RUN(renew)
    assert choice.first == second, "the client has taken its own delay for the distance of a node"
    assert guard.is_live, "the session reads its lock, although the stream works"
    assert session._renewer._crowd_delay >= 120, "the hedge of a renewal ignores the size of the fleet"
    operate(f"{OPERATOR}/leave/{first}").close()
    until(lambda: any(stream.node == second for stream in choice.streams.members()) and guard._heard_with == second)

    choice._sent_away_at = choice._calm_until = -inf
    operate(f"{OPERATOR}/leave/{second}").close()
    until(lambda: choice.first != second)
    assert guard.is_live, "the session reads its lock, although the stream is about to reopen"
    until(lambda: guard._heard_with == third)
    RUN(renew)
    assert lock.held

    spare = type(guard)("/spare", 5, 5, choice, lambda: None)  # no session reads a lock for this guard
    choice.note_hand_over()
    assert not spare.is_live, "the session trusts a watch that no stream has confirmed"
    spare.take_state(None)
    spare.take_gap()
    spare._gap_at -= 3
    spare.take_state(doozer.Unavailable("the node is silent"))
    assert not spare.is_live, "the session trusts a stream that does not reopen"
    operate(f"{OPERATOR}/done").close()
print("all is well")
