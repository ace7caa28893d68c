"""Resolves host names, and keeps their last addresses for times when no name server answers. Go's internal/sys/lookup has the rules."""

from __future__ import annotations

import os
import socket
import threading
import time
from collections.abc import Iterator
from math import inf
from typing import Any, ClassVar

from ._timeouts import LOOKUP_FRESH, LOOKUP_LATE

Address = tuple[int, tuple[Any, ...]]  # an address family, and a socket address

_MOST = 0.6  # the largest share of a dial's remaining time that one address gets, so that a dead address leaves time for the next
_NOT_FOUND = (socket.EAI_NONAME, getattr(socket, "EAI_NODATA", socket.EAI_NONAME))


class Lookup:
    """One lookup of a host's addresses. It runs in its own thread, because the system's resolver can take longer than a request may."""

    latest: ClassVar[dict[tuple[str, int], Lookup]] = {}  # the latest lookup of each host and port, which concurrent requests share
    # For each host and port, a counter called its rotation. A dial begins with addresses[rotation % len(addresses)].
    _first: ClassVar[dict[tuple[str, int], int]] = {}

    def __init__(self, host: str, port: int, before: Lookup | None) -> None:
        self._host, self._port = host, port
        self._process = os.getpid()  # The lookup's thread does not exist in a forked process.
        self.done = threading.Event()
        self._begun, self._fresh_until = time.monotonic(), inf
        self._addresses: list[Address] = before._addresses if before else []  # the addresses from the latest successful lookup of this host
        self._why: OSError | None = None
        if numeric := _numeric_addresses(host, port):
            self._addresses = numeric
            self.done.set()
            return
        try:
            threading.Thread(target=self._run, name="doozer-lookup", daemon=True).start()
        except RuntimeError:  # No thread can start during the interpreter's shutdown.
            self._run()

    def _run(self) -> None:
        try:
            self._addresses = _addresses_of(self._host, self._port)
        except OSError as why:
            self._why = socket.gaierror(why.errno, f"lookup {self._host}: {why.strerror or why}")
            if why.errno in _NOT_FOUND:  # The name is gone, so forget its addresses: they may be assigned to another machine.
                self._addresses = []
        except UnicodeError as why:
            self._why = socket.gaierror(f"{self._host} is not the name of a host: {why}")
        self._fresh_until = -inf if self._why else time.monotonic() + LOOKUP_FRESH
        self.done.set()

    @classmethod
    def of(cls, host: str, port: int) -> Lookup:
        """Return the host's lookup if it is running or its result is fresh. Otherwise start a new lookup."""
        lookup = cls.latest.get((host, port))
        if lookup is None or lookup._process != os.getpid() or time.monotonic() > lookup._fresh_until:
            lookup = cls.latest[host, port] = cls(host, port, lookup)
        return lookup

    @classmethod
    def rotation(cls, host: str, port: int) -> int:
        """Return the host's rotation: a counter that selects which of its addresses a dial tries first."""
        return cls._first.get((host, port), 0)

    @classmethod
    def rotate(cls, host: str, port: int, failed: int) -> None:
        """Make dials begin at the next address of a host. failed is the rotation with which the failed connection was dialed.

        This is needed because a failed node can still accept connections. Several failures with the same rotation advance it only once.
        """
        cls._first[host, port] = max(cls.rotation(host, port), failed + 1)

    def expire(self) -> None:
        """Mark the result as stale, so that the next dial starts a new lookup. A running lookup is not affected."""
        if self.done.is_set():
            self._fresh_until = -inf

    def patience(self, timeout: float) -> float:
        """Return how many seconds a dial with this timeout waits for the lookup."""
        return max(0.0, min(timeout, self._begun + LOOKUP_LATE - time.monotonic())) if self._addresses else timeout

    def turns(self, timeout: float) -> Iterator[tuple[Address, float, bool]]:
        """Yield each known address, with its timeout for connecting, and whether it is the last address.

        The addresses share timeout equally. On a slow network an equal share is too short, so after a timeout they take turns at getting
        most of the time.
        """
        addresses, begun, key = self._addresses, time.monotonic(), (self._host, self._port)
        count, first = len(addresses), self._first.get(key, 0)
        for turn in range(count):
            share, is_last = timeout / count, turn == count - 1
            if first and count > 1:
                share = max(share / 4, (begun + timeout - time.monotonic()) * (1 if is_last else _MOST))
            yield addresses[(first + turn) % count], share, is_last
        # All addresses have failed, and at least one by a timeout, not by a quick refusal.
        if count > 1 and time.monotonic() - begun >= timeout / count:
            self._first[key] = first + 1

    def error_after(self, failures: list[OSError]) -> OSError:
        """Return the error for a dial that has failed at all addresses, and mark the lookup as stale."""
        self.expire()  # the name may have other addresses now
        late = socket.timeout(f"no address for the name {self._host} yet: its lookup is late")
        own = self._why if self.done.is_set() else late
        if not failures:
            return own or late
        return failures[-1] if own is None else type(failures[-1])(f"{failures[-1]} (the last known address; {own})")


def _addresses_of(host: str, port: int, flags: int = 0) -> list[Address]:
    host.encode("idna")  # Raise UnicodeError for an invalid name here. getaddrinfo would raise it too, but gevent would also print it.
    return [(found[0], found[4]) for found in socket.getaddrinfo(host, port, 0, socket.SOCK_STREAM, 0, flags)]


def _numeric_addresses(host: str, port: int) -> list[Address]:
    """Return the socket addresses of a host that is an IP address. For a host name, return an empty list."""
    try:
        return _addresses_of(host, port, socket.AI_NUMERICHOST)
    except (OSError, UnicodeError):
        return []
