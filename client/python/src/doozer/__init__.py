"""A client for Doozer, by its HTTP interface. It needs nothing but the standard library.

    import doozer

    db = doozer.Client.from_file()  # or doozer.Client("http://10.0.0.1:8080,http://10.0.0.2:8080")
    db.set("/config/db/host", "10.0.0.1")
    print(db.get("/config/db/host").text)

A request goes to the first node that answers. All methods of Client can be called from any thread. Start with help(doozer.Client).

    files          Client.get, set, delete, stat, list and walk; File, Stat, Entry, Walk
    transactions   Client.commit with each Step: check, put, put_persistent, delete
    changes        Client.watch and follow; Watch, Change
    live copies    Client.mirror; Mirror, CheckedMirror, View, Difference
    services       Client.register and discover; Registration, HealthCheck, CheckWarning, Service, Instance, NoInstance
    locks          Client.session; Session.lock and semaphore; Lock, SessionState
    elections      Client.lead; Session.campaign, Client.leader and leaders; Leader
    errors         DoozerError: NotFound, Mismatch, Locked, Denied, TooLate, Unavailable, OutcomeUnknown, Rejected, SessionLost
    asyncio        AsyncClient has the same calls; AsyncWatch, AsyncFollower, AsyncMirror, AsyncCheckedMirror, AsyncRegistration,
                   AsyncService, AsyncSession, AsyncLock

Import all of these from doozer itself. Its modules are private.
"""

from typing import TYPE_CHECKING as _TYPE_CHECKING

from ._blocking import CheckedMirror, Client, Lock, Mirror, Registration, Service, Session, Watch
from ._client import Entry, File, Stat, Step, Walk, check, delete, put, put_persistent
from ._errors import (
    Denied,
    DoozerError,
    Locked,
    Mismatch,
    NoInstance,
    NotFound,
    OutcomeUnknown,
    Rejected,
    SessionLost,
    TooLate,
    Unavailable,
)
from ._health import CheckWarning, HealthCheck
from ._instance import Instance
from ._mirror import Difference, View
from ._session import Leader, SessionState
from ._stream import Change

if _TYPE_CHECKING:
    from ._async import (
        AsyncCheckedMirror,
        AsyncClient,
        AsyncFollower,
        AsyncLock,
        AsyncMirror,
        AsyncRegistration,
        AsyncService,
        AsyncSession,
        AsyncWatch,
    )
else:

    def __getattr__(name: str) -> object:
        """Import the classes for asyncio at their first use, because asyncio would add half to the import time of a program with threads."""
        if name not in __all__:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        from . import _async

        return globals().setdefault(name, getattr(_async, name))

    def __dir__() -> list[str]:
        return sorted({*globals(), *__all__} - {"__dir__", "__getattr__"})


__all__ = [
    "AsyncCheckedMirror",
    "AsyncClient",
    "AsyncFollower",
    "AsyncLock",
    "AsyncMirror",
    "AsyncRegistration",
    "AsyncService",
    "AsyncSession",
    "AsyncWatch",
    "Change",
    "CheckWarning",
    "CheckedMirror",
    "Client",
    "Denied",
    "Difference",
    "DoozerError",
    "Entry",
    "File",
    "HealthCheck",
    "Instance",
    "Leader",
    "Lock",
    "Locked",
    "Mirror",
    "Mismatch",
    "NoInstance",
    "NotFound",
    "OutcomeUnknown",
    "Registration",
    "Rejected",
    "Service",
    "Session",
    "SessionLost",
    "SessionState",
    "Stat",
    "Step",
    "TooLate",
    "Unavailable",
    "View",
    "Walk",
    "Watch",
    "check",
    "delete",
    "put",
    "put_persistent",
]
