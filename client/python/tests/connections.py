"""Check how the client reuses and limits its connections."""

from __future__ import annotations

import asyncio
import http.server
import os
import socket
import threading
import time
import warnings
from concurrent.futures import ThreadPoolExecutor
from typing import Any
from unittest import mock

from stalls import ignore_stalls, skip

import doozer
from doozer import _pool


class Node(http.server.ThreadingHTTPServer):
    """A node that notes the connection of each request."""

    request_queue_size = 128

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Answer)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.asked: list[socket.socket] = []
        self.forced: list[str | None] = []
        self.goes_on = threading.Event()
        self.turns = threading.Semaphore(0)
        threading.Thread(target=self.serve_forever, daemon=True).start()


class Answer(http.server.BaseHTTPRequestHandler):
    """Answers a request without a body as its path says."""

    server: Node
    protocol_version = "HTTP/1.1"

    def do_GET(self) -> None:
        """Answer at once, late or never."""
        self.server.asked.append(self.connection)
        self.server.forced.append(self.headers["Doozer-Forced"])
        if "slow" in self.path:
            self.server.goes_on.wait()
        if "paced" in self.path:
            self.server.turns.acquire()
        if "lost" in self.path:
            self.close_connection = True
            return
        rest = b'Transfer-Encoding: chunked\r\n\r\n9\r\n{"rev":1}\r\n0\r\n\r\n' if "chunks" in self.path else b'Content-Length: 9\r\n\r\n{"rev":1}'
        if "forced" in self.path:
            rest = f"Doozer-Forced: {self.path[-1]}\r\n".encode() + rest
        self.wfile.write(b'HTTP/1.1 200 OK\r\nETag: "1"\r\n' + rest)

    do_PUT = do_GET


def check_reuse(node: Node, db: doozer.Client) -> None:
    """Requests share a connection. A write takes none that is closed, pings an old one first, and is sent only once."""
    for path in ("/a", "/chunks", "/a"):
        db.get(path)
        db.set(path, "")
    assert len(set(node.asked)) == 1
    node.asked[-1].shutdown(socket.SHUT_RDWR)
    while db._nodes._pools[0]._idle[0][1].is_quiet():
        time.sleep(0.005)
    db.set("/a", "")
    skip(_pool.MAX_IDLE_FOR_WRITE + 1)
    db.set("/a", "")
    assert isinstance(ThreadPoolExecutor().submit(db.set, "/lost", "").exception(), doozer.OutcomeUnknown)
    assert (len(node.asked), len(set(node.asked))) == (10, 2)


def check_forced(node: Node, db: doozer.Client) -> None:
    """Requests name the latest forced cluster that has answered."""
    for path in ("/forced2", "/forced1", "/a", "/forced3", "/a"):
        db.get(path)
    assert node.forced == [None, "2", "2", "2", "3"], node.forced


def check_limit(node: Node, db: doozer.Client) -> None:
    """Reads wait for their turn, and neither renewals nor waits are behind them."""
    db.get("/a")  # a new client would redial
    node.asked.clear()
    with ThreadPoolExecutor(50) as threads:
        reads = [threads.submit(db.get, "/slow") for _ in range(50)]
        while len(node.asked) + len(db._nodes._pools[0].requests._waiting) < len(reads):
            time.sleep(0.005)
        ask(db, "PUT", "/v1/sessions/s")
        ask(db, "GET", "/v1/elections/e", {"wait": 1})
        count = len(node.asked)
        node.goes_on.set()
    assert count == _pool.LANE_WIDTH + 2 and all(read.result().rev == 1 for read in reads), count


def check_burst(node: Node, db: doozer.Client) -> None:
    """Requests do not time out in a queue that moves, although all together take longer than the timeout."""
    lane = db._nodes._pools[0].requests = _pool.Lane(1)
    with ThreadPoolExecutor(8) as threads:
        reads = [threads.submit(db.get, "/paced") for _ in range(8)]
        for served in range(len(reads)):
            while (len(node.asked), len(lane._waiting)) != (served + 1, len(reads) - served - 1):
                assert not any(read.done() and read.exception() for read in reads)
                time.sleep(0.005)
            skip(db.timeout / 5)
            node.turns.release()
    assert all(read.result().rev == 1 for read in reads)


