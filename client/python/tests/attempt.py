"""Check the decisions within one attempt against testdata/attempt.json, whose path is the argument."""

import inspect
import json
import sys
from pathlib import Path
from typing import Callable

import doozer
from doozer import _attempt_rules as rules
from doozer._failover import Failure


def call_with_flags(rule: Callable[..., str], flags: list[str]) -> str:
    """Call a rule with the listed flags true, and all its other parameters false."""
    return rule(**dict.fromkeys(inspect.signature(rule).parameters, False) | dict.fromkeys(flags, True))


def in_ms(*seconds: float) -> tuple[int, ...]:
    """Convert seconds to the table's milliseconds."""
    return tuple(round(1000 * value) for value in seconds)


table = json.loads(Path(sys.argv[1]).read_text(encoding="utf-8"))
for row in table["queues"]:
    left, share = row["left_ms"] / 1000, rules.share_of_node(row["timeout_ms"] / 1000, row["addresses"])
    assert in_ms(rules.wait_for_turn(row["queue_ms"] / 1000, left), rules.wait_for_lane(left, share)) == (row["turn_ms"], row["lane_ms"]), row
for row in table["dial_times"]:
    times = rules.dial_times(row["left_ms"] / 1000, row["share_ms"] / 1000, row["crowd_ms"] / 1000, row.get("in_background", False))
    assert in_ms(*times) == (row["step_ms"], row["extra_ms"]), row
for row in table["slowness"]:
    assert in_ms(rules.slowness_after_dial(row["dial_ms"] / 1000)) == (row["extra_ms"],), row
for row in table["dials"]:
    assert call_with_flags(rules.choose_dial, row["flags"]) == row["dial"], row
for row in table["answers"]:
    assert rules.judge_answer(Failure(row["kind"], getattr(doozer, row["error"])("", status=row["status"]))) == row["verdict"], row
for row in table["polls"]:
    assert rules.is_cut_poll(row["poll_ms"] / 1000, row["elapsed_ms"] / 1000, row["left_ms"] / 1000) == row["is_cut"], row
for row in table["breaks"]:
    assert call_with_flags(rules.judge_broken, row["flags"]) == row["verdict"], row
print("all is well")
