"""The terms and rules of failover, and the decisions about failed and late calls.

This module does no I/O, and reads no clock. Times are seconds. testdata/resend.json and failover.json test it, and its counterpart in
TypeScript. The terms follow those of Go's client/internal/reconnect/doc.go.

Terms for requests
------------------

- A call is a request of the program. An attempt sends a request once, to one node. A round tries each address once.
  An attempt is open until it has an answer or has failed.
- The first node is the node that requests try first. To move is to make another node the first one.
- A call is late when its node has been silent for several times the usual latency.
- A hedge is a further attempt of a late call, while the earlier attempts stay open. A race is an attempt with its hedges. A hedge
  overtakes the late attempt if it is answered first.
- A search is a late call's series of hedges at other nodes. Other late calls follow it: they send their hedges where it has succeeded.
- An id names a write, so that the cluster applies the write only once. A stamp is a token from a recent answer, by which the cluster can
  tell whether it would still remember the id. A claim holds the ids of the requests for one lock.
- A route is a URL path of the HTTP API, such as /v1/stamp.
- A long poll is a request that a node holds until something happens, such as a lock becoming free.
- A renewal extends the lease of a session. A hedge of a renewal is early if only its lateness calls for it, and not yet the lease. After
  0.8 of its lease without a renewal, a session ends, or is in doubt if it is persistent. A renewal is urgent while that deadline is
  ahead. For a persistent session without locks, it is urgent only in the last fifth of the lease. A regular renewal is one that is
  not a hedge.

Terms for nodes and connections
-------------------------------

- A survey chooses a near node. Its probes are bare TCP connections if the nodes use TLS, and otherwise requests for /readyz. A late
  large write also sends a probe: a small read that shows whether its node works.
- A look is a survey in the background, by which a client at a distant or sick node finds a better one.
- A node is sick if it is much slower than the other members, or has lost its quorum. It is crowded if it has far more than its share of
  the clients. A node reports both in its answers.
- A crowd is the clients of a node that has many. The node sends them the spread: the period over which they should spread their
  reconnects. The hint is a similar period in the answer to a renewal.
- A shared address leads to several nodes, as that of a load balancer does. A client with a single address assumes that it is shared.
  A redial is a further connection to that address, and costs a token from a bucket.
- To dial is to open a connection. A pool has the connections to one node. A lane is a queue in a pool, which limits the concurrent
  requests of one kind. A ticket is a request's place in a lane. A turn is a short wait for a similar request, to reuse its connection.
- An alarm is a callback that an attempt calls while it waits. It starts the hedges, so a call that is not late needs no other thread.
- A job is a thread or an asyncio task. A scope is the process and the event loop in which a job runs.

Terms for watches
-----------------

- A stream is an answer that carries events. The shared stream carries all watches of a client. A watch is alone while it has a stream of
  its own.
- A position is a place in the history of changes, from which any node can continue a watch.
- A beat is an event without a change. A node sends beats at regular times, with its position, to show that the stream works.

The path of a call
------------------

A new client chooses its first node by a survey. A call begins with an attempt at that node, which enters a lane, takes an idle connection
or dials, and sends the request. If the attempt is late, Hedging plans hedges and Race sends them. The first answer ends the call, and moves
the client if it came from another node. If all open attempts fail, Failover either raises the call's error, or lets the round continue at
the next node. After a failed round the call backs off, and begins another round until its deadline.

Rules
-----

A TLS handshake costs a node as much as hundreds of requests. A fleet that reacts to late answers with handshakes makes the answers later
still. These rules prevent that, and keep a write from being applied twice:

1. Make before break. A late attempt stays open, and the client moves only when another node has overtaken it. A silent stream stays open
   until the cluster has answered another request. A refusal or a broken connection leads to the next node at once.
2. Work that a node may have begun is not begun again. A late renewal stays open, and the next request continues a late handshake.
3. A search widens slowly. One call of a client searches at a time, with at most MAX_OPEN attempts. The pauses between hedges and between
   searches double. The spread lengthens the waits of a crowd.
4. A write is sent again only if it has an id, if it is repeatable, or if no node can have applied it. Otherwise a lost answer raises
   OutcomeUnknown.
5. Renewals come first. They have their own lane and connection, and in a crowd the watches wait while a session is in doubt.

Rule 2 has one exception. Behind a shared address, only a new connection can reach another node. So a client with a single address drops a
late handshake, and redials as often as its tokens allow.

Files
-----

    _timeouts.py       the timers; testdata/timers.json compares them with those of TypeScript
    _nodes.py          the rounds and the attempts of a request, with all their I/O
    _attempt_rules.py  how long one attempt waits, how it dials, and what its failure says about the node
    _failover.py       what failed attempts mean for their request, and when and where a hedge is sent
    _race.py           carries out the hedges of a call
    _attempts.py       backoff, and the state that a caller shares with its attempts
    _stamps.py         ids, stamps and claims
    _choice.py         the first node, and when the client looks for another one
    _survey.py         the choice of a near node
    _crowd.py          the spread and the hint
    _pool.py           lanes, and idle connections
    _lookup.py         the addresses of host names
    _renewal.py        when and where a session is renewed
    _resumer.py        when a stream is given up, and when the next one opens
    _sharing.py        the shared stream
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from math import ceil, inf
from typing import Literal, NamedTuple

from ._errors import FINAL, OLD_NODES, OUTAGES, DoozerError, Locked, NotFound, OutcomeUnknown, TooLate, Unavailable, error_of
from ._request import Request
from ._stream import NoAnswer
from ._timeouts import (
    BEAT_MARGIN,
    FIRST_REDIAL,
    HEDGE_PAUSE,
    LATE_TIME,
    LEAST_LATE,
    LEAST_MARGIN,
    LONG_SILENCE,
    LONGEST_WORK,
    REDIAL_REFILL,
    RENEWAL_GRID,
    SEARCH_MEMORY,
    SEARCH_PAUSE,
)

# A call is late after this many times the average latency.
LATE_FACTOR = 4
# After a slow answer, a call waits this many times as long before it causes a handshake.
SLOW_FACTOR = 2
# The assumed upload rate in bytes a second. A large request is late only after its upload, since a hedge would share the link.
SLOW_LINK = 100_000
# From this size in bytes, a late write first probes its node, because a second upload would cost more.
LARGE_WRITE = 16 << 10
# The most open attempts of one call. A further hedge waits for one to end, or replaces one if the client has a single address.
MAX_OPEN = 3
# The most redials in a row that do not help. If one node of three behind a load balancer has failed, all 8 reach it once in 6,561 times.
BURST = 8
# Renewals may make this many redials beyond BURST, because late calls may have used up all tokens.
OVERDRAFT = 4
# In a crowd, REDIAL_SPREADS * spread is added to REDIAL_REFILL. A call also waits that long before it redials, up to LONG_SILENCE.
REDIAL_SPREADS = 4


class StaleStamp(Exception):
    """A node has refused the stamp of a write as too old, so the write has to start again with a new id and stamp.

    This is raised only if the write was not applied, or is safe to repeat.
    """


class Failure(NamedTuple):
    """The outcome of an attempt that has failed.

    Four kinds are answers. "refused" is an ordinary error. "recorded" is an error that the cluster keeps as the result of the write.
    "stale" says that the write's stamp is too old. "too late" says that only another node can serve the request: this node's history does
    not reach back far enough, or its release is too old.

    Two kinds have no answer. After "not sent", the node has not received the request. After "unknown", the node may still apply it.
    """

    kind: Literal["refused", "recorded", "stale", "too late", "not sent", "unknown"]
    error: DoozerError

    @classmethod
    def of_answer(cls, error: DoozerError, is_recorded: bool) -> Failure:
        """Classify an error that a node or a proxy has sent. is_recorded says that the cluster keeps it as the write's result."""
        if is_recorded or error.reason == "NOT_DURABLE":
            return cls("recorded", error)
        is_own = error.reason == OLD_NODES or (isinstance(error, TooLate) and error.reason not in FINAL)
        return cls("too late" if is_own else "refused", error)

    @classmethod
    def given_up(cls) -> Failure:
        """Return the failure for an attempt that the client no longer waits for."""
        return cls("unknown", Unavailable("the request was given up"))


