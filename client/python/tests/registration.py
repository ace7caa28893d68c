"""Check the requests of a registration: python registration.py URL"""

from __future__ import annotations

import logging
import sys
import time
import urllib.request
from typing import Any, Callable
from unittest import mock

import doozer

URL, PATH = sys.argv[1], "/services/web/a"


def until(is_met: Callable[[], object]) -> None:
    """Wait for a condition."""
    end = time.monotonic() + 60
    while not is_met():
        assert time.monotonic() < end, "the condition is not met"
        time.sleep(0.005)


def listed() -> list[str]:
    """Return the values of the listed servers."""
    return [file.text for file in admin.walk("/services/web").files]


def change_drain(method: str) -> None:
    """Drain the server by POST, or undrain it by DELETE."""
    url = f"{URL.rstrip('/')}/v1/drains{PATH}" + ("?force=1" if method == "POST" else "")  # it is the last server
    urllib.request.urlopen(urllib.request.Request(url, method=method), timeout=60).close()


def reports(ask: Any) -> list[str]:
    """Return the paths of all requests except those for sessions."""
    return [call.args[1] for call in ask.call_args_list if not call.args[1].startswith("/v1/sessions")]


def check_one_request(db: doozer.Client, ask: Any) -> None:
    """The start, the repair of a deleted file, and each change of health take one request."""
    with db.register("web", "a", "a:1"):
        assert listed() == ["a:1"] and reports(ask) == ["/v1/instances" + PATH]
        admin.delete(PATH)
        until(listed)
        assert len(reports(ask)) == 2

    health = [False]
    with db.register("web", "a", "a:1", doozer.HealthCheck(lambda _: health[0], interval=0.01, timeout=60, failures=1)):
        until(lambda: b"returned false" in admin.get("/ctl/unhealthy" + PATH).value)
        ask.reset_mock()
        for health[0] in True, False, True:
            until(lambda: bool(listed()) == health[0])
        assert reports(ask) == ["/v1/instances" + PATH] * 3


def check_drain(db: doozer.Client, ask: Any) -> None:
    """A drained server repeats its request, and returns with the value that its program has written."""
    with db.register("web", "a", "a:1") as server:
        db.set(PATH, "a:2")
        until(lambda: server.value == b"a:2")
        ask.reset_mock()
        change_drain("POST")
        until(lambda: len(reports(ask)) >= 2)
        assert not listed() and server.problem is None and server.state == "alive"
        change_drain("DELETE")
        until(lambda: listed() == ["a:2"])


def check_assignment(db: doozer.Client, ask: Any) -> None:
    """An assigned value is reported, and replaces one that the program has written."""
    with db.register("web", "a", "a:1") as server:
        db.set(PATH, "a:2")
        until(lambda: server.value == b"a:2")
        ask.reset_mock()
        server.value = "a:3"
        until(lambda: listed() == ["a:3"])
        assert server.value == b"a:3" and reports(ask) == ["/v1/instances" + PATH]


logging.getLogger("doozer").setLevel(logging.ERROR)
with doozer.Client(URL, timeout=60) as admin:
    admin.set("/ctl/lease", "600s")
    for check in check_one_request, check_drain, check_assignment:
        with doozer.Client(URL, timeout=60) as client, mock.patch.object(client._nodes, "ask", wraps=client._nodes.ask) as spy:
            check(client, spy)
print("all is well")
