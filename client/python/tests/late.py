"""Check ids, stamps, hedges and the hint "crowded", against nodes whose answers each check defines."""

from __future__ import annotations

import contextlib
import dataclasses
import http.server
import json
import math
import random
import socket
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Callable
from unittest import mock
from urllib.parse import parse_qsl, urlsplit

from first_node import begin_at_first
from stalls import ignore_stalls, skip

import doozer
from doozer import _attempt_rules, _election_check, _failover, _nodes
from doozer._failover import Failover, Failure, Lateness
from doozer._inbox import Budget, Inbox
from doozer._request import Request, old_node_error
from doozer._session import _Doubt
from doozer._stamps import Claim
from doozer._threads import Threads

# An answer has a status, JSON and headers. An event in its place delays OK until it is set, and a function returns the answer.
OK = 200, {"rev": 7}, {}
LOST = 0, {}, {}
STALE = 409, {"error": "OTHER", "reason": "STALE_STAMP"}, {"Doozer-Stamp": "fresh"}
NO_IDS = 409, {"error": "OTHER", "reason": "STALE_STAMP"}, {"Doozer-Stamp": ""}  # of a cluster whose format has no ids
DENIED = 403, {"error": "OTHER", "reason": "PERMISSION_DENIED"}, {}
UNKNOWN = 504, {"error": "OTHER", "reason": "OUTCOME_UNKNOWN"}, {}
NOT_DURABLE = 504, {"error": "OTHER", "reason": "NOT_DURABLE"}, {"Doozer-Recorded": "1"}
MISMATCH = 412, {"error": "REV_MISMATCH"}, {"Doozer-Recorded": "1"}
CHANGE = 'event: set\nid: 8\ndata: {"path": "/a", "rev": 8, "value": ""}\n\n'
NO_QUORUM = 503, {"error": "OTHER", "reason": "NO_QUORUM"}, {}
CURRENT = {"Doozer-Stamp": "first", "Doozer-Node": "A"}
NEVER = threading.Event()

_election_check.MAX_CHECKED = 0  # its extra request would take an answer that is meant for a poll


class Node(http.server.ThreadingHTTPServer):
    """A node that takes some answers from a list, and then sends OK."""

    request_queue_size = 128

    def __init__(self, *answers: object) -> None:
        super().__init__(("127.0.0.1", 0), Answer)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.answers, self.headers = list(answers), {"Doozer-Stamp": "first"}
        self.beat, self.events = 3_600_000, ""  # of a new watch; one that continues gets CHANGE
        self.position = ""  # with one, a new watch joins the shared stream
        self.scripted = "/a"  # the end of the paths that get these answers
        self.paths: list[str] = []
        self.queries: list[dict] = []  # of those paths
        self.preferences: list[str | None] = []  # the header Prefer of each
        self.connections: set[Answer] = set()  # that have carried them
        threading.Thread(target=self.serve_forever, daemon=True).start()


class Answer(http.server.BaseHTTPRequestHandler):
    """Answers the requests of a connection."""

    server: Node
    protocol_version = "HTTP/1.1"

    def handle(self) -> None:
        with contextlib.suppress(ConnectionError):
            super().handle()

    def do_GET(self) -> None:
        node, url, answer = self.server, urlsplit(self.path), OK
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        node.paths.append(url.path)
        if url.path == "/v1/watch":
            head = f"HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\nDoozer-Stamp: first\r\nDoozer-Beat-Ms: {node.beat}\r\n"
            head += f"Doozer-Position: {node.position}\r\n\r\nid: 7\n\n"
            self.wfile.write((head + (CHANGE if "Last-Event-ID" in self.headers else node.events)).encode())
            NEVER.wait()
        if url.path.startswith("/v1/files/") and url.path.replace("files", "elections", 1) in node.paths:
            answer = 404, {"error": "NOENT"}, {}  # The client checks that an election's path is no file.
        elif url.path.endswith(node.scripted):
            node.queries.append(dict(parse_qsl(url.query)))
            node.preferences.append(self.headers.get("Prefer"))
            node.connections.add(self)
            answer = node.answers.pop(0) if node.answers else OK
        answer = answer() if callable(answer) else answer
        status, told, headers = answer if isinstance(answer, tuple) else answer.wait() and OK
        self.close_connection = not status
        body = json.dumps({"session": "a", "lease_ms": 3_000_000, "held": True, "token": 7, "leader": None, **told})
        headers = {**node.headers, **headers, "ETag": '"7"', "Content-Length": len(body)}
        if status:
            self.wfile.write("\r\n".join([f"HTTP/1.1 {status}", *(f"{name}: {value}" for name, value in headers.items() if value), "", body]).encode())

    do_DELETE = do_POST = do_PUT = do_GET


