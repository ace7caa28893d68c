"""Which CAs a client trusts, and TLS without I/O for connections in an event loop.

asyncio's own TLS allocates 256 KiB for each connection and twice for each answer, and raises an exception after each read.
"""

from __future__ import annotations

import contextlib
import ssl

MAX_RECORD = 1 << 14  # the most bytes of plain text in one TLS record
_PARTIAL_CHAIN = 0x80000  # ssl.VERIFY_X509_PARTIAL_CHAIN, which Python 3.9 lacks


def trust_intermediate_cas(context: ssl.SSLContext) -> None:
    """Let a context trust each CA that it has loaded, as the nodes and the other clients do. By default OpenSSL also demands the root."""
    with contextlib.suppress(RecursionError):  # A context from before gevent has patched ssl cannot be changed.
        context.verify_flags = ssl.VerifyFlags(context.verify_flags | _PARTIAL_CHAIN)


def trusting(cafile: str | None = None, cadata: bytes | None = None) -> ssl.SSLContext:
    """Return a context that trusts only the given CAs, and not those of this machine."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations(cafile, cadata=cadata)
    trust_intermediate_cas(context)
    return context


class Tls:
    """The TLS state of the client's side of one connection. The SSL context verifies the node. Methods raise ssl.SSLError."""

    def __init__(self, context: ssl.SSLContext, name: str) -> None:
        self._incoming, self.outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self._state = context.wrap_bio(self._incoming, self.outgoing, server_hostname=name)
        self.is_established = False
        self.has_ended = False  # true once the node has closed the TLS session

    def encrypt(self, data: bytes | memoryview) -> bytes:
        """Encrypt data, and return the bytes to send to the node."""
        while (count := self._state.write(data)) < len(data):
            data = memoryview(data)[count:]
        return self.outgoing.read()

    def decrypt(self, received: bytes | memoryview) -> bytes:
        """Process received bytes: continue the handshake, and return the plain text of all complete records.

        Afterwards the caller has to send any bytes in self.outgoing.
        """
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
