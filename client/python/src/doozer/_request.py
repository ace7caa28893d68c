"""HTTP requests to a node, and the checks that tell a node's answer from that of a proxy. _failover.py defines the terms."""

from __future__ import annotations

import io
import json
import re
import string
from collections.abc import Mapping
from functools import cached_property
from typing import TYPE_CHECKING, Any, Callable, Union
from urllib.parse import quote, urlencode, urlsplit

from ._errors import OLD_NODES, Denied, DoozerError, Unavailable, error_of
from ._http import Response
from ._pool import Lane, Pool
from ._stream import NoAnswer
from ._timeouts import CONNECT_TIMEOUT, MAX_OVERTIME, REACH_TIME
from ._values import has_wildcard, user_of

if TYPE_CHECKING:
    from http.client import HTTPMessage

Query = Mapping[str, Union[str, int, None]]

STAMP_PATH = "/v1/stamp"
WATCHES = "/v1/watches"
CHECK = "Doozer-Check"  # With this header, a node only checks a watch, and sends no events.
AT_ONCE = {"Prefer": "wait=0"}  # With this header, a request for a lock joins the lock's queue, and is answered at once.
UNTIL = "rights-change"  # Each watch ends when the user's permissions change. Nodes of 1.11.0 do that only on request.
AS_HOLDER = {"Doozer-Holder": "self"}  # This header marks a session's own requests, after which its locks pass on without a wait.
# A node of 1.11.0 refuses this parameter. So it goes with exactly those requests to which such a node would give a wrong result.
NEW_RULES: Query = {"api": 2}

# matches the refusal of a node of 1.11.0, which names any one of the parameters that it does not know.
_NEW_PARAMETER = re.compile('unknown parameter "(api|instances|now|since)"')
# matches an ETag with a revision, such as "7" or W/"7-gzip", but not the tags of other web servers.
_TAG = re.compile(r'(?:W/)?"?([0-9]+)(?:[-;:+]+[a-z]+)?"?')
_ERROR_NAME = re.compile("UNKNOWN_VERB|READONLY|TOO_LATE|REV_MISMATCH|BAD_PATH|MISSING_ARG|RANGE|NOTDIR|ISDIR|NOENT|OTHER")
_PATH_CODES = "BAD_PATH", "ISDIR", "NOTDIR", "REV_MISMATCH"  # the error codes that concern the path of the request
_NAMED_PATHS = 3  # the most paths of a transaction that an error names
_GENERATED_SECRET = re.compile("[^/:]+:[A-Z2-7]{26,}")  # matches the secret of a user, as doozer user makes it
_TOO_LARGE = (413, 414, 431)  # the statuses for a request that is too large, so that another attempt would not help
_CHANGED = (203, 206, 226)  # the statuses which say that the body is transformed, partial, or a delta
# Each entry has a key that a node's JSON answer always contains, then the path prefixes and the methods for which that holds. None means
# any method.
_KEYS = (
    ("rev", ("/v1/files", "/v1/txn", "/v1/walk", "/v1/instances/"), None),
    ("lease_ms", ("/v1/sessions",), ("POST", "PUT")),
    ("held", ("/v1/locks/", "/v1/elections/"), ("POST",)),
    ("leader", ("/v1/elections/",), ("GET",)),
)
_SESSION_PATHS = "/v1/sessions", "/v1/locks/", "/v1/elections/"
_PLAIN = string.digits + string.ascii_letters + "_.~-"  # the characters that need no quoting in a URL
_PLAIN_PATH = _PLAIN + "/"
_JSON = json.JSONDecoder()


