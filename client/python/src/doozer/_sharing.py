"""The shared stream, which carries all watches of a client on one connection. TypeScript's sharing.ts has the reasons for its rules.

_failover.py defines the terms.
"""

from __future__ import annotations

import contextlib
import json
import logging
import sys
import threading
import time
from abc import ABC, abstractmethod
from collections.abc import Iterator
from math import inf
from typing import Any

from ._attempts import Backoff
from ._errors import OLD_NODES, OUTAGES, DoozerError, Unavailable
from ._nodes import Nodes
from ._reports import Outbox, Reporter, Reporting, entry_for
from ._request import NEW_RULES, UNTIL, WATCHES, Query
from ._resumer import Resumer
from ._runtime import Flag, Job, Runtime
from ._stream import Event, Stream
from ._survey import try_to_spawn
from ._timeouts import BATCH_TIME, BEAT, BUSY_TIME, GATHER_TIME, PLACE_TIME, UNSHARED_TIME

log = logging.getLogger(__package__)

MAX_WATCHES = 1024  # the most watches in one shared stream; further watches get another stream
MAX_WASTE = 1 << 18  # After this many bytes of events for watches that have left, the stream reopens without those watches.
# The most new watches with a stream of their own. Further new watches wait for the shared stream, which saves their handshakes.
MAX_ALONE = 16
# Sharing ends after the shared stream has failed this often in a row while a single watch worked. The first time may just be the end of an
# outage.
MAX_MISSES = 2


def size_of(event: Event) -> int:
    """Return about how many bytes of memory an event takes."""
    return 256 + len(event.get("data", ""))


class Subscription(ABC):
    """A watch in a shared stream. The stream's background job calls the abstract methods, so they must not block."""

    reporter: Reporter | None = None  # set if the watch feeds a mirror
    is_listed = False  # true if nodes list the watch among the watchers of its files; false for the library's own watches

    def __init__(self, glob: str, after: str, seen: int, rules: Query) -> None:
        """rules is the result of query_of_rules, or empty for the watch of a single file."""
        self.spec: dict[str, Any] = {"glob": glob, "after": after, "seen": seen, "until": UNTIL}
        if "instances" in rules:
            self.spec["instances"] = True
        self.needs_new_node = bool(rules)
        self.stream: SharedStream | None = None

    @abstractmethod
    def take_change(self, event: Event, told: dict[str, Any]) -> bool:
        """Receive a change.

        told is the event's parsed JSON. Return False to leave the stream, as when there is no room for more changes.
        """

    @abstractmethod
    def take_state(self, problem: DoozerError | None) -> None:
        """Receive the stream's state.

        problem says why changes may be missing. None means that the watch has all changes up to its position.
        """

    @abstractmethod
    def take_gap(self) -> None:
        """Learn that the stream is reopening, so that no events arrive for now."""

    @abstractmethod
    def take_end(self, event: Event | None) -> None:
        """Learn that the stream no longer carries this watch. If the node has ended the watch, event has its reason."""

    def leave(self, is_garbage: bool = False) -> None:
        """Remove this watch from its stream. Any thread can call this, and with is_garbage so can the garbage collector."""
        # At interpreter exit, the stream's thread may have been stopped while it held a lock.
        if self.stream is not None and not sys.is_finalizing():
            self.stream.remove(self, is_garbage)