class Failover:
    """Collects the failed attempts of one request, and decides whether another attempt may follow, or which error the caller gets."""

    def __init__(self, request: Request, end: float, earlier: Failover | None = None) -> None:
        """end is the request's deadline. If a write starts again after a stale stamp, earlier is its previous Failover."""
        self._is_write, self._repeatable = request.method in ("PUT", "DELETE"), request.repeatable
        # The id of a session's request is ignored here, because the session itself removes what a failed request leaves behind.
        self._has_id = request.has_id and not request.is_of_session
        self.count = 1  # the number of node addresses that the request can try
        self.misses = 0  # the number of attempts that a proxy has answered in place of a node
        self.end = end  # the deadline of the request
        self.too_late: dict[int, DoozerError] = {}  # by node: the error of each node whose history does not reach back far enough
        self.late_end = inf  # until when other nodes are asked after the first entry in too_late
        self._too_old: dict[int, DoozerError] = {}  # by node: the error of each node whose release lacks a rule that the request needs
        self._last: DoozerError | None = None
        self._refusal: DoozerError | None = None  # the error in the latest answer, if it explains an outage
        self._may_be_done: bool = bool(earlier and (earlier._doubt or earlier._may_be_done))  # true if a node may have applied the write
        self._doubt: OutcomeUnknown | None = None  # the error of the first attempt with this id that may have applied the write

    @property
    def useless(self) -> set[int]:
        """The nodes that have shown that they cannot serve this request, so that they get no hedge."""
        return {*self.too_late, *self._too_old}

    def is_settled_by(self, failure: Failure, is_hedge: bool) -> bool:
        """Return whether a failure is the final result of the request, regardless of its other attempts."""
        kind, error = failure
        if kind == "recorded":
            return not (self._repeatable and isinstance(error, OUTAGES))
        # For a repeatable write, 404 (the session has ended) and 501 (the cluster has no journals) are final. The caller acts on them.
        if self._has_id:
            return self._repeatable and kind != "too late" and error.status in (404, 501)
        return isinstance(error, (NotFound, Locked)) or (kind == "refused" and not is_hedge and not isinstance(error, OUTAGES))

    def may_hedge_after(self, failures: Sequence[Failure]) -> bool:
        """Return whether a further hedge can help after these failures. It cannot if a node has refused the stamp."""
        return all(failure.kind != "stale" for failure in failures)

    def note(self, failures: Sequence[tuple[int, Failure]], now: float) -> None:
        """Record the failures of concurrent attempts, each with its node. Raise the request's error if no further attempt may follow."""
        for _, failure in failures if self._has_id else []:
            if self.is_settled_by(failure, is_hedge=False):
                raise failure.error
            self._doubt = self._doubt or _doubt_after(failure, is_sole=len(failures) == 1)
        if any(failure.kind == "stale" for _, failure in failures):
            raise self._doubt if self._doubt and not self._repeatable else StaleStamp()
        for node, failure in failures:
            if self._doubt is None:  # If an earlier attempt may have applied the write, a refusal does not show that the write has failed.
                self._note_failure(node, failure, now)

    def _note_failure(self, node: int, failure: Failure, now: float) -> None:
        kind, error = failure
        if kind == "not sent" and now >= self.end and error.__cause__ is None and self._last and self._last.__cause__ is not None:
            return  # This attempt had no time to begin. Keep the earlier error, which names the cause.
        self._last = error
        self._too_old.pop(node, None)  # A later round may find the node upgraded.
        self.misses += (kind == "refused" and not error.status) or isinstance(error.__cause__, NoAnswer)
        if kind in ("refused", "recorded"):
            if error.status not in (0, 503) and not (error.status == 504 and self._repeatable):
                raise error
            self._refusal = error if isinstance(error, Unavailable) else None
        elif kind == "too late":
            self._refusal = None
            if error.reason == OLD_NODES:
                self._too_old[node] = error
            else:
                self.too_late[node] = error
                self.late_end = min(self.late_end, now + LATE_TIME)
            if len(self.useless) >= self.count:
                raise next(iter(self.too_late.values()), error)  # The caller can act on the answer of a node that has understood the request.
        elif kind == "unknown" and not self._repeatable:
            raise OutcomeUnknown(error.detail) from error.__cause__
        else:
            self._may_be_done |= kind == "unknown" and self._is_write
            if self._refusal and now >= self.end:
                self._last = self._refusal  # Report the node's refusal, because it is more useful than a timeout.

    def error_after(self, rounds: int) -> DoozerError:
        """Return the error for a request that has run out of attempts. rounds is how often it has tried all nodes."""
        if self._doubt is not None:
            return self._doubt
        if self.too_late and rounds >= 2:
            return next(iter(self.too_late.values()))
        last = self._last or Unavailable("no time to ask a node")
        if old := next(iter(self._too_old.values()), None):  # The nodes that did not answer may be new, so this is only the likely cause.
            last = error_of(old.status, old.code, f"no newer node has served the request, and {old.detail}", old.reason)
        return OutcomeUnknown(last.detail, last.code, last.status) if self._may_be_done else last


