"""Sends transactions, so that a compare-and-set also fails if its file was deleted.

A node notices only that a file was written after a revision, since a missing file has revision 0 there. So the client adds a guard: a check
that the file exists. If a guard fails, the history tells whether the file was deleted, or has been missing all along. In the second case the
transaction is sent once more, without that guard.
"""

from __future__ import annotations

import re
from collections.abc import Awaitable, Sequence
from typing import Any, Callable

from ._errors import DoozerError, Mismatch, NotFound, TooLate, error_of
from ._nodes import Nodes
from ._request import file_url
from ._values import ANY, MISSING

Step = dict[str, Any]
Post = Callable[[Sequence[Step]], Awaitable[int]]  # sends steps as they are, and returns their revision

# Guards are added while a transaction stays within these limits. They leave room for the values, and for the steps that a node adds.
MAX_STEPS = 512
GUARDED_NAMES = 3840
GUARDED_PATH_BYTES = 128 << 10

DELETED = "the file was deleted"
FORGOTTEN = "the file is missing, and the revision has left the history"

_PLAIN_DETAILS = {"REV_MISMATCH": "rev mismatch", "ISDIR": "is a directory", "NOTDIR": "not a directory"}


def steps_to_guard(steps: Sequence[Step]) -> list[int]:
    """Return the indexes of the steps that need a guard. A check of the caller that requires the file makes one needless."""
    if not isinstance(steps, (list, tuple)):
        return []
    if not all(isinstance(step, dict) and isinstance(step.get("path"), str) for step in steps):
        return []  # The node says what is wrong.
    required = {step["path"] for step in steps if step.get("op") == "check" and step.get("rev") != MISSING}
    return [
        i
        for i, step in enumerate(steps)
        if step.get("op") in ("set", "set-persistent", "del") and isinstance(step.get("rev"), int) and step["rev"] > 0 and step["path"] not in required
    ]


def room_for_guards(steps: Sequence[Step], guarded: Sequence[int]) -> int:
    """Return how many of the guards fit into the transaction, counted from the first."""
    names, size = sum(step["path"].count("/") for step in steps), sum(len(step["path"]) for step in steps)
    for n, i in enumerate(guarded):
        names, size = names + steps[i]["path"].count("/"), size + len(steps[i]["path"])
        if len(steps) + n >= MAX_STEPS or names > GUARDED_NAMES or size > GUARDED_PATH_BYTES:
            return n
    return len(guarded)


def cut_step(error: DoozerError) -> tuple[int, str]:
    """Return the index of the step that an error names, or -1, and the rest of its detail."""
    found = re.match(r"step (\d+)(?:: |$)", error.detail)
    return (int(found[1]) - 1, error.detail[found.end() :]) if found else (-1, error.detail)


def without_step(error: DoozerError, path: str) -> DoozerError:
    """Return the error of a transaction for a caller that has written one file, and knows nothing about the steps."""
    step, detail = cut_step(error)
    return error if step < 0 else _reworded(error, detail or _PLAIN_DETAILS.get(error.code, ""), path)


def _reworded(error: DoozerError, detail: str, path: str) -> DoozerError:
    other = error_of(error.status, error.code, detail, error.reason)
    other._path = path
    return other


class _GuardFailed(Exception):
    """The guard of the step with that index has found no file."""

    def __init__(self, index: int) -> None:
        super().__init__(index)
        self.index = index


async def commit(nodes: Nodes, post: Post, steps: Sequence[Step], timeout: float) -> int:
    """Commit the steps with the guards that they need, and return the revision. An error names one of the given steps."""
    guarded = steps_to_guard(steps)
    if not guarded:
        return await post(steps)
    try:
        return await _send_guarded(post, steps, guarded)
    except _GuardFailed as why:
        failed = why.index

    # A read of a future revision would wait. Look at the other files too, so that a transaction that creates many is sent only twice.
    now = (await nodes.ask("GET", "/v1/walk", {"glob": steps[failed]["path"], "limit": 1}, timeout=timeout)).json()["rev"]
    kept = []
    for i in sorted(guarded, key=lambda i: i != failed):
        if detail := await _find_change(nodes, steps[i]["path"], min(steps[i]["rev"], now), timeout):
            if i == failed:
                raise _mismatch(steps, i, detail)
            kept.append(i)
    try:
        return await _send_guarded(post, steps, kept)
    except _GuardFailed as why:
        raise _mismatch(steps, why.index, "the file is missing") from None


def _mismatch(steps: Sequence[Step], index: int, detail: str) -> DoozerError:
    error = error_of(412, "REV_MISMATCH", f"step {index + 1}: {detail}")
    error._path = steps[index]["path"]
    return error


async def _send_guarded(post: Post, steps: Sequence[Step], guarded: Sequence[int]) -> int:
    """Send the steps once, with guards for those in guarded. The guards for which there is no room are checked just before."""

    async def send(own: Sequence[Step], guards: Sequence[int]) -> int:
        try:
            return await post([*own, *({"op": "check", "path": steps[i]["path"], "rev": ANY} for i in guards)])
        except DoozerError as why:
            step, detail = cut_step(why)
            if not len(own) <= step < len(own) + len(guards):
                raise
            index = guards[step - len(own)]
            if isinstance(why, Mismatch):
                raise _GuardFailed(index) from None
            raise _reworded(why, f"step {index + 1}: {detail}".removesuffix(": "), steps[index]["path"]) from None

    room = room_for_guards(steps, guarded)
    if room < len(guarded):
        await send([], guarded[room:])
    return await send(steps, guarded[:room])


async def _find_change(nodes: Nodes, path: str, rev: int, timeout: float) -> str:
    """Return "" if the history proves that path has had no file from rev until now. Otherwise explain why a missing file counts as changed."""
    try:
        if (await nodes.ask("GET", file_url("/v1/files", path), {"rev": rev}, timeout=timeout)).rev is not None:
            return DELETED
    except TooLate:
        return FORGOTTEN
    except DoozerError as why:
        if not isinstance(why, NotFound) and why.code != "NOTDIR":
            raise

    before = None
    while True:
        page = (await nodes.ask("GET", "/v1/changes", {"glob": path, "before": before, "limit": 1}, timeout=timeout)).json()
        if any(change["rev"] > rev for change in page["changes"]):
            return DELETED
        if page["floor"] > rev + 1:
            return FORGOTTEN
        before = page.get("next", 0)
        if before <= rev + 1:
            return ""
