"""Service discovery: the instances of a service, from a mirror of its directory."""

from __future__ import annotations

import bisect
import contextlib
import random
from collections.abc import Callable, Iterable, Mapping
from dataclasses import replace
from itertools import accumulate
from math import inf
from operator import attrgetter
from typing import Any, NamedTuple

from ._client import File, InstanceFile
from ._errors import OUTAGES, Denied, DoozerError, NoInstance, error_of
from ._instance import SERVICES, Instance, directory_of
from ._mirror import BaseMirror, InstancesCheck, View
from ._raw_instance import read_raw
from ._slips import warn_once

_random = random.SystemRandom()  # Forked workers, and programs that seed the module random, must not all pick the same servers.


def glob_of_service(service: str) -> str:
    """Return the glob of the files of a service, or raise an error if its path cannot be a directory."""
    if not isinstance(service, str):
        raise TypeError(f"a service is a name or the path of a directory, not {type(service).__name__}")
    service = directory_of(service)
    if not service.startswith("/") or not service.strip("/") or "*" in service or "?" in service:
        raise error_of(400, "BAD_PATH", f"{service!r} is not the directory of a service, such as '{SERVICES}www'")
    return service.rstrip("/") + "/*"


class _Entry(NamedTuple):
    """A usable instance, with the fields that decide which requests it gets."""

    name: str
    rank: int
    share: int
    tickets: int  # the share of an active instance, and 0 for a standby
    instance: Instance


class Instances:
    """The usable instances of a service at one revision, sorted by name. Those with the lowest rank are active. It never changes."""

    def __init__(self, entries: list[_Entry], listed: list[Instance], lowest: float, tickets: int) -> None:
        self._entries = entries
        self.listed = listed  # the instances of the entries
        self._lowest = lowest  # the rank of the active instances; inf without instances
        self._tickets = tickets  # the sum over all entries
        self._active: list[Instance] | None = None  # None until the program asks for them
        self._bounds: list[int] = []  # The tickets of listed[i] are range(_bounds[i], _bounds[i + 1]). The first pick computes them.

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Instances) and self._entries == other._entries

    @property
    def active(self) -> list[Instance]:
        """The instances that are not standbys. The caller must not change the list."""
        if self._active is None:
            self._active = [instance for instance in self.listed if not instance.standby]
        return self._active

    def updated(self, files: Iterable[tuple[str, File | None]]) -> Instances:
        """Return the instances after some files have changed. Each file comes after its path, and is None if it was deleted.

        The other instances cost only two copies of a list, unless another rank becomes active.
        """
        entries, listed, lowest, tickets = self._entries.copy(), self.listed.copy(), self._lowest, self._tickets
        for path, file in files:
            name = path.rpartition("/")[2]
            at, is_known = _find_entry(entries, name)
            if is_known:
                tickets -= entries[at].tickets
                del entries[at], listed[at]
            if file is not None and "unusable" not in (fields := _fields_of(file)):
                lowest = min(lowest, fields["rank"])
                entry = _entry_of(name, file, fields, fields["rank"] != lowest)
                tickets += entry.tickets
                entries.insert(at, entry)
                listed.insert(at, entry.instance)
        return Instances(entries, listed, lowest, tickets) if tickets and lowest == self._lowest else _activate_lowest(entries)

    def pick(self, draw: Callable[[int], int], excluded: Iterable[Instance]) -> Instance | None:
        """Return the active instance that has a drawn ticket, or None. draw(n) returns a number in range(n)."""
        bounds = self._bounds = self._bounds or [0, *accumulate(map(attrgetter("tickets"), self._entries))]
        found = {_find_entry(self._entries, instance.name) for instance in excluded}
        skipped = [range(bounds[at], bounds[at + 1]) for at, is_known in sorted(found) if is_known]
        count = self._tickets - sum(map(len, skipped))
        if not count:
            return None
        ticket = draw(count)
        for tickets in skipped:
            if ticket >= tickets.start:
                ticket += len(tickets)
        return self.listed[bisect.bisect_right(bounds, ticket) - 1]


def _find_entry(entries: list[_Entry], name: str) -> tuple[int, bool]:
    """Return the index at which a name belongs, and whether the entry there has that name."""
    at = bisect.bisect_left(entries, (name,))
    return at, at < len(entries) and entries[at].name == name


