"""TLS without I/O, for connections in an event loop.

asyncio's own TLS allocates 256 KiB for each connection and twice for each answer, and raises an exception after each read.
"""

from __future__ import annotations

import ssl

MAX_RECORD = 1 << 14  # bytes of plain text


class Tls:
    """The client's side of one connection. The context verifies the node. Errors are ssl.SSLError."""

    def __init__(self, context: ssl.SSLContext, name: str) -> None:
        self._incoming, self.outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self._state = context.wrap_bio(self._incoming, self.outgoing, server_hostname=name)
        self.is_established = False
        self.has_ended = False  # the node has said so

    def encrypt(self, data: bytes | memoryview) -> bytes:
        """Return the bytes to send for some data."""
        while (count := self._state.write(data)) < len(data):
            data = memoryview(data)[count:]
        return self.outgoing.read()

    def decrypt(self, received: bytes | memoryview) -> bytes:
        """Continue the handshake, and return the data of all records that are complete now. The caller has to send what is in outgoing."""
        self._incoming.write(received)
        parts = []
        try:
            if not self.is_established:
                self._state.do_handshake()
                self.is_established = True
            while self._incoming.pending and not self.has_ended:
                parts.append(self._state.read(MAX_RECORD))
                self.has_ended = not parts[-1]
        except ssl.SSLWantReadError:
            pass
        return b"".join(parts)
