"""Changes as they happen."""

from __future__ import annotations

import base64
import http.client
import json
import logging
import os
import threading
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any, NamedTuple

from ._errors import Unavailable
from ._nodes import Stream

if TYPE_CHECKING:
    from ._client import Client

log = logging.getLogger(__package__)

SILENCE = 30.0  # seconds after which a watch counts as broken; a node sends something every 10 s


class Change(NamedTuple):
    """A change of a file. value is None if the file was deleted."""

    path: str
    value: bytes | None
    rev: int


class Watch(Iterator[Change]):
    """The changes of some files, as an iterator. It begins with the call that made it, and ends when any thread closes it.

    When a node fails, it continues at another one, as soon as there is one, and leaves out nothing.
    """

    def __init__(self, client: Client, glob: str, rev: int | None, seen: int = 0) -> None:
        check_glob(glob)
        self._client, self._glob, self._rev = client, glob, rev
        self._last = ""  # the position after the last event, from which any node can continue
        self._seen = seen  # the latest revision whose files or changes the program has: no node continues if it was lost
        self._closed = False
        self.has_more = False  # the transaction of the latest change has more of them
        self.problem: Unavailable | None = None  # why there may be changes that are not known yet
        self._is_new = True  # the stream has sent nothing yet
        self._reading = threading.Lock()
        self._process = os.getpid()
        self._stream: Stream | None = None
        self._early = self._read()

    def __next__(self) -> Change:
        if self._process != os.getpid():  # the stream belongs to the parent process
            self._process, self._reading, self._stream = os.getpid(), threading.Lock(), None
        waits = False
        with self._reading:
            while not self._closed:
                change, self._early = self._early, None
                try:
                    change = change or self._read()
                except Unavailable as why:
                    self.problem = why
                    if not waits:
                        log.warning("the watch of %s waits for a node: %s", self._glob, why)
                    waits = True
                if change is not None:
                    return change
            self._drop()
        raise StopIteration

    def _read(self) -> Change | None:
        """Read an event, and return the change in it, if there is one. Without a stream, begin one."""
        if self._stream is None:
            query = {"glob": self._glob, "rev": None if self._last else self._rev}
            headers = {"Last-Event-ID": self._last} if self._last else {}
            headers["Doozer-Seen"] = str(self._seen)
            nodes, timeout = self._client.nodes, self._client.timeout
            self._stream = nodes.open("/v1/watch", query, headers, max(timeout, nodes.round_time) if self._last else timeout, SILENCE)
            self._is_new = True
        try:
            event = next(self._stream.events, None)
        except (OSError, http.client.HTTPException):
            event = None
        if event is None or event.get("event") == "end":  # another node can still have the next change
            self._drop()
            self.problem = Unavailable("the connection to the node has ended")
            return None
        last, self._last = self._last, event.get("id", self._last)
        if "data" not in event:
            if self._is_new or self._last != last:
                self.problem = None
            else:
                self._check_node()
            self._is_new = False
            return None
        self.problem, self._is_new = None, False
        told = json.loads(event["data"])
        self.has_more, self._seen = told.get("more", False), told["rev"]
        return _change(event["event"], told)

    def _check_node(self) -> None:
        """Leave a node that has no new revision for 10 s if the cluster has: it is cut off from the others."""
        answer = self._client.nodes.ask("GET", "/v1/walk", {"glob": self._glob, "limit": 1}, timeout=self._client.timeout)
        self.problem = None
        if answer.json()["rev"] > int(self._last.partition(".")[0]):
            self._drop()
            self.problem = Unavailable("the node is behind the others")

    def _drop(self) -> None:
        if self._stream is not None:
            self._stream.close()
            self._stream = None

    def close(self) -> None:
        """End the watch."""
        self._closed = True
        stream = self._stream  # the reader can drop it at any time
        if stream is not None and self._process == os.getpid():
            stream.stop()
            if self._reading.acquire(blocking=False):  # otherwise the reader closes the stream
                self._drop()
                self._reading.release()

    def __enter__(self) -> Watch:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


def check_glob(glob: str) -> None:
    """Refuse None, such as a variable that is not set. A node would take it for all files."""
    if not isinstance(glob, str):
        raise TypeError(f"a glob is str, not {type(glob).__name__}")


def _change(kind: str, told: dict[str, Any]) -> Change:
    return Change(told["path"], None if kind == "del" else value_in(told), told["rev"])


def value_in(told: dict[str, Any]) -> bytes:
    """Return the value that a JSON object has as text or in base64."""
    return base64.b64decode(told["base64"]) if "base64" in told else str(told["value"]).encode()
