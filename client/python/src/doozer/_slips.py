"""Mistakes of the caller that no node would report. Those with which a program can work get a warning, and the others an error."""

from __future__ import annotations

import functools
import logging

log = logging.getLogger(__package__)

MAX_WARNINGS = 4096  # the latest warnings, which are not repeated


@functools.lru_cache(maxsize=MAX_WARNINGS)
def warn_once(text: str) -> None:
    """Log a warning once in this process, since the mistake may be in a loop."""
    log.warning("%s", text)
