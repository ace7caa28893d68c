"""Files and transactions."""

from __future__ import annotations

import base64
import io
import json
import numbers
import re
import ssl
import weakref
from collections.abc import Sequence
from typing import Any, NamedTuple

from ._attempts import Attempts
from ._errors import DoozerError, NotFound, error_of
from ._inbox import Budget
from ._nodes import Nodes
from ._request import NEW_RULES, Answer, Query, file_url, query_of_rules
from ._runtime import Runtime
from ._seen import SeenChanges
from ._sharing import Sharing
from ._slips import check_flag, check_steps
from ._values import ANY, Value, check_glob, check_rev, condition, decode, encode, lifetime_text, value_in
from ._weak import WeakBag

MAX_WALK = 5000  # files in one answer; most answers reach the node's limit of 1 MiB first
LONG_VALUE = 2048  # characters of base64 from which transaction_body copies them

Step = dict[str, Any]

_QUEUE_ENTRY = re.compile(r"/[A-Z2-7]{26}-[^/]+$")  # matches the name of a session's file in the queue of a lock


class File(NamedTuple):
    """A file with its value and revision."""

    path: str
    value: bytes
    rev: int

    @property
    def text(self) -> str:
        """The value as text, without a byte order mark. Line ends stay: most editors, and echo, add one at the end."""
        return decode(self.value)


class InstanceFile(File):
    """A file of a service, with the fields that a node has parsed from its value. It compares equal to the plain file."""

    instance: dict[str, Any]


def file_of(path: str, value: bytes, rev: int, instance: dict[str, Any] | None) -> File:
    """Return a file. instance is the key of that name in a node's answer or in a saved copy, if there is one."""
    if instance is None:
        return File(path, value, rev)
    file = InstanceFile(path, value, rev)
    file.instance = instance
    return file


def _files_in(listed: list[dict[str, Any]]) -> list[File]:
    """Return the files in the answer to a walk. A plain file with text needs no call of a Python function, which would double its cost."""
    new = tuple.__new__
    return [
        new(File, (told["path"], told["value"].encode(), told["rev"]))
        if "value" in told and "instance" not in told
        else file_of(told["path"], value_in(told), told["rev"], told.get("instance"))
        for told in listed
    ]


class Stat(NamedTuple):
    """What there is to know about a file besides its value. The times are seconds, or None if the file has no lifetime."""

    path: str
    size: int
    rev: int
    lifetime: float | None
    time_left: float | None  # the file stays at least so long


class Walk(NamedTuple):
    """Files, as they were at a revision of the whole store."""

    files: list[File]
    rev: int


class Entry(NamedTuple):
    """An entry of a directory: a file, or another directory."""

    name: str
    is_dir: bool
    rev: int


def check(path: str, rev: int) -> Step:
    """A step of a transaction that requires this revision of a file. 0: the file does not exist. -1: it exists."""
    return {"op": "check", "path": path, "rev": rev}


def put(path: str, value: Value, rev: int = ANY) -> Step:
    """A step that sets a file. With rev, it fails if the file was written or deleted after that revision, as Client.set does."""
    return {"op": "set", "path": path, "rev": rev, "base64": base64.b64encode(encode(value)).decode()}


def put_persistent(path: str, value: Value, rev: int = ANY) -> Step:
    """A step that sets a file as put does. Afterwards neither a session nor a lifetime deletes it."""
    return {**put(path, value, rev), "op": "set-persistent"}


def delete(path: str, rev: int = ANY) -> Step:
    """A step that deletes a file. rev works as in put. Without rev, a missing file is no error."""
    return {"op": "del", "path": path, "rev": rev}


def _may_take_lock(path: object, deletes: bool) -> bool:
    """Return whether a write may take a lock from its holder. A node of 1.11.0 would give that holder no time to stop."""
    return isinstance(path, str) and (bool(_QUEUE_ENTRY.search(path)) or (deletes and path.startswith("/ctl/sess/")))


def _needs_new_rules(step: Step) -> bool:
    """Return whether a step is a compare-and-set, or may take a lock. A program can make its own steps, and the node reports wrong ones."""
    if not isinstance(step, dict) or step.get("op") == "check":
        return False
    return (isinstance(step.get("rev"), int) and step["rev"] > 0) or _may_take_lock(step.get("path"), step.get("op") == "del")


def _query_of_now(now: bool) -> Query:
    check_flag("now", now)
    return {**NEW_RULES, "now": 1} if now else {}


def transaction_body(steps: Sequence[Step]) -> bytes:
    """Return the JSON of a transaction. Long values are only copied: json.dumps would take longer for them than all the rest of the call."""
    if not isinstance(steps, (list, tuple)) or not any(map(_has_long_value, steps)):
        return json.dumps({"steps": steps}).encode()
    body, separator = io.BytesIO(), '{"steps": ['  # each further copy of the whole would need new pages from the system
    for step in steps:
        if _has_long_value(step):
            rest = dict(step)
            text, rest["base64"] = rest.pop("base64"), ""  # now it is the last key
            body.writelines([(separator + json.dumps(rest).removesuffix('"}')).encode(), text.encode(), b'"}'])
        else:
            body.write((separator + json.dumps(step)).encode())
        separator = ", "
    body.write(b"]}")
    return body.getvalue()


def _has_long_value(step: Step) -> bool:
    """A program can make its own steps, so the text may need escapes. A node refuses other control characters in any form."""
    text = step.get("base64") if isinstance(step, dict) else None
    return isinstance(text, str) and len(text) >= LONG_VALUE and text.isascii() and not any(map(text.__contains__, '"\\\r\n'))


