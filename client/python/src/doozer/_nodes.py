"""Requests to a cluster: the first node that answers gets them."""

from __future__ import annotations

import base64
import http.client
import itertools
import json
import random
import re
import ssl
import time
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Callable, NamedTuple, TypeVar, Union
from urllib.parse import quote, urlencode, urlsplit

from ._connection import CONNECT_TIMEOUT, Connection
from ._errors import Denied, DoozerError, OutcomeUnknown, TooLate, Unavailable, error_of
from ._values import Value, secret_in

Query = Mapping[str, Union[str, int, None]]
T = TypeVar("T")

MAX_PAUSE = 1.0  # seconds between two rounds through all nodes
REACH_TIME = 5.0  # seconds that a node waits for a revision which it has not reached
LATE_TIME = 1.0  # seconds after a "too late" in which the nodes that have not said so are asked again: they may be starting
MAX_REFUSAL = 1 << 20  # bytes of an error that are read

_TAG = re.compile(r'(?:W/)?"?([0-9]+)(?:[-;:+]+[a-z]+)?"?')  # as "7" or W/"7-gzip"; web servers have others for pages
_ERROR_NAME = re.compile("[A-Z_]+")  # as in the protocol; proxies that send JSON have texts such as "Bad Gateway"
_RECOVERED = "the cluster has recovered since"  # a "too late" that all nodes say
_WITH_REV = ("/v1/files", "/v1/txn", "/v1/walk")  # the endpoints whose JSON always has a revision


class Answer:
    """An answer of a node, with its body."""

    def __init__(self, status: int, headers: http.client.HTTPMessage, body: bytes) -> None:
        self.status = status
        self.headers = headers
        self.body = body

    @property
    def rev(self) -> int | None:
        """The revision of a file, or None if this is something else. Proxies that compress change the tag around it."""
        found = _TAG.fullmatch(self.headers.get("ETag", ""))
        return int(found[1]) if found else None

    def json(self) -> Any:
        return json.loads(self.body)


class Node(NamedTuple):
    """The address of a node."""

    url: str
    host: str
    port: int
    tls: ssl.SSLContext | None


class Request(NamedTuple):
    """A request to any node."""

    method: str
    path: str
    query: Query
    headers: Mapping[str, str]
    body: bytes | None
    timeout: float  # in seconds, for all attempts together
    repeatable: bool

    @property
    def patience(self) -> float:
        """How many seconds one node may be silent, beyond the time that it is to wait: so other nodes have time left."""
        if not self.repeatable:
            return self.timeout
        wait = float(self.query.get("wait") or 0)
        if self.query.get("rev") or "Last-Event-ID" in self.headers:
            wait = REACH_TIME
        return wait + max(1.0, (self.timeout - wait) / 3)


class NoAnswer(Exception):
    """What came is not the answer of a node. Often a proxy says so that it has lost the node."""


