"""Check that no object and no error shows a secret: python printing.py URL SECRET"""

from __future__ import annotations

import asyncio
import base64
import contextlib
import json
import logging
import pickle
import socket
import sys
import tempfile
import traceback
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Callable

import doozer

URL, SECRET = sys.argv[1:]
FORMS = SECRET, base64.b64encode(f":{SECRET}".encode()).decode()[:-4]
SERIALIZERS: list[Callable[[Any], object]] = [
    str,
    pickle.dumps,
    lambda thing: json.dumps(thing, default=str),
    lambda thing: json.dumps(thing, default=lambda part: getattr(part, "__dict__", None)),
]


def expand(thing: object, path: str, seen: dict[int, object]) -> Iterator[tuple[str, str]]:
    """Yield the path and the repr of all that a debugger or an error reporter reaches from an object."""
    if id(thing) in seen:
        return
    seen[id(thing)] = thing
    yield path, repr(thing)
    parts: dict[Any, object] = {}
    if isinstance(thing, dict):
        parts = thing.copy()
    elif isinstance(thing, (list, tuple, set)):
        parts = dict(enumerate(list(thing)))
    elif type(thing).__module__.startswith("doozer"):
        parts = getattr(thing, "__dict__", {}).copy()
    if isinstance(thing, BaseException):
        parts.update(cause=thing.__cause__, context=thing.__context__)
        frames = [frame for frame, _ in traceback.walk_tb(thing.__traceback__) if frame.f_globals is not globals()]
        parts.update({f"{frame.f_code.co_name}:{frame.f_lineno}": dict(frame.f_locals) for frame in frames})
    for name, part in parts.items():
        yield from expand(part, f"{path}.{name}", seen)


def check(*things: object) -> None:
    """Fail if an object shows the secret."""
    for thing in things:
        texts = list(expand(thing, type(thing).__name__, {}))
        for number, serialize in enumerate(SERIALIZERS):
            with contextlib.suppress(TypeError, ValueError, AttributeError, RuntimeError, pickle.PicklingError):  # A refusal shows nothing.
                texts.append((f"serializer {number} of {type(thing).__name__}", repr(serialize(thing))))
        leaks = [path for path, text in texts if any(form in text for form in FORMS)]
        assert not leaks, leaks


def error_of(call: Callable[..., object], *args: object) -> Exception:
    """Return the error of a call that has to fail."""
    try:
        call(*args)
    except (doozer.DoozerError, OSError, ValueError, RuntimeError) as why:
        return why
    raise AssertionError(f"{call} has succeeded")


def check_threads(db: doozer.Client) -> None:
    """Check the objects of the client for threads."""
    with db:
        check(db)
        session, mirror, watch = db.session(), db.mirror("/a"), db.watch("/a")
        db.set("/a", "1")
        check(db, db.nodes, session, session.lock("/python-lock"), mirror, watch, next(watch), db.register("/s", "a", "b:1"), db.get("/a"), db.walk("/a"))
        check(error_of(db.get, "/missing"), error_of(db.set, "/a", "", 0))


async def check_asyncio() -> None:
    """Check the objects of the client for asyncio."""
    async with doozer.AsyncClient(URL, SECRET) as db:
        session = await db.session()
        check(db, session, await session.lock("/python-lock"), await db.mirror("/a"), db.watch("/a"), await db.register("/s", "a", "b:1"))
        check(*await asyncio.gather(db.get("/missing"), return_exceptions=True))


logging.disable()
check_threads(doozer.Client(URL, SECRET))
asyncio.run(check_asyncio())
with doozer.Client(URL, SECRET + "-wrong") as denied:
    check(error_of(denied.get, "/a"))
for invalid in SECRET.encode() + b"\xff", SECRET + "\udcff":
    check(error_of(doozer.Client, URL, invalid).with_traceback(None))  # The frames have the caller's own argument.

with socket.create_server(("127.0.0.1", 0)) as silent:
    address = f"127.0.0.1:{silent.getsockname()[1]}"
    health = doozer.HealthCheck.http(f"http://:{SECRET}@{address}/?token={SECRET}")
    with doozer.Client("http://" + address, SECRET, timeout=0.1) as late:
        check(error_of(late.get, "/a"), error_of(late.set, "/a", "1"), health, error_of(health.run, 0.1))

with tempfile.TemporaryDirectory(dir="/tmp") as directory:
    Path(directory).chmod(0o755)  # Below a private directory, a file may have any mode.
    file, content = Path(directory, "client"), f"urls = {URL}\nsecret = {SECRET}\ntls = false\n".encode()
    file.touch(0o600)
    file.write_bytes(content)
    check_threads(doozer.Client.from_file(file))
    for flaw, mode in (b"no setting", 0o600), (b"\xff", 0o600), (b"", 0o644):
        file.write_bytes(content + flaw)
        file.chmod(mode)
        check(error_of(doozer.Client.from_file, file))
print("all is well")
