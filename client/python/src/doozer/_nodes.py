"""Requests to a cluster: a near node that answers gets them."""

from __future__ import annotations

import base64
import contextlib
import json
import os
import socket
import ssl
import threading
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from math import inf
from typing import Callable, TypeVar
from urllib.parse import urlsplit

from . import _attempt_rules as rules
from ._attempts import Attempts, Backoff
from ._choice import Choice
from ._client_file import Content, Source
from ._errors import OLD_NODES, OUTAGES, Denied, DoozerError, OutcomeUnknown, Unavailable
from ._failover import SLOW_FACTOR, Failover, Failure, StaleStamp
from ._http import BadAnswer, Response, check_head, exchange, format_fields
from ._lookup import Lookup
from ._pool import Lane, Pool
from ._process_label import process_label
from ._race import Race
from ._request import STAMP_PATH, Answer, Query, Request, error_in, name_user, old_node_error, target_of
from ._runtime import Alarm, Connection, Flag, Overtaken, Runtime, Work, no_alarm, slices
from ._slips import check_tls
from ._stamps import MAX_FAILURES, STAMP, Stamps, StampSearch
from ._stream import NoAnswer, Stream
from ._survey import accepts_within
from ._timeouts import CONNECT_TIMEOUT, LATE_TIME, LEAST_LATE, LONG_SILENCE, LONGEST_ATTEMPT, NEAR, QUICK_BEAT, REACH_TIME, REDIAL_PAUSE, SLOW_DIAL, SURVEY_TIME
from ._tls import trust_intermediate_cas
from ._values import Value, secret_in, user_of

T = TypeVar("T")
Reader = Callable[[Response, int], Work[T]]  # makes the result of a successful answer and its node

MAX_REFUSAL = 1 << 20  # bytes of an error that are read

_FORCED = "Doozer-Forced"  # requests repeat the greatest value of this header, so that a superseded cluster refuses them


@dataclass(frozen=True)
class Node:
    """The address of a node."""

    url: str
    host: str
    port: int
    tls: ssl.SSLContext | None
    authority: str  # for the header Host