class BaseClient:
    """The logic of Client and AsyncClient."""

    def __init__(self, urls: str | Sequence[str], secret: Value | None, tls: ssl.SSLContext | None, timeout: float, runtime: Runtime) -> None:
        if not isinstance(timeout, numbers.Real) or not timeout > 0:
            raise ValueError("timeout is a number of seconds above 0")
        self._runtime: Runtime = runtime
        self._nodes: Nodes = Nodes(urls, secret, tls, runtime)
        weakref.finalize(self, self._nodes.close_idle)
        self.timeout: float = timeout
        self._seen_changes: SeenChanges = SeenChanges()
        self._sharing: Sharing = Sharing(self._nodes, runtime, timeout)
        self._budget: Budget = Budget()
        self.__observers: WeakBag[Attempts] = WeakBag()
        self._is_closed: bool = False

    def _check_open(self) -> None:
        """Raise an error after close. Otherwise a queued thread or task could open something that outlives the client."""
        if self._is_closed:
            raise DoozerError("the client is closed")

    def _begin_observer(self) -> Attempts:
        """Return the attempts of a new loop over leaders."""
        self._check_open()
        attempts = Attempts(self._runtime)
        self.__observers.add(attempts)
        return attempts

    def _end_observers(self) -> None:
        for attempts in self.__observers.members():
            attempts.interrupt()

    async def _read_file(self, path: str, query: Query) -> tuple[Answer, int]:
        """Return the answer about a file, and the file's revision."""
        try:
            answer = await self._nodes.ask("GET", file_url("/v1/files", path), query, timeout=self.timeout)
        except NotFound as why:
            raise NotFound(f"{path}: {why.detail}", why.code, why.status) from None
        if (rev := answer.rev) is None:
            raise error_of(409, "ISDIR", f"{path} is a directory")
        self._seen_changes.note(rev, path, rev)
        return answer, rev

    async def _get(self, path: str, rev: int | None = None, local: bool = False) -> File:
        check_flag("local", local)
        answer, found = await self._read_file(path, {"rev": rev, "local": 1 if local else None})
        return File(path, answer.body, found)

    async def _stat(self, path: str) -> Stat:
        answer, rev = await self._read_file(path, {})  # not HEAD, whose errors have no detail
        lifetime, left = (answer.fields.get(name) for name in ("doozer-lifetime", "doozer-time-left"))
        return Stat(path, len(answer.body), rev, float(lifetime) if lifetime else None, float(left) if left else None)

    async def _list(self, path: str) -> list[Entry]:
        entries: list[Entry] = []
        after, rev = None, None
        while True:
            try:
                answer = await self._nodes.ask("GET", file_url("/v1/files", path), {"after": after, "rev": rev}, timeout=self.timeout)
            except NotFound:
                return entries
            if answer.rev is not None:
                raise error_of(409, "NOTDIR", f"{path} is a file")
            told = answer.json()
            entries += [Entry(e["name"], "len" not in e, e.get("rev", 0)) for e in told["entries"]]
            after, rev = told.get("next"), told["rev"]
            if after is None:
                return entries

    async def _set(self, path: str, value: Value, rev: int | None, durable: bool, ttl: float | None) -> int:
        check_flag("durable", durable)
        query: Query = {"durable": 1 if durable else None, "ttl": None if ttl is None else lifetime_text(ttl)}
        written = await self._write_file("PUT", path, query, encode(value), rev)
        self._seen_changes.note(written, path, written)
        return written

    async def _delete(self, path: str, rev: int | None, now: bool) -> int:
        return await self._write_file("DELETE", path, _query_of_now(now), None, rev)

    async def _write_file(self, method: str, path: str, query: Query, body: bytes | None, rev: int | None) -> int:
        url, headers = file_url("/v1/files", path), None
        if _may_take_lock(path, method == "DELETE"):
            query = {**query, **NEW_RULES}
        if rev is not None:
            check_rev(rev)
            if rev > 0:
                query = {**query, **NEW_RULES, "since": rev}
            else:
                headers = condition(rev)
        answer = await self._nodes.ask(method, url, query, body, headers, self.timeout, repeatable=False)
        return int(answer.json()["rev"])

    async def _send(self, steps: Sequence[Step], repeatable: bool, timeout: float | None, now: bool) -> int:
        check_steps(steps)
        needs_new_rules = isinstance(steps, (list, tuple)) and any(map(_needs_new_rules, steps))
        query = _query_of_now(now) or (NEW_RULES if needs_new_rules else None)
        headers = {"Content-Type": "application/json"}
        answer = await self._nodes.ask("POST", "/v1/txn", query, transaction_body(steps), headers, timeout or self.timeout, repeatable)
        return int(answer.json()["rev"])

    async def _walk(self, glob: str, timeout: float | None = None, rules: Query | None = None) -> Walk:
        """Return the files of a glob. rules replaces the result of query_of_rules."""
        check_glob(glob)
        files: list[File] = []
        after, rev, rules = None, None, query_of_rules(glob) if rules is None else rules
        while True:
            query: Query = {"glob": glob, "after": after, "rev": rev, "values": 1, "limit": MAX_WALK, **rules}
            told = (await self._nodes.ask("GET", "/v1/walk", query, timeout=timeout or self.timeout)).json()
            after, rev = told.get("next"), int(told["rev"])
            page = _files_in(told["files"])
            self._seen_changes.note_files(rev, page)
            files += page
            if after is None:
                return Walk(files, rev)
