"""Server-sent events."""

from __future__ import annotations

import json
from typing import Callable

from ._errors import DoozerError, error_of
from ._failover import FINAL
from ._http import Response
from ._timeouts import BEAT

Event = dict[str, str]


class NoAnswer(Exception):
    """What came is not the answer of a node. Often a proxy says so that it has lost the node."""


class Stream:
    """A stream of events. Each event has its fields. A comment can come with an id alone."""

    def __init__(self, answer: Response, node: int, is_outdated: Callable[[], bool], secret: str | None = None) -> None:
        self.secret = secret  # of the client, when the stream was requested
        self._answer = answer
        self._is_outdated = is_outdated  # its cluster may be superseded
        self.node = node  # its index
        named = answer.headers.get("Doozer-Beat-Ms", "")
        self.beat = int(named) / 1000 if named.isdecimal() else BEAT  # seconds between two events at most
        self.position = answer.headers.get("Doozer-Position", "")  # after which a watch begins; empty at nodes without shared streams
        self.is_of_directory = "Doozer-Directory" in answer.headers
        self.is_only_checked = answer.status == 204  # it has neither events nor a connection
        self.is_midway = False  # it waits for the rest of an event. Reopening then could starve a long value
        self.is_stopped = False
        self._buffer = bytearray()
        self._event: Event = {}  # the fields so far
        self._first: Event | None = None

    def allow_silence(self, seconds: float) -> None:
        """Let next_event raise socket.timeout if nothing comes for so long. The stream stays usable then."""
        self._answer.connection.silence = seconds

    async def await_first(self) -> None:
        """Wait for the first event, and keep it for next_event."""
        first = await self._read_event()
        if first is None or (first.get("event") == "end" and final_error_in(first) is None):
            raise NoAnswer("the stream has ended at once")
        self._first = first

    async def next_event(self) -> Event | None:
        """Return the next event, or None at the end. Cancellation loses nothing."""
        if self._first is not None:
            first, self._first = self._first, None
            return first
        event = await self._read_event()
        return None if self._is_outdated() else event

    async def _read_event(self) -> Event | None:
        while True:
            while (end := self._buffer.find(b"\n")) < 0:
                self.is_midway = bool(self._buffer or self._event)
                part = await self._answer.read_part()
                if not part:
                    return None
                self._buffer += part
            name, colon, value = self._buffer[:end].decode().rstrip("\r").partition(":")
            del self._buffer[: end + 1]
            if name:
                self._event[name] = value.removeprefix(" ")
            elif value.startswith(" sick "):
                self._event["sick"] = value.removeprefix(" sick ")
            elif not colon:
                event, self._event, self.is_midway = self._event, {}, False
                return event

    def stop(self) -> None:
        """Let a read in another thread or task end."""
        self.is_stopped = True
        self._answer.connection.stop()

    def close(self) -> None:
        """Release the connection."""
        self._answer.connection.close()


def final_error_in(end: Event) -> DoozerError | None:
    """Return the error in the last event of a watch if all nodes would send it. Otherwise another node may continue the watch."""
    try:
        told = json.loads(end["data"])
        return error_of(FINAL[told["reason"]], told["error"], str(told.get("detail", "")), told["reason"])
    except (ValueError, KeyError, TypeError):
        return None
