"""The decisions of failover: what the failed attempts of a request mean, and when and where a late one is sent again.

Nothing here does I/O, or reads a clock. Times are seconds. testdata/resend.json and failover.json test the rules, also for TypeScript.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from math import ceil, inf
from typing import Literal, NamedTuple

from ._errors import FINAL, OUTAGES, DoozerError, Locked, NotFound, OutcomeUnknown, TooLate, Unavailable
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
    SEARCH_MEMORY,
    SEARCH_PAUSE,
)

LATE_FACTOR = 4  # times the average latency
SLOW_FACTOR = 2  # times the slowest recent answer
SLOW_LINK = 100_000  # bytes a second of an upload, whose link a hedge would have to share
LARGE_WRITE = 16 << 10  # bytes from which a second upload costs more than a probe
MAX_OPEN = 3  # attempts of a call; a further hedge waits for the end of one, or replaces one at an only address
BURST = 8  # futile redials in a row. If one node of three has failed, all of them reach it once in 6,561 times
OVERDRAFT = 4  # further redials for renewals. Late calls may have taken all others, and then wait for the refill
REDIAL_SPREADS = 4  # each second of the spread adds so many seconds to REDIAL_REFILL, and to the silence before a call redials

_RECOVERED = "the cluster has recovered since"  # how nodes that send no reason say RECOVERED


class StaleStamp(Exception):
    """The write has to begin again with a new id and stamp. It has not happened, or is repeatable."""


class Failure(NamedTuple):
    """An attempt without a result.

    The first four kinds are answers; "recorded" is the result of the write itself. After "unknown", the node may carry the request out.
    """

    kind: Literal["refused", "recorded", "stale", "too late", "not sent", "unknown"]
    error: DoozerError

    @classmethod
    def of_answer(cls, error: DoozerError, is_recorded: bool) -> Failure:
        """Return the failure for an error that a node or a proxy has sent."""
        if is_recorded or error.reason == "NOT_DURABLE":
            return cls("recorded", error)
        is_own = isinstance(error, TooLate) and error.reason not in FINAL and not error.detail.startswith(_RECOVERED)
        return cls("too late" if is_own else "refused", error)

    @classmethod
    def given_up(cls) -> Failure:
        """Return the failure of an attempt whose end is not awaited."""
        return cls("unknown", Unavailable("the request was given up"))


class Failover:
    """The failures of one request."""

    def __init__(self, request: Request, end: float, earlier: Failover | None = None) -> None:
        """earlier is of the same write with a stale stamp."""
        self._is_write, self._repeatable = request.method in ("PUT", "DELETE"), request.repeatable
        self._has_id = request.has_id and not request.is_of_session  # a session removes what a failed request leaves behind
        self.count = 1  # of the nodes
        self.misses = 0  # attempts that a proxy has answered by itself
        self.end = end  # when the time of the request is over
        self.too_late: dict[int, DoozerError] = {}  # from the nodes whose history does not reach back far enough
        self.late_end = inf  # until when other nodes are asked after the first of these
        self._last: DoozerError | None = None
        self._refusal: DoozerError | None = None  # the latest answer, if it says why there is an outage
        self._may_be_done: bool = bool(earlier and (earlier._doubt or earlier._may_be_done))  # a node may have done the write
        self._doubt: OutcomeUnknown | None = None  # of the first attempt with the id that may have written

    def is_settled_by(self, failure: Failure, is_hedge: bool) -> bool:
        """Return whether a failure is the result of the request, whatever its other attempts do."""
        kind, error = failure
        if kind == "recorded":
            return not (self._repeatable and isinstance(error, OUTAGES))
        if self._has_id:  # the callers of repeatable writes act on a session that has ended, and on a cluster without journals
            return self._repeatable and error.status in (404, 501)
        return isinstance(error, (NotFound, Locked)) or (kind == "refused" and not is_hedge and not isinstance(error, OUTAGES))

    def may_hedge_after(self, failures: Sequence[Failure]) -> bool:
        """Return whether further attempts can help while others are open."""
        return all(failure.kind != "stale" for failure in failures)

    def note(self, failures: Sequence[tuple[int, Failure]], now: float) -> None:
        """Note the failures of concurrent attempts, each with its node. Raise the error of the request if no other attempt may follow."""
        for _, failure in failures if self._has_id else []:
            if self.is_settled_by(failure, is_hedge=False):
                raise failure.error
            self._doubt = self._doubt or _doubt_after(failure, is_sole=len(failures) == 1)
        if any(failure.kind == "stale" for _, failure in failures):
            raise self._doubt if self._doubt and not self._repeatable else StaleStamp()
        for node, failure in failures:
            if self._doubt is None:  # otherwise a refusal says nothing about the write
                self._note_failure(node, failure, now)

    def _note_failure(self, node: int, failure: Failure, now: float) -> None:
        kind, error = failure
        if kind == "not sent" and now >= self.end and error.__cause__ is None and self._last and self._last.__cause__ is not None:
            return  # this attempt had no time to begin, and the earlier error names the cause
        self._last = error
        self.misses += (kind == "refused" and not error.status) or isinstance(error.__cause__, NoAnswer)
        if kind in ("refused", "recorded"):
            if error.status not in (0, 503) and not (error.status == 504 and self._repeatable):
                raise error
            self._refusal = error if isinstance(error, Unavailable) else None
        elif kind == "too late":
            self.too_late[node], self._refusal = error, None
            self.late_end = min(self.late_end, now + LATE_TIME)
            if len(self.too_late) >= self.count:
                raise next(iter(self.too_late.values()))
        elif kind == "unknown" and not self._repeatable:
            raise OutcomeUnknown(error.detail) from error.__cause__
        else:
            self._may_be_done |= kind == "unknown" and self._is_write
            if self._refusal and now >= self.end:
                self._last = self._refusal  # it says more than "timed out"

    def error_after(self, rounds: int) -> DoozerError:
        """Return the error of a request that ends after so many complete rounds through the nodes."""
        if self._doubt is not None:
            return self._doubt
        if self.too_late and rounds >= 2:
            return next(iter(self.too_late.values()))
        last = self._last or Unavailable("no time to ask a node")
        return OutcomeUnknown(last.detail, last.code, last.status) if self._may_be_done else last


def _doubt_after(failure: Failure, is_sole: bool) -> OutcomeUnknown | None:
    """Return the error of a write whose attempt may have written, or None. The status 500 of a sole attempt is reported as it is."""
    if failure.kind != "unknown" and (is_sole or failure.error.status != 500):
        return failure.error if isinstance(failure.error, OutcomeUnknown) else None
    doubt = OutcomeUnknown(failure.error.detail)
    doubt.__cause__ = failure.error.__cause__
    return doubt


class Lateness:
    """The latencies and searches of a client. It needs no lock: a race costs one sample, or one more search."""

    def __init__(self) -> None:
        self._latency: dict[bool, float] = {}  # by is_write, since writes also wait for disks
        self._latest_write = inf  # the latency of the latest write
        self._beat_delay = 0.0  # the greatest one, which each later beat lowers a little
        self.slowest = 0.0  # of the slow answers. Each later answer lowers it a little
        self._slow_at = -inf  # when the latest of them came
        self._pause = 0.0  # after the latest search
        self._searched_at = -inf  # the latest time at which a search was under way
        self._is_searching = False
        self.worked_at: dict[int, float] = {}  # when each node has last carried out a write or a probe
        self.dialed_at: dict[int, float] = {}  # and a handshake
        self.probed_at: dict[int, float] = {}

    @property
    def has_sample(self) -> bool:
        """Whether any request has had an answer."""
        return bool(self._latency)

    def limit(self, is_write: bool) -> float:
        """Return the silence after which a small request is late. The caller adds a part of the spread."""
        latency = self._latency.get(is_write, self._latency.get(not is_write))
        return LONG_SILENCE if latency is None else max(LEAST_LATE, LATE_FACTOR * latency)

    def note_latency(self, is_write: bool, took: float, now: float) -> None:
        """Count an answer. One outage raises the limit little, but a slow cluster almost doubles it with each answer."""
        average = self._latency.setdefault(is_write, took)
        counted = took if took < LEAST_LATE else min(took, 2 * self.limit(is_write))
        self._latency[is_write] = average + (counted - average) / 8
        self._latest_write = took if is_write else self._latest_write
        self.slowest *= 7 / 8
        if took > 2 * LEAST_LATE:
            self.slowest, self._slow_at = max(min(took, LONG_SILENCE / SLOW_FACTOR), self.slowest), now

    def redial_limit(self, is_write: bool, now: float) -> float:
        """Is limit at an only address, where each hedge costs a handshake.

        A recent slow answer shows nodes that work but lack CPU time, and handshakes would take more of it. A failed node sends no such answer,
        and pauses the writes of the others only for about LEAST_LATE.
        """
        return max(self.limit(is_write), SLOW_FACTOR * self.slowest if now - self._slow_at < SEARCH_MEMORY else 0)

    def urgent_limit(self) -> float:
        """Is limit for the hedge of a renewal. An idle client has few samples, so its average remembers a load that has long ended."""
        return min(self.limit(True), max(LEAST_LATE, LATE_FACTOR * self._latest_write))

    def beat_margin(self) -> float:
        """Return by how much a beat may be late, apart from the spread. A node that receives nothing still sends one more, so each second counts."""
        return min(max(LEAST_MARGIN, LATE_FACTOR * self._beat_delay, self.limit(False)), BEAT_MARGIN)

    def note_beat(self, delay: float) -> None:
        """Count a beat. An idle client has no other sign that its network has become slow."""
        self._beat_delay = max(min(delay, BEAT_MARGIN), self._beat_delay * 63 / 64)

    def wait_for_search(self, silence: float, now: float, node: int) -> float:
        """Return how long a call that is late at a node has to wait before it may search. At most 0: not at all.

        While that node completes both handshakes and writes, the client's own handshakes cause the delay, and a move would repeat all of them.
        """
        since = now - self._searched_at
        if self._is_searching and since < LONG_SILENCE:  # otherwise the call was left behind, as by a fork
            return inf
        busy_until = min(self.dialed_at.get(node, -inf), self.worked_at.get(node, -inf)) + self.limit(True)
        return min(max(self._pause - since, busy_until - now), LONG_SILENCE - silence)

    def begin_search(self, now: float) -> None:
        """Note a search. Its call uses continue_search while it waits, and then end_search."""
        least, most = SEARCH_PAUSE
        self._pause = least if now - self._searched_at >= self._pause + SEARCH_MEMORY else min(2 * self._pause, most)
        self.continue_search(now)

    def continue_search(self, now: float) -> None:
        """Keep other calls from searching."""
        self._searched_at, self._is_searching = now, True

    def end_search(self, now: float) -> None:
        """Begin the pause. It also follows a move, or else the clients of a slow cluster would move in circles."""
        self._searched_at, self._is_searching = now, False


def pause_after_redials(count: int, limit: float) -> float:
    """Return the time until a call redials again. It was late after limit."""
    return max(limit, min(limit * 1.5 ** min(count - 1, 20), LONG_SILENCE))


def pause_within_lease(left: float, limit: float) -> float:
    """Return the longest pause after a renewal that was sent left seconds before its deadline. A write is late after limit.

    The pauses shrink, because each redial leaves fewer clients at the failed node. About twelve fit into the default lease on a LAN. If one of
    three nodes has failed, all twelve reach it once in 500,000 times.
    """
    return max(left / 6, limit)


class Redials:
    """A token bucket for new connections to an only address, so an outage starts no storm of handshakes. It needs no lock: a race costs one token."""

    def __init__(self) -> None:
        self.node = ""  # the latest name in an answer. Nodes of older releases send none
        self.helped_at = -inf  # when a redial has last overtaken a late attempt
        self.count = 0  # of all redials so far
        self._is_balanced = False  # different nodes have answered
        self._tokens, self._counted_at = float(BURST), -inf

    @property
    def is_one_node(self) -> bool:
        """Whether all answers have named the same node."""
        return bool(self.node) and not self._is_balanced

    def note_node(self, name: str) -> None:
        """Note which node has answered, if it says so."""
        if name:
            self._is_balanced |= self.node not in ("", name)
            self.node = name

    def take(self, now: float, spread: float, for_renewal: bool = False, is_urgent: bool = False) -> bool:
        """Return whether the client may redial, and count that. The spread stretches the refill, and the time between two redials.

        A renewal is urgent shortly before its deadline. Without a token, all urgent renewals share one redial in each LEAST_LATE.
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
        """Return how long a late call has to wait for its redial. At most 0: not at all.

        Until a redial helps, all nodes may lack CPU time, or the client does. So all calls together redial only as often as one would.
        """
        if now - self.helped_at < LONG_SILENCE:
            return 0
        return self._counted_at + pause_after_redials(ceil(BURST - self._tokens), LEAST_LATE) - now

    def note_help(self, now: float) -> None:
        """Return the token of a redial that has helped, and of one that has reached the failed node. At a single node that was chance."""
        if not self.is_one_node:
            self.helped_at = now
        self._tokens += 2 * self._is_balanced


