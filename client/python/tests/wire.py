"""Check the client's HTTP and TLS. See internal/test/ext/clients/python_wire_test.go, which has the arguments."""

from __future__ import annotations

import http.client
import json
import os
import ssl
import sys
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import quote, urlencode

import doozer
from doozer._client import LONG_VALUE, transaction_body
from doozer._http import MAX_HEAD, BadAnswer, exchange
from doozer._request import Answer, target_of
from doozer._threads import run_blocking

_, URL, CA = sys.argv


class Replay:
    """A connection that receives some bytes in parts of one size."""

    def __init__(self, data: bytes, size: int) -> None:
        self.parts = (data[at : at + size] for at in range(0, len(data), size))

    async def send(self, _: bytes) -> None:
        """Drop the request."""

    async def receive(self) -> bytes:
        """Return the next part."""
        return next(self.parts, b"")


def parse(data: bytes, size: int) -> Answer:
    """Return the answer in some bytes."""
    response = run_blocking(exchange(Replay(data, size), "GET", "/", {}, None))
    return Answer(response, run_blocking(response.read()))


def failure_of(*call: object) -> BaseException | None:
    """Return the error of a function with its arguments."""
    with ThreadPoolExecutor() as threads:
        return threads.submit(*call).exception()


def check_answers() -> None:
    """Neither the sizes of the parts nor the habits of a proxy change an answer. One that is cut is an error."""
    whole = b'HTTP/1.1 200 OK\r\nEtag: "7"\r\nVia: a:1\r\nVia: b\r\nContent-Length: 6\r\n\r\n[\n\r\n1]'
    chunks = whole.partition(b"Content")[0] + b"transfer-encoding: Chunked\r\n\r\n2;x\r\n[\n\r\n4\r\n\r\n1]\r\n0\r\n\r\n"
    terse = b'HTTP/1.0 200\nETAG:W/"7-gzip" \nvia:\ta:1\nVIA: b\nX: folded\n content-length: 1\n\n[\n\r\n1]'
    for data in whole, chunks, terse, b"HTTP/1.1 100 Continue\r\n\r\n" + whole:
        for size in range(1, len(data) + 1):
            answer = parse(data, size)
            assert (answer.status, answer.rev, answer.fields["via"], answer.body) == (200, 7, "a:1", b"[\n\r\n1]"), (data, size)
        assert isinstance(answer.headers, http.client.HTTPMessage) and answer.headers.get_all("Via") == ["a:1", "b"]
        answer.check_json(None)
        assert answer.json().pop() == answer.json().pop() == 1

    for data in whole[:0], whole[:20], whole[:-7], whole[:-1], chunks[:-5]:
        assert isinstance(failure_of(parse, data, 9), ConnectionResetError), data
    assert isinstance(failure_of(parse, b"SSH-2.0\r\n", 9), BadAnswer)
    assert isinstance(failure_of(parse, whole.replace(b"a:1", bytes(MAX_HEAD)), 50_000), BadAnswer)


def check_targets() -> None:
    """Each character is quoted as urllib does it."""
    for text in (f"a{chr(code)}" for code in range(300)):
        assert target_of("/" + text, {"a": text, "b": None, text: -1}) == f"/{quote(text)}?{urlencode({'a': text, text: -1})}", text
    assert target_of("/v1/files/../.a", {}) == "/v1/files%2F..%2F.a" and target_of("/v1/files/.a", {}) == "/v1/files/.a"


def check_transactions() -> None:
    """Long values arrive as they are, also in a program's own steps."""
    own = [{"base64": "A" * LONG_VALUE + end, "path": '/"}'} for end in ("", '"', "\\", "\n", "\r", "ä")]
    steps = [doozer.put("/a", os.urandom(LONG_VALUE)), doozer.check("/b", 1), *own, doozer.put("/c", ""), None]
    for count in range(len(steps) + 1):
        assert json.loads(transaction_body(steps[:count])) == {"steps": steps[:count]}, count


def check_tls() -> None:
    """Values of many records arrive whole, also just before the end of their connection. The name and the CA are verified."""
    trusting = ssl.create_default_context(cadata=CA)
    with doozer.Client(URL, tls=trusting, timeout=60) as db:
        for size in 0, 1 << 14, (1 << 16) + 1, 1 << 20:
            db.set("/a", value := os.urandom(size))
            assert db.get("/a").value == db.get("/last").value == value, size

        async def shake_hands(host: str, tls: ssl.SSLContext) -> None:
            connection = await db._runtime.connect(host, int(URL.rpartition(":")[2]), tls, 60)
            try:
                await connection.secure(60)
            finally:
                connection.close()

        run = globals().get("ON_LOOP", lambda call: run_blocking(call()))
        assert isinstance(failure_of(run, lambda: shake_hands("127.0.0.1", ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT))), ssl.SSLCertVerificationError)
        assert isinstance(failure_of(run, lambda: shake_hands("127.1", trusting)), ssl.SSLCertVerificationError)  # a name, for TLS


check_answers()
check_targets()
check_transactions()
check_tls()
print("all is well")