def _doubt_after(failure: Failure, is_sole: bool) -> OutcomeUnknown | None:
    """Return an OutcomeUnknown if a failed attempt may have applied its write, and otherwise None.

    is_sole says that no other attempt ran at the same time. Then an error with the status 500 is reported unchanged.
    """
    if failure.kind != "unknown" and (is_sole or failure.error.status != 500):
        return failure.error if isinstance(failure.error, OutcomeUnknown) else None
    doubt = OutcomeUnknown(failure.error.detail)
    doubt.__cause__ = failure.error.__cause__
    return doubt


class Lateness:
    """Tracks a client's latencies and searches, to decide when a call is late and when it may ask other nodes.

    It needs no lock: a data race costs only one sample, or causes one more search.
    """

    def __init__(self) -> None:
        self._latency: dict[bool, float] = {}  # the average latency of writes (True) and of reads (False); writes also wait for disks
        self._latest_write = inf  # the latency of the latest write
        # The greatest recent delay of a beat, which is the keep-alive event of a watch's stream. Each later beat lowers it a little.
        self._beat_delay = 0.0
        self.slowest = 0.0  # the greatest latency among the recent slow answers; each later answer lowers it a little
        self._slow_at = -inf  # when the latest slow answer arrived
        self._pause = 0.0  # the pause that has to follow the latest search
        self._searched_at = -inf  # the latest time at which a search was under way
        self._is_searching = False
        self.worked_at: dict[int, float] = {}  # when each node last completed a write or a probe
        self.dialed_at: dict[int, float] = {}  # when each node last completed a handshake
        self.probed_at: dict[int, float] = {}

    @property
    def has_sample(self) -> bool:
        """Whether any request has had an answer."""
        return bool(self._latency)

    def limit(self, is_write: bool) -> float:
        """Return the seconds of silence after which a small request is late. In a crowd, the caller adds a random part of the spread."""
        latency = self._latency.get(is_write, self._latency.get(not is_write))
        return LONG_SILENCE if latency is None else max(LEAST_LATE, LATE_FACTOR * latency)

    def note_latency(self, is_write: bool, took: float, now: float) -> None:
        """Add the latency of an answer to the average.

        A sample is capped, so a single outage raises the limit for late calls only a little. A cluster that stays slow almost doubles the
        limit with each answer.
        """
        average = self._latency.setdefault(is_write, took)
        counted = took if took < LEAST_LATE else min(took, 2 * self.limit(is_write))
        self._latency[is_write] = average + (counted - average) / 8
        self._latest_write = took if is_write else self._latest_write
        self.slowest *= 7 / 8
        if took > 2 * LEAST_LATE:
            self.slowest, self._slow_at = max(min(took, LONG_SILENCE / SLOW_FACTOR), self.slowest), now

    def redial_limit(self, is_write: bool, now: float) -> float:
        """Return the silence after which a request is late if the client has a single address, where each hedge costs a handshake.

        A recent slow answer raises the result. It shows that the nodes work but lack CPU time, and handshakes would take more of it. A
        failed node causes no slow answers: it pauses the writes of the other nodes only for about LEAST_LATE.
        """
        return max(self.limit(is_write), SLOW_FACTOR * self.slowest if now - self._slow_at < SEARCH_MEMORY else 0)

    def urgent_limit(self) -> float:
        """Return the silence after which the hedge of a renewal is itself late.

        The latest write can lower the result. An idle client has few samples, so its average may reflect a load that ended long ago. A
        node with many sessions holds a renewal back for up to RENEWAL_GRID, which is no sign of load.
        """
        return min(self.limit(True), max(LEAST_LATE, LATE_FACTOR * (self._latest_write - RENEWAL_GRID)))

    def beat_margin(self) -> float:
        """Return by how many seconds a stream's beat may be late, not counting the spread.

        The margin is kept short, because a node that is cut off still sends one more beat, which already delays the failover.
        """
        return min(max(LEAST_MARGIN, LATE_FACTOR * self._beat_delay, self.limit(False)), BEAT_MARGIN)

    def note_beat(self, delay: float) -> None:
        """Record by how many seconds a stream's beat was late. An idle client has no other sign that its network has become slow."""
        self._beat_delay = max(min(delay, BEAT_MARGIN), self._beat_delay * 63 / 64)

    def wait_for_search(self, silence: float, now: float, node: int) -> float:
        """Return how long a call that is late at node has to wait before it may ask other nodes. A result <= 0 means no wait.

        The call also waits while its node completes both handshakes and writes. Then the client's own handshakes cause the delay, and a
        move would repeat all of them.
        """
        since = now - self._searched_at
        if self._is_searching and since < LONG_SILENCE:  # A search without a sign of life for longer was abandoned, for example by a fork.
            return inf
        busy_until = min(self.dialed_at.get(node, -inf), self.worked_at.get(node, -inf)) + self.limit(True)
        return min(max(self._pause - since, busy_until - now), LONG_SILENCE - silence)

    def begin_search(self, now: float) -> None:
        """Record the start of a search, and set the pause after it.

        The searching call then calls continue_search, and finally end_search.
        """
        least, most = SEARCH_PAUSE
        self._pause = least if now - self._searched_at >= self._pause + SEARCH_MEMORY else min(2 * self._pause, most)
        self.continue_search(now)

    def continue_search(self, now: float) -> None:
        """Record that the search is still under way, which keeps other calls from searching."""
        self._searched_at, self._is_searching = now, True

    def end_search(self, now: float) -> None:
        """Record the end of a search, which starts the pause before the next one.

        The pause also follows a successful search. Otherwise the clients of a slow cluster would move in circles.
        """
        self._searched_at, self._is_searching = now, False


