"""Connections that block."""

from __future__ import annotations

import os
import socket
import ssl
from typing import Callable

from ._lookup import Lookup
from ._runtime import Connection


def tls_name(host: str) -> str:
    """Return the name of a host for TLS, which forbids the final dot of an absolute name."""
    return host.removesuffix(".")


class BlockingConnection(Connection):
    """A connection whose calls block the thread."""

    def __init__(self, host: str, port: int, tls: ssl.SSLContext | None, timeout: float) -> None:
        """Connect within so many seconds for each step."""
        super().__init__(timeout)
        self._socket = _connect(host, port, timeout)
        if tls is not None:
            try:
                self._socket = _wrap(self._socket, tls, tls_name(host))
            except BaseException:
                self._socket.close()
                raise
        self._process = os.getpid()
        self._buffer = memoryview(bytearray(1 << 16))

    async def secure(self, timeout: float) -> None:
        if isinstance(self._socket, ssl.SSLSocket):
            self._socket.settimeout(timeout)
            self._socket.do_handshake()

    async def send(self, data: bytes) -> None:
        rest = memoryview(data)
        while rest:
            self._socket.settimeout(self.limit())
            rest = rest[self._socket.send(rest) :]

    async def receive(self) -> bytes:
        self._socket.settimeout(self.limit())
        return bytes(self._buffer[: self._socket.recv_into(self._buffer)])

    def stop(self) -> None:
        """End the calls of other threads. The connections of a parent process are left alone."""
        if self._process == os.getpid():
            try:
                socket.socket.shutdown(self._socket, socket.SHUT_RDWR)  # that of SSLSocket also removes its TLS
            except OSError:
                pass  # it has ended

    def close(self) -> None:
        self._socket.close()

    async def park(self) -> None:
        pass

    def is_quiet(self) -> bool:
        try:
            self._socket.settimeout(0)
            self._socket.recv(1)
        except OSError as why:
            return isinstance(why, (BlockingIOError, ssl.SSLWantReadError))
        return False

    def discard(self) -> None:
        self.close()

    def __del__(self) -> None:
        if hasattr(self, "_socket"):  # a watch that was not closed; otherwise there was no connection
            self.close()


def _wrap(plain: socket.socket, tls: ssl.SSLContext, name: str) -> socket.socket:
    """Add TLS to a socket. A context from before gevent has patched ssl can no longer make one, but gevent's socket can use it."""
    if ssl.SSLSocket.__module__.startswith("gevent.") and not isinstance(tls, ssl.SSLContext):
        patched: Callable[..., socket.socket] = ssl.SSLSocket
        return patched(sock=plain, server_hostname=name, do_handshake_on_connect=False, _context=tls)
    return tls.wrap_socket(plain, server_hostname=name, do_handshake_on_connect=False)


def _connect(host: str, port: int, timeout: float) -> socket.socket:
    lookup = Lookup.of(host, port)
    lookup.done.wait(lookup.patience(timeout))
    lookup.expire()
    failures: list[OSError] = []
    for (family, address), seconds, _ in lookup.turns(timeout):
        connection = socket.socket(family, socket.SOCK_STREAM)
        try:
            connection.settimeout(seconds)
            connection.connect(address)
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            return connection
        except OSError as why:
            connection.close()
            failures.append(why)
        except BaseException:
            connection.close()
            raise
    raise lookup.error_after(failures)
