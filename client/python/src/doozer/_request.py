"""Requests, and what their answers mean."""

from __future__ import annotations

import http.client
import io
import json
import re
import string
from collections.abc import Mapping
from functools import cached_property
from typing import Any, Callable, Union
from urllib.parse import quote, urlencode, urlsplit

from ._errors import Denied, DoozerError, Unavailable, error_of
from ._http import Response
from ._pool import Lane, Pool
from ._stream import NoAnswer
from ._timeouts import CONNECT_TIMEOUT, MAX_OVERTIME, REACH_TIME

Query = Mapping[str, Union[str, int, None]]

STAMP_PATH = "/v1/stamp"
WATCHES = "/v1/watches"
CHECK = "Doozer-Check"  # with this header, only older nodes answer a watch with a stream
AT_ONCE = {"Prefer": "wait=0"}  # with this header, a request for a lock joins the queue, and does not wait

_TAG = re.compile(r'(?:W/)?"?([0-9]+)(?:[-;:+]+[a-z]+)?"?')  # as "7" or W/"7-gzip"; web servers have others for pages
_ERROR_NAME = re.compile("UNKNOWN_VERB|READONLY|TOO_LATE|REV_MISMATCH|BAD_PATH|MISSING_ARG|RANGE|NOTDIR|ISDIR|NOENT|OTHER")
_PATH_CODES = "BAD_PATH", "ISDIR", "NOTDIR", "REV_MISMATCH"  # these errors are about the path of their request
_TOO_LARGE = (413, 414, 431)  # these statuses are about the request, so another attempt would not help
_CHANGED = (203, 206, 226)  # the body is transformed, a part, or a difference
_KEYS = (  # the key that a node's JSON has, by the beginning of the request's path, and by its method. None: any method
    ("rev", ("/v1/files", "/v1/txn", "/v1/walk"), None),
    ("lease_ms", ("/v1/sessions",), ("POST", "PUT")),
    ("held", ("/v1/locks/", "/v1/elections/"), ("POST",)),
    ("leader", ("/v1/elections/",), ("GET",)),
)
_SESSION_PATHS = "/v1/sessions", "/v1/locks/", "/v1/elections/"
_PLAIN = string.digits + string.ascii_letters + "_.~-"  # these characters need no quoting
_PLAIN_PATH = _PLAIN + "/"
_JSON = json.JSONDecoder()


class Answer:
    """An answer of a node, with its body."""

    def __init__(self, response: Response, body: bytes) -> None:
        self.status, self.fields, self._head = response.status, response.fields, response.head
        self.body = body
        self._parsed: Any = None  # by check_json, for the next call of json

    @property
    def rev(self) -> int | None:
        """The revision of a file, or None if this is something else. Proxies that compress change the tag around it."""
        tag = self.fields.get("etag", "")
        if (digits := tag.strip('"')).isdecimal():
            return int(digits)
        found = _TAG.fullmatch(tag)
        return int(found[1]) if found else None

    @cached_property
    def headers(self) -> http.client.HTTPMessage:
        """All headers, for the callers of Client.nodes. The client itself reads fields, which costs far less."""
        return http.client.parse_headers(io.BytesIO(self._head.partition(b"\n")[2] + b"\n"))

    def json(self) -> Any:
        """Return the parsed body, which belongs to the caller."""
        parsed, self._parsed = self._parsed, None
        return json.loads(self.body) if parsed is None else parsed

    def check_json(self, key: str | None) -> None:
        """Raise NoAnswer unless the body is JSON, and has the key if there is one."""
        try:
            text = self.body.decode().strip()
            told, end = _JSON.raw_decode(text)  # json.loads costs twice as much for a short text
            self._parsed = told if end == len(text) else json.loads(text)
        except ValueError as why:
            raise NoAnswer(f"invalid JSON: {why}") from why
        if key and not (isinstance(told, dict) and key in told):
            raise NoAnswer(f'JSON without "{key}", which no node sends')