class Sharing:
    """The shared streams of a client. Each carries up to MAX_WATCHES watches."""

    def __init__(self, nodes: Nodes, runtime: Runtime, timeout: float) -> None:
        self.nodes, self.runtime, self.timeout = nodes, runtime, timeout
        # The streams by Runtime.scope and a number. They are added by setdefault, without a lock, because a fork could leave a lock held.
        self.streams: dict[tuple[object, int], SharedStream] = {}
        self.reporting = Reporting(nodes, runtime)
        self._refused_at = -inf
        self.places: dict[object, float] = {}  # for each new watch with a stream of its own: until when it counts against MAX_ALONE
        self.newest: object = None  # the key of the watch that was last added to places
        self._busy: tuple[object, float] = None, -inf  # the only watch that may have its own stream because it is busy, and until when
        self.gather_until = -inf  # Until this time, a new stream waits for further watches. See gathering.
        self.has_worked = False  # true once any shared stream has opened
        self.misses = 0  # how often in a row a shared stream has failed to open while the stream of a single watch did open

    @property
    def is_offered(self) -> bool:
        """Whether watches should try to share a stream."""
        return self.misses < MAX_MISSES and time.monotonic() - self._refused_at >= UNSHARED_TIME

    @property
    def is_working(self) -> bool:
        """Whether a node has accepted a shared stream of the caller's process and event loop, and that stream has no problem."""
        return any(stream.is_at_home and stream.is_working for stream in list(self.streams.values()))

    @contextlib.contextmanager
    def gathering(self) -> Iterator[None]:
        """Delay a new stream while a mirror or a registration opens, and briefly afterwards.

        A program opens several of them at its start. An open stream would have to reopen for each, with a handshake.
        """
        pause, most = GATHER_TIME if self.nodes.has_tls else (-inf, -inf)
        self.gather_until = time.monotonic() + most
        try:
            yield
        finally:
            self.gather_until = time.monotonic() + pause

    def end_gathering(self) -> None:
        """Let the streams that wait for further watches open now, because a caller waits for their events."""
        for stream in list(self.streams.values()):
            if stream.is_at_home and not stream.gathered.is_set:
                stream.gathered.set()

    def note_refusal(self) -> None:
        """Note that a node is too full for a shared stream, or that a proxy forbids it."""
        self._refused_at = time.monotonic()

    def take_place(self, key: object) -> bool:
        """Return whether a new watch may begin on a stream of its own.

        If so, add its key to places, from which the watch has to remove it.
        """
        now = time.monotonic()
        for other, end in self.places.copy().items():
            if end < now:
                self.places.pop(other, None)
        if len(self.places) < MAX_ALONE:
            self.places[key], self.newest = now + PLACE_TIME, key
        return key in self.places

    def take_busy_place(self, key: object) -> bool:
        """Return whether a busy watch may have a stream of its own for BUSY_TIME.

        Only one watch of a client may, which bounds the number of connections when many clients are under load.
        """
        (holder, end), now = self._busy, time.monotonic()
        if holder is key or end < now:
            self._busy = key, now + BUSY_TIME
        return self._busy[0] is key

    def add(self, subscription: Subscription) -> None:
        """Add a watch to a shared stream that has room, or to a new one. The watch continues from its position."""
        key = self.runtime.scope(), 0
        for stream in list(self.streams.values()):
            if stream.is_at_home and stream.add(subscription):
                return
            # A task that is cancelled before it starts runs no cleanup, so its stream is removed here.
            if stream.is_at_home and stream.is_over:
                stream.forget()
        while not self.streams.setdefault(key, SharedStream(self, key)).add(subscription):
            key = key[0], key[1] + 1

    async def settle(self) -> None:
        """Stop the tasks of the streams that have no watch left, and wait for their end."""
        for stream in list(self.streams.values()):
            if stream.is_over and stream.is_at_home and stream.job is not None:
                await stream.job.stop()
        await self.reporting.settle()