def until(holds: Callable[[], object]) -> None:
    """Wait for a condition."""
    end = time.monotonic() + 60
    while not holds():
        assert time.monotonic() < end, "the condition is not met"
        time.sleep(0.005)


def connect(*nodes: Node, late: float = 0.15) -> doozer.Client:
    """Return a client that asks the nodes in their order. It has a stamp, and no timeout helps it."""
    db = doozer.Client([node.url for node in nodes], timeout=3600)
    begin_at_first(db)
    choice = db.nodes.choice
    choice._ring, choice._margin = list(range(len(nodes))), 600
    db.get("/other")
    choice.lateness.limit = lambda *_, **__: late
    return db


def write(db: doozer.Client) -> object:
    """Return the revision of a write, or the type of its error."""
    try:
        return db.set("/a", "")
    except doozer.DoozerError as why:
        return type(why)


def check_resends() -> None:
    """Each row has the answers to a write, its result, and which attempts have the same id."""
    for answers, result, ids in (
        ([LOST, UNKNOWN, DENIED, OK], 7, "0000"),
        ([LOST, MISMATCH], doozer.Mismatch, "00"),
        ([NOT_DURABLE], doozer.OutcomeUnknown, "0"),
        ([DENIED], doozer.Denied, "0"),
        ([STALE, OK], 7, "01"),
        ([STALE, STALE, STALE, LOST], doozer.OutcomeUnknown, "012-"),
        ([LOST, STALE], doozer.OutcomeUnknown, "00"),
        ([NO_IDS, OK], 7, "0-"),
        ([LOST, NO_IDS], doozer.OutcomeUnknown, "00"),
    ):
        node = Node(*answers)
        assert write(connect(node, late=3600)) == result, answers
        assert "".join(str(node.queries.index(query)) if query else "-" for query in node.queries) == ids, node.queries
        assert ids != "01" or [query["stamp"] for query in node.queries] == ["first", "fresh"]


def check_stamps() -> None:
    """Only a new or idle client asks for a stamp, and only once if the cluster gives none."""
    for stamp, count in (("first", 2), ("", 1)):
        node = Node()
        node.headers["Doozer-Stamp"], db = stamp, doozer.Client(node.url, timeout=60)
        for pause in (0, 0, 31):
            skip(pause)
            db.set("/a", "")
        assert node.paths.count("/v1/stamp") == count and all(query.get("stamp", "") == stamp for query in node.queries), node.paths


def check_proxy_without_route() -> None:
    """A write works if a proxy refuses or drops the request for a stamp."""
    for status in (0, 403, 404, 429, 503):
        node = Node(*[(status, {}, {"Doozer-Stamp": ""})] * 100)
        node.scripted = "/v1/stamp"
        assert write(doozer.Client(node.url, timeout=60)) == 7 and len(node.queries) <= 3


def check_silent_stamp_route() -> None:
    """A proxy that is silent at that route delays only the first write."""
    node = Node(*[NEVER] * 100)
    node.scripted, db = "/v1/stamp", doozer.Client(node.url, timeout=3600)
    result = THREADS.submit(write, db)
    until(lambda: skip(0.02) or result.done())
    skip(31)
    assert result.result() == write(db) == 7 and len(node.queries) == 1
    assert Request("GET", "/v1/stamp", {}, {}, None, 0.3, True).patience() < 0.25


def check_balancer_without_nodes() -> None:
    """A write waits for the end of an outage, and has an id. The refusal of a probe brings the stamp."""
    for call, losses in ((write, 4), (lambda db: db.commit(), 2)):
        node = Node(*[LOST] * losses, (400, {"error": "OTHER"}, {}))
        node.scripted = ""
        assert call(doozer.Client(node.url, timeout=3600)) == 7 and node.paths[losses] == node.paths[-1]
        assert node.queries[losses] == {"probe": "stamp"} and node.queries[-1]["stamp"] == "first"