class Answer:
    """An answer of a node, with its body."""

    def __init__(self, response: Response, body: bytes) -> None:
        self.status, self.fields, self._head = response.status, response.fields, response.head
        self.body = body
        self._parsed: Any = None  # the body as check_json has parsed it, which the next call of json returns

    @property
    def rev(self) -> int | None:
        """The file revision in the ETag, or None if there is none. It accepts the changes that compressing proxies make to the tag."""
        tag = self.fields.get("etag", "")
        if (digits := tag.strip('"')).isdecimal():
            return int(digits)
        found = _TAG.fullmatch(tag)
        return int(found[1]) if found else None

    @cached_property
    def headers(self) -> HTTPMessage:
        """All headers of the answer, for the callers of Client.nodes.

        The library itself reads the attribute fields, which is much cheaper.
        """
        from http.client import parse_headers  # It imports the package email, which would slow down every start.

        return parse_headers(io.BytesIO(self._head.partition(b"\n")[2] + b"\n"))

    def json(self) -> Any:
        """Return the body parsed as JSON. Each call returns a new object, which the caller may change."""
        parsed, self._parsed = self._parsed, None
        return json.loads(self.body) if parsed is None else parsed

    def check_json(self, key: str | None) -> None:
        """Raise NoAnswer unless the body is valid JSON. If key is given, the body must be an object with that key."""
        try:
            text = self.body.decode().lstrip()  # strip would copy the whole text, which ends with a line break.
            told, end = _JSON.raw_decode(text)  # For a short text, raw_decode takes half the time of json.loads.
            self._parsed = told if end == len(text) or text[end:].isspace() else json.loads(text)
        except ValueError as why:
            raise NoAnswer(f"invalid JSON: {why}") from why
        if key and not (isinstance(told, dict) and key in told):
            raise NoAnswer(f'JSON without "{key}", which no node sends')


