"""Do the calls of the table in internal/test/ext/clients/faults_test.go, which arrive by HTTP. The first line of output is the address."""

from __future__ import annotations

import asyncio
import contextlib
import functools
import http.server
import time
import traceback
from concurrent.futures import TimeoutError as FutureTimeout
from typing import Any, Callable
from urllib.parse import parse_qsl, urlsplit

import doozer


def until(holds: Callable[[], object]) -> None:
    """Wait for a condition. The caller of the driver has the time limit."""
    while not holds():
        time.sleep(0.1)


def poll(blocking: Callable[[], Any], on_loop: Callable[[], Any]) -> Any:
    """With asyncio, cancel a call after a moment, until it succeeds. A thread cannot be cancelled."""
    while "ON_LOOP" in globals():
        with contextlib.suppress(asyncio.TimeoutError, FutureTimeout):
            return globals()["ON_LOOP"](lambda: asyncio.wait_for(on_loop(), 0.5))
    return blocking()


def name_of(leader: doozer.Leader | None) -> str:
    """Return a leader as the table has it."""
    return "none" if leader is None else leader.value.decode()


@functools.cache
def calls_of(file: str, folder: str, copy: str, timeout: str) -> dict[str, Callable[[], object]]:
    """Return the calls of one trial, by name."""
    db, path = doozer.Client.from_file(file, timeout=float(timeout)), folder + "value"
    db.nodes.choice.look_around = lambda: None  # on a busy machine, that search would leave a silent node by chance
    leaders = db.leaders(folder + "boss")
    own: dict[str, Any] = {}

    def session() -> doozer.Session:
        if "session" not in own:
            own["session"] = db.session(persistent=True)
        return own["session"]

    def register(**options: Any) -> None:
        own["server"] = db.register(folder, "server", "me", **options)

    def set_value() -> str:
        with contextlib.suppress(doozer.OutcomeUnknown):
            db.set(path, "mine")
            return "written"
        return "unknown"

    def await_mirror() -> str:
        until(lambda: own["mirror"][path].text != "old")
        return own["mirror"][path].text

    def await_end() -> str:
        until(lambda: own["server"].state == "ended")
        return "replaced" if own["server"].replaced else ""

    def close() -> None:
        for name in own.keys() - {"office", "other"}:
            own[name].close()

    return {
        "get": lambda: db.get(path).text,
        "set": set_value,
        "poll-get": lambda: poll(lambda: db.get(path), lambda: db.inner.get(path)).text,
        "watch": lambda: own.update(watch=db.watch(path, db.get(path).rev + 1).__enter__()),
        "next-change": lambda: next(own["watch"]).value.decode(),
        "poll-change": lambda: poll(own["watch"].__next__, lambda: own["watch"].inner.__anext__()).value.decode(),
        "mirror": lambda: own.update(mirror=db.mirror(path, save=copy)),
        "await-mirror": await_mirror,
        "campaign": lambda: own.update(office=session().campaign(folder + "boss", "me")),
        "lock-other": lambda: own.update(other=session().lock(folder + "other")),
        "held": lambda: own["office"].held,
        "other-held": lambda: own["other"].held,
        "await-loss": lambda: own["office"].wait_lost() and None,
        "await-session-end": lambda: session().wait_lost() and None,
        "resign": lambda: own["office"].release(),
        "next-leader": lambda: name_of(next(leaders)),
        "poll-leader": lambda: name_of(poll(leaders.__next__, lambda: leaders.inner.__anext__())),
        "register": register,
        "register-sick": lambda: register(check=doozer.HealthCheck(lambda _: False, timeout=60)),
        "register-background": lambda: register(background=True),
        "state": lambda: own["server"].state,
        "await-alive": lambda: until(lambda: own["server"].state == "alive"),
        "await-refusal": lambda: until(lambda: getattr(own["server"].problem, "code", "") == "ISDIR"),
        "await-end": await_end,
        "drain": lambda: own["server"].drain(3600),
        "close": close,
    }


class Handler(http.server.BaseHTTPRequestHandler):
    """Answers with the result of a call, or with its error."""

    def do_POST(self) -> None:
        """Do one call."""
        query = dict(parse_qsl(urlsplit(self.path).query))
        try:
            result = calls_of(query["file"], query["dir"], query["copy"], query["timeout"])[query["call"]]()
            status, text = 200, "" if result is None else str(result).lower()
        except Exception:  # noqa: BLE001 the test shows it
            status, text = 500, traceback.format_exc()
        self.send_response_only(status)
        self.end_headers()
        self.wfile.write(text.encode())


class Server(http.server.ThreadingHTTPServer):
    """A server at which all trials can arrive at once."""

    request_queue_size = 128


with Server(("127.0.0.1", 0), Handler) as server:
    print(f"http://127.0.0.1:{server.server_port}", flush=True)
    server.serve_forever()