class SharedStream(Resumer):
    """A background job that reads one stream, and passes each event to its watch. It never waits for a watch's reader.

    It runs from the arrival of its first watch until the last one leaves.
    """

    def __init__(self, sharing: Sharing, key: tuple[object, int]) -> None:
        super().__init__(sharing.nodes, sharing.runtime, Backoff.of_watches(), "", sharing.timeout)
        self._attempts.in_background = True
        self._sharing, self._key = sharing, key
        self._lock = threading.RLock()  # guards changes of subscriptions and is_over; never held during a wait
        self.subscriptions: dict[Subscription, None] = {}
        self.is_over = False
        self.job: Job | None = None
        # The watches in the request that opened the current stream; an event names its watch by an index into this list.
        self._listed: list[Subscription] = []
        self._is_stale = False  # true if _listed is out of date, so that the stream has to reopen
        # The outbox of the latest stream, with the index of each watch that its node lists.
        self._route: tuple[Outbox | None, dict[Subscription, int]] = None, {}
        self._owes_ends = False  # true if the job has to look for watches whose end is not reported yet
        self.gathered = Flag(sharing.runtime)  # set when the stream no longer waits for further watches before it opens
        if time.monotonic() >= sharing.gather_until:
            self.gathered.set()
        self.is_checked = False  # true once a node has accepted the check of one of its watches
        self._waste = 0  # the bytes received for watches that have left
        self._waits = False  # true if the current outage has been logged
        # True once the node has shown progress. The first beat proves nothing, because a node that is cut off sends it too.
        self.is_proven = False

    @property
    def is_at_home(self) -> bool:
        """Whether the stream's job runs in the caller's process and event loop."""
        return self._key[0] == self._runtime.scope()

    @property
    def is_working(self) -> bool:
        """Whether a node has accepted the stream or one of its watches, and the stream has no problem."""
        return (self.is_checked or bool(self._opened)) and self.problem is None and not self.is_over

    @property
    def has_backlog(self) -> bool:
        """Whether further events have arrived, which the job has not passed on yet."""
        stream = self._stream
        return stream is not None and bool(stream.received)

    def add(self, subscription: Subscription) -> bool:
        """Add a watch if the stream has room, and return whether it was added."""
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
            stream.stop()  # Wake the job, so that it reopens the stream. In the other cases, it notices the new watch by its next event.
        return True

    def remove(self, subscription: Subscription, is_garbage: bool = False) -> None:
        """Remove a watch. The node keeps sending its events until the stream reopens, because a removal alone is not worth a handshake.

        A report makes the node stop listing the watch. The garbage collector can interrupt any code, so it leaves that report to the job.
        """
        if not self.is_at_home:  # Do not take the lock: a fork may have ended the thread that held it.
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
        elif is_garbage:
            self._owes_ends = True
        elif not self.is_over:
            self._report_end(subscription)

    def _report_end(self, subscription: Subscription) -> None:
        outbox, indexes = self._route
        if outbox is not None and subscription in indexes:
            outbox.end_watch(indexes[subscription])

    def reopen_soon(self) -> None:
        """Make the stream reopen at its next event, without the watches that have left."""
        self._is_stale = True

    def forget(self) -> None:
        """Remove a stream that has ended from its client's shared streams."""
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
            await self._gather()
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
        except DoozerError:  # Each watch now opens its own stream, and so learns whether the error applies to it.
            self._sharing.note_refusal()
        finally:
            self._dissolve()

    async def _gather(self) -> None:
        pause, most = GATHER_TIME
        end = time.monotonic() + most
        while not (self.gathered.is_set or self.is_over) and (left := min(end, self._sharing.gather_until) - time.monotonic()) > 0:
            await self.gathered.wait(min(left, pause))
        self.gathered.set()

    async def _is_blocked(self) -> bool:
        """After the shared stream has failed to open, return whether only the streams of single watches work.

        A proxy that buffers or drops the route of shared streams would otherwise look like an outage.
        """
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
        """Pass the next events to their watches, or close the stream if it has to reopen."""
        stream = self._stream or await self._open()
        if stream is None:
            return
        if self._owes_ends:
            self._owes_ends = False
            for subscription in self._listed:
                if subscription not in self.subscriptions:
                    self._report_end(subscription)
        left = self._batch_left  # Read the time before _is_stale. Then either this job or add closes the stream for a new watch.
        if self._is_stale and left <= 0 and self._may_reopen(stream):
            self._drop()
            return
        event = await self._receive(stream, left if left > 0 else inf)
        if event is None:
            return
        if "watch" in event:
            self._pass_on(self._listed[int(event["watch"])], event)
        elif event.get("event") == "leave":
            self._nodes.choice.note_hand_over()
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

    async def _open(self) -> Stream | None:
        """Open the stream. If all nodes are too old for some watches, return None: those wait alone, so that they delay no other watch."""
        await self._await_resume()
        self._is_stale, self._waste = False, 0
        self._listed = list(self.subscriptions)
        for subscription in self._listed:
            subscription.take_gap()
        body = json.dumps({"watches": [subscription.spec for subscription in self._listed]}).encode()
        timeout = max(self._timeout, self._nodes.round_time)
        demanding = [subscription for subscription in self._listed if subscription.needs_new_node]
        reporting, entries = self._sharing.reporting, (entry_for(watch.reporter, watch.is_listed) for watch in self._listed)
        query, headers = NEW_RULES if demanding else {}, {"Content-Type": "application/json", **reporting.headers_for(entries)}
        try:
            stream = await self._nodes.open(WATCHES, query, headers, timeout, BEAT, self._attempts, body)
        except Unavailable as why:
            if why.reason != OLD_NODES or not demanding:
                raise
            for subscription in demanding:
                self._evict(subscription, None)
            return None
        self._waits, self._sharing.has_worked = False, True
        outbox = reporting.attach(stream, [watch.reporter for watch in self._listed])
        self._route = outbox, {watch: index for index, watch in enumerate(self._listed) if watch.is_listed}
        self._owes_ends = True  # A watch may have left during the request.
        return self._adopt(stream)

    def _readable_glob(self) -> str:
        return next((str(subscription.spec["glob"]) for subscription in list(self.subscriptions)), "")

    def _pass_on(self, subscription: Subscription, event: Event) -> None:
        if subscription.stream is None:  # The watch has left from a thread outside the event loop, so finish its removal here.
            self.remove(subscription)
        if subscription not in self.subscriptions:
            self._waste += size_of(event)
            if self._waste > MAX_WASTE:
                self._is_stale = True
        elif event.get("event") == "end":
            if json.loads(event["data"]).get("reason") == "NODE_FULL":
                self._sharing.note_refusal()
            self._evict(subscription, event)
        elif event.get("event") == "ask":
            if subscription.reporter is not None:
                subscription.reporter.note_ask(json.loads(event["data"])["rev"], subscription.spec["seen"])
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
