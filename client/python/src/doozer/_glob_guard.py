"""Detects that a program asks a mirror for a path that the mirror's glob can never match."""

from __future__ import annotations

import functools
import re

from ._errors import error_of
from ._values import has_wildcard

MAX_REMEMBERED = 4096  # the most results that a process remembers. A program may ask for a missing file in each of its requests


def check_inside(glob: str, path: str) -> None:
    """Raise an error if a path is outside a mirror's glob. The file may exist, so the mirror must not report it as missing."""
    if not _covers(glob, path):
        advice = "'*' stands for one name, and '**' for all files below"
        raise error_of(400, "BAD_PATH", f"the mirror of {glob} can never have {path!r}: {advice}")


@functools.lru_cache(maxsize=MAX_REMEMBERED)
def _covers(glob: str, path: str) -> bool:
    """Return whether a glob matches a path. A regular expression could backtrack for minutes if the glob has many stars."""
    if not has_wildcard(glob):
        return (path + "/").startswith(glob.rstrip("/") + "/")
    matched = [True] + [False] * len(path)  # matched[n]: the parts of the glob so far match the first n characters
    for part in re.findall(r"\*+|.", glob):
        if part.startswith("*"):
            for n, char in enumerate(path):
                matched[n + 1] |= matched[n] and (char != "/" or part != "*")
        else:
            matched = [False] + [matched[n] and (char != "/" if part == "?" else char == part) for n, char in enumerate(path)]
    return matched[-1]