class Request:
    """An immutable request that any node can serve.

    It is a plain class, because a call reads its fields dozens of times, and the fields of a named tuple are slower.
    """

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
        self.timeout = timeout  # the seconds for all attempts together
        self.repeatable, self.is_stream = repeatable, is_stream
        self.node = node  # if set, the request makes one attempt, at this node, with its whole timeout
        self.secret = secret  # the secret that this attempt sends
        self.has_id = has_id  # true if the client has added an id, so that the cluster applies this write only once
        self.reroute = reroute  # for a request that fetches a stamp: returns the request for the next attempt. See StampSearch

        # True if the answer is a stream that will occupy its connection until the end.
        self.keeps_connection = is_stream and CHECK not in headers
        # True if the node needs other nodes to answer, so that the latency of writes applies.
        self.is_write = method != "GET" and not is_stream
        # True if the request begins a session, or joins the queue of a lock or an election.
        self.is_of_session = repeatable and method == "POST" and path.startswith(_SESSION_PATHS)
        self.is_renewal = method == "PUT" and path.startswith("/v1/sessions/")
        self.waits = "wait" in query and bool(query["wait"])  # true for a long poll

    def replace(self, **changes: Any) -> Request:
        """Return a copy of the request in which some arguments of the constructor are changed."""
        names = "method", "path", "query", "headers", "body", "timeout", "repeatable", "is_stream", "node", "secret", "has_id", "reroute"
        return Request(**{name: getattr(self, name) for name in names} | changes)

    def with_id(self, identity: Query) -> Request:
        """Return a copy of this write with the id and the stamp in identity added to its query."""
        return Request(self.method, self.path, {**self.query, **identity}, self.headers, self.body, self.timeout, self.repeatable, False, None, self.secret, True)

    def lane_in(self, pool: Pool) -> Lane:
        """Return the pool's lane (queue) for this kind of request: long polls and streams, renewals, or ordinary calls."""
        if self.keeps_connection or self.waits:
            return pool.waits
        return pool.renewals if self.is_renewal else pool.requests

    def turns_in(self, pool: Pool) -> Lane:
        """Return the lane in which the request waits to reuse the connection of a similar request. See Attempts.queue_time."""
        return pool.renewal_turns if self.is_renewal else pool.turns

    def patience(self) -> float:
        """Return how many seconds one node may be silent before the attempt fails.

        The result includes the time that the node may legitimately wait, as for a long poll. A repeatable request leaves time for other
        nodes.
        """
        if not self.repeatable or self.node is not None:
            return self.timeout
        if self.path == STAMP_PATH:  # A proxy may drop only this route, so leave time for the other routes to a stamp.
            return min(max(1.0, self.timeout / 3), CONNECT_TIMEOUT, self.timeout * 2 / 3)
        if wait := float(self.query.get("wait") or 0):
            return wait + max(1.0, min((self.timeout - wait) / 3, MAX_OVERTIME))
        wait = REACH_TIME if self.query.get("rev") or "Last-Event-ID" in self.headers else 0
        return wait + max(1.0, (self.timeout - wait) / 3)

    def takes_id(self) -> bool:
        """Return whether this is a write that can have an id, and has none yet."""
        is_of_files = self.method in ("PUT", "DELETE", "POST") and self.path.startswith(("/v1/files", "/v1/txn"))
        return (is_of_files or self.is_of_session) and "id" not in self.query

    @property
    def can_be_hedged(self) -> bool:
        """Whether it is safe to send the request to several nodes at the same time."""
        if not self.is_write:
            return not self.waits or self.path.startswith("/v1/elections/")
        return self.has_id or (self.repeatable and ("stamp" in self.query or self.path.startswith(("/v1/sessions/", "/v1/instances/"))))

    @property
    def poll_time(self) -> float:
        """The seconds for which a healthy node may hold back its answer."""
        return 0 if "Prefer" in self.headers else float(self.query.get("wait") or 0)

    def as_hedge(self) -> Request:
        """Return the form of this request for a hedge. The hedge of a long poll does not wait, because the first attempt already has."""
        if self.method == "GET":
            return self.replace(query={**self.query, "wait": None})
        return self.replace(headers={**self.headers, **AT_ONCE}) if self.poll_time else self

    async def read_answer(self, answer: Response, _: int) -> Answer:
        """Read the body of a successful answer, and return both. Raise NoAnswer if the answer cannot come from a node."""
        self.check_unchanged(answer)
        whole = Answer(answer, await answer.read())
        if answer.fields.get("content-type") == "application/json" or answer.content_type == "application/json":
            whole.check_json(self._expected_key())  # Valid JSON also shows that the body is complete.
        elif whole.rev is None and self.path.startswith("/v1/"):
            raise NoAnswer(f"{answer.content_type} without a revision in its ETag, which no node sends")
        elif answer.ends_with_connection:
            raise NoAnswer("the answer has no length, so it may be cut")
        elif answer.status in (204, 205) and self.path.startswith("/v1/files"):
            raise NoAnswer(f"the status {answer.status} in place of a value")
        return whole

    def check_unchanged(self, answer: Response) -> None:
        """Raise NoAnswer if the status or the headers show that a proxy has changed the body, unless the caller has asked for that change.
        """
        coding = answer.fields.get("content-encoding")
        if coding and coding.lower() != "identity" and not self._has_header("accept-encoding"):
            raise NoAnswer(f"the answer has the Content-Encoding {coding}, which the client has not asked for")
        if answer.status in _CHANGED and not (answer.status == 206 and self._has_header("range")):
            raise NoAnswer(f"the status {answer.status} says that the answer is changed or partial")

    def is_too_new_for(self, refusal: DoozerError) -> bool:
        """Return whether a refusal shows that the node runs a release which lacks the rules that this request relies on."""
        return "api" in self.query and (refusal.code == "UNKNOWN_VERB" or (refusal.status == 400 and bool(_NEW_PARAMETER.match(refusal.detail))))

    def _has_header(self, name: str) -> bool:
        return name in map(str.lower, self.headers)

    def path_of(self, error: DoozerError) -> str:
        """Return the file path that an error of this request concerns, or "". Nodes do not include the path in their errors."""
        if step := re.match(r"step (\d+)", error.detail):
            try:
                return str(json.loads(self.body or b"")["steps"][int(step[1]) - 1]["path"])
            except (ValueError, LookupError, TypeError):  # A program can send any body through Client.nodes.
                return ""
        route = re.match("/v1/(files|locks|elections|instances)", self.path)
        if isinstance(error, Denied) and self.path.startswith("/v1/sessions"):
            return "a session"
        if isinstance(error, Denied) and not route:
            return self._paths_in_txn() if self.path == "/v1/txn" else str(self.query.get("glob") or "")
        return self.path[route.end() :] if route and (error.code in _PATH_CODES or isinstance(error, Denied)) else ""

    def _paths_in_txn(self) -> str:
        """Return the first paths of a transaction, for a denial that names no step."""
        try:
            paths = list(dict.fromkeys(str(step["path"]) for step in json.loads(self.body or b"")["steps"]))
        except (ValueError, LookupError, TypeError):
            return ""
        return ", ".join(paths[:_NAMED_PATHS] + ["..."] * (len(paths) > _NAMED_PATHS))

    def _expected_key(self) -> str | None:
        for key, paths, methods in _KEYS:
            if self.path.startswith(paths) and (methods is None or self.method in methods):
                return key
        return None


