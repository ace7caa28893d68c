"""The addresses of names, also while no name server answers. Go's internal/sys/lookup has the rules."""

from __future__ import annotations

import os
import socket
import threading
import time
from collections.abc import Iterator
from math import inf
from typing import Any, ClassVar

from ._timeouts import LOOKUP_FRESH, LOOKUP_LATE

Address = tuple[int, tuple[Any, ...]]  # with its family

_MOST = 0.6  # of the time that is left, so that a dead address does not keep a dial from the next one
_NOT_FOUND = (socket.EAI_NONAME, getattr(socket, "EAI_NODATA", socket.EAI_NONAME))


class Lookup:
    """Finds the addresses of a host. A name gets a thread of its own: the system can take longer than a request may."""

    latest: ClassVar[dict[tuple[str, int], Lookup]] = {}  # one for each host; a later request waits for the same one
    _first: ClassVar[dict[tuple[str, int], int]] = {}  # the turn of the address with which a dial begins

    def __init__(self, host: str, port: int, before: Lookup | None) -> None:
        self._host, self._port = host, port
        self._process = os.getpid()  # a thread does not exist in forked processes
        self.done = threading.Event()
        self._begun, self._fresh_until = time.monotonic(), inf
        self._addresses: list[Address] = before._addresses if before else []  # of the latest answer
        self._why: OSError | None = None
        if numeric := _numeric_addresses(host, port):
            self._addresses = numeric
            self.done.set()
            return
        try:
            threading.Thread(target=self._run, name="doozer-lookup", daemon=True).start()
        except RuntimeError:  # the interpreter is about to end
            self._run()

    def _run(self) -> None:
        try:
            self._addresses = _addresses_of(self._host, self._port)
        except OSError as why:
            self._why = socket.gaierror(why.errno, f"lookup {self._host}: {why.strerror or why}")
            if why.errno in _NOT_FOUND:  # another machine may get its addresses
                self._addresses = []
        except UnicodeError as why:
            self._why = socket.gaierror(f"{self._host} is not the name of a host: {why}")
        self._fresh_until = -inf if self._why else time.monotonic() + LOOKUP_FRESH
        self.done.set()

    @classmethod
    def of(cls, host: str, port: int) -> Lookup:
        """Return the lookup of a host that runs or is fresh, or else begin one."""
        lookup = cls.latest.get((host, port))
        if lookup is None or lookup._process != os.getpid() or time.monotonic() > lookup._fresh_until:
            lookup = cls.latest[host, port] = cls(host, port, lookup)
        return lookup

    @classmethod
    def rotation(cls, host: str, port: int) -> int:
        """Return the turn of the address with which dials begin now."""
        return cls._first.get((host, port), 0)

    @classmethod
    def rotate(cls, host: str, port: int, failed: int) -> None:
        """Let dials begin after the address of some rotation, unless they do already: a failed node can still accept connections."""
        cls._first[host, port] = max(cls.rotation(host, port), failed + 1)

    def expire(self) -> None:
        """Let the next dial ask the system again, unless this lookup still runs."""
        if self.done.is_set():
            self._fresh_until = -inf

    def patience(self, timeout: float) -> float:
        """Return how many seconds a dial with this timeout waits for the lookup."""
        return max(0.0, min(timeout, self._begun + LOOKUP_LATE - time.monotonic())) if self._addresses else timeout

    def turns(self, timeout: float) -> Iterator[tuple[Address, float, bool]]:
        """Yield the latest known addresses, each with the seconds to connect, and whether it is the last one.

        They share the time. On a slow network no equal share suffices, so after a timeout they take turns at getting most of it.
        """
        addresses, begun, key = self._addresses, time.monotonic(), (self._host, self._port)
        count, first = len(addresses), self._first.get(key, 0)
        for turn in range(count):
            share, is_last = timeout / count, turn == count - 1
            if first and count > 1:
                share = max(share / 4, (begun + timeout - time.monotonic()) * (1 if is_last else _MOST))
            yield addresses[(first + turn) % count], share, is_last
        if count > 1 and time.monotonic() - begun >= timeout / count:  # all have failed, and not by refusals alone
            self._first[key] = first + 1

    def error_after(self, failures: list[OSError]) -> OSError:
        """Note that a dial has failed at all addresses, and return its error."""
        self.expire()  # the name may have other addresses now
        late = socket.timeout(f"no address for the name {self._host} yet: its lookup is late")
        own = self._why if self.done.is_set() else late
        if not failures:
            return own or late
        return failures[-1] if own is None else type(failures[-1])(f"{failures[-1]} (the last known address; {own})")


def _addresses_of(host: str, port: int, flags: int = 0) -> list[Address]:
    host.encode("idna")  # getaddrinfo does that too, but gevent would print the error
    return [(found[0], found[4]) for found in socket.getaddrinfo(host, port, 0, socket.SOCK_STREAM, 0, flags)]


def _numeric_addresses(host: str, port: int) -> list[Address]:
    """Return the addresses of a host that needs no lookup, and none for a name."""
    try:
        return _addresses_of(host, port, socket.AI_NUMERICHOST)
    except (OSError, UnicodeError):
        return []
