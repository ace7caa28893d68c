"""What the failed attempts of a request mean: whether another node gets it, and which error its caller gets."""

from __future__ import annotations

from collections.abc import Sequence
from math import inf
from typing import Literal, NamedTuple

from ._errors import FINAL, OUTAGES, DoozerError, Locked, NotFound, OutcomeUnknown, TooLate, Unavailable
from ._request import Request
from ._stream import NoAnswer
from ._timeouts import LATE_TIME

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
    """The failures of one request. It does no I/O, and reads no clock."""

    def __init__(self, request: Request, end: float, earlier: Failover | None = None) -> None:
        """earlier is of the same write with a stale stamp."""
        self._is_write, self._repeatable = request.method in ("PUT", "DELETE"), request.repeatable
        self._has_id = request.has_id and not request.is_of_session  # a session removes what a failed request leaves behind
        self.count = 1  # of the nodes
        self.misses = 0  # attempts that a proxy has answered by itself
        self.end = end  # when the time of the request is over
        self.too_late: dict[int, DoozerError] = {}  # from the nodes whose history does not reach back far enough
        self.late_end = inf  # until when other nodes are asked after the first of these
        self._last: DoozerError = Unavailable("no time to ask a node")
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
        if kind == "not sent" and now >= self.end and error.__cause__ is None and self._last.__cause__ is not None:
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
        last = self._last
        return OutcomeUnknown(last.detail, last.code, last.status) if self._may_be_done else last


def _doubt_after(failure: Failure, is_sole: bool) -> OutcomeUnknown | None:
    """Return the error of a write whose attempt may have written, or None. The status 500 of a sole attempt is reported as it is."""
    if failure.kind != "unknown" and (is_sole or failure.error.status != 500):
        return failure.error if isinstance(failure.error, OutcomeUnknown) else None
    doubt = OutcomeUnknown(failure.error.detail)
    doubt.__cause__ = failure.error.__cause__
    return doubt
