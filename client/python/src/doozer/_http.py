"""HTTP/1.1 over a connection of either runtime."""

from __future__ import annotations

import http.client
import re
import ssl
from collections.abc import Mapping
from functools import lru_cache
from math import inf

from ._runtime import Connection

MAX_HEAD = 1 << 17  # bytes of the headers of an answer, or of the line before a chunk

_STATUS = re.compile(rb"HTTP/1\.([01]) +([1-9][0-9][0-9])(?: +(.*))?\r*\n")
_HEAD_END = re.compile(rb"\n\r*\n")
_LENGTH = re.compile("[0-9]{1,18}")
_CHUNK = re.compile(rb"([0-9A-Fa-f]{1,15})[ \t]*(?:;.*)?")


async def exchange(connection: Connection, method: str, target: str, headers: Mapping[str, str], body: bytes | None) -> Response:
    """Send a request, and return the answer as soon as its headers are there. Unless a header says otherwise, it is the last one."""
    given = {"Accept-Encoding": "identity", "Connection": "close", **headers}
    if body is not None or method in ("POST", "PUT"):
        given["Content-Length"] = str(len(body or b""))
    fields = "\r\n".join([f"{name}: {value}" for name, value in given.items()])

    refused: OSError | None = None
    try:
        await connection.send(f"{method} {target} HTTP/1.1\r\n{fields}\r\n\r\n".encode("latin-1") + (body or b""))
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


def parse_fields(head: bytes) -> dict[str, str]:
    """Return the first value of each header, by its name in lower case. http.client's parser would double the cost of a call."""
    return dict(map(_parse_field, head.split(b"\n")[-2::-1]))


@lru_cache(maxsize=64)  # most lines are the same in each answer
def _parse_field(line: bytes) -> tuple[str, str]:
    name, _, value = line.decode("latin-1").partition(":")
    return name.lower(), value.strip()


class Response:
    """An answer. Its errors are OSError and http.client.HTTPException. A read of the body that is cancelled loses nothing."""

    def __init__(self, connection: Connection) -> None:
        self.connection = connection
        self.status, self.reason = 0, ""
        self.head = b""  # the lines of the headers
        self.fields: dict[str, str] = {}  # see parse_fields
        self.keeps_alive = False  # the other side expects another request
        self._ending = b""  # what follows the body
        self._buffer = b""
        self._more_chunks = False
        self._left: float = inf  # bytes of the body, or of its present chunk; inf: the body ends with the connection

    async def read_head(self) -> None:
        """Read the status and the headers, and skip interim answers."""
        self._buffer = _require(await self.connection.receive())
        while self.status < 200:
            data = self._buffer
            status = _STATUS.match(data)
            if status is None and b"\n" in data:
                raise http.client.BadStatusLine(f"not HTTP: {data.splitlines()[0][:80].decode('latin-1')!r}")
            if status and (end := _HEAD_END.search(data, 0, MAX_HEAD)):
                self.status, self.reason, self.keeps_alive = int(status[2]), (status[3] or b"").decode("latin-1").strip(), status[1] == b"1"
                self.head, self._buffer = data[status.end() : end.start() + 1], data[end.end() :]
            elif len(data) > MAX_HEAD:
                raise http.client.LineTooLong("the headers")
            else:
                self._buffer += _require(await self.connection.receive())

        fields = self.fields = parse_fields(self.head)
        self.keeps_alive &= "close" not in fields.get("connection", "").lower()
        length = fields.get("content-length", "")
        if self.status in (204, 304):
            self._left = 0
        elif fields.get("transfer-encoding", "").lower() == "chunked":
            self._more_chunks, self._left, self._ending = True, 0, b"\r\n"
        elif _LENGTH.fullmatch(length):
            self._left = int(length)

    @property
    def frees_connection(self) -> bool:
        """Whether another request can follow: all of this answer has come, and nothing else."""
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