def check_slow_join() -> None:
    """The time for joining the queue of a lock shortens the poll."""
    node = Node(lambda: skip(0.6) or (202, {"held": False}, {}))
    node.headers, node.scripted = CURRENT, "/l"
    with connect(node, late=3600) as db, contextlib.suppress(doozer.Locked):
        db.session().lock("/l", 3.4)
    assert all(int(query["wait"]) <= 2 for query in node.queries[1:]), node.queries


def check_timed_out_wait() -> None:
    """The end of the caller's own time is no failure of a node that holds a poll."""
    node = Node((202, {"held": False}, {}), NEVER)
    node.headers, node.scripted = CURRENT, "/l"
    with connect(node, Node(), late=3600) as db, mock.patch("doozer._attempt_rules.LEAST_LATE", 600):  # a busy machine would make the poll late
        assert isinstance(THREADS.submit(db.session().lock, "/l", 0.5).exception(), doozer.Locked)
        assert not db.nodes.choice._failed


@contextlib.contextmanager
def look_often() -> Iterator[None]:
    """Let sessions do their chores without a long pause."""
    with mock.patch("doozer._session.CLOCK_CHECK", 0.01), mock.patch("doozer._renewal.CLOCK_CHECK", 0.01):
        yield


def check_many_doubts() -> None:
    """Many lost requests without an id share one search for their places."""
    node = Node(*[(200, {"rev": 7, "files": [{"path": "/ctl/link/jobs/late/a-http", "rev": 7, "value": "a"}]}, {})] * 100)
    node.scripted, claim = "/v1/walk", Claim()
    claim.note_use(None)
    with connect(node, late=3600) as db, look_often(), mock.patch.multiple("doozer._session", DOUBT=0, MAX_DOUBTS=2):
        session = db.session()
        for job in range(5):
            session._doubts[f"/jobs/{job}"] = _Doubt(claim, 0, 0)
        until(lambda: "/v1/files/jobs/late/a-http" in node.paths and len(session._doubts) == 2)
        assert node.queries[0]["glob"] == "/ctl/link/jobs/**/a-http"


def check_denied_search() -> None:
    """The search for revived places is repeated after a denial."""
    link = {"path": "/ctl/link/l/a-http", "rev": 7, "value": "a"}
    node = Node((403, {"error": "OTHER", "detail": "permission denied"}, {}), *[(200, {"rev": 7, "files": [link]}, {})] * 9)
    node.scripted = "/v1/walk"
    with connect(node, late=3600) as db, look_often():
        session = db.session()
        session._left_locks, session._searched_epoch = "/l", "earlier"
        until(lambda: "/v1/files/l/a-http" in node.paths)


def check_renewal_without_redials() -> None:
    """A session survives although other calls take all redials after its early hedges."""
    node, redials = Node(*[NEVER] * 3), iter([True, True])
    node.headers = CURRENT
    with connect(node, late=0.02) as db, mock.patch("doozer._renewal.CLOCK_CHECK", 0.01), db.session():
        db.nodes.choice.take_redial = lambda **_: next(redials, False)
        skip(1000)
        until(lambda: len(node.queries) == 3)
        skip(700)
        until(lambda: len(node.queries) == 4)


def check_renewal_after_late_calls() -> None:
    """A renewal is hedged early although late calls have taken all redials."""
    node = Node(*[NEVER] * 4)
    node.headers = CURRENT
    with connect(node, late=0.02) as db, mock.patch("doozer._renewal.CLOCK_CHECK", 0.01), mock.patch("doozer._failover.REDIAL_REFILL", 1e9):
        session = db.session()
        before = session._renewed
        until(lambda: not db.nodes.choice.take_redial())
        skip(1000)
        until(lambda: session._renewed > before)


def check_slow_hedge_of_renewal() -> None:
    """Further hedges do not end one whose handshake is only slow."""
    slow = threading.Event()
    node = Node(NEVER, slow, *[NEVER] * 100)
    node.headers = CURRENT
    with connect(node, late=0.02) as db, mock.patch.multiple("doozer._renewal", CLOCK_CHECK=0.01, LONG_SILENCE=600):
        session = db.session()
        before = session._renewed
        try:
            skip(1000)
            until(lambda: len(node.queries) >= 5)
            slow.set()
            until(lambda: session._renewed > before)
        finally:
            node.answers.clear()  # so the session can close


