"""Run a check of the client for threads with the client for asyncio: python on_loop.py cases.py ARGUMENTS

doozer.Client becomes an AsyncClient whose calls run in one event loop, in another thread, while the check waits for them.
"""

from __future__ import annotations

import asyncio
import inspect
import runpy
import sys
import threading
from typing import Any, Callable

import doozer

LOOP = asyncio.new_event_loop()
LOOP.slow_callback_duration = float("inf")  # the machine may be busy


def run(call: Callable[[], Any]) -> Any:
    """Call a function in the loop, and await its result if that can be awaited."""

    async def work() -> Any:
        result = call()
        return await result if inspect.isawaitable(result) else result

    return wrap(asyncio.run_coroutine_threadsafe(work(), LOOP).result())


def wrap(value: Any) -> Any:
    return Blocking(value) if type(value).__module__ == doozer.AsyncClient.__module__ else value


class Blocking:
    """An object of the client for asyncio, with the calls of the client for threads."""

    def __init__(self, inner: Any) -> None:
        vars(self)["inner"] = inner

    def __getattr__(self, name: str) -> Any:
        found = getattr(self.inner, name)
        if not callable(found):
            return wrap(found)
        return vars(self).setdefault(name, lambda *args, **named: run(lambda: found(*args, **named)))

    def __setattr__(self, name: str, value: Any) -> None:
        if callable(value):  # a check replaces a method
            vars(self)[name] = value
            setattr(self.inner, name, lambda *args, **named: asyncio.to_thread(value, *args, **named))
        else:
            setattr(self.inner, name, value)

    def __enter__(self) -> Any:
        return run(self.inner.__aenter__)

    def __exit__(self, *error: object) -> None:
        run(lambda: self.inner.__aexit__(*error))

    def __iter__(self) -> Any:
        return self if hasattr(self.inner, "__anext__") else run(lambda: iter(self.inner))

    def __next__(self) -> Any:
        try:
            return run(self.inner.__anext__)
        except StopAsyncIteration:
            raise StopIteration from None

    def __getitem__(self, path: str) -> Any:
        return run(lambda: self.inner[path])

    def __contains__(self, path: str) -> bool:
        return run(lambda: path in self.inner)

    def __len__(self) -> int:
        return run(lambda: len(self.inner))


def main() -> None:
    threading.Thread(target=LOOP.run_forever, daemon=True).start()
    doozer.Client = lambda *args, **named: Blocking(doozer.AsyncClient(*args, **named))
    doozer.Client.from_file = lambda *args, **named: Blocking(doozer.AsyncClient.from_file(*args, **named))
    del sys.argv[0]
    runpy.run_path(sys.argv[0], {"ON_LOOP": run}, "__main__")


main()
