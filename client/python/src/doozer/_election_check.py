"""Refuses an election that has no leader because its path is a file."""

from __future__ import annotations

from ._client import BaseClient
from ._errors import DoozerError, error_of


async def check_election(client: BaseClient, path: str) -> None:
    """Raise an error if the path of an election without a leader is a file."""
    try:
        await client._get(path, local=True)
    except DoozerError:  # That is the normal case: the path is missing, or is a directory.
        return
    raise error_of(409, "NOTDIR", f"{path} is a file, so it has no leader: an election is the directory that its candidates pass to campaign")
