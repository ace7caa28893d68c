"""Service discovery: the instances of a service, from a mirror of its directory."""

from __future__ import annotations

import contextlib
from collections.abc import Iterable
from dataclasses import replace
from typing import NamedTuple

from ._client import File
from ._errors import OUTAGES, Denied, DoozerError, error_of
from ._instance import SERVICES, Instance, parse_instance, rank_of
from ._mirror import BaseMirror, View
from ._slips import warn_once


def glob_of_service(service: str) -> str:
    """Return the glob of the files of a service, or raise an error if its path cannot be a directory."""
    if not isinstance(service, str):
        raise TypeError(f"a service is the path of a directory, not {type(service).__name__}")
    if not service.startswith("/") or not service.strip("/") or "*" in service or "?" in service:
        raise error_of(400, "BAD_PATH", f"{service!r} is not the directory of a service, such as '{SERVICES}www'")
    return service.rstrip("/") + "/*"


class Instances(NamedTuple):
    """One state of a service, in the order of the names."""

    listed: tuple[Instance, ...]
    active: tuple[Instance, ...]


def mark_standbys(instances: Iterable[Instance]) -> Instances:
    """Return the state of a service with these instances, none of which is marked yet."""
    ranked = [(rank_of(instance), instance) for instance in instances]
    lowest = min((rank for rank, _ in ranked), default=0)
    listed = tuple(instance if rank == lowest else replace(instance, standby=True) for rank, instance in ranked)
    return Instances(listed, tuple(instance for instance in listed if not instance.standby))


class ServiceParser:
    """The check of a service's mirror. It parses only the files that have changed."""

    def __init__(self) -> None:
        self._parsed: dict[File, Instance | None] = {}  # the files of the latest view; None: unusable

    def __call__(self, view: View) -> Instances:
        known = self._parsed
        parsed = self._parsed = {file: known[file] if file in known else _parse_file(file) for file in view.values()}
        return mark_standbys(filter(None, parsed.values()))


def _parse_file(file: File) -> Instance | None:
    try:
        return parse_instance(file.path.rpartition("/")[2], file.value, file.rev)
    except ValueError as why:
        warn_once(f"the instance {file.path} is left out: {why}")
        return None


class BaseService:
    """The logic of Service and AsyncService."""

    def __init__(self, mirror: BaseMirror) -> None:
        self._mirror = mirror

    async def _check_directory(self) -> None:
        """Close the mirror and raise an error if the path is a file. Only warn if it looks like that of all services: instances may come later."""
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
        state: Instances = self._mirror.value
        return state

    @property
    def instances(self) -> list[Instance]:
        """All instances with a usable value, also standbys, in byte order of their names. The list belongs to the caller."""
        return list(self._state.listed)

    @property
    def active(self) -> list[Instance]:
        """The instances that should get requests: those that are no standbys."""
        return list(self._state.active)

    @property
    def problem(self) -> DoozerError | None:
        """Why the instances may be old, or why they are no longer followed. None while they are current."""
        return self._mirror.problem

    @property
    def age(self) -> float:
        """How many seconds ago a node last confirmed the instances, also those of a saved copy. 0 while there is no problem."""
        return self._mirror.age

    async def _await_other(self, known: Instances | None) -> Instances | None:
        """Return the state when it is not the known one, or None when the service is closed."""
        mirror = self._mirror
        while True:
            try:
                state = self._state
            except DoozerError:
                if mirror._closed:
                    return None
                raise
            if state != known:
                return state
            with mirror._changed:
                await mirror._until(lambda: mirror._view.value != known, None)
