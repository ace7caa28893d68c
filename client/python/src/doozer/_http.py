"""HTTP/1.1 over a connection of either runtime."""

from __future__ import annotations

import http.client
import io
import re
import ssl
from collections.abc import Mapping
from math import inf

from ._runtime import Connection

MAX_HEAD = 1 << 17  # bytes of the headers of an answer, or of the line before a chunk

_STATUS = re.compile(r"HTTP/1\.[01] +([1-9][0-9][0-9])(?: +(.*))?")
_LENGTH = re.compile("[0-9]{1,18}")
_CHUNK = re.compile(rb"([0-9A-Fa-f]{1,15})[ \t]*(?:;.*)?")


async def exchange(connection: Connection, method: str, target: str, headers: Mapping[str, str], body: bytes | None) -> Response:
    """Send a request, and return the answer as soon as its headers are there. Unless a header says otherwise, it is the last one."""
    given = {"Accept-Encoding": "identity", "Connection": "close", **headers}
    if body is not None or method in ("POST", "PUT"):
        given["Content-Length"] = str(len(body or b""))
    lines = [f"{method} {target} HTTP/1.1", *(f"{name}: {value}" for name, value in given.items()), "", ""]

    refused: OSError | None = None
    try:
        await connection.send("\r\n".join(lines).encode("latin-1") + (body or b""))
    except (BrokenPipeError, ConnectionResetError, ssl.SSLEOFError) as why:  # a node that refuses a long body answers before it has read all of it
        refused = why
    response = Response(connection)
    try:
        await response.read_head()
    except (OSError, http.client.HTTPException):
        if refused is not None:
            raise refused from None
        raise
    response.keeps_alive &= refused is None
    return response


class Response:
    """An answer. Its errors are OSError and http.client.HTTPException. A read of the body that is cancelled loses nothing."""

    def __init__(self, connection: Connection) -> None:
        self.connection = connection
        self.status, self.reason = 0, ""
        self.headers = http.client.HTTPMessage()
        self.keeps_alive = False  # the other side expects another request
        self._ending = b""  # what follows the body
        self._buffer = bytearray()
        self._more_chunks = False
        self._left: float = inf  # bytes of the body, or of its present chunk; inf: the body ends with the connection

    async def read_head(self) -> None:
        """Read the status and the headers, and skip interim answers."""
        while self.status < 200:
            first = (await self._read_line()).decode("latin-1")
            found = _STATUS.fullmatch(first)
            if found is None:
                raise http.client.BadStatusLine(f"not HTTP: {first[:80]!r}")
            self.status, self.reason = int(found[1]), (found[2] or "").strip()
            head = b""
            while line := await self._read_line():
                head += line + b"\r\n"
                if len(head) > MAX_HEAD:
                    raise http.client.LineTooLong("the headers")
            self.headers = http.client.parse_headers(io.BytesIO(head))
            self.keeps_alive = first.startswith("HTTP/1.1") and "close" not in self.headers.get("Connection", "").lower()

        length = self.headers.get("Content-Length", "").strip()
        if self.status in (204, 304):
            self._left = 0
        elif self.headers.get("Transfer-Encoding", "").strip().lower() == "chunked":
            self._more_chunks, self._left, self._ending = True, 0, b"\r\n"
        elif _LENGTH.fullmatch(length):
            self._left = int(length)

    @property
    def frees_connection(self) -> bool:
        """Whether another request can follow: all of this answer has come, and nothing else."""
        return self.keeps_alive and self._left == 0 and not self._more_chunks and self._buffer == self._ending

    async def _fill(self) -> bool:
        """Receive more bytes, and return whether there were any."""
        part = await self.connection.receive()
        self._buffer += part
        return bool(part)

    async def _read_line(self) -> bytes:
        while (end := self._buffer.find(b"\n")) < 0:
            if len(self._buffer) > MAX_HEAD:
                raise http.client.LineTooLong("a line of the answer")
            if not await self._fill():
                raise http.client.RemoteDisconnected("the connection has ended without a complete answer")
        return self._take(end + 1).rstrip(b"\r\n")

    def _take(self, count: int) -> bytes:
        part = bytes(self._buffer[:count])
        del self._buffer[:count]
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

        if not self._buffer and not await self._fill() and self._left != inf:
            raise http.client.RemoteDisconnected("the connection has ended without a complete answer")
        part = self._take(int(min(self._left, len(self._buffer))))
        self._left -= len(part)
        return part

    async def read(self, most: int | None = None) -> bytes:
        """Return the body, or its first bytes."""
        body = bytearray()
        while (most is None or len(body) < most) and (part := await self.read_part()):
            body += part
        return bytes(body[:most])