def check_seeded_program() -> None:
    """Programs that seed their generator alike draw different ids."""
    node = Node()
    db = connect(node, late=3600)
    for _ in range(2):
        random.seed(1)
        write(db)
    assert node.queries[0]["id"] != node.queries[1]["id"]


def check_open_hedge_counts() -> None:
    """The refusal of a first attempt does not fail a write that a hedge can still carry out."""
    slow = threading.Event()
    other = Node(slow)
    db = connect(Node(lambda: until(lambda: other.queries) or DENIED), other)
    result = THREADS.submit(write, db)
    until(lambda: other.queries and not db._nodes._pools[0].requests.is_busy)
    slow.set()
    assert result.result() == 7


def check_idle_reader() -> None:
    """Of a watch's beats, only those that end a problem wake its reader. The position advances with all of them."""
    inbox, rings = Inbox(Threads(), Budget(), "/a", "1", 0, {}, False), []
    inbox.bell.ring = lambda: rings.append(inbox.spec["after"])
    for position, problem in enumerate([None, None, doozer.Unavailable(""), None, None, None]):
        inbox.spec["after"] = str(position)
        inbox.take_state(problem)
    assert rings == ["0", "2", "3"] and inbox.idle_position == "5"


def check_internal_error() -> None:
    """A node that fails may have written, so the stale stamp of a hedge must not lead to a new id."""
    failover = Failover(Request("PUT", "/v1/files/a", {}, {}, b"", 10, False, has_id=True), 10)
    failures = [(1, Failure("stale", doozer.DoozerError("", status=409))), (0, Failure("refused", doozer.DoozerError("", status=500)))]
    assert isinstance(THREADS.submit(failover.note, failures, 0).exception(), doozer.OutcomeUnknown)


def check_error_names_cause() -> None:
    """An attempt for which no time is left does not hide why the earlier ones have failed."""
    failover, cause = Failover(Request("GET", "/v1/files/a", {}, {}, None, 10, True), 10), doozer.Unavailable("no address")
    cause.__cause__ = socket.gaierror()
    failover.note([(0, Failure("not sent", cause))], 9)
    failover.note([(0, Failure("not sent", doozer.Unavailable("no time")))], 10)
    assert failover.error_after(1) is cause


def check_old_node() -> None:
    """While one node is old and the other is down, a request keeps its whole timeout, and asks both again."""
    failover = Failover(Request("GET", "/v1/walk", {}, {}, None, 10, True), 10)
    old, down = Failure.of_answer(old_node_error("A"), False), Failure("not sent", doozer.Unavailable("down"))
    failover.count = 2
    failover.note([(0, old), (1, down)], 0)
    assert failover.late_end == math.inf and not failover.too_late and failover.useless == {0}
    assert failover.error_after(2).reason == "OLD_NODES"
    failover.note([(0, down)], 1)  # The old node restarts, perhaps with a new release.
    assert failover.error_after(3) is down.error
    assert THREADS.submit(failover.note, [(0, old), (1, old)], 2).exception() is old.error


def check_failures_at_one_address() -> None:
    """Calls that fail together advance by one address of a name, and so do not return to the same one."""
    first = Node(*[lambda: until(lambda: len(first.queries) >= 2) or LOST] * 2)
    with mock.patch("doozer._lookup._addresses_of", return_value=[(socket.AF_INET, node.server_address) for node in (first, Node())]):
        db = connect(first, late=3600)
        assert list(THREADS.map(write, [db, db])) == [7, 7]
        db._nodes.close_idle()
        assert write(db) == 7 and len(first.queries) == 2


def check_move() -> None:
    """A late write passes two silent nodes, and the watch follows it."""
    nodes = Node(NEVER), Node(NEVER), Node()
    db = connect(*nodes, late=3600)
    with db.watch("/a") as watch:
        db.nodes.choice.lateness.limit = lambda *_: 0.15
        assert write(db) == 7 and db.nodes.choice.first == 2
        assert next(watch).rev == 8 and "/v1/watch" in nodes[2].paths
    until(lambda: nodes[0].queries == nodes[2].queries)