class Nodes:
    """The nodes of a cluster, and which of them answered last."""

    def __init__(self, urls: str | Sequence[str], secret: Value | None, tls: ssl.SSLContext | None) -> None:
        urls = urls.split(",") if isinstance(urls, str) else list(urls or [])
        if any("@" in url for url in urls):
            raise ValueError("an address of a node has no user or secret in it: give the secret as the argument secret")
        if not urls:
            raise ValueError("there is no address of a node")
        if tls is None and any(url.strip().lower().startswith("https:") for url in urls):
            tls = ssl.create_default_context()  # this takes long
        self._nodes: list[Node] = [_node(url, tls) for url in urls]
        self._headers: dict[str, str] = {}
        if secret is not None:
            login = ":" + secret_in(secret)
            self._headers["Authorization"] = "Basic " + base64.b64encode(login.encode()).decode()
        self._first = random.randrange(len(self._nodes))
        self.round_time = (REACH_TIME + CONNECT_TIMEOUT) * len(self._nodes)  # seconds in which all nodes can say that they have no such revision

    def open(self, path: str, query: Query, headers: Mapping[str, str], timeout: float, silence: float) -> Stream:
        """Return a stream of events from the first node that sends one within timeout seconds.

        Later reads from the stream fail if nothing comes for silence seconds.
        """

        def begin(connection: Connection, answer: http.client.HTTPResponse) -> Stream:
            if answer.headers.get_content_type() != "text/event-stream":
                raise NoAnswer(f"{answer.headers.get_content_type()} in place of a stream of events")
            stream = Stream(connection, answer)
            connection.silence, connection.end = silence, float("inf")
            return stream

        return self._send(Request("GET", path, query, headers, None, timeout, True), begin)

    def ask(
        self,
        method: str,
        path: str,
        query: Query | None = None,
        body: bytes | None = None,
        headers: Mapping[str, str] | None = None,
        timeout: float = 10.0,
        repeatable: bool = True,
    ) -> Answer:
        """Send a request to one node after the other until one answers, for timeout seconds at most. Return the complete answer.

        A request that is not repeatable is sent only once: a node that breaks off may have done it.
        """

        def read(connection: Connection, answer: http.client.HTTPResponse) -> Answer:
            whole, kind = Answer(answer.status, answer.headers, answer.read()), answer.headers.get_content_type()
            connection.close()

            if kind == "application/json":
                try:
                    told = whole.json()
                except ValueError as why:
                    raise NoAnswer(f"invalid JSON: {why}") from why
                if path.startswith(_WITH_REV) and not (isinstance(told, dict) and "rev" in told):
                    raise NoAnswer("JSON without a revision, which no node sends")
            elif whole.rev is None and path.startswith("/v1/"):
                raise NoAnswer(f"{kind} without a revision in its ETag, which no node sends")
            return whole

        return self._send(Request(method, path, query or {}, headers or {}, body, timeout, repeatable), read)

    def _send(self, request: Request, read: Callable[[Connection, http.client.HTTPResponse], T]) -> T:
        """Send a request to one node after the other, and return what read makes of the first successful answer."""
        end = time.monotonic() + request.timeout
        target = _target(request.path, request.query)
        count, first = len(self._nodes), self._first
        last: DoozerError = Unavailable("no time to ask a node")
        may_be_done = False  # a node may have done a write, and its answer was lost
        too_late: dict[int, DoozerError] = {}  # from the nodes whose history does not reach back far enough
        late_end = end  # until when other nodes are asked after the first of these
        for attempt in itertools.count():
            if attempt and attempt % count == 0:
                if too_late and attempt >= 2 * count and time.monotonic() >= late_end:
                    raise next(iter(too_late.values()))
                pause = min(MAX_PAUSE, 0.02 * 2 ** min(attempt // count - 1, 10))
                time.sleep(max(0.0, min(pause * random.uniform(0.5, 1), end - time.monotonic())))
            left = end - time.monotonic()
            if left <= 0:
                break
            index = (first + attempt) % count
            if index in too_late:
                continue
            node = self._nodes[index]
            connection: Connection | None = None
            done = False
            try:
                connection = Connection(node.host, node.port, node.tls, min(left, CONNECT_TIMEOUT, request.timeout / min(3, count)))
                connection.silence, connection.end = request.patience, end
                headers = {"Host": urlsplit(node.url).netloc, **self._headers, **request.headers}
                answer = connection.ask(request.method, target, headers, request.body)
                if answer.status // 100 == 2:
                    result = read(connection, answer)
                    self._first, done = index, True
                    return result
                last = _error_in(answer, node.url)
            except (OSError, http.client.HTTPException, NoAnswer) as why:
                self._first = (index + 1) % count  # the next request does not begin with a node that hangs
                detail = f"{node.url}: {str(why) or repr(why)}"
                if connection is not None and not request.repeatable:
                    raise OutcomeUnknown(detail) from why
                may_be_done |= connection is not None and request.method in ("PUT", "DELETE")
                last = Unavailable(detail)
            finally:
                if connection is not None and not done:
                    connection.close()
            if isinstance(last, TooLate):
                too_late[index] = last
                late_end = min(late_end, time.monotonic() + LATE_TIME)
                if len(too_late) == count or last.detail.startswith(_RECOVERED):
                    raise next(iter(too_late.values()))
            elif last.status not in (0, 503) and not (last.status == 504 and request.repeatable):
                raise last
        if too_late and attempt >= 2 * count:
            raise next(iter(too_late.values()))
        raise OutcomeUnknown(last.detail, last.code, last.status) if may_be_done else last


class Stream:
    """A stream of events, as an iterator. Each event has its fields. A comment can come with an id alone."""

    def __init__(self, connection: Connection, answer: http.client.HTTPResponse) -> None:
        """Wait for the first event."""
        self._connection, self._answer = connection, answer
        events = self._read()
        first = next(events, None)
        if first is None or first.get("event") == "end":
            raise NoAnswer("the stream has ended at once")
        self.events = itertools.chain([first], events)

    def _read(self) -> Iterator[dict[str, str]]:
        event: dict[str, str] = {}
        for line in self._answer:
            name, colon, value = line.decode().rstrip("\r\n").partition(":")
            if name:
                event[name] = value.removeprefix(" ")
            elif not colon:
                yield event
                event = {}

    def stop(self) -> None:
        """Let a read in another thread end."""
        self._connection.stop()

    def close(self) -> None:
        self._answer.close()
        self._connection.close()


def _node(url: str, tls: ssl.SSLContext | None) -> Node:
    shown = url.partition("?")[0]  # addresses of other tools have their secret behind it
    try:
        parts = urlsplit(url.strip())
        host, port = parts.hostname or "", parts.port
        if not host.isascii():
            host = host.encode("idna").decode()
    except ValueError as why:
        raise ValueError(f"{shown!r} is not the address of a node: {why}") from None
    if parts.scheme not in ("http", "https") or not host or parts.path.strip("/") or parts.query or parts.fragment:
        raise ValueError(f"{shown!r} is not the address of a node, as in http://10.0.0.1:8080")
    secure = parts.scheme == "https"
    place = f"[{host}]" if ":" in host else host
    if port is not None:
        place += f":{port}"
    return Node(f"{parts.scheme}://{place}", host, port or (443 if secure else 80), tls if secure else None)


def _error_in(answer: http.client.HTTPResponse, url: str) -> DoozerError:
    """Return the error that a node has sent, or raise NoAnswer if a proxy has lost the node."""
    body = answer.read(MAX_REFUSAL)
    if answer.status // 100 == 3:
        place = urlsplit(answer.headers.get("Location", ""))
        shown = f"{place.scheme}://{place.netloc.rpartition('@')[2]}{place.path}" if place.netloc else place.path
        return DoozerError(f"{url} redirects to {shown}: give the client the address of the nodes there", "OTHER", answer.status)
    try:
        told = json.loads(body)
        if answer.status not in (408, 429, 502) and _ERROR_NAME.fullmatch(told["error"]):  # no node sends these
            return error_of(answer.status, told["error"], str(told.get("detail", "")))
    except (ValueError, KeyError, TypeError):
        pass  # not from a node

    text = " ".join(body[:200].decode("utf-8", "replace").split())
    detail = f"{url} is not a node, or a proxy has lost it: {answer.status} {answer.reason}: {text}"
    if answer.status >= 500:
        raise NoAnswer(detail)
    if answer.status in (408, 429):
        return Unavailable(f"a proxy at {url} has not passed the request on: {answer.status} {answer.reason}: {text}")
    return (Denied if answer.status in (401, 403) else DoozerError)(detail, "OTHER", answer.status)


def file_url(prefix: str, path: str) -> str:
    """Return the path of a URL for a file or directory, or raise an error if no file can have this path."""
    check_path(path)
    return prefix + path


def check_path(path: str) -> None:
    """Raise an error unless a path is text that begins with a slash."""
    if not isinstance(path, str):
        raise TypeError(f"a path is str, not {type(path).__name__}")
    if not path.startswith("/"):
        raise error_of(400, "BAD_PATH", f"{path!r} does not begin with a slash, as in {'/' + path!r}")


def _target(path: str, query: Query) -> str:
    """Return the target of a request, without the parameters that are None.

    Proxies and fetch resolve the names "." and ".." in a URL, which are ordinary names in Doozer. So there must be no slash next to them.
    """
    given = {name: value for name, value in query.items() if value is not None}
    names = quote(path).split("/")
    if "." in names or ".." in names:
        names = ["", names[1], "%2F".join(names[2:])]
    return "/".join(names) + ("?" + urlencode(given) if given else "")
