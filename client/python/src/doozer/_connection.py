"""The addresses of names, and connections that block."""

from __future__ import annotations

import os
import socket
import ssl
import threading
import time
from typing import Any, ClassVar

from ._runtime import Connection

FRESH = 30.0  # seconds for which the result of a lookup can be used

Address = tuple[int, tuple[Any, ...]]  # with its family


class Lookup:
    """Finds the addresses of a name in a thread of its own: the system can take longer for that than a request may."""

    running: ClassVar[dict[tuple[str, int], Lookup]] = {}  # one for each name; a later request waits for the same one

    def __init__(self, host: str, port: int) -> None:
        self._host, self._port = host, port
        self._process = os.getpid()  # a thread does not exist in forked processes
        self.done = threading.Event()
        self._ended = float("inf")
        self._addresses: list[Address] = []
        self._why: OSError | None = None
        try:
            threading.Thread(target=self._run, name="doozer-lookup", daemon=True).start()
        except RuntimeError:  # the interpreter is about to end
            self._run()

    def _run(self) -> None:
        try:
            self._addresses = addresses_of(self._host, self._port)
        except OSError as why:
            self._why = why
        except UnicodeError as why:
            self._why = socket.gaierror(f"{self._host} is not the name of a host: {why}")
        self._ended = time.monotonic()
        self.done.set()

    @classmethod
    def of(cls, host: str, port: int) -> Lookup:
        """Return the lookup of a name that runs or is fresh, or else begin one."""
        lookup = cls.running.get((host, port))
        if lookup is None or lookup._process != os.getpid() or time.monotonic() - lookup._ended > FRESH:
            lookup = cls.running[host, port] = cls(host, port)
        return lookup

    @classmethod
    def forget(cls, host: str, port: int) -> None:
        """Let the next request ask the system again."""
        cls.running.pop((host, port), None)

    def result(self, waited: float) -> list[Address]:
        """Return the addresses, after the caller has waited so many seconds for them."""
        if not self.done.is_set():
            raise socket.timeout(f"no address for the name {self._host} within {waited:.1f} s")
        if self._why is not None:
            self.forget(self._host, self._port)
            raise self._why
        return self._addresses


def addresses_of(host: str, port: int, flags: int = 0) -> list[Address]:
    return [(found[0], found[4]) for found in socket.getaddrinfo(host, port, 0, socket.SOCK_STREAM, 0, flags)]


def numeric_addresses(host: str, port: int) -> list[Address]:
    """Return the addresses of a host that needs no lookup, and none for a name."""
    try:
        return addresses_of(host, port, socket.AI_NUMERICHOST)
    except (OSError, UnicodeError):
        return []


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
                self._socket = tls.wrap_socket(self._socket, server_hostname=tls_name(host), do_handshake_on_connect=False)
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


def _find(host: str, port: int, timeout: float) -> list[Address]:
    lookup = Lookup.of(host, port)
    if lookup.done.wait(timeout):
        Lookup.forget(host, port)
    return lookup.result(timeout)


def _connect(host: str, port: int, timeout: float) -> socket.socket:
    addresses = numeric_addresses(host, port) or _find(host, port, timeout)
    last: OSError = socket.gaierror(f"the name {host} has no address")
    for family, address in addresses:
        connection = socket.socket(family, socket.SOCK_STREAM)
        try:
            connection.settimeout(timeout / len(addresses))
            connection.connect(address)
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            return connection
        except OSError as why:
            connection.close()
            last = why
        except BaseException:
            connection.close()
            raise
    raise last
