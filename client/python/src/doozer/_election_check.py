"""Warns of an election that has no leader because its path is a file."""

from __future__ import annotations

import contextlib

from ._client import BaseClient
from ._errors import DoozerError
from ._slips import warn_once

MAX_CHECKED = 256  # the most election paths that a process checks, each with one extra request

_checked: set[str] = set()


async def check_election(client: BaseClient, path: str) -> None:
    """Warn if the path of an election without a leader is a file. Each path is checked only once in a process."""
    if path in _checked or len(_checked) >= MAX_CHECKED:
        return
    _checked.add(path)
    with contextlib.suppress(DoozerError):  # An error is the normal case: the path is missing, or is a directory.
        await client._get(path, local=True)
        warn_once(f"{path} is a file, so it has no leader: an election is the directory that its candidates pass to campaign")
