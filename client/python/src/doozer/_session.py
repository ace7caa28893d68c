"""Sessions, and what belongs to them: files, locks and elections."""

from __future__ import annotations

import contextlib
import itertools
import json
import logging
import os
import time
from functools import partial
from math import inf
from typing import Any, Callable, Literal, NamedTuple, get_args

from ._attempts import Attempts, Backoff
from ._client import BaseClient, Step, check, delete
from ._election_check import check_election
from ._errors import OUTAGES, Denied, DoozerError, Locked, Mismatch, NotFound, SessionLost, Unavailable
from ._leftovers import note_holder
from ._lock_guard import LockGuard
from ._process_label import process_label
from ._renewal import Renewer
from ._renewal import now as _now
from ._request import AS_HOLDER, AT_ONCE, Query, file_url
from ._runtime import Flag, Job, Signal
from ._slips import Seconds, seconds_of, warn_once
from ._stamps import Claim
from ._survey import try_to_spawn
from ._timeouts import CLOCK_CHECK, DOUBT, GRACE, QUEUE_TIME, WAIT
from ._values import ANY, MISSING, Value, encode, value_in, wait_limit

log = logging.getLogger(__package__)

MAX_LOOKS = 20  # reads a second with which a session checks the locks that the shared stream does not carry
PAUSE = 0.1  # seconds between two requests for a lock if the node does not wait
OVERRUN = 0.1  # seconds by which a poll may outlast the timeout of its lock: to end it early costs a connection
MAX_DOUBTS = 16  # beyond so many, the old ones share one search for their places
DENIED_PAUSE = 4.0  # the most seconds between two looks for a place that the session may not read
RELEASE_SHARE = 0.2  # of the client's timeout, which a release gets if that is more than GRACE
HELD = -1  # stands for a lock that this session has, or waits for
LINKS = "/ctl/link"  # has a file for each file of a session
TAKEN = "another session has the lock"

_TXN_HEADERS = {"Content-Type": "application/json", **AS_HOLDER}  # of a transaction that deletes a place of this session

SessionState = Literal["alive", "in doubt", "ended"]


def _widen_glob(glob: str, path: str) -> str:
    """Return a glob for a path, and for all that an earlier result matches."""
    if glob in ("", path):
        return path
    directory = glob.rpartition("/")[0]
    while directory and not path.startswith(directory + "/"):
        directory = directory.rpartition("/")[0]
    return directory + "/**"


def _deadline(timeout: float | None) -> float:
    limit = wait_limit(timeout)
    return inf if limit is None else _now() + limit


def _why_locked(told: dict[str, Any]) -> str:
    return f"{told['obstacle']} is in the way: a lock or an election needs a directory of its own" if "obstacle" in told else TAKEN


def _lock_error(detail: str, is_stray: bool) -> DoozerError:
    """Return the error of a wait that has run out. It is Locked only if another session has the lock."""
    if not is_stray:
        return Locked(detail, status=423)
    error = DoozerError(detail, status=409)
    error.reason = "STRAY_FILE"
    return error


class _Doubt(NamedTuple):
    """A place that the session may have in a queue: a node may still carry out an unanswered request, or has denied the look for it."""

    claim: Claim
    since: float
    due: float  # when the session next looks for their place


