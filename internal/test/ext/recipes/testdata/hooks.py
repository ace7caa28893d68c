"""The tests put this file before their variants of a recipe: see variant_test.go."""

import os
import time
from collections.abc import Callable

times = os.environ.get("CLOCK", "").split()


def setting(name: str, usual: int) -> int:
    """Return a number from the environment."""
    return int(os.environ.get(name, usual))


def fake_clock() -> int:
    """Return the next of the times. The last one repeats."""
    return int(times.pop(0) if len(times) > 1 else times[0])


def fake_job(text: str, is_stopped: Callable[[], bool]) -> str:
    """Do what the text of a job says."""
    if text == "fail":
        raise ValueError("bad input")
    while (text == "until the signal" and not is_stopped()) or (text == "until the gate opens" and not os.path.exists(os.environ["GATE"])):
        time.sleep(0.01)
    return "x" * 50000 if text == "large" else "ok"
