"""After a restore, a mirror keeps the servers that may yet register again. See internal/meta/services/relisting.go."""

from __future__ import annotations

from collections.abc import Container, Iterable

from ._client import BaseClient, File
from ._errors import Denied, NotFound
from ._instance import SERVICES
from ._raw_instance import has_port

RELISTING = "the cluster was just restored or recovered, and servers are still registering again"


def lacks_instance(paths: Container[str], known: Iterable[File]) -> bool:
    """Return whether paths lack a known file that callers may take for a server."""
    return any(file.path not in paths and (file.path.startswith(SERVICES) or has_port(file.value)) for file in known)


async def is_relisting(client: BaseClient, rev: int, timeout: float | None) -> bool:
    """Return whether the cluster, at the revision rev, may lack instances whose servers run. That lasts for one session lease."""
    try:
        answer = await client._nodes.ask("GET", "/v1/files/ctl/recovery/begun", {"rev": rev}, timeout=timeout or client.timeout)
    except (NotFound, Denied):
        return False
    words = answer.body.split()  # the first cluster's id, this cluster's id, its first revision, and a word for each phase
    return words[3:] == [b"serving"] and words[0] != words[1]