class Nodes:
    """The nodes of a cluster, and which of them gets the next request."""

    # These attributes hold secrets. As slots, they are hidden from serializers that follow __dict__.
    __slots__ = ("__dict__", "__weakref__", "_content", "_file", "_pools", "_secret")

    def __init__(self, urls: str | Sequence[str], secret: Value | None, tls: ssl.SSLContext | None, runtime: Runtime) -> None:
        urls = urls.split(",") if isinstance(urls, str) else list(urls or [])
        if any("@" in url for url in urls):
            raise ValueError("an address of a node has no user or secret in it: give the secret as the argument secret")
        if not urls:
            raise ValueError("there is no address of a node")
        has_https = any(url.strip().lower().startswith("https:") for url in urls)
        check_tls(tls, urls)
        if tls is None and has_https:
            tls = ssl.create_default_context()  # this takes long
        elif has_https and tls is not None and hasattr(tls, "verify_flags"):
            trust_intermediate_cas(tls)
        self._nodes: list[Node] = [_node(url, tls) for url in urls]  # only grows, since requests have indexes; choice has those in use
        self._pools = [Pool() for _ in urls]
        self._prefetched = 0  # how many of the nodes have had a lookup
        self._secret = None if secret is None else secret_in(secret)
        self._file: Source | None = None
        self._content: Content | None = None  # of the file, whose addresses and CAs are in use
        self._updating = threading.Lock()
        self._forced = {""}  # the values of _FORCED; a set, so that threads need no lock
        self._runtime = runtime
        self._stamps = Stamps()
        self.addresses = sorted({node.url for node in self._nodes})
        self.user = "" if secret is None else user_of(secret_in(secret))
        self.has_tls = any(node.tls for node in self._nodes)
        if self.has_tls:  # handshakes are costly, so only the nearest node gets one
            self._trips = 1  # of a probe
            self.choice = Choice(runtime, len(self._nodes), self._accepts, self._confirm, self._is_healthy, NEAR)
            self.choice.accepts_within = lambda index, margin: accepts_within(runtime, self._nodes[index].host, self._nodes[index].port, margin)
        else:
            self._trips = 2  # TCP, and the request
            self.choice = Choice(runtime, len(self._nodes), self._is_ready, None, self._is_healthy, 2 * NEAR)
        self.choice.vacate = lambda index: self._pool_of(index).clear()
        self.crowd = self.choice.crowd
        self.served_at = -inf  # when a request last had a result
        self._outage = -inf, -inf  # the start of the first request that no node has served since, and the latest such failure

    def outage_time(self, memory: float) -> float:
        """Return for how many seconds the client has failed to reach the cluster, or 0 if it has not failed in the last memory seconds."""
        (since, failed_at), now = self._outage, time.monotonic()
        return now - since if self.served_at < since and now - failed_at < memory else 0.0

    def _note_failed_round(self, request: Request, attempts: Attempts, begun: float) -> None:
        """Record that no node has served a request. The silence of a long poll is no sign of an outage."""
        if not request.waits and not attempts.abandoned.is_set and attempts.is_needed():
            since = self._outage[0] if self.outage_time(LONGEST_ATTEMPT) else begun
            self._outage = since, time.monotonic()

    @property
    def round_time(self) -> float:
        """The seconds in which all nodes can say that they have no such revision."""
        return (REACH_TIME + CONNECT_TIMEOUT) * len(self.choice.order())

    def follow(self, file: Source) -> None:
        """Read the client file, or the files that the environment names, again whenever an attempt fails."""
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

    def leave(self, index: int, since: float = inf) -> None:
        """Give up a node that is silent or broken: the next request begins at another one. Connections that have worked since a time stay."""
        self.choice.note_failure(index)
        self._pool_of(index).clear_unproven(since)

    def _rotation(self, index: int) -> int:
        return Lookup.rotation(self._nodes[index].host, self._nodes[index].port)

    def _forget_route(self, index: int, rotation: int, since: float = inf, for_write: bool = False) -> None:
        """Let the next request to an address open a new connection, which may reach another node, unless an idle one has worked since a time."""
        self._pool_of(index).clear_unproven(since, for_write)
        self._rotate(index, rotation)

    def _rotate(self, index: int, rotation: int) -> None:
        Lookup.rotate(self._nodes[index].host, self._nodes[index].port, rotation)

    @property
    def takes_claims(self) -> bool:
        """Whether a request for a lock can have an id, and the header AT_ONCE."""
        return self._stamps.is_offered

    def _pool_of(self, index: int) -> Pool:
        """Return the pool of a node. A forked process has neither the connections of its parent, nor its requests."""
        if self._pools[index].process != os.getpid():
            self._pools[index] = Pool()
        return self._pools[index]

    async def _connect(self, index: int, connection: Connection | None, request: Request, timeout: float, extra_time: float, alarm: Alarm) -> Connection:
        """Return an old connection if it still works, or else a new one. Each step has timeout seconds, and a handshake extra_time more."""
        try:
            if connection is not None:
                connection.alarm = alarm
                answer = await self._ping(index, connection, "/livez", timeout)
                connection = connection if answer.frees_connection() else None
            return connection or await self._dial(index, timeout, timeout + extra_time if request.node is None else request.timeout, alarm)
        except OSError:
            self._pool_of(index).note_dial(has_failed=True)
            raise

    async def _connect_in_turn(self, pool: Pool, connect: Callable[[Alarm], Work[Connection]], alarm: Alarm) -> Connection:
        """Return a new connection. Long polls, which no lane limits, take turns while handshakes complete, and keep the process busy."""
        ticket = Flag(self._runtime)
        try:
            if not await pool.dials.enter(ticket, LEAST_LATE):
                alarm(LEAST_LATE)
            begun, used = time.monotonic(), time.process_time()
            connection = await connect(alarm)
            pool.dials.served_at = time.monotonic()
            if time.process_time() - used < (pool.dials.served_at - begun) / 2:  # it has waited for the network
                pool.dials.admit_all()
            return connection
        finally:
            pool.dials.leave(ticket)

    async def _connect_renewal(self, pool: Pool, connect: Callable[[Alarm], Work[Connection]], alarm: Alarm) -> Connection:
        """Return a new connection, or one that becomes free while its handshake is slow."""
        ticket, begun = Flag(self._runtime), time.monotonic()

        def look(silence: float) -> float:
            if silence and not ticket.is_set:
                pool.await_free(ticket, begun)
            if ticket.is_set:
                raise Overtaken
            return min(alarm(silence), SLOW_DIAL)

        try:
            return await connect(look)
        except Overtaken:
            if not ticket.is_set:
                raise
        finally:
            pool.end_wait(ticket)
        return pool.take_for_renewal() or await connect(alarm)

    async def _connect_call(self, pool: Pool, connect: Callable[[Alarm], Work[Connection]], alarm: Alarm, most: float) -> Connection:
        """Return a new connection. While dials and answers are slow, prefer that of another call, and wait most seconds for it before the dial."""
        ticket = Flag(self._runtime)

        def patience() -> float:
            return min(SLOW_FACTOR * self.choice.lateness.slowest, most) if pool.dials_slowly else 0

        def look(silence: float) -> float:
            if patience():
                pool.await_idle(ticket)
            if ticket.is_set:
                raise Overtaken
            return min(alarm(silence), LEAST_LATE)

        try:
            for seconds in slices(patience(), look) if patience() and pool.requests.has_several else ():
                await ticket.wait(seconds)
            return await connect(look)
        except Overtaken:
            if not ticket.is_set:
                raise
            free = pool.take_awaited()
        finally:
            pool.end_wait(ticket)
        return free or await connect(alarm)

    async def _dial(self, index: int, timeout: float, handshake_time: float, alarm: Alarm = no_alarm) -> Connection:
        """Continue the handshake of an earlier request, or else open a connection."""
        node, pool, rotation = self._nodes[index], self._pool_of(index), self._rotation(index)
        pool.begin_dial(begun := time.monotonic())
        while True:
            earlier = pool.take_unfinished()
            connection = earlier or await self._runtime.connect(node.host, node.port, node.tls, timeout, alarm)
            connection.alarm = alarm
            try:
                await connection.secure(handshake_time)
                self.choice.lateness.dialed_at[index] = time.monotonic()
                if earlier is None:
                    pool.end_dial(time.monotonic() - begun)
                if earlier is None or connection.is_quiet():
                    return connection
            except BaseException as why:
                # An only address may be a load balancer, where the next connection reaches another node.
                if isinstance(why, (socket.timeout, Overtaken, *self._runtime.cancellations)) and len(self.choice.order()) > 1:
                    pool.keep_unfinished(connection)
                    raise
                if isinstance(why, socket.timeout):
                    Lookup.rotate(node.host, node.port, rotation)
                if earlier is None or not isinstance(why, OSError):
                    connection.discard()
                    raise
            connection.discard()  # the node has given up the earlier one

    async def _ping(self, index: int, connection: Connection, path: str, timeout: float) -> Response:
        """Return the answer to a health check. Close the connection unless that answer frees it."""
        is_free = False
        try:
            connection.silence, connection.end = timeout, time.monotonic() + timeout
            answer = await exchange(connection, "GET", path, {"Host": self._nodes[index].authority, "Connection": "keep-alive"}, None)
            await answer.read(MAX_REFUSAL)
            is_free = answer.frees_connection()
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
            await pool.renewal_turns.enter(turn, timeout / 4)  # a renewal may have begun a handshake there
            if time.monotonic() - pool.renewals.served_at < LONG_SILENCE:  # that has shown the same
                return True
            answer = await self._ping(index, pool.take()[0] or await self._dial(index, timeout, timeout), "/readyz", timeout)
            if answer.frees_connection():
                await pool.keep(answer.connection)
            return answer.status == 200
        except (OSError, BadAnswer):
            return False
        finally:
            pool.renewal_turns.leave(turn)

    async def _is_ready(self, index: int) -> bool:
        """Return whether reads and writes work at a node without TLS. The answer needs no other node, so its time shows the distance."""
        node = self._nodes[index]
        connection: Connection | None = None
        try:
            connection = await self._runtime.connect(node.host, node.port, None, SURVEY_TIME)
            connection.end = time.monotonic() + SURVEY_TIME
            answer = await exchange(connection, "GET", "/readyz", {"Host": node.authority}, None)
            await answer.read(MAX_REFUSAL)
            return answer.status == 200
        except (OSError, BadAnswer):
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
            request.check_unchanged(answer)
            known = max(sent, answer.fields.get("doozer-forced", ""))
            stream = Stream(answer, node, lambda: self._latest_forced > known, secret)
            if stream.is_only_checked and stream.position:
                return stream
            if answer.content_type != "text/event-stream":
                raise NoAnswer(f"{answer.content_type} in place of a stream of events")
            await stream.await_first()
            await answer.connection.park()  # its reader may never return
            answer.connection.silence, answer.connection.end = silence, inf
            return stream

        check_head("GET", headers)
        headers = {**headers, "Doozer-Beat-Ms": str(round(1000 * QUICK_BEAT)), "Doozer-Program": process_label()}
        request = Request("GET" if body is None else "POST", path, query, headers, body, timeout, True, is_stream=True)
        return await self._send_in_rounds(request, begin, attempts, Failover(request, time.monotonic() + timeout))

    async def post_aside(self, index: int, path: str, body: bytes, timeout: float, attempts: Attempts) -> int:
        """Post JSON to one node, once, and return the status. Raise OSError or BadAnswer without an answer.

        The outcome does not count for the node or the cluster: the route needs no quorum, and a proxy may forbid it. The request takes
        no place in a lane, and no connection that is reserved for renewals.
        """
        request = Request("POST", path, {}, {"Content-Type": "application/json"}, body, timeout, True, secret=self._secret)
        pool, is_free = self._pool_of(index), False
        connection = attempts.connection = pool.take()[0] or await self._dial(index, timeout, timeout)
        try:
            if attempts.abandoned.is_set:
                raise ConnectionAbortedError("the request was given up")
            connection.silence, connection.end, connection.alarm = timeout, time.monotonic() + timeout, no_alarm
            answer = await exchange(connection, "POST", path, _format_headers(self._nodes[index], request, self._latest_forced), body)
            await answer.read(MAX_REFUSAL)
            is_free = answer.status < 300 and answer.frees_connection()  # behind a load balancer, the next one may reach another node
            return answer.status
        finally:
            attempts.connection = None
            if is_free and not attempts.abandoned.is_set:
                await pool.keep(connection)
            else:
                connection.close()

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

        A request that is not repeatable is sent again only with an id: a node that breaks off may have done it. With node, there is one
        attempt, at that node.
        """
        check_head(method, headers or {})
        request = Request(method, path, query or {}, headers or {}, body, timeout, repeatable, False, node, self._secret)
        attempts, end = attempts or Attempts(self._runtime), time.monotonic() + timeout
        if node is not None:
            outcome = await self._attempt_with_file(request.read_answer, Failover(request, end), request, node, attempts, attempts.alarm)
            if isinstance(outcome, Failure):
                raise outcome.error
            return outcome

        if not request.takes_id():
            return await self._send_in_rounds(request, request.read_answer, attempts, Failover(request, end))
        # Sessions are safe without an id, but are hedged only with one. An old stamp is refused with a new one.
        if self._stamps.is_due() and not (request.is_of_session and self.choice.lateness.has_sample):
            end = await self._fetch_stamp(StampSearch(self._stamps, request), timeout, attempts.abandoned)

        failover, stale = None, 0
        while stale < MAX_FAILURES:  # a write with a stale stamp gets another id
            write = self._stamps.add_id(request, attempts.claim)
            failover = Failover(write, end, failover)
            try:
                return await self._send_in_rounds(write, write.read_answer, attempts, failover)
            except StaleStamp:
                end, stale = failover.end, stale + 1
                if attempts.claim is not None:
                    attempts.claim.current = None
        if attempts.claim is not None:
            attempts.claim.note_use(None)
        return await self._send_in_rounds(request, request.read_answer, attempts, Failover(request, end, failover))

    async def _fetch_stamp(self, search: StampSearch, timeout: float, abandoned: Flag) -> float:
        """Ask for a stamp, unless another request brings one first. Return when timeout seconds are over, without the time in queues."""

        async def read(answer: Response, _: int) -> bool:
            body = await answer.read(MAX_REFUSAL)
            search.note_answer()
            with contextlib.suppress(ValueError, KeyError, TypeError):
                self._stamps.note(str(json.loads(body)["stamp"]))  # a proxy may have removed the header
            return True

        request, attempts = Request("GET", STAMP_PATH, {}, {}, None, timeout, True, reroute=search.reroute), Attempts(self._runtime)
        failover = Failover(request, time.monotonic() + timeout)
        attempts.abandoned = abandoned
        attempts.is_needed = lambda: self._stamps.is_due() and failover.misses < MAX_FAILURES
        try:
            await self._send_in_rounds(request, read, attempts, failover)
        except OutcomeUnknown as why:
            raise Unavailable(why.detail) from why
        except (Unavailable, Denied):
            if attempts.is_needed() or time.monotonic() >= failover.end:
                raise
        except DoozerError:  # a proxy that forbids the route
            if self._stamps.is_due():
                self._stamps.note("")
        return failover.end

    async def _send_in_rounds(self, request: Request, read: Reader[T], attempts: Attempts, failover: Failover) -> T:
        """Try all nodes until the time is over. The rounds begin again when the client file changes."""

        def send(sent: Request, node: int, own: Attempts, alarm: Alarm) -> Work[T | Failure]:
            return self._attempt_with_file(read, failover, sent, node, own, alarm)

        if self._prefetched < len(self._nodes):
            self._prefetch_names()
        content, order = self._content, self.choice.order()
        count = failover.count = len(order)
        backoff, rounds, turn, begun = attempts.backoff, 0, -1, time.monotonic()
        while True:
            turn += 1
            if turn == count:
                rounds, turn = rounds + 1, 0
                self._note_failed_round(request, attempts, begun)
            if not attempts.is_needed():
                break
            if request.is_stream and attempts.in_background:
                await self._yield_to_renewals(attempts, failover.end - request.timeout / 2)
            if rounds == 0:
                if self.choice.is_undecided():
                    await self.choice.prepare((failover.end - time.monotonic()) / 3)
                else:
                    self.choice.look_around()
                if turn or order[0] != self.choice.first:
                    order[turn:] = dict.fromkeys(index for index in self.choice.order() + order if index in order[turn:])
            elif turn == 0:
                if rounds >= 2 and time.monotonic() >= failover.late_end:
                    break
                backoff = backoff or Backoff.of_requests()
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
            if request.has_id or self._may_hedge(request, attempts):
                race: Race[T] = Race(self._runtime, self.choice, request, failover, send, index)
                outcomes = await race.run(attempts)
            else:
                outcomes = [(index, await send(request, index, attempts, no_alarm))]
            node, outcome = outcomes[0]
            if not isinstance(outcome, Failure):
                if rounds or turn:
                    self.choice.begin_with(node)
                return outcome
            try:
                failover.note([(node, failure) for node, failure in outcomes if isinstance(failure, Failure)], time.monotonic())
            except Unavailable as why:
                if why.reason == OLD_NODES:  # Other outages take the whole timeout, so programs retry them without a pause of their own.
                    await attempts.abandoned.wait(max(0.0, min(REDIAL_PAUSE, failover.end - time.monotonic())))
                raise
            if request.poll_time and request.can_be_hedged:
                request = request.as_hedge()  # otherwise the next silent node would look like a long poll
        self._note_failed_round(request, attempts, begun)
        raise failover.error_after(rounds)

    async def _yield_to_renewals(self, attempts: Attempts, end: float) -> None:
        while self.crowd.holds_watches and time.monotonic() < end and not attempts.abandoned.is_set:
            await attempts.abandoned.wait(REDIAL_PAUSE)

    def _may_hedge(self, request: Request, attempts: Attempts) -> bool:
        """Return whether a late attempt without an id gets hedges."""
        if self.choice.redials.node:
            return request.can_be_hedged
        is_worthwhile = not (request.is_stream and attempts.in_background)
        if self.choice.has_one_address:  # other requests give up a silent connection as soon
            is_worthwhile &= not self.choice.lateness.has_sample and not request.query.get("rev")  # a node may wait for a revision
        return is_worthwhile and request.can_be_hedged

    async def _attempt_with_file(self, read: Reader[T], failover: Failover, request: Request, index: int, attempts: Attempts, alarm: Alarm) -> T | Failure:
        """Make an attempt, and read the client file if it fails. A denied request has had no effect, so a newer secret repeats it."""
        sent = self._secret
        outcome = await self._attempt(index, request if request.secret is sent else request.replace(secret=sent), read, attempts, failover, alarm)
        if not (isinstance(outcome, Failure) and isinstance(outcome.error, (Denied, *OUTAGES))):
            return outcome
        if outcome.kind != "not sent" or outcome.error.__cause__:  # otherwise it has only left a queue, maybe as one of thousands
            self._update_nodes()
        for secret in self.other_secrets(sent) if isinstance(outcome.error, Denied) else []:
            again = await self._attempt(index, request.replace(secret=secret), read, attempts, failover, alarm)
            status = again.error.status if isinstance(again, Failure) else 200
            if status != 401:
                if 0 < status < 500:  # the node has checked it
                    self._secret = secret
                return again
        return outcome

    async def _attempt(self, index: int, request: Request, read: Reader[T], attempts: Attempts, failover: Failover, alarm: Alarm) -> T | Failure:
        """Make one attempt at one node: queue, get a connection, send, and record the outcome. _attempt_rules.py has the decisions."""
        node, pool = self._nodes[index], self._pool_of(index)
        lane, ticket = pool.waits if attempts.skips_queue else request.lane_in(pool), Flag(self._runtime)
        turn = Flag(self._runtime) if attempts.queue_time else None
        connection: Connection | None = None
        begun, rotation = time.monotonic(), 0
        try:
            if turn:
                await self._await_turn(request.turns_in(pool), turn, attempts, failover.end - begun)
            is_admitted = lane.try_enter(ticket) or await self._await_lane(lane, ticket, request, attempts, failover.end - begun)
            if lane.served_at > begun:  # the time in a queue that moves does not count
                failover.end += lane.served_at - begun
            if not is_admitted or (left := failover.end - time.monotonic()) <= 0:
                return Failure("not sent", Unavailable(f"{node.url}: earlier requests of this client have taken all the time"))
            if not attempts.is_needed() or (request.node is None and self.choice.has_left(index, begun)):
                return Failure("not sent", Unavailable(f"{node.url}: an earlier request has failed or was late there"))

            idle, is_fresh = self._take_idle(index, pool, request, attempts)
            rotation, slowness = Lookup.rotation(node.host, node.port), 0.0
            if idle is not None and (is_fresh or request.repeatable):
                connection = idle
            else:
                connection, slowness, alarm = await self._connect_attempt(index, pool, idle, request, attempts, left, alarm)
            pool.note_dial(has_failed=False)
            if not attempts.is_needed():
                await pool.keep(connection)
                return Failure("not sent", Unavailable("the request was given up"))

            request = request.reroute(request) if request.reroute else request
            connection.silence, connection.end, connection.alarm = request.patience() + slowness, failover.end, alarm
            outcome = await self._exchange(index, pool, connection, request, read, attempts)
            if not isinstance(outcome, Failure) or (verdict := rules.judge_answer(outcome)) == "served":
                lane.served_at = time.monotonic()
            else:
                self._record_refusal(verdict, index, pool, rotation, request, attempts)
            return outcome
        except self._runtime.cancellations:
            self._record_cancellation(index, pool, request, begun)
            raise
        except (OSError, BadAnswer, NoAnswer) as why:
            return self._record_break(why, index, rotation, request, attempts, begun, failover.end, connection is not None)
        finally:
            lane.leave(ticket)
            if turn:
                request.turns_in(pool).leave(turn)

    async def _await_turn(self, turns: Lane, turn: Flag, attempts: Attempts, left: float) -> None:
        """Wait briefly for the end of a similar attempt, whose connection this one can then reuse."""
        if not turns.try_enter(turn):
            await turns.enter(turn, rules.wait_for_turn(attempts.queue_time, left))

    async def _await_lane(self, lane: Lane, ticket: Flag, request: Request, attempts: Attempts, left: float) -> bool:
        """Wait in a full lane, and return whether the attempt is admitted. left is the remaining time of the request."""
        attempts.alarm(inf)
        return await lane.enter(ticket, rules.wait_for_lane(left, rules.share_of_node(request.timeout, self.choice.count)))

    async def _connect_attempt(
        self, index: int, pool: Pool, idle: Connection | None, request: Request, attempts: Attempts, left: float, alarm: Alarm
    ) -> tuple[Connection, float, Alarm]:
        """Ping an idle connection, or dial. Return the connection, the extra silence that the node is allowed, and the Alarm for the request."""
        attempts.alarm(inf)
        node, dialed, share = self._nodes[index], time.monotonic(), rules.share_of_node(request.timeout, self.choice.count)
        connect = partial(self._connect, index, idle, request, *rules.dial_times(left, share, self.crowd.extra_time, attempts.in_background))
        if attempts.needs_new_connection:
            alarm = partial(_end_if_abandoned, attempts, alarm)
        dial = rules.choose_dial(
            is_renewal=request.is_renewal,
            is_early=attempts.is_early,
            is_redial=attempts.needs_new_connection,
            is_long=request.lane_in(pool) is pool.waits,
            skips_queue=attempts.skips_queue,
            has_idle=idle is not None,
        )
        if dial == "renewal":
            connection = await self._connect_renewal(pool, connect, alarm)
        elif dial == "call":
            connection = await self._connect_call(pool, connect, alarm, left / 4)
        elif dial == "in turn":
            connection = await self._connect_in_turn(pool, connect, alarm)
        else:
            connection = await connect(alarm)
        attempts.has_handshake = node.tls is not None
        return connection, rules.slowness_after_dial(time.monotonic() - dialed), alarm

    def _record_refusal(self, verdict: rules.Verdict, index: int, pool: Pool, rotation: int, request: Request, attempts: Attempts) -> None:
        """Carry out the verdict on an answer that reports an outage."""
        if verdict != "none":
            self.choice.note_failure(index)
        if verdict == "redial" and self.choice.take_redial(request.is_renewal, attempts.is_urgent):
            (pool.clear_refused if request.is_renewal else pool.clear_unproven)()
            self._rotate(index, rotation)

    def _record_cancellation(self, index: int, pool: Pool, request: Request, begun: float) -> None:
        """Leave a node at which callers keep cancelling unanswered requests. A long poll does not count, because its silence is expected."""
        if not request.waits and pool.note_cancelled(begun):
            self.leave(index)

    def _record_break(
        self, why: Exception, index: int, rotation: int, request: Request, attempts: Attempts, begun: float, end: float, was_connected: bool
    ) -> Failure:
        """Carry out the verdict on an attempt that got no answer, and return its failure. end is the deadline of the request."""
        now = time.monotonic()
        is_given_up = rules.is_cut_poll(request.poll_time, now - begun, end - now) or attempts.abandoned.is_set
        verdict = rules.judge_broken(is_given_up=is_given_up, has_one_address=self.choice.has_one_address, was_connected=was_connected)
        if verdict != "none":
            self.leave(index, begun)
        if verdict == "redial":
            self._forget_route(index, rotation)
        error = Unavailable(f"{self._nodes[index].url}: {str(why) or repr(why)}")
        error.__cause__ = why
        return Failure("unknown" if was_connected else "not sent", error)

    def _take_idle(self, index: int, pool: Pool, request: Request, attempts: Attempts) -> tuple[Connection | None, bool]:
        """Is Pool.take for an attempt. The hedge of a renewal at an only address closes none, and takes only one that has just served a write."""
        if request.is_renewal and attempts.needs_new_connection:
            self._rotate(index, self._rotation(index))
            return None if attempts.is_early else pool.take_proven(attempts.late_since, for_write=True), True
        if request.is_renewal:
            return pool.take_for_renewal(), True
        if attempts.needs_new_connection:
            self._forget_route(index, self._rotation(index), attempts.late_since, request.is_write)
        return pool.take(request.keeps_connection, request.poll_time > 0)

    async def _exchange(
        self, index: int, pool: Pool, connection: Connection, request: Request, read: Reader[T], attempts: Attempts
    ) -> T | Failure:
        """Send a request and read its answer. Afterwards the connection is in the pool, or belongs to a stream, or is closed."""
        node = self._nodes[index]
        inputs, headers = pool.fields
        if inputs != (request.headers, request.secret, request.keeps_connection, self._forced):
            forced = self._forced.copy()
            headers = _format_headers(node, request, max(forced))
            pool.fields = (dict(request.headers), request.secret, request.keeps_connection, forced), headers
        is_free = is_streaming = False
        attempts.connection = connection
        try:
            if attempts.abandoned.is_set:
                return Failure("not sent", Unavailable("the request was given up"))
            attempts.unanswered += 1
            sent = time.monotonic()
            answer = await exchange(connection, request.method, target_of(request.path, request.query), headers, request.body)
            pool.answered_at, attempts.is_answered = time.monotonic(), True
            told, is_write = answer.fields, request.is_write
            self._note_headers(index, request, answer.status, told)
            if answer.status >= 500:
                connection.served_at = connection.wrote_at = -inf
            else:
                connection.served_at = pool.answered_at
                connection.wrote_at = pool.answered_at if is_write else connection.wrote_at
            if answer.status < 500 and not request.waits:
                self.choice.lateness.note_latency(is_write, pool.answered_at - sent, pool.answered_at)
            if answer.status // 100 != 2 and not (answer.status == 400 and request.reroute and request.path != STAMP_PATH):
                error = error_in(answer, await answer.read(MAX_REFUSAL), node.url, request.path)
                is_free = answer.frees_connection()
                if request.is_too_new_for(error):
                    error = old_node_error(node.url)
                    is_free &= not self.choice.has_one_address  # behind a load balancer, the next connection may reach a newer node
                error._path = request.path_of(error)
                name_user(error, request.secret)
                attempts.unanswered -= not isinstance(error, OutcomeUnknown)
                if request.has_id and error.reason == "STALE_STAMP":
                    self._stamps.note(told.get(STAMP, ""))
                    return Failure("stale", error)
                return Failure.of_answer(error, "doozer-recorded" in told)
            result = await read(answer, index)
            self.served_at = now = time.monotonic()
            self.choice.note_answer(index, self._trips * (now - sent))
            if is_write:
                self.choice.lateness.worked_at[index] = self.served_at
            is_free, is_streaming = answer.frees_connection(), request.is_stream and answer.status != 204
            attempts.unanswered -= 1
            if request.path == "/v1/sessions" and is_write:
                pool.expects_renewal = True
            return result
        finally:
            attempts.connection, connection.alarm = None, no_alarm
            # After abandonment, another thread may be about to stop the connection.
            if is_free and not is_streaming and not attempts.abandoned.is_set:
                await pool.keep(connection, request.is_renewal)
            elif not is_streaming:
                connection.close()

    def _note_headers(self, index: int, request: Request, status: int, told: Mapping[str, str]) -> None:
        """Note what an answer says about its node and the cluster."""
        if forced := told.get("doozer-forced"):
            self._note_forced(forced)
        if (name := told.get("doozer-node", "")) != self.choice.redials.node:
            self.choice.redials.note_node(name)
        if "doozer-sick" in told or self.choice.is_sick(index):
            self.note_sickness(index, told.get("doozer-sick"))
        if STAMP in told or (status // 100 == 2 and request.path.startswith("/v1/")):
            self._stamps.note(told.get(STAMP, ""))
            self.crowd.note_spread(told.get("doozer-spread", ""), request.is_renewal)
        if "doozer-crowded" in told:
            self.choice.note_crowded(index)
        if status == 503 and request.is_renewal and told.get("connection") == "close":
            self.choice.note_hand_over()


def _end_if_abandoned(attempts: Attempts, alarm: Alarm, silence: float) -> float:
    """The Alarm of a redial. Once its call has ended, the rest of its handshake would only cost both sides CPU time."""
    if attempts.abandoned.is_set:
        raise ConnectionAbortedError("the request was given up")
    return min(alarm(silence), LEAST_LATE)


def _format_headers(node: Node, request: Request, forced: str) -> str:
    headers = {"Host": node.authority, "Connection": "close" if request.keeps_connection else "keep-alive"}
    if request.secret is not None:
        headers["Authorization"] = "Basic " + base64.b64encode(f":{request.secret}".encode()).decode()
    headers.update(request.headers)
    if forced:
        headers[_FORCED] = forced
    return format_fields(headers)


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
    return Node(f"{parts.scheme}://{place}", host, port or (443 if secure else 80), tls if secure else None, place)
