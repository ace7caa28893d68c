"""Service discovery: the instances of a service, from a mirror of its directory."""

from __future__ import annotations

import bisect
import contextlib
import random
from collections.abc import Callable, Iterable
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


class Instances(NamedTuple):
    """The instances of a service at one revision, sorted by name: all of them, and those that are not standbys."""

    listed: tuple[Instance, ...]
    active: tuple[Instance, ...]
    # Each active instance has as many tickets as its share. Those of active[i] are range(bounds[i], bounds[i + 1]).
    bounds: tuple[int, ...]
    places: dict[str, int]  # the index in active, by name

    def pick(self, draw: Callable[[int], int], excluded: Iterable[Instance]) -> Instance | None:
        """Return the active instance that has a drawn ticket, or None. draw(n) returns a number in range(n)."""
        places = {self.places[instance.name] for instance in excluded if instance.name in self.places}
        skipped = [range(self.bounds[i], self.bounds[i + 1]) for i in sorted(places)]
        count = self.bounds[-1] - sum(map(len, skipped))
        if not count:
            return None
        ticket = draw(count)
        for tickets in skipped:
            if ticket >= tickets.start:
                ticket += len(tickets)
        return self.active[bisect.bisect_right(self.bounds, ticket) - 1]


class ServiceParser(InstancesCheck):
    """The check function of a service's mirror, which turns the files into instances. The usable ones with the lowest rank are active."""

    def __init__(self) -> None:
        # The latest view's instances by path, each with the file that it was made from. Most files stay the same from view to view.
        self._known: dict[str, tuple[File, dict[str, Any], Instance | None]] = {}

    def __call__(self, view: View) -> Instances:
        before, known = self._known, {}
        for file in view.values():
            entry = before.get(file.path)
            known[file.path] = entry if entry and entry[0] is file else (file, _fields_of(file), None)
        usable = [entry for entry in known.values() if "unusable" not in entry[1]]
        lowest = min((fields["rank"] for _, fields, _ in usable), default=0)

        listed, bounds = [], [0]
        for file, fields, instance in usable:
            is_standby = fields["rank"] != lowest
            if instance is None or instance.standby != is_standby:
                instance = _instance_of(file, fields, is_standby)
                known[file.path] = file, fields, instance
            listed.append(instance)
            if not is_standby:
                bounds.append(bounds[-1] + fields["share"])
        self._known = known
        active = tuple(instance for instance in listed if not instance.standby)
        return Instances(tuple(listed), active, tuple(bounds), {instance.name: i for i, instance in enumerate(active)})


def _fields_of(file: File) -> dict[str, Any]:
    fields = file.instance if isinstance(file, InstanceFile) else read_raw(file.value)
    if "unusable" in fields:
        warn_once(f"the instance {file.path} is left out: {fields['unusable']}")
    return fields


def _instance_of(file: File, fields: dict[str, Any], is_standby: bool) -> Instance:
    name, tags = file.path.rpartition("/")[2], tuple(fields.get("tags", ()))
    address, host, port = fields["address"], fields["host"], fields["port"]
    return Instance(name, address, host, port, fields["priority"], fields["weight"], tags, is_standby, file.value, file.rev)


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
