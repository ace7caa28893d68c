"""A minimal HTTP/1.1 client, which works over the connections of both threads and asyncio."""

from __future__ import annotations

import re
import ssl
from collections.abc import Mapping
from math import inf
from typing import Literal

from ._runtime import Connection
from ._secret import SecretBytes, SecretText

MAX_HEAD = 1 << 17  # the most bytes in the headers of an answer, or in the line before a chunk
# A body of more bytes is sent in slices, because each copy of the whole body would need new memory pages from the system.
LONG_BODY = 1 << 18
SLICE = 1 << 16  # the bytes in each slice of a long body

_TOKEN = re.compile(r"[0-9A-Za-z_!#$%&'*+.^`|~-]+")
_NOT_IN_VALUE = re.compile(r"[^\t\x20-\x7e\x80-\xff]")
_STATUS = re.compile(r"HTTP/1\.([01]) +([1-9][0-9][0-9])(?: +(.*))?\r*")
_FIELDS = re.compile(rf"(?:\n{_TOKEN.pattern}:[^\r\n\0]*\r?)*")
_FOLD = re.compile(r"\r?\n[ \t]+")
_LENGTH = re.compile(r"([0-9]{1,15})(?:[ \t]*,[ \t]*\1)*")  # matches a Content-Length, which a proxy may have repeated
_CHUNK = re.compile(rb"([0-9A-Fa-f]{1,16})[ \t]*(?:;[^\r]*)?\r\n")
_FRAMING = "content-length", "transfer-encoding"
# The headers whose repeated lines are joined; of any other header, only the first line counts.
_LISTS = *_FRAMING, "content-encoding", "connection"


class BadAnswer(Exception):
    """The bytes of an answer are not valid HTTP."""


def check_head(method: str, headers: Mapping[str, str]) -> None:
    """Raise ValueError if the method or a header has a character that HTTP forbids, such as a line break."""
    if not _TOKEN.fullmatch(method):
        raise ValueError(f"{method!r} is not a method of HTTP")
    for name, value in headers.items():
        if not _TOKEN.fullmatch(name) or _NOT_IN_VALUE.search(str(value)):
            raise ValueError(f"the header {name!r} has a character that HTTP forbids")


def format_fields(headers: Mapping[str, str]) -> str:
    """Return the header lines of a request, without Content-Length. The header Connection defaults to "close"."""
    check_head("GET", headers)
    given = {"Accept-Encoding": "identity", "Connection": "close", **headers}
    # If two names differ only in case, the later header wins.
    lines = {name.lower(): f"{name}: {value}\r\n" for name, value in given.items()}
    return SecretText("".join([line for name, line in lines.items() if name not in _FRAMING]))


async def exchange(connection: Connection, method: str, target: str, headers: Mapping[str, str] | str, body: bytes | None) -> Response:
    """Send a request, and return the response as soon as its headers have arrived. headers can be a result of format_fields."""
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
    except (BrokenPipeError, ConnectionResetError, ssl.SSLEOFError) as why:
        # A node that refuses a long body answers before it has read all of it, so still try to read the answer.
        refused = why
    try:
        while not response.parse_head(await connection.receive()):
            pass
    except (OSError, BadAnswer):
        if refused is not None:
            raise refused from None
        raise
    if refused is not None:
        response.keeps_alive = False
    return response


def _parse_status(line: str) -> tuple[int, str, bool]:
    """Parse a status line. Return the status, the reason phrase, and whether the version is HTTP/1.1."""
    found = _STATUS.fullmatch(line)
    if found is None:
        raise BadAnswer(f"not HTTP: {line.rstrip()[:80]!r}")
    return int(found[2]), (found[3] or "").strip(), found[1] == "1"