def _activate_lowest(entries: list[_Entry]) -> Instances:
    """Return the instances in which exactly those with the lowest rank are active. This changes the list."""
    lowest = min((entry.rank for entry in entries), default=inf)
    for at, entry in enumerate(entries):
        if (is_standby := entry.rank != lowest) != entry.instance.standby:
            entries[at] = entry._replace(tickets=0 if is_standby else entry.share, instance=replace(entry.instance, standby=is_standby))
    return Instances(entries, [entry.instance for entry in entries], lowest, sum(entry.tickets for entry in entries))


class ServiceParser(InstancesCheck):
    """The check function of a service's mirror, which turns the files into instances."""

    def __call__(self, view: View) -> Instances:
        return _activate_lowest([]).updated(view._files.as_dict().items())

    def update(self, value: Instances, changed: Mapping[str, File | None]) -> Instances:
        """See InstancesCheck."""
        return value.updated(changed.items())


def _fields_of(file: File) -> dict[str, Any]:
    fields = file.instance if isinstance(file, InstanceFile) else read_raw(file.value)
    if "unusable" in fields:
        warn_once(f"the instance {file.path} is left out: {fields['unusable']}")
    return fields


def _entry_of(name: str, file: File, fields: dict[str, Any], is_standby: bool) -> _Entry:
    address, host, port, tags = fields["address"], fields["host"], fields["port"], tuple(fields.get("tags", ()))
    meta, warning = dict(fields.get("meta", ())), fields.get("warning", False)
    instance = Instance(name, address, host, port, fields["priority"], fields["weight"], tags, is_standby, file.value, file.rev, meta, warning)
    return _Entry(name, fields["rank"], fields["share"], 0 if is_standby else fields["share"], instance)


class BaseService:
    """The code that Service and AsyncService share."""

    def __init__(self, mirror: BaseMirror) -> None:
        self._mirror = mirror

    async def _check_directory(self) -> None:
        """Check the path of a service that has no instances.

        If the path is a file, close the mirror and raise an error. If it has only directories, as /services does, only warn, because
        instances may come later.
        """
        mirror, path = self._mirror, self._mirror._glob.removesuffix("/*")
        try:
            if len(mirror._view) or mirror.problem is not None:
                return
            with contextlib.suppress(Denied, *OUTAGES):
                entries = await mirror._client._list(path)
                if entries and all(entry.is_dir for entry in entries):
                    warn_once(f"{path} has directories, but no instances: did you mean '{path}/{entries[0].name}'?")
        except BaseException:
            await mirror._client._runtime.finish(mirror._close())
            raise

    @property
    def _state(self) -> Instances:
        state: Instances = self._mirror.view.value
        return state

    @property
    def instances(self) -> list[Instance]:
        """All instances with a usable value, including standbys, in byte order of their names. The caller may change the list."""
        return list(self._state.listed)

    @property
    def active(self) -> list[Instance]:
        """The instances that should get requests, which are all except the standbys."""
        return list(self._state.active)

    def pick(self, *excluded: Instance) -> Instance:
        """Return one of the active instances at random, in proportion to their weights, or raise NoInstance.

        Call it for each request: it reads from memory, and its cost is logarithmic in the number of instances. To retry a request at
        another server, pass the instances that have failed.
        """
        if not all(isinstance(instance, Instance) for instance in excluded):
            raise TypeError("pick takes the instances to leave out, as in pick(*failed)")
        if picked := self._state.pick(_random.randrange, excluded):
            return picked
        raise NoInstance(f"{self._mirror._glob.removesuffix('/*')} has no active instance") from self.problem

    @property
    def problem(self) -> DoozerError | None:
        """The error that makes the instances stale, or that has stopped their updates. It is None while they are current."""
        return self._mirror.problem

    @property
    def age(self) -> float:
        """The seconds since a node last confirmed the instances, even if they come from a saved copy. It is 0 while problem is None."""
        return self._mirror.age

    async def _await_other(self, known: Instances | None) -> Instances | None:
        """Wait until the instances differ from known, and return them. Return None when the service is closed."""
        mirror = self._mirror
        while True:
            try:
                state: Instances | None = self._state
            except Denied:  # A rule forbids the files, and can be undone.
                state = known
            except DoozerError:
                if mirror._closed:
                    return None
                raise
            if state != known:
                return state
            with mirror._changed:
                await mirror._until(lambda: mirror._view.value != known and not mirror._forbidden, None)
