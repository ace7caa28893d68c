"""Check how the client chooses a near node. The table of the rule is the first argument. See internal/test/ext/clients/near_test.go."""

from __future__ import annotations

import asyncio
import http.server
import json
import queue
import sys
import threading
import time
from math import inf
from pathlib import Path
from typing import Callable

from stalls import ignore_stalls, skip

import doozer
from doozer import _choice, _failover, _survey


class Node(http.server.ThreadingHTTPServer):
    """A node without files. A far one answers no probe, so no check depends on the speed of the machine."""

    def __init__(self, state: str) -> None:
        super().__init__(("127.0.0.1", 0), Answer)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.state = state  # near, far or cut off
        self.asked: list[str] = []  # the paths, without those of probes
        self.probes = 0
        self.is_sick = False
        self.events: queue.Queue[str] = queue.Queue()  # for the latest watch; "" ends it
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def handle_error(self, *_: object) -> None:
        """Ignore that the client has given up a probe."""


class Answer(http.server.BaseHTTPRequestHandler):
    """Answers a request as the state of its node says."""

    server: Node

    def do_GET(self) -> None:
        """Answer a probe, a walk or a watch."""
        node, path = self.server, self.path.partition("?")[0]
        if path == "/readyz":
            node.probes += 1
            if node.state == "far":
                self.rfile.read()
                return
        elif path != "/v1/access":
            node.asked.append(path)
            time.sleep(0.01)  # so the answer does not show that the node is within the usual margin
        is_watch = path == "/v1/watch" and node.state != "cut off"
        self.send_response(503 if node.state == "cut off" else 200)
        self.send_header("Content-Type", "text/event-stream" if is_watch else "application/json")
        if node.is_sick and path != "/readyz":
            self.send_header("Doozer-Sick", "0")
        self.end_headers()
        if not is_watch:
            self.wfile.write(b'{"error": "OTHER", "rev": 5, "files": []}')
            return
        events = node.events = queue.Queue()
        events.put(f": up to here\nid: {self.headers.get('Last-Event-ID', 5)}\n\n")
        while text := events.get():
            self.wfile.write(text.encode())

    def log_message(self, *_: object) -> None:
        """Log nothing."""


def repeat(step: Callable[[], object], until: Callable[[], object]) -> None:
    """Repeat a step until a condition holds."""
    for _ in range(3000):
        if until():
            return
        step()
        time.sleep(0.02)
    raise AssertionError("the condition never holds")


def check_rule() -> None:
    """The rule is that of the table."""
    cases = json.loads(Path(sys.argv[1]).read_text(encoding="utf-8"))["steps"]
    assert cases
    for case in cases:
        want = _survey.Step(**{name: inf if value is None else value for name, value in case["step"].items()})
        assert _survey.next_step([_survey.Probe(*probe) for probe in case["probes"]], case["count"], 6) == want, case


def check_first_request() -> None:
    """The first request goes to a near node that works, and clients spread over several of them."""
    nodes = [Node(state) for state in ("far", "cut off", "near", "near")]
    for _ in range(30):
        doozer.Client([node.url for node in nodes], timeout=600).walk("/*")
    assert [bool(node.asked) for node in nodes] == [False, False, True, True], [node.asked for node in nodes]


def check_no_probes() -> None:
    """A client with one address, or at a node within the margin, has no reason to probe."""
    nodes = [Node("near"), Node("near")]
    doozer.Client(nodes[0].url, timeout=600).walk("/*")
    db = doozer.Client([node.url for node in nodes], timeout=600)
    db.nodes.choice._margin = 600
    for _ in range(5):
        db.walk("/*")
        db.nodes.choice._quickest = [700, 700]  # as if load had delayed the probe
        skip(_choice.LAST_LOOK)
    assert sum(node.probes for node in nodes) == 1