def pause_after_redials(count: int, limit: float) -> float:
    """Return the pause before a call's next redial, after count redials. limit is the silence after which the call was late."""
    return max(limit, min(limit * 1.5 ** min(count - 1, 20), LONG_SILENCE))


def pause_within_lease(left: float, limit: float) -> float:
    """Return the longest pause before the next hedge of a renewal.

    left is the time from the latest attempt to the session's deadline. limit is the silence after which a write is late.

    The pauses can shrink, because each redial leaves fewer clients at the failed node. About twelve fit into the default lease on a LAN. If
    one of three nodes has failed, all twelve redials reach it once in 500,000 times.
    """
    return max(left / 6, limit)


class Redials:
    """A token bucket for redials, which are further connections to a client's single address.

    It keeps an outage from causing a storm of handshakes. It needs no lock: a data race costs only one token.
    """

    def __init__(self) -> None:
        self.node = ""  # the node name in the latest answer; empty before the first answer, or if a proxy removes it
        self.helped_at = -inf  # when a redial was last answered before the late attempt that caused it
        self.count = 0  # the number of redials so far
        self._is_balanced = False  # true once different nodes have answered, which shows a load balancer
        self._tokens, self._counted_at = float(BURST), -inf

    @property
    def is_one_node(self) -> bool:
        """Whether all answers have named the same node."""
        return bool(self.node) and not self._is_balanced

    def note_node(self, name: str) -> None:
        """Record the name of the node that has answered. An empty name is ignored."""
        if name:
            self._is_balanced |= self.node not in ("", name)
            self.node = name

    def take(self, now: float, spread: float, for_renewal: bool = False, is_urgent: bool = False) -> bool:
        """Take a token, and return whether the client may redial. A crowd's spread slows the refill, and spaces the redials.

        is_urgent marks a renewal whose session has a deadline ahead. Without a token, all urgent renewals together get one redial in each
        LEAST_LATE.
        """
        since = max(0, now - self._counted_at)  # another thread may have read the clock later
        tokens = min(BURST, self._tokens + since / (REDIAL_REFILL + REDIAL_SPREADS * spread))
        if tokens - 1 >= (-OVERDRAFT if for_renewal else 0) and since >= spread / 2:
            tokens -= 1
        elif not (is_urgent and since >= LEAST_LATE):
            return False
        self._tokens, self._counted_at, self.count = tokens, now, self.count + 1
        return True

    def wait_for_turn(self, now: float) -> float:
        """Return how long a late call has to wait before it may redial. A result <= 0 means no wait.

        Until a redial helps, the cause may be a lack of CPU time at all nodes or in the client. So all calls together redial only as often
        as a single call would.
        """
        if now - self.helped_at < LONG_SILENCE:
            return 0
        return self._counted_at + pause_after_redials(ceil(BURST - self._tokens), LEAST_LATE) - now

    def note_help(self, now: float) -> None:
        """Record that a redial was answered before the late attempt.

        Behind a load balancer, this refunds two tokens: one for this redial, and one for a redial that may have reached the failed node. If
        all answers come from one node, the redial has won by chance, and nothing is refunded.
        """
        if not self.is_one_node:
            self.helped_at = now
        self._tokens += 2 * self._is_balanced


