"""Check the table of HTTP. See internal/test/ext/clients/http_test.go, which has the arguments."""

from __future__ import annotations

import json
import re
import ssl
import sys
from pathlib import Path
from typing import Any, Callable

import doozer
from doozer._http import BadAnswer, exchange
from doozer._request import Request
from doozer._stream import NoAnswer
from doozer._threads import run_blocking

_, TABLE, URL, CA, _ = sys.argv
CASES = json.loads(Path(TABLE).read_text(encoding="utf-8"))
TLS = ssl.create_default_context(cadata=CA)


class Replay:
    """A connection that receives an answer in parts of one size."""

    def __init__(self, case: dict[str, Any], size: int) -> None:
        data, self.ends = case["answer"].encode("latin-1"), case.get("ends")
        self.parts = [data[at : at + size] for at in range(0, len(data), size)]

    async def send(self, _: bytes) -> None:
        """Drop the request."""

    async def receive(self) -> bytes:
        """Return the next part."""
        assert self.parts or self.ends, "the client waits for more"
        return self.parts.pop(0) if self.parts else b""


def check_result(case: dict[str, Any], call: Callable[..., Any], *args: Any) -> None:
    """A call has the value or the error of a case."""
    try:
        answer = call(case, *args)
    except (doozer.Unavailable, NoAnswer, BadAnswer, ConnectionResetError) as why:
        assert "error" in case and re.search(case["error"], str(why)), (case, why)
    else:
        assert (answer.body.decode(), answer.rev) == (case.get("value"), 7), (case, answer.body)


def replay(case: dict[str, Any], size: int) -> Any:
    """Return the answer of a case, which frees its connection only after a clean end."""
    request, connection = Request(case.get("method", "GET"), "/v1/files/a", {}, case.get("headers", {}), None, 60, True), Replay(case, size)
    response = run_blocking(exchange(connection, request.method, request.path, {}, None))
    answer = run_blocking(request.read_answer(response, 0))
    assert (response.frees_connection() and not connection.parts) == case.get("reusable"), (case, size)
    return answer


def ask(method: str, path: str, headers: dict[str, str], body: bytes | None = None) -> Any:
    """Return the answer to one attempt, with either client."""
    with doozer.Client(URL, tls=TLS) as db:
        run = globals().get("ON_LOOP", lambda call: run_blocking(call()))
        return run(lambda: db._nodes.ask(method, path, {}, body, headers, 60, node=0))


for row, case in enumerate(CASES["answers"]):
    for size in range(1, len(case["answer"]) + 2):
        check_result(case, replay, size)
    check_result(case, lambda case, row: ask(case.get("method", "GET"), f"/v1/files/{row}", case.get("headers", {})), row)

sent = 0
for case in CASES["requests"]:
    try:
        told = ask(case.get("method", "PUT"), "/echo", case["headers"], b"20").json()
    except ValueError as why:
        assert "error" in case and case["error"] in str(why), (case, why)
    else:
        sent += 1
        assert told["body"] == "20" and {name: told.get(name) for name in case["sent"]} == case["sent"], (case, told)
assert ask("GET", "/echo", {}).json()["count"] == sent + 1

with doozer.Client(URL, tls=TLS) as db:  # the error also precedes the request for a stamp
    try:
        globals().get("ON_LOOP", lambda call: run_blocking(call()))(lambda: db._nodes.ask("PUT", "/v1/files/a", headers={"A": "b\n"}))
    except ValueError:
        assert ask("GET", "/echo", {}).json()["count"] == sent + 2
        print("all is well")