def error_in(answer: Response, body: bytes, url: str, path: str) -> DoozerError:
    """Return the error for an unsuccessful answer.

    An answer that does not come from a node mostly counts as an outage. Raise NoAnswer if a proxy may have passed the request on to a node.
    """
    is_for_now = answer.status in (408, 429) or (answer.status >= 500 and answer.status != 501)
    # A proxy may forbid these two routes, because it allows only GET, or only the routes that it knows.
    forbids_route = path in (WATCHES, STAMP_PATH) and not is_for_now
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
        pass  # The body is not the JSON error of a node.

    text = " ".join(body[:200].decode("utf-8", "replace").split())
    detail = f"{url} is not a node, or a proxy has lost it: {answer.status} {answer.reason}: {text}"
    if forbids_route:
        return DoozerError(detail, "OTHER", answer.status)
    if answer.status >= 500:
        raise NoAnswer(detail)
    # Below /v1/, a node would have sent JSON. On other routes, nodes send errors as text.
    if path.startswith("/v1/") and answer.status not in _TOO_LARGE:
        return Unavailable(detail)
    return (Denied if answer.status in (401, 403) else DoozerError)(detail, "OTHER", answer.status)


def old_node_error(url: str) -> DoozerError:
    """Return the error for a node that is too old for a request."""
    return error_of(501, "OTHER", f"{url} runs a release before 1.12.0: upgrade the nodes first, and then the libraries", OLD_NODES)


def name_user(error: DoozerError, secret: str | None) -> None:
    """Add the user's name to a denial, and remove the node's advice about the cluster's secret.

    A secret of the cluster can have a colon too, and no part of it may appear in an error. So the name appears only if the secret has the
    generated form, or the node has applied a user's rules.
    """
    if not (isinstance(error, Denied) and secret and user_of(secret)):
        return
    if _GENERATED_SECRET.fullmatch(secret) or (error.status == 403 and "rules" in error.detail):
        error.user = secret.partition(":")[0]
    if error.status == 401 and "secret of the cluster" in error.detail:
        error.detail = "permission denied; the cluster does not know this secret, which may have been removed or replaced"
        error.args = error.detail, *error.args[1:]


def query_of_rules(glob: str, instances: bool = False) -> Query:
    """Return the further parameters of a walk or a watch. A glob without wildcards stands for a path and all files below it."""
    if instances:
        return {**NEW_RULES, "instances": 1}
    return {} if has_wildcard(glob) else NEW_RULES


def file_url(prefix: str, path: str) -> str:
    """Return the URL path of a file or directory below a route's prefix. Raise an error if path is not absolute."""
    check_path(path)
    return prefix + path


def check_path(path: str) -> None:
    """Raise an error unless a path is text that begins with a slash."""
    if not isinstance(path, str):
        raise TypeError(f"a path is str, not {type(path).__name__}")
    if not path.startswith("/"):
        raise error_of(400, "BAD_PATH", f"{path!r} does not begin with a slash, as in {'/' + path!r}")


def target_of(path: str, query: Query) -> str:
    """Return the path and the query string for the request line. Parameters that are None are left out.

    Proxies resolve the segments "." and ".." in a URL, but in Doozer they are ordinary names. So if the path has such a segment, the
    slashes between its segments are percent-encoded.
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
