"""Detects mistakes in a call that no node would report. A check refuses a wrong type or an impossible value, and never guesses."""

from __future__ import annotations

import functools
import logging
import math
from datetime import timedelta
from typing import Union

from ._errors import error_of

log = logging.getLogger(__package__)

MAX_WARNINGS = 4096  # how many recent warnings are remembered, so that they are not repeated
MAX_PLAIN_SECONDS = 3600  # Many libraries count milliseconds, so a longer time has to name its unit.

Seconds = Union[float, timedelta]


@functools.lru_cache(maxsize=MAX_WARNINGS)
def warn_once(text: str) -> None:
    """Log a warning once in this process, since the mistake may be in a loop."""
    log.warning("%s", text)


def seconds_of(name: str, time: Seconds) -> float:
    """Return a time in seconds. Raise ValueError for a plain number above MAX_PLAIN_SECONDS. The caller checks all other values."""
    if isinstance(time, timedelta):
        seconds = time.total_seconds()
        return int(seconds) if seconds.is_integer() else seconds
    try:
        is_too_long = MAX_PLAIN_SECONDS < float(time) < math.inf  # A lease can also be text, as from a variable.
    except (TypeError, ValueError):
        return time
    if is_too_long:
        raise ValueError(f"{name} is in seconds, and a plain number is at most {MAX_PLAIN_SECONDS}: for a longer time, write timedelta(seconds={time})")
    return time


def check_flag(name: str, flag: object) -> None:
    """Raise TypeError unless a boolean parameter is True, False or None. The text "false" would count as true."""
    if flag not in (False, True, None):
        raise TypeError(f"{name} is True or False, not {flag!r}")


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
