"""Connections that block."""

from __future__ import annotations

import _socket
import contextlib
import os
import select
import socket
import ssl
import time
from typing import Any, Callable, TypeVar

from ._forks import note_inherited, stop_inherited_job
from ._lookup import Lookup
from ._runtime import Alarm, Connection, T, no_alarm, slices

A = TypeVar("A")

CONNECT_POLL = 0.01  # seconds between two looks at a late connect
READ_SIZE = 1 << 16  # bytes of one read at most; more than a TLS record, so that no decrypted rest hides from a poll

_WOULD_BLOCK = BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError


def tls_name(host: str) -> str:
    """Return the name of a host for TLS, which forbids the final dot of an absolute name."""
    return host.removesuffix(".")


def poller_of(sock: socket.socket) -> Callable[[float], object] | None:
    """Return a poll for news of a socket, which costs less than a read that fails. Windows has none, and gevent's is slow."""
    if not hasattr(select, "poll") or not isinstance(sock, _socket.socket):
        return None
    poller = select.poll()
    poller.register(sock, select.POLLIN)
    return poller.poll


class BlockingConnection(Connection):
    """A connection whose calls block the thread."""

    _socket: socket.socket

    def __init__(self, host: str, port: int, tls: ssl.SSLContext | None, timeout: float, alarm: Alarm, server_name: str | None = None) -> None:
        """Connect within so many seconds for each step."""
        super().__init__(timeout, alarm)
        self._process = os.getpid()
        self._timeout = -1.0  # of the socket. Setting it is a system call, which lets other threads run
        self._is_shared = False  # greenlets of a forked process would use the socket
        self._connect(host, port, timeout)
        if tls is not None:
            try:
                self._socket = _wrap(self._socket, tls, tls_name(server_name or host))
            except BaseException:
                self._socket.close()
                raise
        self._buffer = memoryview(bytearray(READ_SIZE))
        self._poll = poller_of(self._socket)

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
                self._connect_to(address, seconds)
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

    def _connect_to(self, address: Any, timeout: float) -> None:
        """After a timeout the system continues to connect, but connect cannot wait for that again."""
        parts = slices(timeout, lambda silence: min(self.alarm(silence), CONNECT_POLL) if silence else self.alarm(0))
        self._socket.settimeout(next(parts))
        with contextlib.suppress(socket.timeout):
            self._socket.connect(address)
            return
        stop_inherited_job()
        for seconds in parts:
            time.sleep(seconds)
            stop_inherited_job()
            if code := self._socket.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
                raise OSError(code, os.strerror(code))
            with contextlib.suppress(OSError):
                self._socket.getpeername()
                return
        raise socket.timeout("timed out")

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

    def _wait_for(self, call: Callable[[A], T], argument: A, timeout: float) -> T:
        """Return the result of a call of the socket, which can be repeated after a timeout."""
        text = ""
        for seconds in slices(timeout, self.alarm):
            self._set_timeout(seconds)
            try:
                return call(argument)
            except socket.timeout as why:
                if why.errno is not None:  # the system has ended the connection
                    raise
                text = str(why)
            finally:
                stop_inherited_job()
        raise socket.timeout(text)

    async def secure(self, timeout: float) -> None:
        if isinstance(self._socket, ssl.SSLSocket):
            self._wait_for(type(self._socket).do_handshake, self._socket, timeout)

    async def send(self, data: bytes) -> None:
        rest = memoryview(data)
        if self._poll:
            self.limit()
            self._set_timeout(0)
            try:
                rest = rest[self._socket.send(rest) :]
            except _WOULD_BLOCK:
                pass  # TLS continues with the same bytes
        while rest:
            rest = rest[self._wait_for(self._socket.send, rest, self.limit()) :]

    async def receive(self) -> bytes:
        """Wait in a poll, where there is one. A socket's own timeout takes twice the system calls, and each lets another thread run."""
        if not self._poll:
            return bytes(self._buffer[: self._wait_for(self._socket.recv_into, self._buffer, self.limit())])
        self._set_timeout(0)
        limit = self.limit()
        for seconds in (limit,) if self.alarm is no_alarm else slices(limit, self.alarm):
            left, end = max(seconds, 0), time.monotonic() + seconds
            while left >= 0:
                has_news = self._poll(1000 * left)
                stop_inherited_job()
                if has_news:
                    try:
                        return bytes(self._buffer[: self._socket.recv_into(self._buffer)])
                    except _WOULD_BLOCK:
                        pass  # a part of a record, or one of TLS itself
                left = end - time.monotonic()
        raise socket.timeout("timed out")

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
        if self._poll and not self._poll(0):
            return True
        try:  # the bytes may be TLS's own, such as a session ticket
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