class Request:
    """A request to any node. It never changes. A call reads its fields dozens of times, and those of a named tuple are slower."""

    def __init__(
        self,
        method: str,
        path: str,
        query: Query,
        headers: Mapping[str, str],
        body: bytes | None,
        timeout: float,
        repeatable: bool,
        is_stream: bool = False,
        node: int | None = None,
        secret: str | None = None,
        has_id: bool = False,
        reroute: Callable[[Request], Request] | None = None,
    ) -> None:
        self.method, self.path, self.query = method, path, query
        self.headers, self.body = headers, body
        self.timeout = timeout  # in seconds, for all attempts together
        self.repeatable, self.is_stream = repeatable, is_stream
        self.node = node  # the only one that gets the request: once, and with all the time
        self.secret = secret  # of this attempt
        self.has_id = has_id  # the client has added one, so the cluster applies this write only once
        self.reroute = reroute  # of a request for a stamp: see StampSearch

        self.keeps_connection = is_stream and CHECK not in headers  # the answer is expected to occupy its connection for good
        self.is_write = method != "GET" and not is_stream  # the answer needs other nodes, and so has the latency of writes
        self.is_of_session = repeatable and method == "POST" and path.startswith(_SESSION_PATHS)  # it begins a session, or joins a queue
        self.is_renewal = method == "PUT" and path.startswith("/v1/sessions/")
        self.waits = "wait" in query and bool(query["wait"])  # it is a long poll

    def replace(self, **changes: Any) -> Request:
        """Return a copy with other arguments."""
        names = "method", "path", "query", "headers", "body", "timeout", "repeatable", "is_stream", "node", "secret", "has_id", "reroute"
        return Request(**{name: getattr(self, name) for name in names} | changes)

    def with_id(self, identity: Query) -> Request:
        """Return a write with an id and a stamp."""
        return Request(self.method, self.path, {**self.query, **identity}, self.headers, self.body, self.timeout, self.repeatable, False, None, self.secret, True)

    def lane_in(self, pool: Pool) -> Lane:
        """Return the lane in which the request takes its turn."""
        if self.keeps_connection or self.waits:
            return pool.waits
        return pool.renewals if self.is_renewal else pool.requests

    def turns_in(self, pool: Pool) -> Lane:
        """Return the lane in which the request waits to reuse the connection of a similar request. See Attempts.queue_time."""
        return pool.renewal_turns if self.is_renewal else pool.turns

    def patience(self) -> float:
        """Return how many seconds one node may be silent, beyond the time that it is to wait: so other nodes have time left."""
        if not self.repeatable or self.node is not None:
            return self.timeout
        if self.path == STAMP_PATH:  # a proxy may be silent at this route alone
            return min(max(1.0, self.timeout / 3), CONNECT_TIMEOUT, self.timeout * 2 / 3)
        if wait := float(self.query.get("wait") or 0):
            return wait + max(1.0, min((self.timeout - wait) / 3, MAX_OVERTIME))
        wait = REACH_TIME if self.query.get("rev") or "Last-Event-ID" in self.headers else 0
        return wait + max(1.0, (self.timeout - wait) / 3)

    def takes_id(self) -> bool:
        """Return whether this is a write that can have an id, and has none."""
        is_of_files = self.method in ("PUT", "DELETE", "POST") and self.path.startswith(("/v1/files", "/v1/txn"))
        return (is_of_files or self.is_of_session) and "id" not in self.query

    @property
    def can_be_hedged(self) -> bool:
        """Whether several nodes may have the request at the same time."""
        if not self.is_write:
            return not self.waits or self.path.startswith("/v1/elections/")
        return self.has_id or (self.repeatable and ("stamp" in self.query or self.path.startswith("/v1/sessions/")))

    @property
    def poll_time(self) -> float:
        """The seconds for which a healthy node may hold back its answer."""
        return 0 if "Prefer" in self.headers else float(self.query.get("wait") or 0)

    def as_hedge(self) -> Request:
        """Return the request for a hedge. A long poll has already waited."""
        if self.method == "GET":
            return self.replace(query={**self.query, "wait": None})
        return self.replace(headers={**self.headers, **AT_ONCE}) if self.poll_time else self

    async def read_answer(self, answer: Response, _: int) -> Answer:
        """Return a successful answer with its body. Raise NoAnswer if no node would send it."""
        self.check_unchanged(answer)
        whole = Answer(answer, await answer.read())
        if answer.fields.get("content-type") == "application/json" or answer.content_type == "application/json":
            whole.check_json(self._expected_key())  # that also shows its end
        elif whole.rev is None and self.path.startswith("/v1/"):
            raise NoAnswer(f"{answer.content_type} without a revision in its ETag, which no node sends")
        elif answer.ends_with_connection:
            raise NoAnswer("the answer has no length, so it may be cut")
        elif answer.status in (204, 205) and self.path.startswith("/v1/files"):
            raise NoAnswer(f"the status {answer.status} in place of a value")
        return whole

    def check_unchanged(self, answer: Response) -> None:
        """Raise NoAnswer if the head of a successful answer shows that a proxy has changed the body, unless the caller has asked for that."""
        coding = answer.fields.get("content-encoding")
        if coding and coding.lower() != "identity" and not self._has_header("accept-encoding"):
            raise NoAnswer(f"the answer has the Content-Encoding {coding}, which the client has not asked for")
        if answer.status in _CHANGED and not (answer.status == 206 and self._has_header("range")):
            raise NoAnswer(f"the status {answer.status} says that the answer is changed or partial")

    def _has_header(self, name: str) -> bool:
        return name in map(str.lower, self.headers)

    def path_of(self, error: DoozerError) -> str:
        """Return the path that an error of this request is about, or "". Nodes leave it out."""
        if step := re.match(r"step (\d+)", error.detail):
            try:
                return str(json.loads(self.body or b"")["steps"][int(step[1]) - 1]["path"])
            except (ValueError, LookupError, TypeError):  # a program can send any request
                return ""
        route = re.match("/v1/(files|locks|elections)", self.path)
        return self.path[route.end() :] if route and error.code in _PATH_CODES else ""

    def _expected_key(self) -> str | None:
        for key, paths, methods in _KEYS:
            if self.path.startswith(paths) and (methods is None or self.method in methods):
                return key
        return None


