"""Check when and where sessions are renewed, and when a silent watch moves. The table of the rule is the first argument."""

from __future__ import annotations

import json
import socket
import sys
import threading
import time
from math import inf
from pathlib import Path
from types import SimpleNamespace
from typing import Any, Callable
from unittest import mock

from stalls import ignore_stalls, skip

import doozer
from doozer import _renewal, _threads, _watch

LEASE = 6000  # seconds; they pass only by skip
URLS = [f"http://127.0.0.1:{port}" for port in (1, 2, 3)]  # nothing is sent there


def until(holds: Callable[[], object]) -> None:
    """Wait for a condition."""
    end = time.monotonic() + 60
    while not holds():
        assert time.monotonic() < end, "the condition is not met"
        time.sleep(0.005)


def hold_renewals(count: int = 3, latency: float = LEASE, **granted: int) -> tuple[doozer.Session, list[SimpleNamespace]]:
    """Return a session, and its renewals. Each is answered when it gets the attribute told."""
    db, sent = doozer.Client(URLS[:count]), []
    db.nodes.choice.look_around = lambda: None
    db.nodes.choice.lateness.note_latency(True, latency, 0)

    async def ask(method: str, *_: Any, **named: Any) -> Any:
        request = SimpleNamespace(told=None if method == "PUT" else granted, **named)
        if method == "PUT":
            sent.append(request)
            request.attempts.alarm(inf)
        while request.told is None:
            await db._runtime.sleep(0.005)
        return SimpleNamespace(json=lambda: {"session": "s", "lease_ms": 1000 * LEASE, **request.told})

    db._nodes.ask = ask
    return db.session(persistent=True), sent


def advance(part: float, sent: list, count: int) -> None:
    """Let a part of the lease pass, and expect so many renewals in all."""
    skip(part * LEASE)
    until(lambda: len(sent) >= count)
    time.sleep(0.05)  # for any that should not come
    assert len(sent) == count, sent


def check_rule() -> None:
    """The rule is that of the table."""
    cases = json.loads(Path(sys.argv[1]).read_text(encoding="utf-8"))["steps"]
    assert cases
    for case in cases:
        assert _renewal.next_renewal_step(case["age"], case["lease"], case["open"], case["inDoubt"]) == (case["step"], case.get("wait", 0)), case


def check_one_for_each_node() -> None:
    """Each node gets one renewal, which stays open. The session goes on at the node that answers."""
    session, sent = hold_renewals()
    with session:
        for part, count in ((0.34, 1), (0.2, 1), (0.02, 2), (0.17, 3), (0.2, 3)):
            advance(part, sent, count)
        assert sorted(renewal.node for renewal in sent) == [0, 1, 2] and session.state == "in doubt"
        sent[1].told = {}
        until(lambda: session.alive)
        advance(0.2, sent, 4)
        assert sent[3].node == sent[1].node == session.client.nodes.choice.first


def check_early_hedge() -> None:
    """A hedge by the rule for late calls postpones no renewal, also if it stays open."""
    session, sent = hold_renewals(latency=LEASE / 400)
    with session:
        advance(0.34, sent, 1)
        advance(0.02, sent, 2)
        assert [renewal.attempts.is_early for renewal in sent] == [False, True]
        before, sent[0].told = session._renewed, {}
        until(lambda: session._renewed > before)
        advance(0.32, sent, 3)
        assert sent[2].node == sent[0].node


def check_move() -> None:
    """A late renewal follows the calls to their new node, also while it may not search."""
    session, sent = hold_renewals(latency=LEASE / 400)
    with session:
        choice = session.client.nodes.choice
        choice.lateness.wait_for_search = lambda *_: LEASE
        advance(0.34, sent, 1)
        advance(0.02, sent, 1)
        choice.note_overtaken(choice.first, choice.order()[2])
        advance(0, sent, 2)
        assert sent[1].node == choice.first


def check_only_address() -> None:
    """A hedge takes no unproven connection, and its answer frees the place of the late renewal."""
    session, sent = hold_renewals(1)
    with session:
        for late in (0, 2, 4):
            advance(0.34, sent, late + 1)
            advance(0.22, sent, late + 2)
            assert sent[-1].attempts.late_since < time.monotonic()
            sent[-1].told = {}
            until(lambda: sent[-2].attempts.abandoned.is_set)
        assert [renewal.attempts.needs_new_connection for renewal in sent] == [False, True] * 3 and session.alive
        assert not any(renewal.attempts.is_early for renewal in sent)


