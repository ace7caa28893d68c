"""Server-sent events."""

from __future__ import annotations

import json
from collections import deque
from typing import Any, Callable, NamedTuple

from ._errors import FINAL, DoozerError, error_of
from ._http import Response
from ._timeouts import BEAT
from ._values import value_in

Event = dict[str, str]


class Change(NamedTuple):
    """A change of a file. value is None if the file was deleted."""

    path: str
    value: bytes | None
    rev: int


def change_in(event: Event, told: dict[str, Any]) -> Change:
    """Return the change in an event with its parsed data."""
    return Change(told["path"], None if event["event"] == "del" else value_in(told), told["rev"])


class NoAnswer(Exception):
    """What came is not the answer of a node. Often a proxy says so that it has lost the node."""


class Stream:
    """A stream of events. Each event has its fields. A comment can come with an id alone."""

    __slots__ = ("__dict__", "__weakref__", "secret")  # As a slot, the secret is hidden from serializers that follow __dict__.

    def __init__(self, answer: Response, node: int, is_outdated: Callable[[], bool], secret: str | None = None) -> None:
        self.secret = secret  # of the client, when the stream was requested
        self._answer = answer
        self._is_outdated = is_outdated  # its cluster may be superseded
        self.node = node  # its index
        named = answer.fields.get("doozer-beat-ms", "")
        self.beat = int(named) / 1000 if named.isdecimal() else BEAT  # seconds between two events at most
        self.position = answer.fields.get("doozer-position", "")  # after which a watch begins; empty at nodes without shared streams
        self.is_of_directory = "doozer-directory" in answer.fields
        self.is_only_checked = answer.status == 204  # it has neither events nor a connection
        self.is_midway = False  # it waits for the rest of an event. Reopening then could starve a long value
        self.is_stopped = False
        self._buffer = bytearray()  # the beginning of a line
        self._event: Event = {}  # the fields so far
        self.received: deque[Event] = deque()  # complete events, which the caller of next_event may take as well

    def allow_silence(self, seconds: float) -> None:
        """Let next_event raise socket.timeout if nothing comes for so long. The stream stays usable then."""
        self._answer.connection.silence = seconds

    async def await_first(self) -> None:
        """Wait for the first event, and keep it for next_event."""
        while not self.received and (part := await self._answer.read_part()):
            self._parse(part)
        if not self.received or (self.received[0].get("event") == "end" and final_error_in(self.received[0]) is None):
            raise NoAnswer("the stream has ended at once")

    async def next_event(self) -> Event | None:
        """Return the next event, or None at the end. Cancellation loses nothing."""
        while not self.received:
            self.is_midway = bool(self._buffer or self._event)
            if not (part := await self._answer.read_part()):
                return None
            self._parse(part)
        self.is_midway = False
        return None if self._is_outdated() else self.received.popleft()

    def _parse(self, part: bytes) -> None:
        lines, newline, rest = part.rpartition(b"\n")
        if not newline:
            self._buffer += part
            return
        if self._buffer or rest:
            lines, self._buffer = bytes(self._buffer) + lines, bytearray(rest)
        event = self._event
        for line in lines.decode().split("\n"):
            name, colon, value = line.rstrip("\r").partition(":")
            if name:
                event[name] = value.removeprefix(" ")
            elif not colon:
                self.received.append(event)
                event = {}
            elif value.startswith(" sick "):
                event["sick"] = value.removeprefix(" sick ")
            elif value == " crowded":
                event["crowded"] = ""
        self._event = event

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
