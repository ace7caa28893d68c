"""A client for Doozer, by its HTTP interface. It needs nothing but the standard library.

    import doozer

    db = doozer.Client("http://10.0.0.1:8080,http://10.0.0.2:8080")
    db.set("/config/db/host", "10.0.0.1")
    print(db.get("/config/db/host").text)

A request goes to the first node that answers. All methods of Client can be called from any thread. AsyncClient has the same ones for
asyncio.
"""

from ._async import AsyncClient, AsyncFollower, AsyncLock, AsyncMirror, AsyncRegistration, AsyncService, AsyncSession, AsyncWatch
from ._blocking import Client, Lock, Mirror, Registration, Service, Session, Watch
from ._client import Entry, File, Stat, Step, Walk, check, delete, put, put_persistent
from ._errors import (
    Denied,
    DoozerError,
    Locked,
    Mismatch,
    NotFound,
    OutcomeUnknown,
    Rejected,
    SessionLost,
    TooLate,
    Unavailable,
)
from ._health import HealthCheck
from ._instance import Instance
from ._mirror import Difference, View
from ._session import Leader, SessionState
from ._stream import Change

__all__ = [
    "AsyncClient",
    "AsyncFollower",
    "AsyncLock",
    "AsyncMirror",
    "AsyncRegistration",
    "AsyncService",
    "AsyncSession",
    "AsyncWatch",
    "Change",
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
