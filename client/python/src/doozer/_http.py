"""HTTP/1.1 over a connection of either runtime."""

from __future__ import annotations

import http.client
import re
import ssl
from collections.abc import Mapping
from math import inf
from typing import Literal

from ._runtime import Connection
from ._secret import SecretBytes, SecretText

MAX_HEAD = 1 << 17  # bytes of the headers of an answer, or of the line before a chunk
LONG_BODY = 1 << 18  # bytes beyond which a body is sent in slices: each copy of the whole would need new pages from the system
SLICE = 1 << 16  # bytes

_TOKEN = re.compile(r"[0-9A-Za-z_!#$%&'*+.^`|~-]+")
_NOT_IN_VALUE = re.compile(r"[^\t\x20-\x7e\x80-\xff]")
_STATUS = re.compile(r"HTTP/1\.([01]) +([1-9][0-9][0-9])(?: +(.*))?\r*")
_FIELDS = re.compile(rf"(?:\n{_TOKEN.pattern}:[^\r\n\0]*\r?)*")
_FOLD = re.compile(r"\r?\n[ \t]+")
_LENGTH = re.compile(r"([0-9]{1,15})(?:[ \t]*,[ \t]*\1)*")  # a proxy may have repeated it
_CHUNK = re.compile(rb"([0-9A-Fa-f]{1,16})[ \t]*(?:;[^\r]*)?\r\n")
_FRAMING = "content-length", "transfer-encoding"
_LISTS = *_FRAMING, "content-encoding", "connection"  # each line of these headers counts


def check_head(method: str, headers: Mapping[str, str]) -> None:
    """Raise ValueError if a text could end its line in the head of a request."""
    if not _TOKEN.fullmatch(method):
        raise ValueError(f"{method!r} is not a method of HTTP")
    for name, value in headers.items():
        if not _TOKEN.fullmatch(name) or _NOT_IN_VALUE.search(str(value)):
            raise ValueError(f"the header {name!r} has a character that HTTP forbids")


def format_fields(headers: Mapping[str, str]) -> str:
    """Return the lines of the headers of a request, without its length. Unless a header says otherwise, it is the last request."""
    check_head("GET", headers)
    given = {"Accept-Encoding": "identity", "Connection": "close", **headers}
    lines = {name.lower(): f"{name}: {value}\r\n" for name, value in given.items()}  # the later spelling of a name wins
    return SecretText("".join([line for name, line in lines.items() if name not in _FRAMING]))


async def exchange(connection: Connection, method: str, target: str, headers: Mapping[str, str] | str, body: bytes | None) -> Response:
    """Send a request, and return the answer as soon as its headers are there. headers can be a result of format_fields."""
    fields = headers if isinstance(headers, str) else format_fields(headers)
    length = f"Content-Length: {len(body or b'')}\r\n" if body is not None or method in ("POST", "PUT") else ""
    head = SecretBytes(f"{method} {target} HTTP/1.1\r\n{fields}{length}\r\n", "latin-1")

    response = Response(connection, method)
    refused: OSError | None = None
    try:
        if body is None or len(body) <= LONG_BODY:
            await connection.send(SecretBytes(head + body) if body else head)
        else:
            await connection.send(SecretBytes(head + body[:SLICE]))
            for at in range(SLICE, len(body), SLICE):
                await connection.send(body[at : at + SLICE])
    except (BrokenPipeError, ConnectionResetError, ssl.SSLEOFError) as why:  # a node that refuses a long body answers before it has read all of it
        refused = why
    try:
        while not response.parse_head(await connection.receive()):
            pass
    except (OSError, http.client.HTTPException):
        if refused is not None:
            raise refused from None
        raise
    if refused is not None:
        response.keeps_alive = False
    return response


def _parse_status(line: str) -> tuple[int, str, bool]:
    """Return the status, its reason, and whether the version is 1.1."""
    found = _STATUS.fullmatch(line)
    if found is None:
        raise http.client.BadStatusLine(f"not HTTP: {line.rstrip()[:80]!r}")
    return int(found[2]), (found[3] or "").strip(), found[1] == "1"