def error_in(answer: Response, body: bytes, url: str, path: str) -> DoozerError:
    """Return the error that a node has sent. Any other answer is an outage, and raises NoAnswer if a node may have got the request."""
    is_for_now = answer.status in (408, 429) or (answer.status >= 500 and answer.status != 501)
    forbids_route = path in (WATCHES, STAMP_PATH) and not is_for_now  # a proxy may allow only GET, or only the routes that it knows
    if answer.status // 100 == 3 and not forbids_route:
        place = urlsplit(answer.fields.get("location", ""))
        shown = f"{place.scheme}://{place.netloc.rpartition('@')[2]}{place.path}" if place.netloc else place.path
        return Unavailable(f"{url} redirects to {shown}: give the client the address of the nodes there")
    try:
        told = json.loads(body)
        if _ERROR_NAME.fullmatch(told["error"]):
            error = error_of(answer.status, told["error"], str(told.get("detail", "")), str(told.get("reason", "")))
            if isinstance(error, Denied):
                error.cluster = answer.fields.get("doozer-cluster", "")
            return error
    except (ValueError, KeyError, TypeError):
        pass  # not from a node

    text = " ".join(body[:200].decode("utf-8", "replace").split())
    detail = f"{url} is not a node, or a proxy has lost it: {answer.status} {answer.reason}: {text}"
    if forbids_route:
        return DoozerError(detail, "OTHER", answer.status)
    if answer.status >= 500:
        raise NoAnswer(detail)
    if path.startswith("/v1/") and answer.status not in _TOO_LARGE:  # elsewhere, nodes send errors as text
        return Unavailable(detail)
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


def target_of(path: str, query: Query) -> str:
    """Return the target of a request, without the parameters that are None.

    Proxies and fetch resolve the names "." and ".." in a URL, which are ordinary names in Doozer. So there must be no slash next to them.
    """
    target, separator = quote(path) if path.strip(_PLAIN_PATH) else path, "?"
    if "/." in target and not {".", ".."}.isdisjoint(names := target.split("/")):
        target = f"/{names[1]}/{'%2F'.join(names[2:])}"
    for name, value in query.items():
        if value is not None:
            parameter = f"{name}={value!s}"
            target += separator + (parameter if parameter.strip(_PLAIN) == "=" else urlencode({name: value}))
            separator = "&"
    return target
