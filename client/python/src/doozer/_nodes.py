"""Requests to a cluster: a near node that answers gets them."""

from __future__ import annotations

import base64
import http.client
import itertools
import json
import os
import re
import socket
import ssl
import threading
import time
from asyncio import CancelledError
from collections.abc import Mapping, Sequence
from typing import Any, Callable, NamedTuple, TypeVar, Union
from urllib.parse import quote, urlencode, urlsplit

from ._attempts import Attempts, Backoff
from ._choice import Choice
from ._client_file import ClientFile, Content
from ._errors import OUTAGES, Denied, DoozerError, OutcomeUnknown, Unavailable, error_of
from ._failover import Failover, Failure
from ._http import Response, exchange
from ._lookup import Lookup
from ._pool import Lane, Pool
from ._runtime import Connection, Flag, Runtime, Work
from ._stream import NoAnswer, Stream
from ._timeouts import CONNECT_TIMEOUT, LATE_TIME, MAX_OVERTIME, MAX_WAIT, NEAR, REACH_TIME, REDIAL_PAUSE, SURVEY_TIME
from ._values import Value, secret_in, user_of

Query = Mapping[str, Union[str, int, None]]
T = TypeVar("T")

MAX_REFUSAL = 1 << 20  # bytes of an error that are read
WATCHES = "/v1/watches"
CHECK = "Doozer-Check"  # with this header, only older nodes answer a watch with a stream

_FORCED = "Doozer-Forced"  # requests repeat the greatest value of this header, so that a superseded cluster refuses them
_TAG = re.compile(r'(?:W/)?"?([0-9]+)(?:[-;:+]+[a-z]+)?"?')  # as "7" or W/"7-gzip"; web servers have others for pages
_ERROR_NAME = re.compile("UNKNOWN_VERB|READONLY|TOO_LATE|REV_MISMATCH|BAD_PATH|MISSING_ARG|RANGE|NOTDIR|ISDIR|NOENT|OTHER")
_TOO_LARGE = (413, 414, 431)  # these statuses are about the request, so another attempt would not help
_KEYS = {  # the key that a node's JSON has for these requests
    "rev": re.compile("[A-Z]+ /v1/(files|txn|walk)"),
    "lease_ms": re.compile("(POST|PUT) /v1/sessions"),
    "held": re.compile("POST /v1/(locks|elections)/"),
    "leader": re.compile("GET /v1/elections/"),
}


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
    is_stream: bool = False
    node: int | None = None  # the only one that gets the request: once, and with all the time
    secret: str | None = None  # of this attempt

    @property
    def keeps_connection(self) -> bool:
        """Whether the answer is expected to occupy its connection for good."""
        return self.is_stream and CHECK not in self.headers

    def lane_in(self, pool: Pool) -> Lane:
        """Return the lane in which the request takes its turn."""
        if self.keeps_connection or self.query.get("wait"):
            return pool.waits
        return pool.renewals if self.method == "PUT" and self.path.startswith("/v1/sessions/") else pool.requests

    @property
    def patience(self) -> float:
        """How many seconds one node may be silent, beyond the time that it is to wait: so other nodes have time left."""
        if not self.repeatable or self.node is not None:
            return self.timeout
        if wait := float(self.query.get("wait") or 0):
            return wait + max(1.0, min((self.timeout - wait) / 3, MAX_OVERTIME))
        wait = REACH_TIME if self.query.get("rev") or "Last-Event-ID" in self.headers else 0
        return wait + max(1.0, (self.timeout - wait) / 3)


