"""HTTP/1.1 over a connection of either runtime."""

from __future__ import annotations

import http.client
import re
import ssl
from collections.abc import Mapping
from math import inf

from ._runtime import Connection

MAX_HEAD = 1 << 17  # bytes of the headers of an answer, or of the line before a chunk
LONG_BODY = 1 << 18  # bytes beyond which a body is sent in slices: each copy of the whole would need new pages from the system
SLICE = 1 << 16  # bytes

_STATUS = re.compile(r"HTTP/1\.([01]) +([1-9][0-9][0-9])(?: +(.*))?\r*")
_CHUNK = re.compile(rb"([0-9A-Fa-f]{1,15})[ \t]*(?:;.*)?")


def format_fields(headers: Mapping[str, str]) -> str:
    """Return the lines of the headers of a request, without its length. Unless a header says otherwise, it is the last request."""
    given = {"Accept-Encoding": "identity", "Connection": "close", **headers}
    return "".join([f"{name}: {value}\r\n" for name, value in given.items() if name != "Content-Length"])


async def exchange(connection: Connection, method: str, target: str, headers: Mapping[str, str] | str, body: bytes | None) -> Response:
    """Send a request, and return the answer as soon as its headers are there. headers can be a result of format_fields."""
    fields = headers if isinstance(headers, str) else format_fields(headers)
    if body is not None or method in ("POST", "PUT"):
        fields = f"{fields}Content-Length: {len(body or b'')}\r\n"
    head = f"{method} {target} HTTP/1.1\r\n{fields}\r\n".encode("latin-1")

    response = Response(connection)
    refused: OSError | None = None
    try:
        if body is None or len(body) <= LONG_BODY:
            await connection.send(head + (body or b""))
        else:
            await connection.send(head + body[:SLICE])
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

    def __init__(self, connection: Connection) -> None:
        self.connection = connection
        self.status, self.reason = 0, ""
        self.head = b""  # the lines of the status and the headers
        self.fields: dict[str, str] = {}  # the first value of each header, by its name in lower case
        self.keeps_alive = False  # the other side expects another request
        self._ending = b""  # what follows the body
        self._buffer = b""
        self._more_chunks = False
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
            lines = head.decode("latin-1").split("\n")
            if not end:
                if len(lines) > 1:
                    _parse_status(lines[0])  # another protocol may never send an empty line
                self._buffer = data
                return False
            self.status, self.reason, self.keeps_alive = (200, "OK", True) if lines[0] == "HTTP/1.1 200 OK\r" else _parse_status(lines[0])
            data = rest

        self.head, self._buffer, fields = head, data, self.fields
        for line in lines[:0:-1]:
            name, _, value = line.partition(":")
            fields[name.lower()] = value.strip()
        if "connection" in fields and "close" in fields["connection"].lower():
            self.keeps_alive = False
        if self.status in (204, 304):
            self._left = 0
        elif "transfer-encoding" in fields and fields["transfer-encoding"].lower() == "chunked":
            self._more_chunks, self._left, self._ending = True, 0, b"\r\n"
        elif (length := fields.get("content-length", "")).isdecimal() and len(length) <= 18:
            self._left = int(length)
        return True

    def frees_connection(self) -> bool:
        """Return whether another request can follow: all of this answer has come, and nothing else."""
        return self.keeps_alive and self._left == 0 and not self._more_chunks and self._buffer == self._ending

    @property
    def content_type(self) -> str:
        """The media type in lower case, without its parameters."""
        return self.fields.get("content-type", "").partition(";")[0].rstrip().lower() or "text/plain"

    async def _read_line(self) -> bytes:
        while (end := self._buffer.find(b"\n")) < 0:
            if len(self._buffer) > MAX_HEAD:
                raise http.client.LineTooLong("a line of the answer")
            self._buffer += _require(await self.connection.receive())
        return self._take(end + 1).rstrip(b"\r\n")

    def _take(self, count: int) -> bytes:
        part, self._buffer = self._buffer[:count], self._buffer[count:]
        return part

    async def read_part(self) -> bytes:
        """Return the next bytes of the body, or none at its end."""
        if self._left == inf and not self._buffer:
            return await self.connection.receive()
        while self._left == 0 and self._more_chunks:
            if line := await self._read_line():  # an empty one ends the chunk before
                found = _CHUNK.fullmatch(line)
                if found is None:
                    raise http.client.HTTPException(f"not the length of a chunk: {line[:80]!r}")
                self._left = int(found[1], 16)
                self._more_chunks = self._left > 0
        if self._left == 0:
            return b""

        self._buffer = self._buffer or _require(await self.connection.receive())
        part = self._take(int(min(self._left, len(self._buffer))))
        self._left -= len(part)
        return part

    async def read(self, most: int | None = None) -> bytes:
        """Return the body, or its first bytes."""
        if most is None and len(self._buffer) == self._left and not self._more_chunks:  # it has come with the head
            body, self._buffer, self._left = self._buffer, b"", 0
            return body
        parts, size = [], 0
        while (self._left or self._more_chunks) and (most is None or size < most) and (part := await self.read_part()):
            parts.append(part)
            size += len(part)
        return b"".join(parts)[:most]


def _require(part: bytes) -> bytes:
    if not part:
        raise http.client.RemoteDisconnected("the connection has ended without a complete answer")
    return part