def check_silent_reopening() -> None:
    """A stream that opens in the background passes a silent node."""
    nodes = Node(NEVER), Node(NEVER)
    for node in nodes:
        node.headers, node.scripted, node.position = CURRENT, "/v1/watches", "7"
    db = connect(*nodes, late=3600)
    with db.watch("/a"):
        until(lambda: nodes[0].queries)
        db.nodes.choice.lateness.limit = lambda *_, **__: 0.15
        until(lambda: nodes[1].queries)


def check_dropped_packets() -> None:
    """A connect can be late, too. A listener with a full backlog drops packets."""
    with socket.create_server(("127.0.0.1", 0), backlog=0) as full, socket.create_connection(full.getsockname()):
        db = connect(Node(), Node())
        db._nodes._nodes[0] = dataclasses.replace(db._nodes._nodes[0], port=full.getsockname()[1])
        db._nodes.close_idle()
        assert write(db) == 7 and db.nodes.choice.has_left(0, 0)


def check_first_attempt_counts() -> None:
    """No refusal of a hedge fails a slow call, or moves the client."""
    for refusal in (DENIED, STALE):
        slow, other = threading.Event(), Node(*[refusal] * 100)
        db = connect(Node(slow), other)
        result = THREADS.submit(write, db)
        until(lambda other=other: other.queries)
        slow.set()
        assert result.result() == 7 and db.nodes.choice.first == 0


def check_one_search() -> None:
    """While the whole cluster is slow, all calls together ask two more nodes. When one answers, all follow, also from the queue."""
    slow = threading.Event()
    first, *others = Node(*[NEVER] * 40), *(Node(slow) for _ in range(4))
    db = connect(first, *others)
    results = [THREADS.submit(write, db) for _ in range(40)]
    until(lambda: len(first.queries) == 32 and others[0].queries and others[1].queries)
    time.sleep(1)  # for any that should not come
    assert [len(node.queries) for node in others] == [1, 1, 0, 0]
    slow.set()
    assert [result.result() for result in results] == [7] * 40


def check_large_write() -> None:
    """A large write is uploaded again only when its node stops answering probes."""
    first, other = Node(), Node()
    db = connect(first, other)
    first.scripted, first.answers, worked_at = "", [NEVER, OK, OK, *[NEVER] * 100], db.nodes.choice.lateness.worked_at
    is_waiting = threading.Event()
    db.nodes.choice.lateness.limit = lambda *_: (first.queries and is_waiting.set()) or 60
    with mock.patch("doozer._pool.MAX_IDLE_FOR_WRITE", 60), mock.patch("doozer._failover.LONGEST_WORK", 600):
        result = THREADS.submit(db.set, "/a", bytes(17_000))
        until(is_waiting.is_set)
        for _ in range(2):
            before = worked_at.get(0)
            skip(35)
            until(lambda before=before: worked_at.get(0) != before)
        assert not other.queries
        skip(35)
        until(lambda: len(first.queries) == 4)
        skip(35)
        assert result.result(60) == 7


def check_first_session() -> None:
    """A new client passes silent connections, and its session has an id."""
    node = Node(NEVER, NEVER)
    node.headers, node.scripted = CURRENT, ""
    with mock.patch("doozer._failover.FIRST_REDIAL", 0.02), doozer.Client(node.url, timeout=3600) as db:
        assert db.session().alive and any("id" in query for query in node.queries)


def check_held_back() -> None:
    """A write without a stamp is never hedged, and one in a crowd only after its delay."""
    for headers in ({}, {"Doozer-Stamp": "first", "Doozer-Spread": "600000"}):
        slow = threading.Event()
        first, other = Node(slow), Node()
        first.headers = headers
        result = THREADS.submit(write, connect(first, other))
        time.sleep(0.5)  # for a hedge that should not come
        slow.set()
        assert result.result() == 7 and not other.queries


def check_only_address() -> None:
    """A load balancer gets a write again after a long silence."""
    node = Node(NEVER)
    result = THREADS.submit(write, connect(node))
    until(lambda: node.queries)
    skip(3)
    assert result.result() == 7 and node.queries[0] == node.queries[1]