class Nodes:
    """The nodes of a cluster, and which of them gets the next request."""

    def __init__(self, urls: str | Sequence[str], secret: Value | None, tls: ssl.SSLContext | None, runtime: Runtime) -> None:
        urls = urls.split(",") if isinstance(urls, str) else list(urls or [])
        if any("@" in url for url in urls):
            raise ValueError("an address of a node has no user or secret in it: give the secret as the argument secret")
        if not urls:
            raise ValueError("there is no address of a node")
        if tls is None and any(url.strip().lower().startswith("https:") for url in urls):
            tls = ssl.create_default_context()  # this takes long
        self._nodes: list[Node] = [_node(url, tls) for url in urls]  # only grows, since requests have indexes; choice has those in use
        self._pools = [Pool() for _ in urls]
        self._prefetched = 0  # how many of the nodes have had a lookup
        self._secret = None if secret is None else secret_in(secret)
        self._file: ClientFile | None = None
        self._content: Content | None = None  # of the file, whose addresses and CAs are in use
        self._updating = threading.Lock()
        self._forced = {""}  # the values of _FORCED; a set, so that threads need no lock
        self._runtime = runtime
        self.addresses = sorted({node.url for node in self._nodes})
        self.user = "" if secret is None else user_of(secret_in(secret))
        if any(node.tls for node in self._nodes):  # handshakes are costly, so only the nearest node gets one
            self._trips = 1  # of a probe
            self.choice = Choice(runtime, len(self._nodes), self._accepts, self._confirm, self._is_healthy, NEAR)
        else:
            self._trips = 2  # TCP, and the request
            self.choice = Choice(runtime, len(self._nodes), self._is_ready, None, self._is_healthy, 2 * NEAR)
        self.crowd = self.choice.crowd
        self.served_at = float("-inf")  # when a request last had a result

    @property
    def round_time(self) -> float:
        """The seconds in which all nodes can say that they have no such revision."""
        return (REACH_TIME + CONNECT_TIMEOUT) * len(self.choice.order())

    def follow(self, file: ClientFile) -> None:
        """Read the client file again whenever an attempt fails."""
        self._file, self._content = file, file.content

    def other_secrets(self, denied: str | None) -> list[str]:
        """Return the other secrets that the client file has now. Sessions and copies of files belong to a user, so that stays."""
        secrets = map(secret_in, self._file.reload().secrets if self._file else [])
        return [secret for secret in secrets if secret != denied and user_of(secret) == self.user]

    def _update_nodes(self) -> None:
        """Take the addresses and CAs that the client file has now."""
        if self._file is None or (content := self._file.reload()) is self._content:
            return
        try:
            listed = {node.url: node for node in (_node(url, content.tls or self._nodes[0].tls) for url in content.urls)}
        except ValueError:
            return
        if not listed or any(url.startswith("https:") and node.tls is None for url, node in listed.items()):
            return
        with self._updating:
            added = listed.keys() - {node.url for node in self._nodes}
            self._pools += [Pool() for _ in added]
            self._nodes = [listed.get(node.url, node) for node in self._nodes] + [listed[url] for url in added]
            self.choice.replace_nodes({index for index, node in enumerate(self._nodes) if node.url in listed})
            self.addresses, self._content = sorted(listed), content
        self.close_idle()

    def _prefetch_names(self) -> None:
        """Look up the names of new nodes in the background, so that a failover needs no name server."""
        nodes = self._nodes
        for node in nodes[self._prefetched :]:
            Lookup.of(node.host, node.port)
        self._prefetched = len(nodes)

    def close_idle(self) -> None:
        """Close the connections that no request uses."""
        for pool in self._pools:
            pool.clear()
            if unfinished := pool.take_unfinished():
                unfinished.discard()

    @property
    def is_searching(self) -> bool:
        """Whether sessions wait for renewals at several nodes. Then further requests would find no node sooner."""
        return sum(self._pool_of(index).renewals.is_busy for index in range(len(self._pools))) > 1

    @property
    def _latest_forced(self) -> str:
        return max(self._forced.copy())

    def _note_forced(self, told: str) -> None:
        if told > (before := self._latest_forced):
            self._forced.add(told)
            self._forced.discard(before)

    def leave(self, index: int) -> None:
        """Give up a node that is silent or broken: the next request begins at another one."""
        self.choice.note_failure(index)
        self._pool_of(index).clear()

    def _pool_of(self, index: int) -> Pool:
        """Return the pool of a node. A forked process has neither the connections of its parent, nor its requests."""
        if self._pools[index].process != os.getpid():
            self._pools[index] = Pool()
        return self._pools[index]

    async def _connect(self, index: int, request: Request, timeout: float, extra_time: float) -> Connection:
        """Return an idle connection to a node, or else a new one. Each step has timeout seconds, and a handshake extra_time more."""
        pool = self._pool_of(index)
        try:
            connection, is_fresh = pool.take(request.keeps_connection)
            if connection is not None and not is_fresh and not request.repeatable:
                answer = await self._ping(index, connection, "/livez", timeout)
                connection = connection if answer.frees_connection else None
            connection = connection or await self._dial(index, timeout, timeout + extra_time if request.node is None else request.timeout)
        except OSError:
            pool.note_dial(has_failed=True)
            raise
        pool.note_dial(has_failed=False)
        return connection

    async def _dial(self, index: int, timeout: float, handshake_time: float) -> Connection:
        """Continue the handshake of an earlier request, or else open a connection."""
        node, pool = self._nodes[index], self._pool_of(index)
        while True:
            earlier = pool.take_unfinished()
            connection = earlier or await self._runtime.connect(node.host, node.port, node.tls, timeout)
            try:
                await connection.secure(handshake_time)
                if earlier is None or connection.is_quiet():
                    return connection
            except BaseException as why:
                # An only address may be a load balancer, where the next connection reaches another node.
                if isinstance(why, (socket.timeout, CancelledError)) and len(self.choice.order()) > 1:
                    pool.keep_unfinished(connection)
                    raise
                if earlier is None or not isinstance(why, OSError):
                    connection.discard()
                    raise
            connection.discard()  # the node has given up the earlier one

    async def _ping(self, index: int, connection: Connection, path: str, timeout: float) -> Response:
        """Return the answer to a health check. Close the connection unless that answer frees it."""
        is_free = False
        try:
            connection.silence, connection.end = timeout, time.monotonic() + timeout
            answer = await exchange(connection, "GET", path, {"Host": urlsplit(self._nodes[index].url).netloc, "Connection": "keep-alive"}, None)
            await answer.read(MAX_REFUSAL)
            is_free = answer.frees_connection
            return answer
        finally:
            if not is_free:
                connection.close()

    async def _accepts(self, index: int) -> bool:
        """Return whether the machine of a node accepts a connection."""
        node = self._nodes[index]
        try:
            (await self._runtime.connect(node.host, node.port, None, SURVEY_TIME)).close()
        except OSError:
            return False
        return True

    async def _confirm(self, index: int, timeout: float) -> bool:
        """Return whether reads and writes work at a node. The next request can use the connection."""
        pool, turn = self._pool_of(index), Flag(self._runtime)
        try:
            await pool.turns.enter(turn, timeout / 4)  # a renewal may have begun a handshake there
            answer = await self._ping(index, pool.take()[0] or await self._dial(index, timeout, timeout), "/readyz", timeout)
            if answer.frees_connection:
                await pool.keep(answer.connection)
            return answer.status == 200
        except (OSError, http.client.HTTPException):
            return False
        finally:
            pool.turns.leave(turn)

    async def _is_ready(self, index: int) -> bool:
        """Return whether reads and writes work at a node without TLS. The answer needs no other node, so its time shows the distance."""
        node = self._nodes[index]
        connection: Connection | None = None
        try:
            connection = await self._runtime.connect(node.host, node.port, None, SURVEY_TIME)
            connection.end = time.monotonic() + SURVEY_TIME
            answer = await exchange(connection, "GET", "/readyz", {"Host": urlsplit(node.url).netloc}, None)
            await answer.read(MAX_REFUSAL)
            return answer.status == 200
        except (OSError, http.client.HTTPException):
            return False
        finally:
            if connection is not None:
                connection.close()

    async def _is_healthy(self, index: int, timeout: float) -> bool:
        """Return whether a node answers, and is not sick. Only a request with a secret learns that."""
        try:
            await self.ask("GET", "/v1/access", {"path": "/"}, timeout=timeout, node=index)
        except DoozerError as why:
            if isinstance(why, OUTAGES):
                return False
        return not self.choice.is_sick(index)

    def note_sickness(self, index: int, told: str | None) -> None:
        """Note what an answer or a beat says about its node: nothing, or over how many milliseconds the clients should leave."""
        self.choice.note_sickness(index, int(told) / 1000 if told and told.isdecimal() else None)

    async def open(
        self, path: str, query: Query, headers: Mapping[str, str], timeout: float, silence: float, attempts: Attempts, body: bytes | None = None
    ) -> Stream:
        """Return a stream of events from the first node that sends one within timeout seconds.

        Later reads from the stream fail if nothing comes for silence seconds.
        """
        sent, secret = self._latest_forced, self._secret

        async def begin(answer: Response, node: int) -> Stream:
            known = max(sent, answer.headers.get(_FORCED, ""))
            stream = Stream(answer, node, lambda: self._latest_forced > known, secret)
            if stream.is_only_checked and stream.position:
                return stream
            if answer.headers.get_content_type() != "text/event-stream":
                raise NoAnswer(f"{answer.headers.get_content_type()} in place of a stream of events")
            await stream.await_first()
            await answer.connection.park()  # its reader may never return
            answer.connection.silence, answer.connection.end = silence, float("inf")
            return stream

        return await self._send(Request("GET" if body is None else "POST", path, query, headers, body, timeout, True, is_stream=True), begin, attempts)

    async def ask(
        self,
        method: str,
        path: str,
        query: Query | None = None,
        body: bytes | None = None,
        headers: Mapping[str, str] | None = None,
        timeout: float = 10.0,
        repeatable: bool = True,
        attempts: Attempts | None = None,
        node: int | None = None,
    ) -> Answer:
        """Send a request to one node after the other until one answers, for timeout seconds at most. Return the complete answer.

        A request that is not repeatable is sent only once: a node that breaks off may have done it. With node, there is one attempt, at that node.
        """

        async def read(answer: Response, _: int) -> Answer:
            whole, kind = Answer(answer.status, answer.headers, await answer.read()), answer.headers.get_content_type()
            if kind == "application/json":
                try:
                    told = whole.json()
                except ValueError as why:
                    raise NoAnswer(f"invalid JSON: {why}") from why
                for key, requests in _KEYS.items():
                    if requests.match(f"{method} {path}") and not (isinstance(told, dict) and key in told):
                        raise NoAnswer(f'JSON without "{key}", which no node sends')
            elif whole.rev is None and path.startswith("/v1/"):
                raise NoAnswer(f"{kind} without a revision in its ETag, which no node sends")
            return whole

        request = Request(method, path, query or {}, headers or {}, body, timeout, repeatable, node=node)
        return await self._send(request, read, attempts or Attempts(self._runtime))

    async def _send(self, request: Request, read: Callable[[Response, int], Work[T]], attempts: Attempts) -> T:
        """Send a request to one node after the other, and return what read makes of the first successful answer and its node."""
        failover = Failover(request.method, request.repeatable, 1, time.monotonic() + request.timeout)
        if request.node is not None:
            outcome = await self._attempt_with_file(request.node, request, read, attempts, failover)
            if isinstance(outcome, Failure):
                raise outcome.error
            return outcome
        return await self._send_in_rounds(request, read, attempts, failover)

    async def _send_in_rounds(self, request: Request, read: Callable[[Response, int], Work[T]], attempts: Attempts, failover: Failover) -> T:
        """Try all nodes until the time is over. The rounds begin again when the client file changes."""
        self._prefetch_names()
        content, order = self._content, self.choice.order()
        count = failover.count = len(order)
        backoff = attempts.backoff or Backoff.of_requests()
        for attempt in itertools.count():
            rounds, turn = divmod(attempt, count)
            if request.is_stream and attempts.in_background:
                await self._yield_to_renewals(attempts, failover.end - request.timeout / 2)
            if rounds == 0:
                await self.choice.prepare((failover.end - time.monotonic()) / 3)
                order[turn:] = dict.fromkeys(index for index in self.choice.order() + order if index in order[turn:])
            elif turn == 0:
                if rounds >= 2 and time.monotonic() >= failover.late_end:
                    break
                pause = max(backoff.next_pause(), self.crowd.least_pause() if attempts.in_background else 0)
                pause = min(pause, LATE_TIME / 2) if failover.too_late else pause
                await attempts.abandoned.wait(max(0.0, min(pause, failover.end - time.monotonic())))
            if time.monotonic() >= failover.end or attempts.abandoned.is_set:
                break
            if content is not self._content:
                return await self._send_in_rounds(request, read, attempts, failover)
            index = order[turn]
            if index in failover.too_late or rounds and not self._pool_of(index).allow_retry():
                continue
            outcome = await self._attempt_with_file(index, request, read, attempts, failover)
            if not isinstance(outcome, Failure):
                if attempt:
                    self.choice.begin_with(index)
                return outcome
            failover.note(index, outcome, time.monotonic())
        raise failover.error_after(rounds)

    async def _yield_to_renewals(self, attempts: Attempts, end: float) -> None:
        while self.crowd.holds_watches and time.monotonic() < end and not attempts.abandoned.is_set:
            await attempts.abandoned.wait(REDIAL_PAUSE)

    async def _attempt_with_file(
        self, index: int, request: Request, read: Callable[[Response, int], Work[T]], attempts: Attempts, failover: Failover
    ) -> T | Failure:
        """Make an attempt, and read the client file if it fails. A denied request has had no effect, so a newer secret repeats it."""
        sent = self._secret
        outcome = await self._attempt(index, request._replace(secret=sent), read, attempts, failover)
        if not (isinstance(outcome, Failure) and isinstance(outcome.error, (Denied, *OUTAGES))):
            return outcome
        self._update_nodes()
        for secret in self.other_secrets(sent) if isinstance(outcome.error, Denied) else []:
            again = await self._attempt(index, request._replace(secret=secret), read, attempts, failover)
            status = again.error.status if isinstance(again, Failure) else 200
            if status != 401:
                if 0 < status < 500:  # the node has checked it
                    self._secret = secret
                return again
        return outcome

    async def _attempt(self, index: int, request: Request, read: Callable[[Response, int], Work[T]], attempts: Attempts, failover: Failover) -> T | Failure:
        """Wait for a turn and a connection at one node, and send the request there."""
        url, pool = self._nodes[index].url, self._pool_of(index)
        lane, ticket, turn = request.lane_in(pool), Flag(self._runtime), Flag(self._runtime)
        share = request.timeout / min(3, len(self.choice.order()))  # so other nodes have time left
        connection: Connection | None = None
        begun = time.monotonic()
        try:
            if attempts.queue_time:
                await pool.turns.enter(turn, min(attempts.queue_time, (failover.end - begun) / 4))
            is_admitted = await lane.enter(ticket, min(failover.end - begun, share, MAX_WAIT))
            failover.end += max(0.0, lane.served_at - begun)  # the time in a queue that moves does not count
            if not is_admitted or (left := failover.end - time.monotonic()) <= 0:
                return Failure("not sent", Unavailable(f"{url}: earlier requests of this client have taken all the time"))
            timeout, dialed = min(left, CONNECT_TIMEOUT, share), time.monotonic()
            connection = await self._connect(index, request, timeout, min(self.crowd.extra_time, left - timeout) if attempts.in_background else 0)
            slowness = min(time.monotonic() - dialed, CONNECT_TIMEOUT)  # on such a network, the node needs as long for its quorum
            connection.silence, connection.end = request.patience + slowness, failover.end
            outcome = await self._exchange(index, connection, request, read, attempts)
            if not (isinstance(outcome, Failure) and isinstance(outcome.error, OUTAGES)):
                lane.served_at = time.monotonic()
            elif outcome.kind == "refused":
                self.choice.note_failure(index)
            return outcome
        except CancelledError:
            if not request.query.get("wait") and pool.note_cancelled(begun):
                self.leave(index)
            raise
        except (OSError, http.client.HTTPException, NoAnswer) as why:
            if not attempts.abandoned.is_set:
                self.leave(index)
            error = Unavailable(f"{url}: {str(why) or repr(why)}")
            error.__cause__ = why
            return Failure("not sent" if connection is None else "unknown", error)
        finally:
            lane.leave(ticket)
            pool.turns.leave(turn)

    async def _exchange(
        self, index: int, connection: Connection, request: Request, read: Callable[[Response, int], Work[T]], attempts: Attempts
    ) -> T | Failure:
        """Send a request and read its answer. Afterwards the connection is in the pool, or belongs to a stream, or is closed."""
        url, pool = self._nodes[index].url, self._pool_of(index)
        headers = {"Host": urlsplit(url).netloc, "Connection": "close" if request.keeps_connection else "keep-alive", **request.headers}
        if request.secret is not None:
            headers.setdefault("Authorization", "Basic " + base64.b64encode(f":{request.secret}".encode()).decode())
        if forced := self._latest_forced:
            headers[_FORCED] = forced
        is_free = is_streaming = False
        attempts.connection = connection
        try:
            if attempts.abandoned.is_set:
                return Failure("not sent", Unavailable("the request was given up"))
            attempts.unanswered += 1
            sent = time.monotonic()
            answer = await exchange(connection, request.method, _target(request.path, request.query), headers, request.body)
            pool.answered_at = time.monotonic()
            self._note_forced(answer.headers.get(_FORCED, ""))
            self.note_sickness(index, answer.headers.get("Doozer-Sick"))
            if answer.status // 100 != 2:
                error = _error_in(answer, await answer.read(MAX_REFUSAL), url, request.path)
                is_free = answer.frees_connection
                attempts.unanswered -= not isinstance(error, OutcomeUnknown)
                return Failure.of_answer(error)
            result = await read(answer, index)
            self.choice.note_answer(index, self._trips * (time.monotonic() - sent))
            self.served_at = time.monotonic()
            is_free, is_streaming = answer.frees_connection, request.is_stream and answer.status != 204
            attempts.unanswered -= 1
            return result
        finally:
            attempts.connection = None
            # After abandonment, another thread may be about to stop the connection.
            if is_free and not is_streaming and not attempts.abandoned.is_set:
                await pool.keep(connection)
            elif not is_streaming:
                connection.close()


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


