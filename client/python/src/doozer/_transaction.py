"""Sends transactions and compare-and-sets, which fail if a file was written or deleted after their revision.

In a transaction, a node notices only the write, since a missing file has revision 0 there. So the client adds a guard: a check that the
file exists. If a guard fails, the history tells whether the file was deleted, or has been missing all along. In the second case the
transaction is sent once more, without that guard.
"""

from __future__ import annotations

import re
from collections.abc import Awaitable, Sequence
from typing import Any, Callable

from ._errors import Denied, DoozerError, Mismatch, NotFound, TooLate, error_of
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
        if step.get("op") in ("set", "set-persistent", "del")
        and isinstance(step.get("rev"), int)
        and step["rev"] > 0
        and step["path"] not in required
    ]


def room_for_guards(steps: Sequence[Step], guarded: Sequence[int]) -> int:
    """Return how many of the guards fit into the transaction, counted from the first."""
    names, size = sum(step["path"].count("/") for step in steps), sum(len(step["path"]) for step in steps)
    for n, i in enumerate(guarded):
        names, size = names + steps[i]["path"].count("/"), size + len(steps[i]["path"])
        if len(steps) + n >= MAX_STEPS or names > GUARDED_NAMES or size > GUARDED_PATH_BYTES:
            return n
    return len(guarded)


def _step_error(steps: Sequence[Step], index: int, like: DoozerError, detail: str) -> DoozerError:
    """Return an error of the same kind as like, about the step with that index. detail may be empty."""
    error = error_of(like.status, like.code, f"step {index + 1}: {detail}".removesuffix(": "), like.reason)
    error._path = steps[index]["path"]
    return error


class _GuardFailed(Exception):
    """The guard of the step with that index has found no file."""

    def __init__(self, index: int, error: Mismatch) -> None:
        super().__init__(index)
        self.index, self.error = index, error


async def compare_and_write(nodes: Nodes, write: Callable[[int | None], Awaitable[int]], path: str, rev: int | None, timeout: float) -> int:
    """Write or delete one file unless it has changed after rev, and return the new revision.

    write sends the request, which requires the exact revision of the file. If rev is one of the tree, it is called again with the file's.
    """
    try:
        return await write(rev)
    except Mismatch as why:
        if rev is None or rev <= 0:
            raise
        mismatch = why
    try:
        now, found = await _read_revisions(nodes, path, timeout)
        has_changed = found >= rev or (found == MISSING and await _find_change(nodes, path, min(rev, now), timeout))
    except Denied:
        has_changed = True
    if has_changed:
        raise mismatch
    return await write(found)


async def commit(nodes: Nodes, post: Post, steps: Sequence[Step], timeout: float) -> int:
    """Commit the steps with the guards that they need, and return the revision. An error names one of the given steps."""
    guarded = steps_to_guard(steps)
    if not guarded:
        return await post(steps)
    try:
        return await _send_guarded(post, steps, guarded)
    except _GuardFailed as why:
        failed, mismatch = why.index, why.error

    # Look at the other files too, so that a transaction that creates many is sent only twice.
    now, _ = await _read_revisions(nodes, steps[failed]["path"], timeout)
    kept = []
    for i in sorted(guarded, key=lambda i: i != failed):
        if detail := await _find_change(nodes, steps[i]["path"], min(steps[i]["rev"], now), timeout):
            if i == failed:
                raise _step_error(steps, i, mismatch, detail)
            kept.append(i)
    try:
        return await _send_guarded(post, steps, kept)
    except _GuardFailed as why:
        raise _step_error(steps, why.index, why.error, "the file is missing") from None


async def _send_guarded(post: Post, steps: Sequence[Step], guarded: Sequence[int]) -> int:
    """Send the steps once, with guards for those in guarded. The guards for which there is no room are checked just before."""

    async def send(own: Sequence[Step], guards: Sequence[int]) -> int:
        try:
            return await post([*own, *({"op": "check", "path": steps[i]["path"], "rev": ANY} for i in guards)])
        except DoozerError as why:
            named = re.match(r"step (\d+)(?:: |$)", why.detail)
            if named is None or not len(own) < int(named[1]) <= len(own) + len(guards):
                raise
            index = guards[int(named[1]) - len(own) - 1]
            if isinstance(why, Mismatch):
                raise _GuardFailed(index, why) from None
            raise _step_error(steps, index, why, why.detail[named.end() :]) from None

    room = room_for_guards(steps, guarded)
    if room < len(guarded):
        await send([], guarded[room:])
    return await send(steps, guarded[:room])


async def _read_revisions(nodes: Nodes, path: str, timeout: float) -> tuple[int, int]:
    """Return the present revision of the tree, beyond which a read would wait, and that of a file, or MISSING."""
    told = (await nodes.ask("GET", "/v1/walk", {"glob": path, "limit": 1}, timeout=timeout)).json()
    return told["rev"], next((file["rev"] for file in told["files"] if file["path"] == path), MISSING)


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