def ask(db: doozer.Client, *args: Any) -> None:
    """Send any request, with either client."""
    answer = db.nodes.ask(*args)
    if asyncio.iscoroutine(answer):
        globals()["ON_LOOP"](lambda: answer)


def check_fork(node: Node, db: doozer.Client) -> None:
    """A forked process leaves the connection to its parent."""
    db.get("/a")
    warnings.filterwarnings("ignore", ".*fork", DeprecationWarning)
    child = os.fork()
    if child == 0:
        os._exit(db.get("/a").rev - 1)
    assert os.waitpid(child, 0)[1] == 0
    db.get("/a")
    assert node.asked[0] is node.asked[2] is not node.asked[1]


def check_loops(node: Node, _: doozer.Client) -> None:
    """A client that is never closed works in one loop after the other. An open socket would cause a warning."""
    db = doozer.AsyncClient(node.url, timeout=60)
    assert [asyncio.run(db.get("/a"), debug=False).rev for _ in range(2)] == [1, 1]


def check_redials(_: Node, db: doozer.Client) -> None:
    """Each request dials once, and their further dials have a common budget."""
    dials = []

    async def refuse(*_: object) -> None:
        dials.append(time.monotonic())
        raise ConnectionRefusedError

    db._runtime.connect, db.timeout = refuse, 0.5
    with ThreadPoolExecutor(20) as threads:
        reads = [threads.submit(db.get, "/a") for _ in range(20)]
    assert all(isinstance(read.exception(), doozer.Unavailable) for read in reads)
    assert len(dials) <= 2 * len(reads) + (max(dials) - min(dials)) / _pool.REDIAL_PAUSE, len(dials)


def check_dials(node: Node, db: doozer.Client) -> None:
    """Requests take turns at dialing, and a renewal does not wait for them."""
    lane, connect, dials = db._nodes._pools[0].dials, db._runtime.connect, []

    async def connect_late(*args: Any) -> Any:
        dials.append(args)
        while len(dials) <= _pool.BUSY_DIALS:
            await db._runtime.sleep(0.005)
        return await connect(*args)

    db.nodes.choice.lateness.note_latency(False, 600, 0)  # so nothing is late
    db._runtime.connect = connect_late
    with mock.patch("doozer._nodes.LEAST_LATE", 600), ThreadPoolExecutor(12) as threads:
        polls = [threads.submit(ask, db, "GET", "/v1/slow", {"wait": 1}, None, None, 600) for _ in range(12)]
        while (len(dials), len(lane._waiting)) != (_pool.BUSY_DIALS, len(polls) - _pool.BUSY_DIALS):
            time.sleep(0.005)
        ask(db, "PUT", "/v1/sessions/s")
        while len(node.asked) <= len(polls):
            time.sleep(0.005)
        node.goes_on.set()
    assert all(poll.exception() is None for poll in polls)


def check_queue_moves(node: Node, _: doozer.Client) -> None:
    """Calls in the queue of a node that fails do not try it. Thousands of futile dials would delay the renewals."""
    db = doozer.Client([node.url, Node().url], timeout=600)
    vars(db.nodes.choice).update(first=0, _is_due=False, _margin=600, look_around=lambda: None)
    db.nodes.choice.lateness.limit = lambda *_, **__: 600
    lane, ticket = _pool.Lane(1), object()
    db._nodes._pools[0].requests = lane
    assert lane.try_enter(ticket)
    with ThreadPoolExecutor(50) as threads:
        reads = [threads.submit(db.get, "/a") for _ in range(50)]
        while len(lane._waiting) < len(reads):
            time.sleep(0.005)
        db.nodes.choice.note_failure(0)
        globals().get("ON_LOOP", lambda call: call())(lambda: lane.leave(ticket))
    assert all(read.result().rev == 1 for read in reads) and not node.asked


def main() -> None:
    """Run all checks."""
    ignore_stalls()
    _pool.MAX_IDLE_FOR_WRITE = 20
    own = check_loops if "ON_LOOP" in globals() else check_fork
    for check in (check_reuse, check_forced, check_limit, check_burst, check_redials, check_dials, check_queue_moves, own):
        node = Node()
        check(node, doozer.Client(node.url, timeout=600))
    print("all is well")


main()