class OpenAttempt(NamedTuple):
    """An attempt without an outcome."""

    node: int
    silence: float  # since its latest progress
    is_answered: bool = False  # the head of its answer has arrived


class View(NamedTuple):
    """What a call knows when it plans a step."""

    now: float
    open: Sequence[OpenAttempt]  # the oldest first; at least one
    order: Sequence[int]  # all nodes: the client's own, and then the best for a hedge
    spread: float = 0  # see Crowd.spread
    useless: Collection[int] = ()  # their history does not reach back far enough


class Step(NamedTuple):
    """What a call does next.

    "follow" is a hedge where another call has had an answer, "search" one at a further node, and "redial" one on a new connection to the
    only address. "probe" is a read that shows whether a node works.
    """

    action: Literal["wait", "probe", "follow", "search", "redial"]
    wait: float = 0  # until the step may change by itself
    node: int = 0


class Hedging:
    """When and where a late call is sent again. Its earlier attempts stay open, so a cluster that is only slow fails no call."""

    def __init__(self, lateness: Lateness, redials: Redials, request: Request, jitter: float, node: int, now: float) -> None:
        """The first attempt has begun now, at node. jitter is the part of the spread by which hedges are delayed."""
        self._lateness, self._redials, self._request, self._jitter = lateness, redials, request, jitter
        self._tried, self._sent_at = [node], now
        self._has_followed = False  # at an only address that costs no token, so a call does it once
        self._is_searching = False

    def plan(self, view: View) -> Step:
        """Return the next step. The caller begins it with take."""
        request, is_single = self._request, len(view.order) == 1
        if self._is_searching:
            self._lateness.continue_search(view.now)
        size, longest = len(request.body or b""), 0.7 * request.timeout  # some time is left for a hedge
        allowance = min(size / SLOW_LINK, longest) + self._jitter * view.spread
        limit = self._limit(view) + allowance
        silence = min(attempt.silence for attempt in view.open) - (request.poll_time if len(self._tried) == 1 else 0)

        can_probe = size >= LARGE_WRITE and not request.is_stream and (not is_single or self._redials.is_one_node)
        if can_probe and max(silence, limit) < min(longest, limit + LONGEST_WORK) and (step := self._await_work(view, silence, limit)):
            return step
        if silence < limit:
            return Step("wait", limit - silence if self._lateness.has_sample else LEAST_LATE)  # the first sample lowers the limit
        return self._plan_redial(view, limit) if is_single else self._plan_search(view, silence - allowance, limit)

    def _limit(self, view: View) -> float:
        is_write = self._request.is_write
        limit = self._lateness.limit(is_write) if len(view.order) > 1 else self._lateness.redial_limit(is_write, view.now)
        if any(attempt.is_answered for attempt in view.open):  # a hedge would take half of a narrow link
            return max(limit, LONG_SILENCE)
        if len(view.order) > 1:
            return limit
        if self._redials.node:
            return max(limit, min(REDIAL_SPREADS * view.spread, LONG_SILENCE))
        is_new = not self._lateness.has_sample and self._redials.count < MAX_OPEN - 1  # it may be one of a crowd, so it soon slows down
        return FIRST_REDIAL if is_new else max(limit, LONG_SILENCE)

    def _await_work(self, view: View, silence: float, limit: float) -> Step | None:
        """Hold a large write back while its node works: a second upload would only add to the load. All calls share one probe."""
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
        if len(view.open) == 1 and (len(self._tried) >= MAX_OPEN or not free):  # the refusals may be about this call alone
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
        """Return whether a step may begin, and count it."""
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
        """Let other calls search."""
        if self._is_searching:
            self._is_searching = False
            self._lateness.end_search(now)
