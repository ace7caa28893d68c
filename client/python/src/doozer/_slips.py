"""Mistakes of the caller that no node would report. Those with which a program can work get a warning, and the others an error."""

from __future__ import annotations

import contextlib
import functools
import inspect
import logging
import re

from ._errors import error_of

log = logging.getLogger(__package__)

MAX_WARNINGS = 4096  # the latest warnings, which are not repeated
MAX_MILLISECONDS = 600_000  # a larger time limit is meant as none
MAX_STARS = 2  # runs of stars in a glob that GlobGuard follows exactly. With more, a long path could take minutes, so they count as one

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
    """Warn of a number in the place of a flag. It was meant for a later argument."""
    if isinstance(flag, (int, float)) and flag not in (0, 1):
        warn_once(f"{name} is True or False, and got {flag!r}: pass the argument by its name")


def note_directory(glob: str) -> None:
    """Warn of a glob that is the path of a directory."""
    warn_once(f"{glob} is a directory, so it matches no file: did you mean {glob.rstrip('/') + '/**'!r}?")


def note_health_result(path: str, result: object) -> None:
    """Warn of a result that counts as healthy, and does not look so: a false one such as an exit status, or a generator that has not run."""
    with contextlib.suppress(Exception):  # arrays have no truth
        if (result is not None and not result) or inspect.isgenerator(result) or inspect.isasyncgen(result):
            warn_once(f"the health check of {path} has returned {type(result).__name__}, which counts as healthy: return a bool, or raise an error")


def check_tls(tls: object, has_https: bool) -> None:
    """Refuse an argument tls that is no context, and warn of one that no address uses."""
    if has_https and tls is not None and not hasattr(tls, "wrap_socket"):
        raise TypeError(f"tls is an ssl.SSLContext, as from ssl.create_default_context(cafile=path), not {type(tls).__name__}")
    if tls and not has_https:
        warn_once("tls has no effect, since no address begins with https://: requests are not encrypted")


def check_steps(steps: object) -> None:
    """Explain a transaction whose steps are in a list of their own. The node names all other flaws."""
    if isinstance(steps, (list, tuple)) and len(steps) == 1 and isinstance(steps[0], (list, tuple)):
        raise error_of(400, "OTHER", "step 1 is a list: pass each step as an argument, as in commit(*steps)")


class GlobGuard:
    """Warns once of the read of a file that a mirror can never have."""

    def __init__(self, glob: str) -> None:
        self._glob = glob
        pattern = re.sub(r"\*.*\*", "**", glob) if len(re.findall(r"\*+", glob)) > MAX_STARS else re.sub(r"\*\*+", "**", glob)
        self._pattern = re.compile("".join(_WILDCARDS.get(part) or re.escape(part) for part in re.findall(r"\*\*|.", pattern)))
        self._has_warned = False

    def note_missing(self, path: str) -> None:
        """Take note of a read that has found no file."""
        if not self._has_warned and not self._pattern.fullmatch(path):
            self._has_warned = True
            warn_once(f"the mirror of {self._glob} can never have {path!r}: '*' stands for one name, and '**' for all files below")
