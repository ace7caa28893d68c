"""Parses the server-sent events of a watch."""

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


class InstanceChange(Change):
    """A write of a file of a service, with the fields that a node has parsed from its value."""

    instance: dict[str, Any]


def change_in(event: Event, told: dict[str, Any]) -> Change:
    """Return the Change that an event describes. told is the event's parsed JSON."""
    if "instance" not in told:
        return Change(told["path"], None if event["event"] == "del" else value_in(told), told["rev"])
    change = InstanceChange(told["path"], value_in(told), told["rev"])
    change.instance = told["instance"]
    return change


class NoAnswer(Exception):
    """The response does not come from a node. Often it is a proxy's report that it has lost its connection to the node."""


class Stream:
    """A stream of server-sent events from one node. Each event is a dict of its fields.

    A beat is a keep-alive event. It has no data, and may have only an id.
    """

    __slots__ = ("__dict__", "__weakref__", "secret")  # As a slot, the secret is hidden from serializers that follow __dict__.

    def __init__(self, answer: Response, node: int, is_outdated: Callable[[], bool], secret: str | None = None) -> None:
        self.secret = secret  # the secret with which the stream was requested
        self._answer = answer
        self._is_outdated = is_outdated  # returns True if a forced quorum may have superseded the stream's cluster
        self.node = node  # the index of the stream's node
        named = answer.fields.get("doozer-beat-ms", "")
        # The longest time between two events, in seconds, that the node has promised.
        self.beat = int(named) / 1000 if named.isdecimal() else BEAT
        # The position after which the watch begins; empty if a proxy has removed the header.
        self.position = answer.fields.get("doozer-position", "")
        # Names the stream in the reports of its mirrors; empty if the node takes no reports.
        self.token = answer.fields.get("doozer-stream", "")
        self.on_close: Callable[[], None] | None = None
        # True if the node has only checked the watch, so that there are no events and no connection.
        self.is_only_checked = answer.status == 204
        # True while part of an event has arrived. If the stream reopened at such times, a long value might never get through.
        self.is_midway = False
        self.is_stopped = False
        self._buffer = bytearray()  # the received part of an incomplete line
        self._event: Event = {}  # the fields of the event that is being received
        self.received: deque[Event] = deque()  # the complete events that are still unread; the reader may also take them from here directly

    def allow_silence(self, seconds: float) -> None:
        """Make next_event raise socket.timeout if nothing arrives for this many seconds. The stream stays usable after that."""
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
        """Interrupt a read that is waiting in another thread or task."""
        self.is_stopped = True
        self._answer.connection.stop()

    def close(self) -> None:
        """Release the connection."""
        self._answer.connection.close()
        if self.on_close is not None:
            self.on_close()


def final_error_in(end: Event) -> DoozerError | None:
    """Return the error in a watch's last event if every node would send it. Return None if another node may continue the watch."""
    try:
        told = json.loads(end["data"])
        return error_of(FINAL[told["reason"]], told["error"], str(told.get("detail", "")), told["reason"])
    except (ValueError, KeyError, TypeError):
        return None