def check_crowd_at_only_address() -> None:
    """In a crowd, a renewal tries further connections until its locks end. That also holds without tokens, and after a load that has ended."""
    session, sent = hold_renewals(1, latency=LEASE / 64)
    with session:
        choice, session.persistent = session.client.nodes.choice, False
        choice.lateness.note_latency(True, 0.001, 0)
        choice.redials.note_node("A")
        choice.crowd.note_spread(str(1000 * LEASE))
        until(lambda: not choice.redials.take(time.monotonic(), 0, for_renewal=True))
        for count, part in enumerate((0.34, 0.08, 0.065, 0.055, 0.045, 0.037, 0.031, 0.026, 0.022, 0.018), 1):
            skip(part * LEASE)
            until(lambda: len(sent) >= count)  # noqa: B023
        assert session.alive and all(renewal.attempts.needs_new_connection and renewal.attempts.is_urgent for renewal in sent[1:])
        assert not sent[0].attempts.abandoned.is_set and sent[1].attempts.abandoned.is_set


def check_deadline() -> None:
    """A session with something to lose is urgent until its locks end, and any other one from then until its lease ends."""
    for survives_doubt, expected in (False, [3, inf, inf]), (True, [inf, 1, inf]):
        assert [_renewal.time_to_deadline(age, 10, survives_doubt) for age in (5, 9, 10)] == expected


def check_head_start() -> None:
    """Streams still let renewals go first after an answer from a node that has just started, but not without end."""
    choice = doozer.Client(URLS[0]).nodes.choice
    choice.crowd.note_spread("3000")
    assert choice.head_start_of_renewals == 0, "the watches of a client without a session wait"
    for told in "2000", "300", "":
        choice.crowd.note_spread(told, is_renewal=True)
    assert choice.head_start_of_renewals == 2
    skip(30)
    assert choice.head_start_of_renewals == 0


def check_wake() -> None:
    """The renewer hears at once of a shorter lease that another request has learned."""
    _renewal.CLOCK_CHECK = LEASE
    session, sent = hold_renewals()
    with session:
        advance(0, sent, 0)
        session._note_answer(_renewal.now(), LEASE, {"lease_ms": 100 * LEASE, "not_renewed": True})
        advance(0, sent, 1)


def check_grid() -> None:
    """A renewal is brought forward to the grid, and one that was a little late keeps its period."""
    for wait, date, expected in (2, 5.099, 1.901), (1.99, 5.013, 1.987), (0.02, 5.03, -0.03):
        assert round(_renewal.align_wait(wait, date, 6), 6) == expected
    assert _renewal.align_wait(0.066, 5.001, 0.2) == 0.066


def check_crowd_leaves_grid() -> None:
    """A crowd does not align its renewals, also if its lease is so long that it needs no patience."""
    for spread in "", "500":
        with mock.patch("doozer._renewal.align_wait", wraps=_renewal.align_wait) as align:
            session, sent = hold_renewals()
            with session:
                advance(0.34, sent, 1)
                session.client._nodes.crowd.note_spread(spread)
                align.reset_mock()
                sent[0].told = {}
                advance(0, sent, 1)
                advance(0.34, sent, 2)
                assert align.called != bool(spread)


def check_rest() -> None:
    """A punctual renewal begins no thread, also after a wait for its turn, and a session without chores wakes only its renewer."""
    db, senders, chores = doozer.Client(URLS), [], []
    db.nodes.choice.look_around = lambda: None

    async def ask(method: str, *_: Any, **named: Any) -> Any:
        if method == "PUT":
            skip(named["attempts"].queue_time / 4)
            named["attempts"].alarm(0)
            senders.append(threading.current_thread())
        return SimpleNamespace(json=lambda: {"session": "s", "lease_ms": 1000 * LEASE})

    db._nodes.ask = ask
    with db.session() as session:
        session._chores.ring = lambda: chores.append(session.state)
        for count in range(1, 4):
            advance(0.34, senders, count)
        assert {thread.name for thread in senders} == {"doozer-session"} and len(set(senders)) == 1 and not chores
        del session._chores.ring


def check_no_thread() -> None:
    """If no thread can take over, a silent node holds a renewal for a quarter of the lease, also in a handshake."""
    db, ended = doozer.Client(URLS), []
    db.nodes.choice.look_around = lambda: None

    async def ask(method: str, *_: Any, **named: Any) -> Any:
        if method == "PUT" and not ended:
            skip(LEASE / 4)
            try:
                ended.append(named["attempts"].alarm(LEASE / 4))
            except socket.timeout as why:
                ended.append(why)
        return SimpleNamespace(json=lambda: {"session": "s", "lease_ms": 1000 * LEASE})

    db._nodes.ask = ask
    with db.session(), mock.patch("doozer._renewal.try_to_spawn", lambda _, work, __: work.close()):
        advance(0.34, ended, 1)
    assert isinstance(ended[0], socket.timeout), ended


