"""The type of Client.nodes, whose blocking calls send any HTTP request to the cluster, with failover."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from ._attempts import Attempts
from ._nodes import Nodes
from ._request import Answer, Query
from ._stream import Stream
from ._threads import Threads, run_blocking


class BlockingStream:
    """A stream of server-sent events for threads. Its attribute events is a blocking iterator."""

    def __init__(self, stream: Stream) -> None:
        self.events: Iterator[dict[str, str]] = iter(lambda: run_blocking(stream.next_event()), None)
        self.stop = stream.stop
        self.close = stream.close


class BlockingNodes:
    """A blocking wrapper of the class Nodes, which describes the arguments of its calls."""

    def __init__(self, nodes: Nodes) -> None:
        self._nodes = nodes
        self.addresses = nodes.addresses
        self.user = nodes.user
        self.choice = nodes.choice
        self.round_time = nodes.round_time

    def ask(self, method: str, path: str, *args: Any, **named: Any) -> Answer:
        """Send a request to one node after the other until one answers, and return the answer."""
        return run_blocking(self._nodes.ask(method, path, *args, **named))

    def open(self, path: str, query: Query, headers: Mapping[str, str], timeout: float, silence: float) -> BlockingStream:
        """Return a stream of events from the first node that sends one."""
        opening = self._nodes.open(path, query, headers, timeout, silence, Attempts(Threads()))
        return BlockingStream(run_blocking(opening))
