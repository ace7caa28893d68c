"""Check the pure parts of failover against testdata/resend.json and failover.json, whose paths are the arguments."""

import json
import sys
from pathlib import Path

from doozer import DoozerError, Mismatch, NotFound, OutcomeUnknown, Unavailable
from doozer._failover import Failover, Failure, Hedging, Lateness, OpenAttempt, Redials, StaleStamp, View, pause_after_redials
from doozer._request import Request

ENDS = {
    "recorded": Failure.of_answer(Mismatch("", status=412), True),
    "refused": Failure.of_answer(DoozerError("", status=507), False),
    "no session": Failure.of_answer(NotFound("", status=404), False),
    "no journals": Failure.of_answer(DoozerError("", status=501), False),
    "stale": Failure("stale", DoozerError("", status=409)),
    "unknown": Failure.of_answer(OutcomeUnknown("", status=504), False),
    "lost": Failure("unknown", Unavailable("")),
}
RESULTS = {OutcomeUnknown: "unknown", StaleStamp: "new id"}


def settle(ends: list[dict], repeatable: bool) -> str:
    """Return the result of a write. As in a race, failures are noted together when no attempt is open."""
    failover, failures = Failover(Request("PUT", "/v1/files/a", {}, {}, b"", 10, repeatable, has_id=True), 10), []
    for end in ends:
        if end["end"] == "written":
            return "written"
        failures.append(ENDS[end["end"]])
        if not end["open"] or failover.is_settled_by(failures[-1], is_hedge=True):
            try:
                failover.note(list(enumerate(failures)), 0)
            except (DoozerError, StaleStamp) as why:
                result = RESULTS.get(type(why)) or next(name for name, failure in ENDS.items() if failure.error is why)
                return result if end is ends[-1] else "too early"
            failures = []
    return "resend" if failover.may_hedge_after(failures) else "wait"


def play(given: dict) -> str:
    """Return the steps of a scenario."""
    lateness, redials, order, steps = Lateness(), Redials(), list(range(given["nodes"])), []
    if given["latency_ms"]:
        lateness.note_latency(True, given["latency_ms"] / 1000, 0)
    for name in given["names"]:
        redials.note_node(name)
    request = Request("PUT", "/v1/files/a", {"wait": given["poll_ms"] // 1000}, {}, bytes(given["bytes"]), 10, False)
    calls = [(Hedging(lateness, redials, request, 1, 0, 0), [(0, 0.0)], [*given["useless"]]) for _ in range(given["calls"])]
    for ms in range(0, given["until_ms"], 125):
        now = ms / 1000
        if ms >= given["moved_ms"]:
            order.sort(reverse=True)
            redials.note_help(now)
        for hedging, sent, useless in calls:
            view = View(now, [OpenAttempt(node, now - at, given["answered"]) for node, at in sent], order, given["spread_ms"] / 1000, useless)
            if not hedging.take(step := hedging.plan(view), view):
                continue
            steps.append(f"{ms} {step.action} {step.node}")
            if step.action == "probe" and ms < given["works_ms"]:
                lateness.worked_at[step.node] = now
            if step.action != "probe" and not given["refuse"]:
                sent.append((step.node, now))
            if given["too_late"]:
                useless.append(step.node)
    return ", ".join(steps)


resend, late = (json.loads(Path(path).read_text()) for path in sys.argv[1:])
for case in resend["cases"]:
    assert settle(case["ends"], repeatable=False) == case["result"], case
for case in resend["repeatable_cases"]:
    assert settle(case["ends"], repeatable=True) == case["result"], case
for case in late["scenarios"]:
    assert (played := play(late["defaults"] | case)) == case["steps"], (case, played)
for case in late["redials"]:
    redials, count = Redials(), 0
    for node in case["nodes"]:
        redials.note_node(node)
    for turn in range(160):
        if redials.take(turn / 8, case["spread_ms"] / 1000, case.get("renewal", False), case.get("urgent", False)):
            count += 1
            if case["helps"]:
                redials.note_help(turn / 8)
    assert count == case["redials"], (case, count)
for case in late["beats"]:
    lateness = Lateness()
    if case["latency_ms"]:
        lateness.note_latency(False, case["latency_ms"] / 1000, 0)
    for delay in case["delays_ms"] + [0] * case["punctual"]:
        lateness.note_beat(delay / 1000)
    assert round(1000 * lateness.beat_margin()) == case["margin_ms"], case
for case in late["slow_answers"]:
    lateness = Lateness()
    for took in case["answers_ms"]:
        lateness.note_latency(True, took / 1000, 0)
    assert round(1000 * lateness.redial_limit(True, case.get("idle_ms", 0) / 1000)) == case["redial_ms"], case
for case in late["urgent_limits"]:
    lateness = Lateness()
    for took in case["answers_ms"]:
        lateness.note_latency(True, took / 1000, 0)
    assert round(1000 * lateness.urgent_limit()) == case["late_ms"], case
for case in late["pauses"]:
    for count, pause in enumerate(case["pauses_ms"], 1):
        assert round(1000 * pause_after_redials(count, case["late_ms"] / 1000)) == pause, case
print("all is well")