def check_crowd() -> None:
    """In a large fleet a hedge is delayed, but comes before the locks end."""
    _renewal.random = SimpleNamespace(random=lambda: 1)
    session, sent = hold_renewals(patience_ms=500 * LEASE)
    with session:
        for part, count in ((0.34, 1), (0.34, 1), (0.03, 2), (0.45, 2), (0.1, 3)):
            advance(part, sent, count)

    # In doubt, hedges are at least half of the hint apart, and watches wait until a renewal is answered.
    _renewal.random = SimpleNamespace(random=lambda: 0)
    session, sent = hold_renewals(patience_ms=600 * LEASE)
    with session:
        crowd = session.client._nodes.crowd
        for part, count in ((0.9, 1), (0.28, 1), (0.04, 2)):
            advance(part, sent, count)
        assert crowd.holds_watches and 2.75 <= crowd.least_pause() <= 5.5
        sent[1].told = {"patience_ms": 3000}
        until(lambda: not crowd.holds_watches)
        assert crowd.extra_time == 6


def check_shorter_lease() -> None:
    """A shorter lease counts before it is used, also if an earlier answer with the longer one follows."""
    session, sent = hold_renewals()
    with session:
        advance(0.34, sent, 1)
        advance(0.22, sent, 2)
        sent[1].told = {"lease_ms": 100 * LEASE, "not_renewed": True}
        advance(0, sent, 3)
        sent[0].told = {}
        advance(0, sent, 3)
        assert [int(renewal.headers["Doozer-Lease-Ms"]) // LEASE for renewal in sent] == [1000, 1000, 100] and session.alive
        skip(0.08 * LEASE)
        assert session.state == "in doubt"


def check_silent_watch(beat: int, latency: float, expected: list[float], count: int = 3, spread: str = "") -> None:
    """A silent stream stays open until the cluster answers elsewhere."""

    async def silence() -> None:
        raise socket.timeout

    async def outage(*_: Any, **__: Any) -> None:
        raise doozer.Unavailable("a test")

    db, waits = doozer.Client(URLS[:count]), []
    db._nodes.crowd.note_spread(spread, is_renewal=True)
    db._nodes.ask = outage
    db.nodes.choice.lateness.note_latency(False, latency, 0)
    watch = _watch.BaseWatch(db, "/a", None)
    watch._stream, watch._waits = SimpleNamespace(node=0, beat=beat, received=(), allow_silence=waits.append, next_event=silence, stop=bool, close=bool), True
    for turn in range(5):
        assert watch._stream is not None
        if turn == 3:
            db._nodes.served_at = time.monotonic()
        _threads.run_blocking(watch._advance())
    assert watch._stream is None and waits == expected, waits
    assert count > 1 or watch._resume >= db._nodes.served_at + int(spread) / 1000


def check_late_beat() -> None:
    """After a late beat, the next one has more time."""

    async def late_beat() -> dict[str, str]:
        skip(1.5)
        return {"id": "7"}

    db, waits = doozer.Client(URLS), []
    db.nodes.choice.lateness.note_latency(False, 0.001, 0)
    watch, stream = _watch.BaseWatch(db, "/a", None), SimpleNamespace(beat=1, received=(), allow_silence=waits.append, next_event=late_beat)
    for _ in range(2):
        _threads.run_blocking(watch._receive(stream))
    assert waits == [2, 3], waits


ignore_stalls()
_renewal.CLOCK_CHECK = 0.01
for check in (check_rule, check_grid, check_one_for_each_node, check_early_hedge, check_move, check_only_address, check_crowd, check_shorter_lease):
    check()
check_head_start()
check_deadline()
check_crowd_at_only_address()
if "ON_LOOP" not in globals():
    check_silent_watch(3, 0.001, [5, 2, 2, 2, 2])
    check_silent_watch(1, 0.001, [2, 2, 2, 2, 0.25])
    check_silent_watch(1, 0.5, [3, 2, 2, 2, 0.25])
    check_silent_watch(1, 0.001, [2.5, 2, 2, 2, 0.75], spread="500")
    check_silent_watch(3, 0.001, [8, 2, 2, 2, 2], count=1, spread="3000")
    check_late_beat()
    check_crowd_leaves_grid()
    check_rest()
    check_no_thread()
    check_wake()
print("all is well")
