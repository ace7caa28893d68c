"""A program for mypy --strict, which reports each of these ignored errors if it does not occur. It is never run."""

from __future__ import annotations

from typing import Literal, NamedTuple

import doozer


class Settings(NamedTuple):
    """The result of a check."""

    port: int


def parse(view: doozer.View) -> Settings:
    """A check that rejects by an exception."""
    return Settings(int(view["/port"].text))


def parse_or_reject(view: doozer.View) -> Settings | Literal[False]:
    """A check that rejects by False."""
    return "/port" in view and parse(view)


def use_threads(db: doozer.Client) -> doozer.Mirror:
    """A misspelt setting is an error, and a checked mirror is still a Mirror."""
    with db.mirror("/*", check=parse) as mirror:
        print(mirror.value.port + db.mirror("/*", check=parse_or_reject).value.port)
        print(mirror.value.prot)  # type: ignore[attr-defined]
    print(db.mirror("/*", None, None, parse).value.prot)  # type: ignore[attr-defined]
    print(db.mirror("/*", check=lambda view: Settings(len(view))).value.prot)  # type: ignore[attr-defined]
    print(db.discover("/services/www").active[0].prot)  # type: ignore[attr-defined]
    optional = parse if mirror else None
    print(db.mirror("/*", check=optional).value.port)
    plain: doozer.Mirror = db.mirror("/*", save="copy")
    return mirror or plain


async def use_asyncio(db: doozer.AsyncClient) -> doozer.AsyncMirror:
    """The same holds with await and async with."""
    async with db.mirror("/*", check=parse) as mirror:
        print(mirror.value.port, mirror.value.prot)  # type: ignore[attr-defined]
    print((await db.mirror("/*", check=parse_or_reject)).value.prot)  # type: ignore[attr-defined]
    return mirror