class Response:
    """An answer. Its errors are OSError and http.client.HTTPException. A read of the body that is cancelled loses nothing."""

    def __init__(self, connection: Connection, method: str) -> None:
        self.connection = connection
        self.status, self.reason = 0, ""
        self.head = b""  # the lines of the status and the headers
        self.fields: dict[str, str] = {}  # the first value of each header, by its name in lower case. Those of _LISTS are joined
        self.keeps_alive = False  # the other side expects another request
        self.flaw = ""  # why the body cannot be read. A health check needs only the status
        self._method = method
        self._buffer = b""
        self._next_line: Literal["size", "end of chunk", "trailer"] | None = None  # of a body in chunks, until its end
        self._left: float = inf  # bytes of the body, or of its present chunk; inf: the body ends with the connection

    def parse_head(self, part: bytes) -> bool:
        """Take the next bytes, and return whether the status and the headers are complete. Skip interim answers.

        http.client's parser would double the cost of a call.
        """
        data = self._buffer + _require(part)
        while self.status < 200:
            head, end, rest = data.partition(b"\n\r\n")
            if head.find(b"\n\n") >= 0 or head[-1:] == b"\n":
                head, end, rest = data.partition(b"\n\n")
            if len(head) > MAX_HEAD:
                raise http.client.LineTooLong("the headers")
            text = head.decode("latin-1")
            first, has_more, _ = text.partition("\n")
            if not end:
                if has_more:
                    _parse_status(first)  # another protocol may never send an empty line
                self._buffer = data
                return False
            self.status, self.reason, is_current = (200, "OK", True) if first == "HTTP/1.1 200 OK\r" else _parse_status(first)
            if self.status == 101:
                raise http.client.BadStatusLine("not HTTP: the answer switches to another protocol")
            data = rest

        self.head, self._buffer = head, data
        self._parse_fields(text[len(first) :])
        if self.status in (204, 304) or self._method == "HEAD":
            self._left = 0
        else:
            self._expect_body(is_current)
        self.keeps_alive = is_current and not self.flaw and "close" not in self.fields.get("connection", "").lower()
        return True

    def _parse_fields(self, text: str) -> None:
        """Read the headers, each of which follows a line feed."""
        if not _FIELDS.fullmatch(text) and not _FIELDS.fullmatch(text := text[:1] + _FOLD.sub(" ", text[1:])):
            self.flaw = "the answer has an invalid header"
        fields, lines = self.fields, text.split("\n")[:0:-1]
        for line in lines:
            name, _, value = line.partition(":")
            name, value = name.lower(), value.strip(" \t\r")
            fields[name] = f"{value}, {fields[name]}" if name in fields and name in _LISTS else value

    def _expect_body(self, allows_chunks: bool) -> None:
        """Find out how the body ends: see RFC 9112, 6.3."""
        coding, length = self.fields.get("transfer-encoding"), self.fields.get("content-length")
        if coding is None and length is None:
            return
        if coding is None and (found := _LENGTH.fullmatch(length or "")):
            self._left = int(found[1])
        elif length is None and allows_chunks and (coding or "").lower() == "chunked":
            self._next_line, self._left = "size", 0
        else:
            self.flaw = "the answer has an invalid Content-Length or Transfer-Encoding"

    def frees_connection(self) -> bool:
        """Return whether another request can follow: all of this answer has come, and nothing else."""
        return self.keeps_alive and self._left == 0 and not self._next_line and not self._buffer

    @property
    def ends_with_connection(self) -> bool:
        """Whether the body has neither a length nor chunks. Then a cut one looks whole."""
        return self._left == inf

    @property
    def content_type(self) -> str:
        """The media type in lower case, without its parameters."""
        return self.fields.get("content-type", "").partition(";")[0].rstrip().lower() or "text/plain"

    async def _read_line(self) -> None:
        """Read a line between the chunks."""
        while (end := self._buffer.find(b"\n")) < 0:
            if len(self._buffer) > MAX_HEAD:
                raise http.client.LineTooLong("a line of the answer")
            part = await self.connection.receive()
            if not part and self._next_line == "trailer":  # the last chunk has completed the body
                self._next_line, self.keeps_alive = None, False
                return
            self._buffer += _require(part)

        line = self._take(end + 1)
        if self._next_line == "trailer":
            self._next_line = "trailer" if line.strip(b"\r\n") else None
        elif self._next_line == "end of chunk" and line == b"\r\n":
            self._next_line = "size"
        elif self._next_line == "size" and (found := _CHUNK.fullmatch(line)):
            self._left = int(found[1], 16)
            self._next_line = "end of chunk" if self._left else "trailer"
        else:
            raise http.client.HTTPException("the answer has an invalid chunk")

    def _take(self, count: int) -> bytes:
        part, self._buffer = self._buffer[:count], self._buffer[count:]
        return part

    async def read_part(self) -> bytes:
        """Return the next bytes of the body, or none at its end."""
        if self.flaw:
            raise http.client.HTTPException(self.flaw)
        if self._left == inf and not self._buffer:
            return await self.connection.receive()
        if self._next_line == "size" and not self._buffer:
            self._buffer = data = _require(await self.connection.receive())
            found = _CHUNK.fullmatch(data, 0, data.find(b"\n") + 1)
            if found and 0 < int(found[1], 16) == len(data) - found.end() - 2 and data.endswith(b"\r\n"):  # one whole chunk, as a beat is
                self._buffer = b""
                return data[found.end() : -2]
        while self._left == 0 and self._next_line:
            await self._read_line()
        if self._left == 0:
            return b""

        self._buffer = self._buffer or _require(await self.connection.receive())
        part = self._take(int(min(self._left, len(self._buffer))))
        self._left -= len(part)
        return part

    async def read(self, most: int | None = None) -> bytes:
        """Return the body, or its first bytes."""
        if most is None and len(self._buffer) == self._left and not (self._next_line or self.flaw):  # it has come with the head
            body, self._buffer, self._left = self._buffer, b"", 0
            return body
        parts, size = [], 0
        while (most is None or size < most) and (part := await self.read_part()):
            parts.append(part)
            size += len(part)
        return b"".join(parts)[:most]


def _require(part: bytes) -> bytes:
    if not part:
        raise http.client.RemoteDisconnected("the connection has ended without a complete answer")
    return part