class Response:
    """An HTTP response that is read from a connection.

    Its methods raise OSError or BadAnswer. A cancelled read_part loses no bytes.
    """

    def __init__(self, connection: Connection, method: str) -> None:
        self.connection = connection
        self.status, self.reason = 0, ""
        self.head = b""  # the raw status line and headers
        # The first value of each header, by its name in lower case; for the headers in _LISTS, all values are joined.
        self.fields: dict[str, str] = {}
        self.keeps_alive = False  # true if the server accepts another request on this connection
        # Why the body cannot be read, or "". Only reading the body raises this error, because a health check needs just the status.
        self.flaw = ""
        self._method = method
        self._buffer = b""
        # In a chunked body: the kind of line that comes next; None after its end, or without chunks.
        self._next_line: Literal["size", "end of chunk", "trailer"] | None = None
        self._left: float = inf  # the unread bytes of the body, or of its current chunk; inf if the body ends with the connection

    def parse_head(self, part: bytes) -> bool:
        """Parse the next received bytes, and return whether the status and the headers are complete. Skip interim (1xx) responses.

        This does not use http.client's parser, which would double the cost of a call.
        """
        data = self._buffer + _require(part)
        while self.status < 200:
            head, end, rest = data.partition(b"\n\r\n")
            if head.find(b"\n\n") >= 0 or head[-1:] == b"\n":
                head, end, rest = data.partition(b"\n\n")
            if len(head) > MAX_HEAD:
                raise BadAnswer("the headers of the answer are too long")
            text = head.decode("latin-1")
            first, has_more, _ = text.partition("\n")
            if not end:
                if has_more:
                    _parse_status(first)  # Fail early if this is not HTTP, because another protocol may never send an empty line.
                self._buffer = data
                return False
            self.status, self.reason, is_current = (200, "OK", True) if first == "HTTP/1.1 200 OK\r" else _parse_status(first)
            if self.status == 101:
                raise BadAnswer("not HTTP: the answer switches to another protocol")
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
        """Parse the header lines into self.fields. In text, a line feed precedes each header."""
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
        """Return whether the connection can carry another request: the whole response has been read, and no further bytes have arrived."""
        return self.keeps_alive and self._left == 0 and not self._next_line and not self._buffer

    @property
    def ends_with_connection(self) -> bool:
        """Whether the body has neither a length nor chunks. A truncated body then looks complete."""
        return self._left == inf

    @property
    def content_type(self) -> str:
        """The media type in lower case, without its parameters."""
        return self.fields.get("content-type", "").partition(";")[0].rstrip().lower() or "text/plain"

    async def _read_line(self) -> None:
        """Read one framing line of a chunked body: a chunk's size, the end of a chunk, or a trailer."""
        while (end := self._buffer.find(b"\n")) < 0:
            if len(self._buffer) > MAX_HEAD:
                raise BadAnswer("a line of the answer is too long")
            part = await self.connection.receive()
            if not part and self._next_line == "trailer":  # The connection has ended after the last chunk, so the body is complete.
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
            raise BadAnswer("the answer has an invalid chunk")

    def _take(self, count: int) -> bytes:
        part, self._buffer = self._buffer[:count], self._buffer[count:]
        return part

    async def read_part(self) -> bytes:
        """Return the next bytes of the body, or b"" at its end."""
        if self.flaw:
            raise BadAnswer(self.flaw)
        if self._left == inf and not self._buffer:
            return await self.connection.receive()
        if self._next_line == "size" and not self._buffer:
            self._buffer = data = _require(await self.connection.receive())
            found = _CHUNK.fullmatch(data, 0, data.find(b"\n") + 1)
            # Fast path: exactly one whole chunk has arrived, as is usual for the keep-alive event of a watch.
            if found and 0 < int(found[1], 16) == len(data) - found.end() - 2 and data.endswith(b"\r\n"):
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
        """Return the whole body, or only its first `most` bytes."""
        # Fast path: the whole body has arrived with the headers.
        if most is None and len(self._buffer) == self._left and not (self._next_line or self.flaw):
            body, self._buffer, self._left = self._buffer, b"", 0
            return body
        parts, size = [], 0
        while (most is None or size < most) and (part := await self.read_part()):
            parts.append(part)
            size += len(part)
        return b"".join(parts)[:most]


def _require(part: bytes) -> bytes:
    if not part:
        raise ConnectionResetError("the connection has ended without a complete answer")
    return part
