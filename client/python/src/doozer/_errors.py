"""The errors of the client."""

from __future__ import annotations

# Each code in words, for a detail such as "step 1", and the keyword of a detail that names the cause itself.
_CODE_TEXTS = {
    "UNKNOWN_VERB": ("unknown verb", "unknown"),
    "READONLY": ("read only", "read"),
    "TOO_LATE": ("too late", "too late"),
    "REV_MISMATCH": ("revision mismatch", "mismatch"),
    "BAD_PATH": ("bad path", "bad path"),
    "MISSING_ARG": ("missing argument", "missing"),
    "RANGE": ("out of range", "range"),
    "NOTDIR": ("not a directory", "directory"),
    "ISDIR": ("is a directory", "director"),
    "NOENT": ("no such file or directory", "no such"),
}


class DoozerError(Exception):
    """A request failed. Its subclasses say what a program can do about it."""

    _path = ""  # that the error is about. It is not in detail, which programs may parse

    def __init__(self, detail: str, code: str = "OTHER", status: int = 0) -> None:
        super().__init__(detail, code, status)  # these are what pickle gives to a copy in another process
        self.code = code  # the error's name in Doozer's protocol
        self.detail = detail
        self.status = status  # the HTTP status; 0 without an answer
        self.reason = ""  # a stable name for some errors, such as NODE_FULL

    def __str__(self) -> str:
        words, keyword = _CODE_TEXTS.get(self.code, ("", ""))
        if not self.detail:
            text = words or "the request has failed"
        else:
            text = self.detail if keyword in str(self.detail) else f"{words}: {self.detail}"
        return f"{text} ({self._path})" if self._path and self._path not in text else text

    def __repr__(self) -> str:
        return f"{type(self).__name__}{(str(self), self.code, self.status)!r}" if self._path else super().__repr__()


class NotFound(DoozerError):
    """The file does not exist."""


class Mismatch(DoozerError):
    """The file has changed since the revision of the write, or a check has failed. Nothing was written."""


class TooLate(DoozerError):
    """The node no longer has this revision, or the user's permissions for a watch have changed. Read the files again."""


class Denied(DoozerError):
    """The secret is missing or wrong, or does not allow this."""

    cluster = ""  # that has refused the secret, by its id before any recovery; empty if unknown
    user = ""  # the name in the refused secret; empty if that is not known to be the secret of a user
    _ends_watch = False  # true for the last event of a watch, which does not tell a removed secret from a rule

    def __str__(self) -> str:
        return f"the user {self.user}: {super().__str__()}" if self.user else super().__str__()


class NoInstance(DoozerError):
    """A service has no active instance to pick."""


class Locked(DoozerError):
    """Another session has the lock. With the reason LOCK_HELD, a write was refused because it would take a lock from a running holder."""


class Unavailable(DoozerError):
    """No node could do it in time. Nothing was written. The reason OLD_NODES says that the request needs nodes of a newer release."""


class OutcomeUnknown(DoozerError):
    """The write may have happened, or not."""


class Rejected(DoozerError):
    """The files of a mirror did not pass its check. __cause__ is the error of the check."""

    rev = 0  # of these files


class SessionLost(DoozerError):
    """The session has ended, and the cluster deletes its files and locks."""


_BY_STATUS = {401: Denied, 403: Denied, 404: NotFound, 410: TooLate, 412: Mismatch, 423: Locked, 503: Unavailable, 504: OutcomeUnknown}

FINAL = {"PERMISSION_DENIED": 403, "RECOVERED": 410, "RIGHTS_CHANGED": 410}  # the reasons that all nodes give, with their status
OLD_NODES = "OLD_NODES"  # the reason of a request that needs a newer release than its node runs
OUTAGES = (Unavailable, OutcomeUnknown)  # a read that fails so can succeed later


def error_of(status: int, code: str, detail: str, reason: str = "") -> DoozerError:
    """Return the error for an answer of a node."""
    kind = DoozerError if code == "UNKNOWN_VERB" else _BY_STATUS.get(status, DoozerError)  # not a missing file, but a missing endpoint
    error = (Unavailable if reason == OLD_NODES else kind)(detail, code, status)
    error.reason = reason
    return error
