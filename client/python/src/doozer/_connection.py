"""Connections that block."""

from __future__ import annotations

import _socket
import contextlib
import os
import socket
import ssl
from typing import Callable

from ._forks import note_inherited, stop_inherited_job
from ._lookup import Lookup
from ._runtime import Connection


def tls_name(host: str) -> str:
    """Return the name of a host for TLS, which forbids the final dot of an absolute name."""
    return host.removesuffix(".")


class BlockingConnection(Connection):
    """A connection whose calls block the thread."""

    _socket: socket.socket

    def __init__(self, host: str, port: int, tls: ssl.SSLContext | None, timeout: float) -> None:
        """Connect within so many seconds for each step."""
        super().__init__(timeout)
        self._process = os.getpid()
        self._timeout = -1.0  # of the socket. Setting it is a system call, which lets other threads run
        self._is_shared = False  # greenlets of a forked process would use the socket
        self._connect(host, port, timeout)
        if tls is not None:
            try:
                self._socket = _wrap(self._socket, tls, tls_name(host))
            except BaseException:
                self._socket.close()
                raise
        self._buffer = memoryview(bytearray(1 << 16))

    def _connect(self, host: str, port: int, timeout: float) -> None:
        lookup = Lookup.of(host, port)
        lookup.done.wait(lookup.patience(timeout))
        stop_inherited_job()
        lookup.expire()
        failures: list[OSError] = []
        for (family, address), seconds, _ in lookup.turns(timeout):
            self._socket = socket.socket(family, socket.SOCK_STREAM)
            self._is_shared = not isinstance(self._socket, _socket.socket)  # that of gevent wraps the system's
            note_inherited(self)
            try:
                self._socket.settimeout(seconds)
                self._socket.connect(address)
                self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                return
            except OSError as why:
                self._socket.close()
                failures.append(why)
            except BaseException:
                self._socket.close()
                raise
            finally:
                stop_inherited_job()
        raise lookup.error_after(failures)

    def end_waits_in_child(self) -> None:
        """Point the descriptor at a socket on which all calls fail. Closing it would involve the selector, which is still the parent's."""
        is_shared, self._is_shared = self._is_shared, False  # the child may close all descriptors before it forks again
        if is_shared and (descriptor := self._socket.fileno()) >= 0:
            with contextlib.closing(_socket.socket(socket.AF_UNIX)) as dead:
                os.dup2(dead.fileno(), descriptor, inheritable=False)

    def _set_timeout(self, timeout: float) -> None:
        if timeout != self._timeout:
            self._socket.settimeout(timeout)
            self._timeout = timeout

    async def secure(self, timeout: float) -> None:
        if isinstance(self._socket, ssl.SSLSocket):
            self._set_timeout(timeout)
            try:
                self._socket.do_handshake()
            finally:
                stop_inherited_job()

    async def send(self, data: bytes) -> None:
        rest = memoryview(data)
        while rest:
            self._set_timeout(self.limit())
            try:
                rest = rest[self._socket.send(rest) :]
            finally:
                stop_inherited_job()

    async def receive(self) -> bytes:
        self._set_timeout(self.limit())
        try:
            return bytes(self._buffer[: self._socket.recv_into(self._buffer)])
        finally:
            stop_inherited_job()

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
            self._set_timeout(0)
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
