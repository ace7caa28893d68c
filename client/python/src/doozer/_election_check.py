"""Warns of an election that has no leader because its path is a file."""

from __future__ import annotations

import contextlib

from ._client import BaseClient
from ._errors import DoozerError
from ._slips import warn_once

MAX_CHECKED = 256  # paths for which a process makes the extra request

_checked: set[str] = set()


async def check_election(client: BaseClient, path: str) -> None:
    """Look up the path of an election without a leader, once in this process."""
    if path in _checked or len(_checked) >= MAX_CHECKED:
        return
    _checked.add(path)
    with contextlib.suppress(DoozerError):  # the usual error: it is missing, or a directory
        await client._get(path, local=True)
        warn_once(f"{path} is a file, so it has no leader: an election is the directory that its candidates pass to campaign")