def check_balancer() -> None:
    """Calls and renewals pass several connections to a node that is silent or cut off."""
    for failure in (NEVER, NO_QUORUM):
        for call in (write, lambda db: db.get("/a"), lambda db: db.session().alive and skip(1000)):
            node = Node(*[failure] * 4)
            node.headers = CURRENT
            with connect(node, late=0.02 if failure is NEVER else 3600) as db:
                call(db)
                until(lambda node=node: len(node.connections) >= 5)


def check_name_of_several_nodes() -> None:
    """A redial goes to the next address of a name."""
    nodes = Node(*[NEVER] * 100), Node()
    nodes[0].headers, addresses = CURRENT, [(socket.AF_INET, node.server_address) for node in nodes]
    with mock.patch("doozer._lookup._addresses_of", return_value=addresses):
        assert write(connect(nodes[0])) == 7 and nodes[1].queries


def check_ids_of_sessions() -> None:
    """A new session and a lock are hedged with one id, but only if the nodes offer that."""
    for route in ("/v1/sessions", "/l"):
        nodes = Node(NEVER), Node()
        for node in nodes:
            node.headers, node.scripted = CURRENT, route
        with connect(*nodes, late=3600) as db:
            db.nodes.choice.lateness.limit = lambda *_, first=nodes[0], **__: 0 if first.queries else 3600
            db.session().lock("/l")
            assert db.nodes.choice.has_left(0, 0) and nodes[0].queries[0]["id"] == nodes[1].queries[0]["id"]

    node = Node(NO_IDS)
    node.headers, node.scripted = CURRENT, "/l"
    with connect(node, late=3600) as db:
        assert db.session().lock("/l").token == 7 and ["id" in query for query in node.queries[:2]] == [True, False]


def check_denied_release() -> None:
    """A denied release is repeated before the session takes the lock again."""
    node = Node(DENIED)
    node.scripted = "/v1/txn"
    with connect(node, late=3600) as db, mock.patch("doozer._session.log"):
        session = db.session()
        session.lock("/l").release()
        skip(1)
        assert session.lock("/l").held and len(node.queries) == 2


def check_close_ends_leaders() -> None:
    """close ends a loop that waits for the next leader."""
    node = Node(OK, OK, *[NEVER] * 100)
    db = connect(node)
    leaders = THREADS.submit(list, db.leaders("/a"))
    until(lambda: len(node.queries) >= 3)
    db.close()
    assert leaders.result(60) == [None]


def check_observer_at_deaf_node() -> None:
    """A node that receives nothing still ends a poll. The next request does not wait, so it is late at once."""
    node = Node(OK, OK, OK, OK, (200, {"leader": {"token": 8, "value": ""}}, {}))
    node.headers = CURRENT
    leaders = connect(node, late=3600).leaders("/a")
    assert next(leaders) is None and next(leaders).token == 8
    assert ["wait" in query for query in node.queries] == [False, False, True, False, True], node.queries


def check_polls_in_crowd() -> None:
    """The spread lengthens the polls of a waiter and an observer, and the time between the checks of their node."""

    def waits() -> str:
        return "".join("0" if prefers else query.get("wait", "0") for query, prefers in zip(node.queries, node.preferences))

    def answer() -> object:
        skip(int(waits()[-1]))
        return 200, {"held": True, "leader": {"token": 8, "value": ""}} if len(node.queries) >= 10 else {"held": False}, {}

    for spread, expected in ("", "0303030303"), ("300", "0444404444"), ("3000", "0555555555"):
        for is_waiter in True, False:
            node = Node(*[answer] * 10)
            node.headers, node.scripted = {**CURRENT, "Doozer-Spread": spread}, "/l"
            with connect(node, late=3600) as db:
                assert (db.session().lock("/l") if is_waiter else next(filter(None, db.leaders("/l")))).token
                assert waits()[:10] == expected if is_waiter else waits()[1:10] == expected[:9], (spread, is_waiter, waits())


def check_head_start_needs_session() -> None:
    """Behind one address, only the answers to renewals make watches wait for a fleet's renewals."""
    node = Node()
    node.headers = {**CURRENT, "Doozer-Spread": "2000"}
    with connect(node, late=3600) as db:
        db.delete("/a")
        assert db.nodes.choice.head_start_of_renewals == 0
        with db.session():
            skip(1001)
            until(lambda: db.nodes.choice.head_start_of_renewals == 2)