class BaseSession:
    """The logic of Session and AsyncSession."""

    def __init__(self, client: BaseClient, persistent: bool = False, turn: Signal | None = None) -> None:
        self.client = client
        self.persistent = persistent
        self.name = ""
        self._runtime = client._runtime
        self._process, self._scope = os.getpid(), self._runtime.scope()
        self._renewed = self._lease = 0.0
        self._ended = Flag(self._runtime)
        self._patience = 0.0  # seconds over which hedges are spread, if the cluster has many sessions
        self._problem: DoozerError | None = None  # why the latest renewal has failed
        self._renewer: Renewer = Renewer(self, client._nodes)
        self._jobs: list[Job] = []
        self._watcher: tuple[Job, Attempts] | None = None  # looks whether the held locks are still this session's
        self._guards: dict[tuple[str, int], LockGuard] = {}  # of that job, by path and token
        self._chores, self._watcher_bell = self._runtime.bell(), self._runtime.bell()  # wake _tend_locks, and that job
        self._unsaved: set[str] = set()  # locks whose place may be deleted, but not on disk
        self._left_locks = ""  # a glob for the locks whose place this session has deleted, or a lost request may still create
        self._search_at = inf  # when the places of such requests are next searched
        self._epoch = self._searched_epoch = ""  # of the latest renewal, and of the latest search for revived places
        self._turn: Signal = turn or self._runtime.signal()  # protects the state and the next three, and announces changes
        self._held: dict[str, int] = {}  # the tokens of the locks that the program may use
        self._lost_at = -inf  # when a doubt last cost the program its locks
        self._places: dict[str, int] = {}  # the locks of this session: HELD, or the token of a place that is still to be deleted
        self._doubts: dict[str, _Doubt] = {}  # by the path of the lock
        self._takers: dict[str, object] = {}  # the thread or task that has last asked for each of the places
        # A node gives a session one place in a queue. So further holders of a semaphore use extra sessions, which end with this one.
        self._extras: list[BaseSession] = []
        self._is_adding_extra = False
        self._options: tuple[Seconds | None, str] = None, ""  # the lease and the label, for the extra sessions

    async def _begin(self, lease: Seconds | None, label: str, attempts: Attempts | None = None) -> None:
        """Create the session, and its jobs."""
        self._options = lease, label
        seconds = None if lease is None else str(seconds_of("lease", lease))
        await note_holder(self, self._runtime)
        creation = attempts or Attempts(self._runtime)

        async def undo(request: Job) -> None:
            creation.abandoned.set()
            if creation.connection is not None:
                await request.join(GRACE)
            if self.name:
                await self._delete(GRACE)

        await self._runtime.guard(self._create({"lease": seconds, "label": label or process_label()}, creation), undo)
        try:
            self._jobs.append(self._runtime.spawn(self._renewer.run(), "doozer-session"))
            self._jobs.append(self._runtime.spawn(self._tend_locks(), "doozer-places"))
        except BaseException:
            self._end()
            await self._runtime.finish(self._delete(GRACE))
            raise

    async def _create(self, query: Query, attempts: Attempts) -> None:
        """Create the session. A lost answer does no harm: that session ends with its lease.

        If nodes that hang have used up half of the lease, create another session. That request begins with the node that answered.
        """
        for _ in range(2):
            self._renewed = _now()
            told = (await self.client._nodes.ask("POST", "/v1/sessions", query, None, AS_HOLDER, self.client.timeout, attempts=attempts)).json()
            self.name, self._lease = told["session"], told["lease_ms"] / 1000
            self._epoch = self._searched_epoch = told.get("epoch", "")
            self._patience = self.client._nodes.crowd.hint = told.get("patience_ms", 0) / 1000
            if _now() - self._renewed < self._lease / 2:
                return

    def _list_leftovers(self) -> list[str]:
        """See Holder."""
        return [] if self._ended.is_set else [f"the lock {path}" for path in self._held.copy()]

    @property
    def _own(self) -> bool:
        return self._process == os.getpid()

    @property
    def _left(self) -> float:
        """How many seconds the session lives without another renewal."""
        return self._renewed + 0.8 * self._lease - _now()

    @property
    def state(self) -> SessionState:
        """One of "alive", "in doubt" and "ended". It looks at the clock, so it is right also after the machine has slept."""
        if not self._own:
            return "ended"
        with self._turn:
            if self._ended.is_set:
                return "ended"
            if self._left >= 0:
                return "alive"
            if not self.persistent:
                self._end()
                return "ended"
            self._problem = self._problem or Unavailable("no node has answered the renewal of the session in time")
            if self._held:
                self._lost_at = _now() + self._left
            self._places.update(self._held)  # others may have these locks soon, so they are lost for good
            self._held.clear()
            return "in doubt"

    @property
    def alive(self) -> bool:
        """Whether the state is "alive". A persistent session can be alive again without its locks: ask Lock.held."""
        return self.state == "alive"

    @property
    def check(self) -> Step:
        """A step that lets a transaction succeed only while the session lives."""
        return check("/ctl/sess/" + self.name, ANY)

    async def _wait_lost(self, timeout: float | None) -> bool:
        return await self._until(lambda: self.state == "ended", timeout)

    async def _wait_change(self, state: SessionState, timeout: float | None) -> SessionState:
        if state not in get_args(SessionState):
            raise ValueError(f"the state of a session is one of {get_args(SessionState)}, not {state!r}")
        await self._until(lambda: self.state != state, timeout)
        return self.state

    async def _until(self, is_met: Callable[[], bool], timeout: float | None) -> bool:
        """Wait for a condition on the state, until the session ends at most. It goes by the clock, so also without the job that renews."""
        limit = wait_limit(timeout)
        end = time.monotonic() + (inf if limit is None else limit)
        while (state := self.state) != "ended" and not is_met():
            left = end - time.monotonic()
            with self._turn:
                lease, pause = self._lease, max(0.0, min(left, self._left if state == "alive" else WAIT))
                await self._turn.until(lambda: is_met() or self.state != state or self._lease != lease, pause)
            if left <= 0:
                break
        return is_met()

    def _end(self) -> None:
        self._ended.set()
        for bell in self._renewer.wake, self._chores, self._watcher_bell:
            bell.ring()
        with self._turn:
            for extra in self._extras:
                extra._end()
            self._turn.notify_all()

    def _tend(self) -> None:
        """See Renewable."""
        held, guards = self._held.copy().items(), self._guards.copy()
        is_unwatched = held != guards.keys()
        for guard in guards.values():
            is_unwatched |= not guard.is_live
        if is_unwatched:
            self._watcher_bell.ring()
        has_left_places = not {*self._places.copy().values()} <= {HELD}
        if is_unwatched or has_left_places or self._doubts or self._epoch != self._searched_epoch or _now() >= self._search_at:
            self._chores.ring()

    async def _tend_locks(self) -> None:
        """Watch the held locks, and delete the places that are left."""
        while not self._ended.is_set:
            await self._chores.wait()
            if self._ended.is_set:
                return
            if self._held and (self._watcher is None or await self._watcher[0].join(0)):
                self._begin_watcher()  # only now, so that a short lock costs no handshake
            with contextlib.suppress(DoozerError):  # the next turn tries again
                await self._resolve_doubts()
                await self._delete_places()
                await self._find_revived_places()
            await self._ended.wait(min(self._lease / 3, CLOCK_CHECK))

    def _begin_watcher(self) -> None:
        with self._turn:
            attempts = Attempts(self._runtime)
            if self._held and (job := try_to_spawn(self._runtime, self._watch_locks(attempts), "doozer-locks")):
                self._watcher = job, attempts

    async def _stop_watcher(self) -> None:
        if self._watcher is not None:
            job, attempts = self._watcher
            attempts.interrupt()
            self._watcher_bell.ring()
            await job.stop()
            await self.client._sharing.settle()

    async def _watch_locks(self, attempts: Attempts) -> None:
        """End each lock whose file another program deletes or writes. Locks without a live guard are read in turn."""
        guards = self._guards = {}
        try:
            while self.alive and not attempts.abandoned.is_set and (held := self._held.copy().items()):
                new = held - guards.keys() if self.client._sharing.is_offered else set()
                guards.update({(path, token): self._guard(path, token, token) for path, token in new})
                for released in guards.keys() - held:
                    guards.pop(released).leave()

                unguarded = [lock for lock in held - new if lock not in guards or not guards[lock].is_live]
                if unguarded and self.client._sharing.is_offered and (head_start := self.client._nodes.choice.head_start_of_renewals):
                    await attempts.abandoned.wait(3 * head_start)  # the stream mostly returns in this time, which saves a handshake
                for path, token in unguarded:
                    guard = guards.get((path, token))
                    if guard and guard.is_live:  # since this round began
                        continue
                    with contextlib.suppress(DoozerError):  # in an outage, the lease ends the lock
                        if guard := await self._read_lock(path, token, guard is None or guard.has_ended, attempts):
                            guards[path, token] = guard
                    await attempts.abandoned.wait(1 / min(len(unguarded), MAX_LOOKS))
                if new and not unguarded:
                    await attempts.abandoned.wait(CLOCK_CHECK)  # the stream has that long to accept them
                elif not unguarded:
                    await self._watcher_bell.wait()
        finally:
            while guards:
                guards.popitem()[1].leave()

    def _guard(self, path: str, token: int, after: int) -> LockGuard:
        guard = LockGuard(f"{path}/{self.name}-http", token, after, self.client._nodes.choice, partial(self._lose, path, token))
        self.client._sharing.add(guard)
        return guard

    async def _read_lock(self, path: str, token: int, lacks_guard: bool, attempts: Attempts) -> LockGuard | None:
        """End a lock that has another holder. Give it a guard if it lacks one, or else wait a while for its loss if it is the only lock."""
        rev, is_offered = 0, self.client._sharing.is_offered
        waits = lacks_guard and not is_offered and len(self._held) == 1
        attempts.queue_time = 0 if waits else QUEUE_TIME
        if lacks_guard and is_offered:
            query = {"glob": f"{path}/{self.name}-http"}
            rev = (await self.client._nodes.ask("GET", "/v1/walk", query, timeout=self.client.timeout, attempts=attempts)).json()["rev"]
        holder = await read_leader(self.client, path, token if waits else None, attempts)
        present = holder.token if holder else None
        if present and present < token:  # an earlier holder of a semaphore
            present = await self._find_place(path, self.client.timeout, attempts)
        if present != token:
            self._lose(path, token)
            return None
        return self._guard(path, token, rev) if rev else None

    def _lose(self, path: str, token: int) -> None:
        with self._turn:
            if self._holds(path, token):
                self._places[path] = self._held.pop(path)  # a file that was overwritten must not block the queue
                self._turn.notify_all()

    async def _renew(self) -> None:
        """Renew the session. If the cluster has ended it, it ends for this program, too."""
        attempts = Attempts(self._runtime)
        attempts.abandoned = self._ended
        await self._send_renewal(_now(), min(self._lease, self.client.timeout), attempts)

    async def _send_renewal(self, begun: float, timeout: float, attempts: Attempts, node: int | None = None) -> None:
        """Send a renewal, and count its answer from the time begun."""
        assumed = self._lease
        headers = {"Doozer-Lease-Ms": str(round(assumed * 1000)), **AS_HOLDER}
        try:
            answer = await self.client._nodes.ask("PUT", "/v1/sessions/" + self.name, headers=headers, timeout=timeout, attempts=attempts, node=node)
        except NotFound:
            self._end()
            return
        except DoozerError as why:
            if begun > self._renewed:
                self._problem = why
            if isinstance(why, Denied) and self.state == "in doubt":  # the program can no longer find out about its session
                self._end()
            raise
        with self._turn:
            if (state := self.state) != "ended":  # this look gives up the locks if the answer is late
                lease = self._lease
                self._note_answer(begun, assumed, answer.json())
                if state != "alive" or self._lease != lease:  # an ordinary renewal wakes no thread of the program
                    self._turn.notify_all()

    def _note_answer(self, begun: float, assumed: float, told: dict[str, Any]) -> None:
        """Count the answer to a renewal that has assumed a lease. Answers can come in any order."""
        lease, before = told["lease_ms"] / 1000, self._lease
        self._epoch = told.get("epoch", "")
        self._patience = self.client._nodes.crowd.hint = told.get("patience_ms", 0) / 1000
        if not told.get("not_renewed"):
            is_latest = begun >= self._renewed and assumed == self._lease
            self._renewed, self._lease = max(begun, self._renewed), lease if is_latest else min(lease, self._lease)
            self._problem = None
        elif lease < self._lease:  # count the shorter lease before any node does: a renewal is due, and the locks end no later
            self._renewed, self._lease = _now() - max(lease / 3, 0.8 * lease - self._left), lease
        if lease < max(assumed, before):
            self._renewer.wake.ring()

    def _check(self) -> None:
        if not self._own:
            raise SessionLost("the session belongs to the process that has forked this one: begin another session here")
        if self.state == "ended":
            raise SessionLost("the session has ended")

    async def _check_lost(self, why: NotFound) -> None:
        """Raise SessionLost if a request has failed because the session has ended."""
        try:
            await self._renew()
        except DoozerError:
            pass  # the job tries again
        if self.state == "ended":
            raise SessionLost("the session has ended") from why

    async def _set(self, path: str, value: Value) -> int:
        self._check()
        url, body = file_url("/v1/files", path), encode(value)
        try:
            answer = await self.client._nodes.ask("PUT", url, {"session": self.name}, body, timeout=self.client.timeout)
        except NotFound as why:
            await self._check_lost(why)
            raise
        return int(answer.json()["rev"])

    async def _lock(self, path: str, timeout: float | None, holders: int = 1) -> tuple[int, BaseSession]:
        """Take a lock or a semaphore. Return the token, and the session that holds it: this one, or an extra one."""
        if not isinstance(holders, int) or isinstance(holders, bool):
            raise TypeError(f"holders is a whole number, not {holders!r}")
        if holders < 1:
            raise ValueError(f"a semaphore has at least 1 holder, not {holders}")
        url, end = file_url("/v1/locks", path), _deadline(timeout)
        owner = await self._await_turn(path, end, holders)
        return await owner._take(url, path, b"", end, holders), owner

    async def _campaign(self, path: str, value: Value, timeout: float | None, attempts: Attempts | None = None) -> int:
        url, body, end = file_url("/v1/elections", path), encode(value), _deadline(timeout)
        await self._await_turn(path, end, 1)
        return await self._take(url, path, body, end, 1, attempts)

    async def _take(self, url: str, path: str, value: bytes, end: float, holders: int, given: Attempts | None = None) -> int:
        """Take a lock whose place _await_turn has reserved, and return its token."""
        attempts = given or Attempts(self._runtime)
        claim = attempts.claim = Claim()
        try:
            while True:
                work = self._await_lock(url, path, value, end, attempts, claim, holders)
                token = await self._runtime.guard(work, lambda job: self._withdraw(path, job, attempts))
                if self._hold(path, token):
                    break
                if await self._wait_change("in doubt", max(0.0, end - _now())) == "in doubt":
                    raise Unavailable("the session is in doubt, so it takes no lock")
        except BaseException:
            if attempts.unanswered:
                self._note_doubt(path, claim)  # before the next call has its turn
            patience = min(GRACE, self.client.timeout) if attempts.abandoned.is_set else self.client.timeout
            await self._runtime.finish(self._leave(path, 0, patience))  # else the session would get the lock later
            raise
        if attempts.unanswered:
            self._note_doubt(path, claim)
        return token

    def _note_doubt(self, path: str, claim: Claim) -> None:
        with self._turn:
            if earlier := self._doubts.get(path):
                claim.is_open_ended |= earlier.claim.is_open_ended
                for identity in earlier.claim.used:
                    claim.note_use(identity)
            self._doubts[path] = _Doubt(claim, _now(), _now())

    async def _withdraw(self, path: str, request: Job, attempts: Attempts) -> None:
        """Let a cancelled request for a lock end with an answer. A request that was only cut off could join the queue after the session has left it.

        The node answers as soon as the place is deleted, but the place may not exist yet.
        """
        attempts.abandoned.set()
        end, pause = _now() + GRACE, 0.005
        while attempts.connection is not None and _now() < end:
            with contextlib.suppress(DoozerError):  # _leave tries again
                await self._delete_place(path, 0, max(0.01, end - _now()))
            await request.join(pause)
            pause = min(2 * pause, PAUSE)

    async def _await_turn(self, path: str, end: float, holders: int) -> BaseSession:
        """Reserve the place of this session or an extra one in a queue, and return that session. Wait while other callers use all places."""

        def find_free() -> BaseSession | None:
            self._extras = [extra for extra in self._extras if extra.state != "ended"]
            return next((session for session in [self, *self._extras][:holders] if path not in session._places), None)

        def may_add() -> bool:
            return 1 + len(self._extras) < holders and not self._is_adding_extra

        self._check()  # After a fork, a thread that no longer exists may have the lock.
        while True:
            with self._turn:
                self._check()
                if owner := find_free():
                    owner._places[path], owner._takers[path] = HELD, self._runtime.caller()
                    return owner
                if not may_add():
                    if end == inf and holders == 1 and path in self._held and self._takers.get(path) == self._runtime.caller():
                        warn_once(f"the caller already has the lock {path}, and waits for itself: locks are not re-entrant")
                    left = end - _now()
                    if left <= 0 and not (self._is_adding_extra and 1 + len(self._extras) < holders):
                        raise Locked("this session has the lock already", status=423)
                    await self._turn.until(lambda: find_free() or may_add() or self._ended.is_set, min(left, 1.0) if left > 0 else PAUSE)
                    continue
                self._is_adding_extra = True
            await self._add_extra(end)

    async def _add_extra(self, end: float) -> None:
        """Begin an extra session. It shares the signal of this one, so that waiting callers notice its free places."""
        extra = BaseSession(self.client, self.persistent, self._turn)
        try:
            await extra._begin(*self._options)
            with self._turn:
                if not self._ended.is_set:
                    self._extras.append(extra)
                    return
            await self._runtime.finish(extra._close())
        except OUTAGES:
            if _now() >= end:
                raise
        finally:
            with self._turn:
                self._is_adding_extra = False
                self._turn.notify_all()

    async def _await_lock(self, url: str, path: str, value: bytes, end: float, attempts: Attempts, claim: Claim, holders: int) -> int:
        """Wait for the lock in the cluster's queue, and return the token."""
        choice, checked_at = self.client._nodes.choice, _now()
        wait = int(max(0.0, min(choice.poll_time, end - _now())))  # the cluster counts whole seconds, so a request for the rest has to end early
        cut, detail, is_stray = inf, TAKEN, False
        joins = wait > 0 and self.client._nodes.takes_claims  # a silent node would look like a busy lock, so the first answer is due at once
        has_earlier_place = path in self._doubts and not claim.is_sent
        while True:
            self._check()
            headers, joins = AT_ONCE if joins else None, False
            begun = _now()
            checked_at = begun if headers else checked_at
            why = _lock_error(detail, is_stray)
            try:
                if has_earlier_place:
                    await self._drop_earlier_place(path)
                    has_earlier_place = False
                query: Query = {"session": self.name, "wait": wait or None, "holders": holders if holders > 1 else None}
                timeout = min(cut, wait + self.client.timeout)
                sent = {**AS_HOLDER, **(headers or {})}
                told = (await self.client._nodes.ask("POST", url, query, value, sent, timeout=timeout, attempts=attempts)).json()
                if told["held"]:  # otherwise the session has a place in the queue, or the lock is not on disk yet
                    return int(told["token"])
                before, detail = detail, _why_locked(told)
                if detail not in (before, TAKEN):
                    log.warning("%s", detail)
                is_stray = "obstacle" in told
                why = _lock_error(detail, is_stray)
                if headers and _now() < min(begun + 1, end + OVERRUN - wait) and not attempts.abandoned.is_set:
                    continue
            except NotFound as lost:
                claim.current = None
                if not attempts.abandoned.is_set:
                    await self._check_lost(lost)  # otherwise another program has deleted the place in the queue
            except Mismatch:  # the place has the value of another campaign, or another number of holders
                has_earlier_place = True
            except Locked as refusal:
                why, detail, is_stray = refusal, refusal.detail, False
            except OUTAGES as problem:
                if cut == inf:
                    why = problem
            left = end - _now()
            if left <= 0 or attempts.abandoned.is_set:
                raise why
            if wait > 0 and _now() - begun < PAUSE:
                await self._ended.wait(min(PAUSE, left / 2))
            wait = max(1, int(min(choice.poll_time, left + OVERRUN)))
            cut = inf if left >= 1 else left + OVERRUN if left + OVERRUN > 1 else left
            joins = left > wait and self.client._nodes.takes_claims and choice.is_check_due(_now() - checked_at)

    async def _drop_earlier_place(self, path: str) -> None:
        """Void the unanswered requests of earlier calls, and delete their place: it has their value, and a late try would delete it."""
        doubt = self._doubts.get(path)
        with contextlib.suppress(Denied):  # the doubt stays, and the request for the lock reports the denial
            if doubt:
                await self._void_ids(path, doubt.claim)
            await self._delete_place(path, 0, self.client.timeout)
            with self._turn:
                if doubt and self._doubts.get(path) is doubt and not doubt.claim.is_open_ended:
                    del self._doubts[path]

    def _hold(self, path: str, token: int) -> bool:
        """Accept a lock that the cluster has granted, and return True, if the session is alive."""
        with self._turn:
            if not self.alive:
                return False
            self._held[path] = token
            return True

    def _holds(self, path: str, token: int) -> bool:
        return self.alive and self._held.get(path) == token

    @property
    def _release_time(self) -> float:
        """The seconds that a release or a close may take. They are few, because the lease has the same effect, and the program may be exiting."""
        return min(self.client.timeout, max(GRACE, RELEASE_SHARE * self.client.timeout))

    async def _release(self, path: str, token: int) -> None:
        """Release a lock, unless it is lost: then _tend_locks deletes its place."""
        if not self._own:
            return
        with self._turn:
            if not self._holds(path, token):
                return
            del self._held[path]
            self._turn.notify_all()
        await self._runtime.finish(self._leave(path, token, self._release_time))

    async def _leave(self, path: str, token: int, timeout: float) -> None:
        """Leave the queue of a lock, and let other threads or tasks join it. If no node answers, _tend_locks tries again."""
        if not self._held:
            await self._stop_watcher()
        if self.state == "ended":
            return
        done = False
        try:
            await self._runtime.release(partial(self._delete_place, path, token), timeout, GRACE)
            done = True
        except DoozerError as why:
            log.warning("the lock %s is not released yet: %s", path, why)
        finally:
            self._free(path, None if done else token)

    def _free(self, path: str, token: int | None) -> None:
        """Let other threads or tasks join the queue of a lock. With a token, the place in it is still to be deleted first."""
        with self._turn:
            if token is None:
                del self._places[path]
                self._takers.pop(path, None)
                self._turn.notify_all()
            else:
                self._places[path] = token

    async def _resolve_doubts(self) -> None:
        """Void the ids of unanswered requests, and mark the places for deletion that these have created before.

        A request without an id can resume at any time. So the looks for its place only become rarer.
        """
        for path, doubt in list(self._doubts.items()):
            (claim, since, due), now = doubt, _now()
            if now < due or not self.alive:
                continue
            token, is_denied = None, False
            try:
                await self._void_ids(path, claim)
                if path in self._places:
                    continue
                token = await self._find_place(path, self.client.timeout)
            except Denied:
                is_denied = True
            with self._turn:
                if self._doubts.get(path) is not doubt or path in self._places:  # the program has asked for the lock again
                    continue
                if token is not None:
                    self._places[path] = token
                self._doubts[path] = doubt._replace(due=now + min(now - since, DENIED_PAUSE if is_denied else DOUBT))
                if not claim.is_open_ended and not is_denied:
                    del self._doubts[path]
                elif now - since >= DOUBT and len(self._doubts) > MAX_DOUBTS:
                    del self._doubts[path]
                    self._left_locks, self._search_at = _widen_glob(self._left_locks, path), min(self._search_at, now + DOUBT)

    async def _void_ids(self, path: str, claim: Claim) -> None:
        """Void the ids of a claim. The job and a call for the lock can do so at the same time."""
        for identity in claim.used.copy():
            is_void = await self._void_id(path, identity)
            with self._turn:
                claim.is_open_ended |= not is_void
                if identity in claim.used:
                    claim.used.remove(identity)

    async def _void_id(self, path: str, identity: Query) -> bool:
        """Spend an id on a transaction that changes nothing. Return whether no request with it can write any more."""
        body = json.dumps({"steps": [delete(f"{path}/{self.name}-http", MISSING)]}).encode()
        try:
            await self.client._nodes.ask("POST", "/v1/txn", identity, body, _TXN_HEADERS, self.client.timeout)
        except (Denied, *OUTAGES):
            raise
        except DoozerError as why:
            return isinstance(why, Mismatch) or why.reason == "STALE_STAMP"
        return True

    async def _find_revived_places(self) -> None:
        """Mark the places for deletion that are back: a forced quorum can lose the release of a lock, and a lost request can resume."""
        epoch, name = self._epoch, f"/{self.name}-http"
        if (epoch != self._searched_epoch or _now() >= self._search_at) and self._left_locks:
            links = await self.client._walk(LINKS + self._left_locks + name, rules={})  # no link is a directory, so any node will do
            with self._turn:
                for link in links.files:
                    self._places.setdefault(link.path[len(LINKS) : -len(name)], 0)  # unless the program wants the lock
            self._search_at = max(self._search_at, _now() + DOUBT)
        self._searched_epoch = epoch

    async def _find_place(self, path: str, timeout: float, attempts: Attempts | None = None) -> int | None:
        """Return the token of this session's place in a queue, or None if it has none. A denial proves nothing, so it is raised."""
        try:
            answer = await self.client._nodes.ask("GET", file_url("/v1/files", f"{path}/{self.name}-http"), timeout=timeout, attempts=attempts)
        except DoozerError as why:
            if why.status // 100 != 4 or isinstance(why, Denied):
                raise
            return None
        return answer.rev or 0

    async def _delete_places(self) -> None:
        """Delete the places that are left, while the session is alive."""
        if _now() - self._lost_at < 0.2 * self._lease:
            return  # the holder gets as long to stop as before an expiry
        for path, token in list(self._places.items()):
            if token != HELD and self.alive:
                with contextlib.suppress(Denied):  # the next turn tries again
                    await self._delete_place(path, token, self.client.timeout)
                    self._free(path, None)

    async def _delete_place(self, path: str, token: int, timeout: float) -> None:
        """Delete a place in a queue, but not a later one, which a request that was delayed on its way could meet."""
        try:
            rev = token or await self._find_place(path, timeout)
        except Denied:
            if path in self._unsaved:
                raise
            self._note_doubt(path, Claim())  # the session may never have had the permission, so further calls must not wait for it
            return
        if rev is None and path not in self._unsaved:
            return
        self._unsaved.add(path)
        with self._turn:
            self._left_locks = _widen_glob(self._left_locks, path)
        try:
            await self._commit_durably(delete(f"{path}/{self.name}-http", MISSING if rev is None else rev or ANY), timeout)
        except Mismatch:  # another program has written or deleted the file
            await self._delete_place(path, 0, timeout)
        except DoozerError as why:
            if why.status // 100 != 4 or isinstance(why, Denied):  # otherwise the path can have no place
                raise
        self._unsaved.discard(path)

    async def _commit_durably(self, step: Step, timeout: float) -> None:
        """Repeat a step until it is on disk. In the fast mode, a repeated deletion finds no file, and would not wait by itself."""
        body = json.dumps({"steps": [step]}).encode()
        try:
            await self.client._nodes.ask("POST", "/v1/txn", {"durable": 1}, body, _TXN_HEADERS, timeout)
        except DoozerError as why:
            if why.status != 501:  # the cluster has no journals
                raise
            await self.client._nodes.ask("POST", "/v1/txn", None, body, _TXN_HEADERS, timeout)

    async def _close(self) -> None:
        """End the session. The caller protects this from cancellation."""
        sessions = [(session, session.state != "ended") for session in (self, *self._extras)]
        if self.state != "ended":
            self._end()
        for session, was_open in sessions:
            for job in session._jobs:
                await job.stop()
            if self._own:
                await session._stop_watcher()
            if was_open:
                await session._delete(min(self._lease, self._release_time))

    async def _delete(self, timeout: float) -> None:
        async def send(limit: float) -> None:
            await self.client._nodes.ask("DELETE", "/v1/sessions/" + self.name, headers=AS_HOLDER, timeout=limit)

        with contextlib.suppress(DoozerError):  # then the cluster ends the session after its lease
            await self._runtime.release(send, timeout, GRACE)


