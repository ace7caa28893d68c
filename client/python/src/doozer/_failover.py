"""What the failed attempts of a request mean: whether another node gets it, and which error its caller gets."""

from __future__ import annotations

from math import inf
from typing import Literal, NamedTuple

from ._errors import DoozerError, OutcomeUnknown, TooLate, Unavailable
from ._timeouts import LATE_TIME

FINAL = {"PERMISSION_DENIED": 403, "RECOVERED": 410, "RIGHTS_CHANGED": 410}  # the reasons that all nodes give, with their status
_RECOVERED = "the cluster has recovered since"  # how nodes that send no reason say RECOVERED


class Failure(NamedTuple):
    """An attempt without a result. The first two kinds are answers. After "unknown", the node may carry the request out."""

    kind: Literal["refused", "too late", "not sent", "unknown"]
    error: DoozerError

    @classmethod
    def of_answer(cls, error: DoozerError) -> Failure:
        """Return the failure for an error that a node or a proxy has sent."""
        is_own = isinstance(error, TooLate) and error.reason not in FINAL and not error.detail.startswith(_RECOVERED)
        return cls("too late" if is_own else "refused", error)


class Failover:
    """The failures of one request at count nodes. It does no I/O, and reads no clock."""

    def __init__(self, method: str, repeatable: bool, count: int, end: float) -> None:
        self._is_write, self._repeatable, self.count = method in ("PUT", "DELETE"), repeatable, count
        self.end = end  # when the time of the request is over
        self.too_late: dict[int, DoozerError] = {}  # from the nodes whose history does not reach back far enough
        self.late_end = inf  # until when other nodes are asked after the first of these
        self._last: DoozerError = Unavailable("no time to ask a node")
        self._refusal: DoozerError | None = None  # the latest answer, if it says why there is an outage
        self._may_be_done = False  # a node may have done a write, and its answer was lost

    def note(self, node: int, failure: Failure, now: float) -> None:
        """Note a failure. Raise the error of the request if no other attempt may follow."""
        kind, error = failure
        self._last = error
        if kind == "refused":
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
        if self.too_late and rounds >= 2:
            return next(iter(self.too_late.values()))
        last = self._last
        return OutcomeUnknown(last.detail, last.code, last.status) if self._may_be_done else last