def _error_in(answer: Response, body: bytes, url: str, path: str) -> DoozerError:
    """Return the error that a node has sent. Any other answer is an outage, and raises NoAnswer if a node may have got the request."""
    is_for_now = answer.status in (408, 429) or (answer.status >= 500 and answer.status != 501)
    forbids_sharing = path == WATCHES and not is_for_now  # a proxy may allow only GET, or only the routes that it knows
    if answer.status // 100 == 3 and not forbids_sharing:
        place = urlsplit(answer.headers.get("Location", ""))
        shown = f"{place.scheme}://{place.netloc.rpartition('@')[2]}{place.path}" if place.netloc else place.path
        return Unavailable(f"{url} redirects to {shown}: give the client the address of the nodes there")
    try:
        told = json.loads(body)
        if _ERROR_NAME.fullmatch(told["error"]):
            error = error_of(answer.status, told["error"], str(told.get("detail", "")), str(told.get("reason", "")))
            if isinstance(error, Denied):
                error.cluster = answer.headers.get("Doozer-Cluster", "")
            return error
    except (ValueError, KeyError, TypeError):
        pass  # not from a node

    text = " ".join(body[:200].decode("utf-8", "replace").split())
    detail = f"{url} is not a node, or a proxy has lost it: {answer.status} {answer.reason}: {text}"
    if forbids_sharing:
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


def _target(path: str, query: Query) -> str:
    """Return the target of a request, without the parameters that are None.

    Proxies and fetch resolve the names "." and ".." in a URL, which are ordinary names in Doozer. So there must be no slash next to them.
    """
    given = {name: value for name, value in query.items() if value is not None}
    names = quote(path).split("/")
    if "." in names or ".." in names:
        names = ["", names[1], "%2F".join(names[2:])]
    return "/".join(names) + ("?" + urlencode(given) if given else "")
