"""The survey: finds a near node by timing probes. next_step has the rule, and testdata/near.json tests it for all languages."""

from __future__ import annotations

import contextlib
import errno
import socket
import time
from collections.abc import Sequence
from functools import partial
from math import inf
from typing import Callable, Literal, NamedTuple

from ._lookup import Lookup
from ._runtime import Job, Runtime, Work


class Probe(NamedTuple):
    """A measurement of the distance to a node."""

    state: Literal["open", "answered", "failed"]
    took: float  # the seconds until the answer, or so far if the probe is still open


class Step(NamedTuple):
    """The next step of a survey. If all fields have their defaults, the survey ends without a winner."""

    winner: int | None = None  # the index of the winning probe
    begin: int = 0  # the number of further probes to start now
    pause: float = 0  # the longest time, in seconds, to wait for the end of a probe


def next_step(probes: Sequence[Probe], count: int, margin: float) -> Step:
    """Return the next step of a survey of count nodes. probes are the probes so far, in the client's order of the nodes.

    The winner is the first node that answers at most margin later than the quickest one. So a random order spreads the clients over equally
    near nodes. The first node is probed alone for margin seconds: if it answers by then, no other node can beat it.
    """
    answers = [probe.took for probe in probes if probe.state == "answered"]
    if answers:
        limit = min(answers) + margin
        for index, probe in enumerate(probes):
            if probe.state == "answered" and probe.took <= limit:
                return Step(winner=index)
            if probe.state == "open" and probe.took < limit:
                return Step(pause=limit - probe.took)

    left = count - len(probes)
    if all(probe.state != "open" for probe in probes):
        return Step(begin=min(left, 1))
    if left == 0:
        return Step(pause=inf)
    return Step(pause=margin - probes[-1].took) if probes[-1].took < margin else Step(begin=left)


async def survey(runtime: Runtime, is_ready: Callable[[int], Work[bool]], nodes: Sequence[int], margin: float, timeout: float) -> tuple[int, float] | None:
    """Return a near node that is ready, and the seconds that its probe took. Return None if none is found within timeout seconds."""
    end, changed = time.monotonic() + timeout, runtime.signal()
    begun: list[float] = []
    ended: dict[int, Probe] = {}
    jobs: list[Job] = []

    async def measure(index: int) -> None:
        result = Probe("answered" if await is_ready(nodes[index]) else "failed", time.monotonic() - begun[index])
        with changed:
            ended[index] = result
            changed.notify_all()

    def has_more_than(known: int) -> bool:
        return len(ended) > known

    try:
        while True:
            with changed:
                now, known = time.monotonic(), len(ended)
                step = next_step([ended.get(index, Probe("open", now - at)) for index, at in enumerate(begun)], len(nodes), margin)
                if step.winner is not None:
                    return nodes[step.winner], ended[step.winner].took
                if step == Step() or now >= end:
                    return None
                if step.pause:
                    await changed.until(partial(has_more_than, known), min(step.pause, end - now))
            for _ in range(step.begin):
                begun.append(time.monotonic())
                if (job := try_to_spawn(runtime, measure(len(jobs)), "doozer-probe")) is None:
                    return None
                jobs.append(job)
    finally:
        for job in jobs:
            job.cancel()
        for job in jobs:
            await job.stop()


async def accepts_within(runtime: Runtime, host: str, port: int, margin: float) -> bool:
    """Return whether a machine accepts a TCP connection within margin seconds, so that no other node can beat it in a survey.

    This asks the system for the state of the socket, and needs no job. In a process that lacks CPU time, the job of a probe reports late,
    so a near node would lose the survey by chance, and the client would pay for handshakes at another one.
    """
    lookup = Lookup.of(host, port)
    if not lookup.done.is_set() or (turn := next(lookup.turns(margin), None)) is None:
        return False
    family, address = turn[0]
    with contextlib.suppress(OSError), socket.socket(family, socket.SOCK_STREAM) as probe:
        probe.setblocking(False)
        state, end = probe.connect_ex(address), time.monotonic() + margin
        while state in (errno.EINPROGRESS, errno.EALREADY, errno.EWOULDBLOCK):
            is_over = time.monotonic() >= end  # Read the clock first, so that a stall after the look does not count as distance.
            if (state := probe.connect_ex(address)) in (0, errno.EISCONN) or is_over:
                break
            await runtime.sleep(margin / 12)
        return state in (0, errno.EISCONN)
    return False


def try_to_spawn(runtime: Runtime, work: Work[object], name: str) -> Job | None:
    """Start work in the background. Return None if no thread can be started, as during the interpreter's shutdown."""
    try:
        return runtime.spawn(work, name)
    except RuntimeError:
        work.close()
        return None
