"""The stream that carries all watches of a client. TypeScript's sharing.ts has the reasons for its rules."""

from __future__ import annotations

import json
import logging
import sys
import threading
import time
from abc import ABC, abstractmethod
from math import inf
from typing import Any

from ._attempts import Backoff
from ._errors import OUTAGES, DoozerError
from ._nodes import Nodes
from ._request import WATCHES
from ._resumer import Resumer
from ._runtime import Job, Runtime
from ._stream import Event, Stream
from ._survey import try_to_spawn
from ._timeouts import BATCH_TIME, BEAT, BUSY_TIME, PLACE_TIME, UNSHARED_TIME

log = logging.getLogger(__package__)

MAX_WATCHES = 1024  # of one stream; further ones begin another stream
MAX_WASTE = 1 << 18  # bytes for watches that have left, after which the stream reopens without them
MAX_ALONE = 16  # open watches that have lately begun alone; further new ones cost no handshake, and wait for the stream
MAX_MISSES = 2  # in a row; the first one can be the end of an outage


def size_of(event: Event) -> int:
    """Return about how many bytes of memory an event takes."""
    return 256 + len(event.get("data", ""))


class Subscription(ABC):
    """A watch in a shared stream. The job of that stream calls the abstract methods, which must not wait."""

    def __init__(self, glob: str, after: str, seen: int, until: str = "") -> None:
        self.spec: dict[str, Any] = {"glob": glob or "/**", "after": after, "seen": seen, "until": until}
        self.stream: SharedStream | None = None

    @abstractmethod
    def take_change(self, event: Event, told: dict[str, Any]) -> bool:
        """Take a change with its parsed data, and return whether there is room for more."""

    @abstractmethod
    def take_state(self, problem: DoozerError | None) -> None:
        """Note why changes may be missing, or with None that the watch is complete up to its position."""

    @abstractmethod
    def take_gap(self) -> None:
        """Note that no events come until another stream is open."""

    @abstractmethod
    def take_end(self, event: Event | None) -> None:
        """Note that the stream no longer carries the watch. The event has the node's reason."""

    def leave(self) -> None:
        """Leave the stream. Any thread and the garbage collector can call this."""
        if self.stream is not None and not sys.is_finalizing():  # then the job's thread may have stopped with a lock
            self.stream.remove(self)


class Sharing:
    """The shared streams of a client. It has one for each MAX_WATCHES watches."""

    def __init__(self, nodes: Nodes, runtime: Runtime, timeout: float) -> None:
        self.nodes, self.runtime, self.timeout = nodes, runtime, timeout
        self.streams: dict[tuple[object, int], SharedStream] = {}  # by scope and number; setdefault needs no lock, which a fork could break
        self._refused_at = -inf
        self.places: dict[object, float] = {}  # until when each watch counts against MAX_ALONE
        self.newest: object = None  # the watch that has taken the latest place
        self._busy: tuple[object, float] = None, -inf  # the one watch that may be alone because it is busy, and until when
        self.has_worked = False  # a shared stream has opened
        self.misses = 0  # how often in a row none has, while the stream of a single watch did

    @property
    def is_offered(self) -> bool:
        """Whether watches should try to share a stream."""
        return self.misses < MAX_MISSES and time.monotonic() - self._refused_at >= UNSHARED_TIME

    def note_refusal(self) -> None:
        """Note that a node is too old or too full for a shared stream, or that a proxy forbids it."""
        self._refused_at = time.monotonic()

    def take_place(self, key: object) -> bool:
        """Return whether a new watch may begin alone. Then it is in places, from which it removes itself when it ends."""
        now = time.monotonic()
        for other, end in self.places.copy().items():
            if end < now:
                self.places.pop(other, None)
        if len(self.places) < MAX_ALONE:
            self.places[key], self.newest = now + PLACE_TIME, key
        return key in self.places

    def take_busy_place(self, key: object) -> bool:
        """Return whether a busy watch may be alone for BUSY_TIME. Only one may, which bounds the connections of a fleet under load."""
        (holder, end), now = self._busy, time.monotonic()
        if holder is key or end < now:
            self._busy = key, now + BUSY_TIME
        return self._busy[0] is key

    def add(self, subscription: Subscription) -> None:
        """Let a stream carry a watch, from its position on."""
        key = self.runtime.scope(), 0
        for stream in list(self.streams.values()):
            if stream.is_at_home and stream.add(subscription):
                return
            if stream.is_at_home and stream.is_over:  # a task that is cancelled before its first step runs no code
                stream.forget()
        while not self.streams.setdefault(key, SharedStream(self, key)).add(subscription):
            key = key[0], key[1] + 1

    async def settle(self) -> None:
        """Wait for the tasks of the streams that have no watch left."""
        for stream in list(self.streams.values()):
            if stream.is_over and stream.is_at_home and stream.job is not None:
                await stream.job.stop()