class OpenAttempt(NamedTuple):
    """An attempt that is still waiting for its outcome."""

    node: int
    silence: float  # the seconds since the attempt last made progress
    is_answered: bool = False  # true once the headers of the answer have arrived


class View(NamedTuple):
    """The inputs from which Hedging plans the next step of a call."""

    now: float
    open: Sequence[OpenAttempt]  # the call's open attempts, the oldest first; never empty
    order: Sequence[int]  # all nodes: the client's first node, then the others in the order of preference for a hedge
    spread: float = 0  # the seconds over which a crowd of clients should spread its reconnects
    useless: Collection[int] = ()  # the nodes that have failed this call as "too late"


class Step(NamedTuple):
    """The next step of a late call.

    "search" sends a hedge to a further node. "follow" sends a hedge where another call has just had an answer. "redial" sends a hedge on a
    new connection to the client's single address. "probe" sends a small read, which shows whether a node works.
    """

    action: Literal["wait", "probe", "follow", "search", "redial"]
    wait: float = 0  # for the action "wait": the seconds until the plan can change without a new event
    node: int = 0


class Hedging:
    """Decides when and where a late call is sent again. Its earlier attempts stay open, so no call fails because a cluster is slow."""

    def __init__(self, lateness: Lateness, redials: Redials, request: Request, jitter: float, node: int, now: float) -> None:
        """The call's first attempt began at the time now, at node. Its hedges are delayed by jitter times the spread."""
        self._lateness, self._redials, self._request, self._jitter = lateness, redials, request, jitter
        self._tried, self._sent_at = [node], now
        self._has_followed = False  # With a single address, the step "follow" costs no redial token, so each call may take it only once.
        self._is_searching = False

    def plan(self, view: View) -> Step:
        """Return the call's next step. The caller has to pass it to take before carrying it out."""
        request, is_single = self._request, len(view.order) == 1
        if self._is_searching:
            self._lateness.continue_search(view.now)
        # The wait for an upload ends early enough to leave time for a hedge.
        size, longest = len(request.body or b""), 0.7 * request.timeout
        allowance = min(size / SLOW_LINK, longest) + self._jitter * view.spread
        limit = self._limit(view) + allowance
        silence = min(attempt.silence for attempt in view.open) - (request.poll_time if len(self._tried) == 1 else 0)

        can_probe = size >= LARGE_WRITE and not request.is_stream and (not is_single or self._redials.is_one_node)
        if can_probe and max(silence, limit) < min(longest, limit + LONGEST_WORK) and (step := self._await_work(view, silence, limit)):
            return step
        if silence < limit:
            # Without a latency sample, plan again soon, because the first sample lowers the limit.
            return Step("wait", limit - silence if self._lateness.has_sample else LEAST_LATE)
        return self._plan_redial(view, limit) if is_single else self._plan_search(view, silence - allowance, limit)

    def _limit(self, view: View) -> float:
        is_write = self._request.is_write
        limit = self._lateness.limit(is_write) if len(view.order) > 1 else self._lateness.redial_limit(is_write, view.now)
        # An answer is arriving, and a hedge would take half of a slow link's bandwidth.
        if any(attempt.is_answered for attempt in view.open):
            return max(limit, LONG_SILENCE)
        if len(view.order) > 1:
            return limit
        if self._redials.node:
            return max(limit, min(REDIAL_SPREADS * view.spread, LONG_SILENCE))
        # A new client gets only a few quick redials, because it cannot know yet whether it is part of a crowd.
        is_new = not self._lateness.has_sample and self._redials.count < MAX_OPEN - 1
        return FIRST_REDIAL if is_new else max(limit, LONG_SILENCE)

    def _await_work(self, view: View, silence: float, limit: float) -> Step | None:
        """Return a step that delays the hedge of a large write while its node works, or None if the node seems to have failed.

        A second upload would only add to the load. All calls share one probe of the node.
        """
        node = view.open[-1].node
        worked, probed = (view.now - times.get(node, -inf) for times in (self._lateness.worked_at, self._lateness.probed_at))
        if (left := limit / 2 - min(silence, worked)) > 0:
            return Step("wait", left)
        if probed >= min(worked, LONGEST_WORK):
            return Step("probe", node=node)
        return Step("wait", limit / 2 - probed) if probed < limit / 2 else None

    def _plan_redial(self, view: View, limit: float) -> Step:
        if (left := self._sent_at + pause_after_redials(len(self._tried) - 1, limit) - view.now) > 0:
            return Step("wait", left)
        if not self._has_followed and self._redials.helped_at > self._sent_at:
            return Step("follow", node=view.order[0])
        return Step("wait", left) if (left := self._redials.wait_for_turn(view.now)) > 0 else Step("redial", node=view.order[0])

    def _plan_search(self, view: View, silence: float, limit: float) -> Step:
        free = [node for node in view.order if node not in view.useless and all(attempt.node != node for attempt in view.open)]
        # The other nodes have failed this call, but may serve other calls. So let those search.
        if len(view.open) == 1 and (len(self._tried) >= MAX_OPEN or not free):
            self.end_search(view.now)
        if not free or len(view.open) >= MAX_OPEN:
            return Step("wait", inf)
        node = min(free, key=self._tried.count)
        if node == view.order[0] and node not in self._tried:
            return Step("follow", node=node)
        pause = min(limit * 2 ** min(len(self._tried) - 1, 8), max(2 * limit, HEDGE_PAUSE))
        left = max(self._sent_at + pause - view.now, 0 if self._is_searching else self._lateness.wait_for_search(silence, view.now, view.open[0].node))
        return Step("wait", left) if left > 0 else Step("search", node=node)

    def take(self, step: Step, view: View) -> bool:
        """Return whether the call may carry out a planned step now. If so, record the step."""
        if step.action == "wait" or (step.action == "redial" and not self._redials.take(view.now, view.spread)):
            return False
        if step.action == "probe":
            self._lateness.probed_at[step.node] = view.now
            return True
        if step.action == "search" and not self._is_searching:
            self._is_searching = True
            self._lateness.begin_search(view.now)
        self._tried.append(step.node)
        self._sent_at, self._has_followed = view.now, self._has_followed or step.action == "follow"
        return True

    def end_search(self, now: float) -> None:
        """End this call's search, if it has one, so that other calls can search."""
        if self._is_searching:
            self._is_searching = False
            self._lateness.end_search(now)
