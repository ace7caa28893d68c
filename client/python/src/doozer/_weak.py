"""A set of weak references for several threads."""

from __future__ import annotations

import weakref
from typing import Generic, TypeVar

T = TypeVar("T")


class WeakBag(Generic[T]):
    """A set that does not keep its members alive. Unlike with a WeakSet, one thread can list the members while another thread adds some."""

    def __init__(self) -> None:
        self._members: weakref.WeakValueDictionary[int, T] = weakref.WeakValueDictionary()

    def add(self, member: T) -> None:
        """Add an object, unless it is already a member."""
        self._members[id(member)] = member

    def members(self) -> list[T]:
        """Return the objects that still exist, the oldest first."""
        return [member for reference in self._members.valuerefs() if (member := reference()) is not None]
