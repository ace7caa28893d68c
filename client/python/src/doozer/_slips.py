"""Detects mistakes in a call that no node would report. A call gets only a warning if it may be meant, and its result is right."""

from __future__ import annotations

import functools
import logging
import re

from ._errors import error_of
from ._values import has_wildcard

log = logging.getLogger(__package__)

MAX_WARNINGS = 4096  # how many recent warnings are remembered, so that they are not repeated
MAX_MILLISECONDS = 600_000  # A larger timeout probably stands for "no limit", and is not taken for milliseconds.
# The most runs of stars in a glob that GlobGuard matches exactly. With more, a match could take minutes, so they are merged into one "**".
MAX_STARS = 2

_WILDCARDS = {"**": "(?s:.*)", "*": "[^/]*", "?": "[^/]"}


@functools.lru_cache(maxsize=MAX_WARNINGS)
def warn_once(text: str) -> None:
    """Log a warning once in this process, since the mistake may be in a loop."""
    log.warning("%s", text)


def _hint_at_unit(name: str, seconds: object) -> str:
    """Return a message for a time in seconds that looks like milliseconds, such as 5000 or 30000, but not 3600 or 86400. Otherwise return "".

    This is only for times that are normally short. The lifetime of a file, or the wait for a lock, can have any length.
    """
    if isinstance(seconds, (int, float)) and 1000 <= seconds <= MAX_MILLISECONDS and seconds % 500 == 0 and seconds % 3600:
        return f"{name} is in seconds, so {seconds:g} is {seconds / 60:.0f} minutes: for {seconds:g} ms, write {seconds / 1000:g}"
    return ""


def note_milliseconds(name: str, seconds: object) -> None:
    """Warn of the timeout of a call that looks like milliseconds. That is safe: the call only waits longer during an outage."""
    if hint := _hint_at_unit(name, seconds):
        warn_once(hint)


def check_seconds(name: str, seconds: object) -> None:
    """Raise ValueError for a time that looks like milliseconds. It would keep a dead server listed, or stall a start or a stop."""
    if hint := _hint_at_unit(name, seconds):
        raise ValueError(hint)


def check_lease(lease: object) -> None:
    """Raise ValueError for a lease that looks like milliseconds. A lease may be long, so whole minutes such as 3000 are accepted."""
    if isinstance(lease, (int, float)) and lease % 60:
        check_seconds("lease", lease)


def check_flag(name: str, flag: object) -> None:
    """Raise TypeError for a number that is passed for a boolean parameter. It was probably meant for a later parameter."""
    if isinstance(flag, (int, float)) and flag not in (0, 1):
        raise TypeError(f"{name} is True or False, and got {flag!r}: pass the argument by its name")


def check_tls(tls: object, urls: list[str]) -> None:
    """Raise an error if tls is not an SSL context, or if an address would not use it."""
    if tls and any(url.strip().lower().startswith("http:") for url in urls):
        raise ValueError("tls is set, so each address has to begin with https://: requests to http:// are not encrypted")
    if tls is not None and not hasattr(tls, "wrap_socket") and any(url.strip().lower().startswith("https:") for url in urls):
        raise TypeError(f"tls is an ssl.SSLContext, as from ssl.create_default_context(cafile=path), not {type(tls).__name__}")


def check_steps(steps: object) -> None:
    """Raise a helpful error if the steps were passed as one list, as in commit([a, b]). The node reports all other mistakes in steps."""
    if isinstance(steps, (list, tuple)) and len(steps) == 1 and isinstance(steps[0], (list, tuple)):
        raise error_of(400, "OTHER", "step 1 is a list: pass each step as an argument, as in commit(*steps)")


class GlobGuard:
    """Detects that a program asks a mirror for a path that the mirror's glob can never match."""

    def __init__(self, glob: str) -> None:
        self._glob = glob
        pattern = re.sub(r"\*.*\*", "**", glob) if len(re.findall(r"\*+", glob)) > MAX_STARS else re.sub(r"\*\*+", "**", glob)
        exact = "".join(_WILDCARDS.get(part) or re.escape(part) for part in re.findall(r"\*\*|.", pattern))
        self._pattern = re.compile(exact if has_wildcard(glob) else re.escape(glob.rstrip("/")) + "(?s:/.*)?")

    def check_path(self, path: str) -> None:
        """Raise an error if a path is outside the glob. The file may exist, so the mirror must not report it as missing."""
        if not self._pattern.fullmatch(path):
            advice = "'*' stands for one name, and '**' for all files below"
            raise error_of(400, "BAD_PATH", f"the mirror of {self._glob} can never have {path!r}: {advice}")
