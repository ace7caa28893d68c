"""Detects mistakes in a call that no node would report. A mistake gets a warning if the program can still work, and otherwise an error."""

from __future__ import annotations

import contextlib
import functools
import inspect
import logging
import re

from ._errors import error_of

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


def note_milliseconds(name: str, seconds: object) -> None:
    """Warn of a time in seconds that looks like milliseconds, such as 5000 or 30000, but not 3600 or 86400.

    This is only for times that are normally short. The lifetime of a file, or the wait for a lock, can have any length.
    """
    if isinstance(seconds, (int, float)) and 1000 <= seconds <= MAX_MILLISECONDS and seconds % 500 == 0 and seconds % 3600:
        warn_once(f"{name} is in seconds, so {seconds:g} is {seconds / 60:.0f} minutes: for {seconds:g} ms, write {seconds / 1000:g}")


def note_lease(lease: object) -> None:
    """Warn of a lease that looks like milliseconds. A lease may be long, so whole minutes such as 3000 are accepted."""
    if isinstance(lease, (int, float)) and lease % 60:
        note_milliseconds("lease", lease)


def note_timeout(timeout: object) -> None:
    """Warn of timeout=-1, which means no limit in other libraries, but no wait here."""
    if isinstance(timeout, int) and timeout == -1:
        warn_once("timeout=-1 does not wait at all: to wait without limit, pass None")


def note_flag(name: str, flag: object) -> None:
    """Warn of a number that is passed for a boolean parameter. It was probably meant for a later parameter."""
    if isinstance(flag, (int, float)) and flag not in (0, 1):
        warn_once(f"{name} is True or False, and got {flag!r}: pass the argument by its name")


def note_health_result(path: str, result: object, truths: set[bool]) -> None:
    """Warn if a health check returns a value that counts as healthy, but was probably not meant so.

    Such values are generators, whose code has not run, and values that are at times truthy and at times falsy, like exit statuses.
    truths collects the truth values of the check's results.
    """
    if result is None or result is True:
        return
    with contextlib.suppress(Exception):  # bool() raises an error for some types, such as NumPy arrays.
        truths.add(bool(result))
        if len(truths) > 1 or inspect.isgenerator(result) or inspect.isasyncgen(result):
            warn_once(f"the health check of {path} has returned {type(result).__name__}, which counts as healthy: return a bool, or raise an error")


def check_tls(tls: object, has_https: bool) -> None:
    """Raise TypeError if tls is not an SSL context. Warn if tls is given, but no address uses https."""
    if has_https and tls is not None and not hasattr(tls, "wrap_socket"):
        raise TypeError(f"tls is an ssl.SSLContext, as from ssl.create_default_context(cafile=path), not {type(tls).__name__}")
    if tls and not has_https:
        warn_once("tls has no effect, since no address begins with https://: requests are not encrypted")


def check_steps(steps: object) -> None:
    """Raise a helpful error if the steps were passed as one list, as in commit([a, b]). The node reports all other mistakes in steps."""
    if isinstance(steps, (list, tuple)) and len(steps) == 1 and isinstance(steps[0], (list, tuple)):
        raise error_of(400, "OTHER", "step 1 is a list: pass each step as an argument, as in commit(*steps)")


class GlobGuard:
    """Warns once if a program asks a mirror for a path that the mirror's glob can never match."""

    def __init__(self, glob: str) -> None:
        self._glob = glob
        pattern = re.sub(r"\*.*\*", "**", glob) if len(re.findall(r"\*+", glob)) > MAX_STARS else re.sub(r"\*\*+", "**", glob)
        self._pattern = re.compile("".join(_WILDCARDS.get(part) or re.escape(part) for part in re.findall(r"\*\*|.", pattern)))
        self._has_warned = False

    def note_missing(self, path: str) -> None:
        """Handle a read that has found no file: warn if the path is outside the glob."""
        if not self._has_warned and not self._pattern.fullmatch(path):
            self._has_warned = True
            warn_once(f"the mirror of {self._glob} can never have {path!r}: '*' stands for one name, and '**' for all files below")