def check_way_back() -> None:
    """A mirror goes to the next nearest node. It returns to the nearest one without reading its files again."""
    own, next_nearest, far = nodes = [Node("near"), Node("far"), Node("far")]
    db = doozer.Client([node.url for node in nodes], timeout=600)
    db.nodes.choice._margin = 0  # so no node is beyond comparison
    with db.mirror("/*") as mirror:
        own.state, next_nearest.state = "cut off", "near"
        own.events.put("")
        repeat(lambda: None, until=lambda: next_nearest.asked and mirror.problem is None)

        own.state, own.asked, next_nearest.state = "near", [], "far"
        db.nodes.choice._quickest[1] = 600
        skip(_choice.AVOID_TIME)  # less than the silence that ends a watch
        revs = iter(range(6, 10_000))
        repeat(lambda: next_nearest.events.put(f": up to here\nid: {next(revs)}\n\n"), until=lambda: own.asked)
        assert (own.asked, next_nearest.asked, far.asked, mirror.problem) == (["/v1/watch"], ["/v1/watch"], [], None)


def check_stream_after_hedge() -> None:
    """A working stream stays when a hedge has moved the requests. The next one opens at their node."""
    own, other = Node("near"), Node("far")
    db = doozer.Client([own.url, other.url], timeout=600)
    with db.mirror("/*") as mirror:
        db.nodes.choice.look_around = lambda: None
        db.nodes.choice.begin_with(1)
        own.events.put('id: 6\n\nevent: set\nid: 7\ndata: {"path": "/a", "rev": 7, "value": ""}\n\n')
        mirror.wait(7)
        assert not other.asked
        own.events.put("")
        repeat(lambda: None, until=lambda: other.asked)


def check_sick_node() -> None:
    """A client stays at a sick node while the others are sick or far. Then it moves with its mirror, which notices nothing."""
    own, sick, other = nodes = [Node("near"), Node("far"), Node("far")]
    db, revs = doozer.Client([node.url for node in nodes], timeout=600), iter(range(6, 10_000))
    choice = db.nodes.choice

    def beat() -> None:
        own.events.put(f": sick 0\n: up to here\nid: {next(revs)}\n\n")
        choice._look_pause = 0.05
        assert mirror.problem is None

    with db.mirror("/*") as mirror:
        own.is_sick = sick.is_sick = True
        sick.state = other.state = "near"
        choice._ring, choice._margin, choice._is_nearer = [0, 1, 2], 600, lambda _, node: node == 2
        repeat(beat, until=lambda: other.probes > 3)
        assert choice.first == 0 and not sick.asked and not other.asked
        del choice._is_nearer
        repeat(beat, until=lambda: other.asked)
        db.walk("/*")
        assert (sick.asked, other.asked) == ([], ["/v1/watch", "/v1/walk"])

        other.is_sick, begun = True, time.monotonic()  # a second move is slow
        db.walk("/*")
        assert choice._look_at >= begun + 30


def check_late_answers() -> None:
    """A client stays at its node when that answers late, and another one is no quicker than it has been."""
    own, other = Node("near"), Node("far")
    db = doozer.Client([own.url, other.url], timeout=600)
    db.walk("/*")
    db.nodes.choice._quickest[0] = db.nodes.choice._margin + 1e-6
    own.state, other.state = "far", "near"

    def ask_later() -> None:
        skip(_choice.LAST_LOOK / 10)
        db.walk("/*")

    repeat(ask_later, until=lambda: other.probes > 3)
    assert not other.asked


async def check_close() -> None:
    """No look for a nearer node outlives a client for asyncio."""
    nodes = [Node("near"), Node("far")]
    async with doozer.AsyncClient([node.url for node in nodes], timeout=600) as db:
        db.nodes.choice._margin = 0
        await db.walk("/*")
        nodes[0].state = "far"
        skip(_choice.LAST_LOOK)
        await db.walk("/*")
        assert len(asyncio.all_tasks()) > 1
    assert len(asyncio.all_tasks()) == 1, asyncio.all_tasks()


def main() -> None:
    """Run all checks."""
    ignore_stalls()
    _choice.SURVEY_TIME = vars(sys.modules["doozer._nodes"])["SURVEY_TIME"] = 60
    _failover.LEAST_LATE = _failover.LONG_SILENCE = 600  # on a busy machine, hedges would rightly reach far nodes
    for check in (check_rule, check_first_request, check_no_probes, check_way_back, check_stream_after_hedge, check_sick_node, check_late_answers):
        check()
    asyncio.run(check_close(), debug=False)  # that would report the skipped time
    print("all is well")


main()