def check_broken_poll() -> None:
    """The request after a broken poll does not wait, so it is late at once if the balancer has chosen a dead node."""
    node = Node((200, {"held": False}, {}), LOST)
    node.headers, node.scripted = CURRENT, "/l"
    with connect(node, late=3600) as db:
        assert db.session().lock("/l").token == 7
        assert node.preferences[node.preferences.index(None) + 1] == "wait=0", node.preferences

    node = Node(OK, OK, LOST, (200, {"leader": {"token": 8, "value": ""}}, {}))
    node.headers = CURRENT
    leaders = connect(node, late=3600).leaders("/a")
    assert next(leaders) is None and next(leaders).token == 8
    assert ["wait" in query for query in node.queries] == [False, False, True, False], node.queries


def check_renewal() -> None:
    """A renewal is hedged long before its lease demands that."""
    db = connect(Node(NEVER), Node())
    with db.session():
        skip(1000)
        until(lambda: db.nodes.choice.has_left(0, 0))


def check_crowded() -> None:
    """A client leaves a crowded node, and the next one only after a pause. It does not go to a far one."""
    nodes = Node(), Node()
    db = connect(*nodes, late=3600)
    choice = db.nodes.choice
    for node in nodes:
        node.headers["Doozer-Crowded"] = "1"
    db.get("/a")
    until(lambda: choice.should_leave(0))
    planned = choice._stays_until
    db.get("/a")
    assert nodes[1].queries and choice._stays_until == planned and choice._flights == 0

    compared = threading.Event()
    choice._is_nearer = lambda *_: compared.set() or True
    skip(20)
    db.get("/a")
    until(compared.is_set)
    assert choice.first == 1 and choice._stays_until >= planned + 120


def check_quick_beats() -> None:
    """Beats can be quicker than pulses, so equal ones cause no read."""
    node = Node()
    node.beat, node.events = 1000, "id: 7\n\n" * 3 + CHANGE
    with connect(node).watch("/a") as watch:
        assert next(watch).rev == 8 and "/v1/walk" not in node.paths


def check_crowded_beat() -> None:
    """A client that only watches gets the hint with a beat."""
    node = Node()
    node.events = ": crowded\nid: 7\n\n" + CHANGE
    db = connect(node, Node(), late=3600)
    with db.watch("/a") as watch:
        assert next(watch).rev == 8
        until(lambda: db.nodes.choice.should_leave(0))


def count_searches(latency: Callable[[int], float]) -> int:
    """Return the searches of a client that makes one call after the other for an hour."""
    lateness, now, calls, searches = Lateness(), 0.0, 0, 0
    lateness.note_latency(True, 0.002, 0)
    while now < 3600:
        took, calls = latency(calls), calls + 1
        now += took
        if took > lateness.limit(True) and lateness.wait_for_search(took, now, 0) <= 0:
            lateness.begin_search(now)
            searches += 1
            lateness.end_search(now)
        lateness.note_latency(True, took, 0)
    return searches


def check_own_handshakes() -> None:
    """A call does not leave a node that completes both handshakes and writes. A node without quorum completes only the former."""
    lateness = Lateness()
    lateness.note_latency(True, 0.002, 0)
    for dialed, worked, silence, may_search in (9.9, 9.9, 1, False), (9.9, 9, 1, True), (9, 9.9, 1, True), (9.9, 9.9, 3, True):
        lateness.dialed_at[0], lateness.worked_at[0] = dialed, worked
        assert (lateness.wait_for_search(silence, 10, 0) <= 0) == may_search and lateness.wait_for_search(silence, 10, 1) <= 0


def check_no_storm() -> None:
    """A steady delay soon ends the searches, and frequent outliers cause two a minute."""
    for took in (0.3, 2, 9):
        assert 1 <= count_searches(lambda _, took=took: took) <= 8
    assert 100 <= count_searches(lambda call: 0.02 if call % 20 else 1) <= 126


ignore_stalls()
_attempt_rules.CONNECT_TIMEOUT = _nodes.CONNECT_TIMEOUT = _failover.FIRST_REDIAL = 60
THREADS = ThreadPoolExecutor(40)
for check in [value for name, value in globals().items() if name.startswith("check_")]:
    check()
print("all is well")