class SharedStream(Resumer):
    """A job that passes on the events of one stream, from its first watch until the last one leaves. It never waits for a reader."""

    def __init__(self, sharing: Sharing, key: tuple[object, int]) -> None:
        super().__init__(sharing.nodes, sharing.runtime, Backoff.of_watches(), "", sharing.timeout)
        self._attempts.in_background = True
        self._sharing, self._key = sharing, key
        self._lock = threading.RLock()  # guards changes of the next two; never held during a wait
        self.subscriptions: dict[Subscription, None] = {}
        self.is_over = False
        self.job: Job | None = None
        self._listed: list[Subscription] = []  # in the request of the present stream
        self._is_stale = False  # that list has to change
        self._waste = 0  # bytes
        self._waits = False  # the log has said that the stream waits for a node
        self.is_proven = False  # its node has shown progress. One that is cut off sends a first beat, too

    @property
    def is_at_home(self) -> bool:
        """Whether the job is in the caller's process and event loop."""
        return self._key[0] == self._runtime.scope()

    def add(self, subscription: Subscription) -> bool:
        """Add a watch, and return True, if there is room."""
        with self._lock:
            if self.is_over or len(self.subscriptions) >= MAX_WATCHES:
                return False
            is_first = not self.subscriptions
            subscription.stream, self.subscriptions[subscription], self._is_stale = self, None, True
        if problem := self.problem:
            subscription.take_state(problem)

        stream = self._stream
        if is_first:
            self.job = try_to_spawn(self._runtime, self._run(), "doozer-stream")
            if self.job is None:
                self._dissolve()
        elif stream is not None and self._batch_left <= 0 and self._may_reopen(stream):
            stream.stop()  # in all other cases, the job looks with its next event at the latest
        return True

    def remove(self, subscription: Subscription) -> None:
        """Remove a watch. The node sends its events until the stream reopens, which alone is not worth a handshake."""
        if not self.is_at_home:  # in a forked process, no thread may ever release the lock
            subscription.stream = None
            return
        with self._lock:
            self.subscriptions.pop(subscription, None)
            is_last = not self.subscriptions and not self.is_over
            self.is_over |= is_last
        if is_last:
            self._interrupt()
            if self.job is not None:
                self.job.cancel()

    def reopen_soon(self) -> None:
        """Reopen with the next event, without the watches that have left."""
        self._is_stale = True

    def forget(self) -> None:
        """Free the place of a stream that is over."""
        with self._lock:
            if self._sharing.streams.get(self._key) is self:
                del self._sharing.streams[self._key]

    @property
    def _batch_left(self) -> float:
        return self._opened + BATCH_TIME - time.monotonic()

    def _may_reopen(self, stream: Stream) -> bool:
        return not stream.is_midway and not self._nodes.crowd.holds_watches

    async def _run(self) -> None:
        try:
            while not self.is_over:
                try:
                    await self._step()
                except OUTAGES as why:
                    self._note_problem(why)
                    if not self._waits and not self.is_over:
                        log.warning("the watches wait for a node: %s", why)
                    self._waits = True
                    if await self._is_blocked():
                        log.warning("POST %s does not get through, so each watch uses a connection of its own", WATCHES)
                        return
        except DoozerError:  # each watch finds out with its own request whether the error is final for it
            self._sharing.note_refusal()
        finally:
            self._dissolve()

    async def _is_blocked(self) -> bool:
        """After a failure, return whether only single watches work. A proxy that buffers or drops the route looks like an outage."""
        sharing = self._sharing
        if sharing.has_worked or self.is_over:
            return False
        try:
            (await self._nodes.open("/v1/watch", {"glob": self._readable_glob()}, {}, self._timeout, BEAT, self._attempts)).close()
            sharing.misses += 1
        except OUTAGES:
            sharing.misses = 0
        return sharing.misses >= MAX_MISSES

    def _dissolve(self) -> None:
        with self._lock:
            self.is_over = True
        self.forget()
        self._drop()
        for subscription in list(self.subscriptions):
            subscription.take_end(None)

    async def _step(self) -> None:
        """Pass on the next events, or find that the stream has to reopen."""
        stream = self._stream or await self._open()
        left = self._batch_left  # before the look at _is_stale, so that either this job or add ends the stream
        if self._is_stale and left <= 0 and self._may_reopen(stream):
            self._drop()
            return
        event = await self._receive(stream, left if left > 0 else inf)
        if event is None:
            return
        if "watch" in event:
            self._pass_on(self._listed[int(event["watch"])], event)
        elif event.get("event") == "leave":
            self._nodes.leave(stream.node)
            self._leave_node("the node is about to stop")
        else:
            self.is_proven |= event.get("id") != self._beat and bool(self._beat or not self._is_new)
            await self._note_beat(stream, event)
            self._follow_choice()
        received = stream.received
        while received and "watch" in received[0] and "data" not in received[0] and self._stream is stream:
            event = received.popleft()
            self._pass_on(self._listed[int(event["watch"])], event)

    async def _open(self) -> Stream:
        await self._await_resume()
        self._is_stale, self._waste = False, 0
        self._listed = list(self.subscriptions)
        for subscription in self._listed:
            subscription.take_gap()
        body = json.dumps({"watches": [subscription.spec for subscription in self._listed]}).encode()
        timeout = max(self._timeout, self._nodes.round_time)
        stream = await self._nodes.open(WATCHES, {}, {"Content-Type": "application/json"}, timeout, BEAT, self._attempts, body)
        self._waits, self._sharing.has_worked = False, True
        return self._adopt(stream)

    def _readable_glob(self) -> str:
        return next((str(subscription.spec["glob"]) for subscription in list(self.subscriptions)), "")

    def _pass_on(self, subscription: Subscription, event: Event) -> None:
        if subscription.stream is None:  # it has left from another thread than that of the event loop
            self.remove(subscription)
        if subscription not in self.subscriptions:
            self._waste += size_of(event)
            if self._waste > MAX_WASTE:
                self._is_stale = True
        elif event.get("event") == "end":
            if json.loads(event["data"]).get("reason") == "NODE_FULL":
                self._sharing.note_refusal()
            self._evict(subscription, event)
        elif "data" in event:
            told = json.loads(event["data"])
            subscription.spec["after"], subscription.spec["seen"] = event["id"], told["rev"]
            self._note_change()
            if not subscription.take_change(event, told):
                self._evict(subscription, None)
        else:
            subscription.spec["after"] = event["id"]
            subscription.take_state(self.problem)

    def _evict(self, subscription: Subscription, event: Event | None) -> None:
        subscription.take_end(event)
        self.remove(subscription)

    def _note_problem(self, problem: DoozerError) -> None:
        self.problem, self.is_proven = problem, False
        for subscription in list(self.subscriptions):
            subscription.take_state(problem)