class BaseLock:
    """The logic of Lock and AsyncLock."""

    def __init__(self, session: BaseSession, path: str, token: int, owner: BaseSession | None = None) -> None:
        self.session = session
        self.path = path
        self.token = token  # higher than that of each earlier holder
        self._owner = owner or session  # the session that has the place in the queue
        self._released = False
        self._entries = itertools.count()  # counts the with statements, atomically
        self._after_loss = self._owner._lost_at  # a later grant can have the same token

    @property
    def check(self) -> Step:
        """A step that lets a transaction succeed only while this session has the lock."""
        return check(f"{self.path}/{self._owner.name}-http", self.token)

    @property
    def held(self) -> bool:
        """Whether the program may use the lock: it is neither released nor deleted, and its session has been alive all the time."""
        return not self._released and self._is_granted

    @property
    def _is_granted(self) -> bool:
        """Whether the session has had the lock all the time. Unlike held, it stays true after _give_up."""
        owner = self._owner
        return self.session.state != "ended" and owner._holds(self.path, self.token) and self._after_loss == owner._lost_at

    def _note_entered(self) -> None:
        """Raise an error unless the block of a with statement would run with the lock, and as its only user."""
        if next(self._entries) or self._released:
            raise DoozerError(f"the lock {self.path} is used up, and a with statement does not take it again: call the session each time")
        if not self.held:
            raise (DoozerError if self.session.alive else SessionLost)(f"the lock {self.path} is lost")

    def _give_up(self) -> None:
        """Tell the program that it no longer holds the lock. Its place stays until the session ends, so its check still passes."""
        with self._owner._turn:
            self._released = True
            self._owner._turn.notify_all()

    async def _wait_lost(self, timeout: float | None) -> bool:
        return await self._owner._until(lambda: not self.held, timeout)

    async def _release(self) -> None:
        if self.held:
            self._released = True
            await self._owner._release(self.path, self.token)


