"""Refuses an election that has no leader because its path is a file."""

from __future__ import annotations

from ._client import BaseClient
from ._errors import DoozerError, error_of

MAX_CHECKED = 256  # the most paths that a process remembers; it then forgets them all

_checked: set[str] = set()  # the paths that were no files. Each check costs a request


async def check_election(client: BaseClient, path: str) -> None:
    """Raise an error if the path of an election without a leader is a file."""
    if path in _checked:
        return
    try:
        await client._get(path, local=True)
    except DoozerError:  # That is the normal case: the path is missing, or is a directory.
        if len(_checked) >= MAX_CHECKED:
            _checked.clear()
        _checked.add(path)
    else:
        raise error_of(409, "NOTDIR", f"{path} is a file, so it has no leader: an election is the directory that its candidates pass to campaign")