class Leader(NamedTuple):
    """The leader of an election."""

    value: bytes
    token: int


async def read_leader(client: BaseClient, path: str, known: int | None, attempts: Attempts | None = None) -> Leader | None:
    """Return the leader of an election, after a while or when it is not the one with the token known."""
    query: Query = {} if known is None else {"token": known, "wait": client._nodes.choice.poll_time}
    timeout = client.timeout + (0 if known is None else WAIT)
    answer = await client._nodes.ask("GET", file_url("/v1/elections", path), query, timeout=timeout, attempts=attempts)
    told = answer.json()["leader"]
    if told is None:
        if attempts is None:
            await check_election(client, path)
        return None
    return Leader(value_in(told), told["token"])


async def await_other_leader(client: BaseClient, path: str, known: Leader | None, attempts: Attempts) -> Leader | None:
    """Return the leader of an election when it is not the known one. This waits during an outage or a denial, until attempts are interrupted."""
    backoff, is_denied = Backoff.of_watches(), False
    token = None  # the first request does not wait, so a caller that always cancels early notices a silent node, too
    checked_at = _now()
    while not attempts.abandoned.is_set:
        checked_at = _now() if token is None else checked_at
        try:
            now = await read_leader(client, path, token, attempts)
        except OUTAGES:
            continue
        except Denied as why:
            if not is_denied:
                log.warning("the leader of %s cannot be read, and the loop keeps trying: %s", path, why)
            is_denied, token = True, None
            await attempts.abandoned.wait(backoff.next_pause())
        else:
            if now != known:
                return now
            is_denied = False
            is_prompt = token is not None and client._nodes.choice.is_check_due(_now() - checked_at)
            token = None if is_prompt else known.token if known else 0
    return known
