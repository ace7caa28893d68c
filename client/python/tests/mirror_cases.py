"""Check mirrors against the table that they share with other clients. See internal/test/ext/clients/mirrors_test.go. The table is the first argument."""

from __future__ import annotations

import http.server
import json
import logging
import os
import queue
import random
import sys
import threading
import time
import tracemalloc
import warnings
from collections.abc import Callable

import doozer
from doozer import _failover

_failover.FIRST_REDIAL = 600  # on a busy machine, a new client would rightly ask twice


class Node(http.server.ThreadingHTTPServer):
    """A node that sends the steps of one case. None ends a watch."""

    daemon_threads = True

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Answer)
        self.steps: queue.Queue = queue.Queue()
        self.refusal: tuple | None = None  # the status and error for the next watch
        self.last = ""  # the id of the last event
        self.rev = 0  # that of the files
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def handle_error(self, request, client_address) -> None:
        """Ignore a client that leaves while the node sends, as a forked process may."""
        if not isinstance(sys.exc_info()[1], ConnectionError):
            super().handle_error(request, client_address)


class Answer(http.server.BaseHTTPRequestHandler):
    server: Node

    def do_GET(self) -> None:
        node = self.server
        if "limit=1" in self.path:
            self.send_json(200, {"rev": node.rev + 1, "files": []})
        elif self.path.startswith("/v1/walk"):
            if step := node.steps.get():
                self.send_files(step)
        elif node.refusal is not None:
            (status, error), node.refusal = node.refusal, None
            self.send_json(status, error)
        else:
            self.send_changes(node)

    def send_json(self, status: int, told: dict) -> None:
        body = json.dumps(told).encode()
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def send_files(self, step: dict) -> None:
        files = [{"path": path, "value": value, "rev": rev} for path, (value, rev) in step["files"].items()]
        self.server.rev, self.server.last = step["rev"], ""
        self.send_json(200, {"rev": step["rev"], "files": files})

    def send_changes(self, node: Node) -> None:
        position = self.headers["Last-Event-ID"] or ""
        if position != node.last or not position and f"rev={node.rev + 1}" not in self.path:
            self.send_json(400, {"error": "OTHER", "detail": f"{self.path} and {position!r} do not follow {node.rev} and {node.last!r}"})
            return
        self.send_response(200)
        self.send_header("Content-Type", "text/event-stream")
        self.end_headers()
        self.send_event(": up to here", node.last or str(node.rev))
        while (step := node.steps.get()) is not None:
            if "end" in step:
                refusals = {"TOO_LATE": (410, {"error": "TOO_LATE"}), "DENIED": (403, {"error": "OTHER", "detail": "permission denied"})}
                node.refusal = refusals.get(step["end"])
                if step["end"] == "BEHIND":
                    self.send_event(": up to here", node.last)
                    self.rfile.read(1)  # the client ends the watch
                return
            left = len(step["changes"]) + step.get("partial", False)
            for number, (path, value) in enumerate(step["changes"].items(), 1):
                left -= 1
                change = {"path": path, "rev": step["rev"], "more": left > 0}
                if value is not None:
                    change["value"] = value
                kind = "event: " + ("del" if value is None else "set")
                self.send_event(kind, f"{step['rev']}.{number}" if left else str(step["rev"]), json.dumps(change))

    def send_event(self, kind: str, position: str, data: str | None = None) -> None:
        self.server.last = position
        lines = [kind, "id: " + position, *([] if data is None else ["data: " + data])]
        self.wfile.write(("\n".join(lines) + "\n\n").encode())

    def log_message(self, *_: object) -> None:
        pass


def check(case: dict) -> None:
    node = Node()
    first, *steps = case["steps"]
    node.steps.put(first)
    mirror = doozer.Client(f"http://127.0.0.1:{node.server_port}", timeout=60).mirror("/m/*")
    assert {path: [file.text, file.rev] for path, file in mirror.view.items()} == first["files"], (case, mirror.view)
    assert dict(mirror.items()) == dict(zip(mirror.keys(), mirror.values())) == dict(mirror.view), case
    assert mirror.get("/m/missing", "default") == "default", case
    changes = mirror.changes()
    for step in steps:
        node.steps.put(step)
        if "error" in step:
            check_hidden(mirror, lambda: mirror.wait(1 << 60), step["error"])
            check_hidden(mirror, lambda: mirror.get("/m/a"), step["error"])
        elif "differences" in step:
            got = {path: [old and old.text, new and new.text] for path, old, new in next(changes)}
            assert got == step["differences"], (case, got)
            assert mirror.view.rev == step["rev"] and mirror.problem is None, (case, mirror.view, mirror.problem)
    mirror.close()
    node.steps.put(None)
    if any("differences" in step for step in steps):  # a loop that begins after close raises an error
        assert next(changes, None) is None
    check_hidden(mirror, lambda: mirror.get("/m/a"), "DoozerError")
    node.shutdown()
    node.server_close()


def check_hidden(mirror: doozer.Mirror, read: Callable, name: str) -> None:
    """A mirror that is closed, or whose files are forbidden, does not show old files."""
    try:
        read()
    except doozer.DoozerError as why:
        assert type(why).__name__ == name and mirror.problem is why, why
    else:
        raise AssertionError("the mirror shows its files")


def start_mirror(paths: list) -> tuple:
    """Return a node, and a mirror of files that have the value 0 at revision 1."""
    node = Node()
    node.steps.put({"rev": 1, "files": {path: ["0", 1] for path in paths}})
    return node, doozer.Client(f"http://127.0.0.1:{node.server_port}", timeout=60).mirror("/m/**")


def stop_mirror(node: Node, mirror: doozer.Mirror) -> None:
    mirror.close()
    node.steps.put(None)
    node.shutdown()
    node.server_close()


def check_arguments() -> None:
    node, mirror = start_mirror(["/m/a"])
    for call, argument, says in [
        (mirror.get, "m/a", "does not begin with a slash"),
        (mirror.__contains__, "m/a", "does not begin with a slash"),
        (mirror.get, None, "a path is str"),
        (mirror.wait, None, "a revision is int"),
    ]:
        try:
            raise AssertionError(f"{argument!r} has the result {call(argument)}")
        except (doozer.DoozerError, TypeError) as why:
            assert says in str(why), why

    threading.Timer(0.01, node.steps.put, [{"rev": 2, "changes": {"/m/a": "1"}}]).start()
    assert mirror.wait(2, timeout=float("inf")).rev == 2
    stop_mirror(node, mirror)


def check_views() -> None:
    """Views keep their files while others are written and deleted."""
    paths = [f"/m/{i}{end}" for i in range(30) for end in ("/a", "-b")]
    node, mirror = start_mirror(paths)
    files, kept, chance = dict.fromkeys(paths, "0"), [], random.Random(1)

    for rev in range(2, 300):
        changes = {path: chance.choice([None, str(rev)]) for path in chance.sample(paths, 2)}
        files = {path: value for path, value in {**files, **changes}.items() if value is not None}
        node.steps.put({"rev": rev, "changes": changes})
        if rev // 20 % 2:
            kept.append((mirror.wait(rev), files))
    mirror.wait(rev)  # the later changes must not alter the views either

    for view, files in kept:
        in_order = sorted(files.items(), key=lambda file: file[0].split("/"))
        assert [(path, file.text) for path, file in view.items()] == in_order and len(view) == len(files), view
    stop_mirror(node, mirror)


def check_cost_of_views() -> None:
    """A view after a change does not copy all files."""
    count = 20_000
    node, mirror = start_mirror([f"/m/{i}" for i in range(count)])
    node.steps.put({"rev": 2, "changes": {"/m/first": "1"}})
    mirror.wait(2)

    tracemalloc.start()
    for rev in range(3, 10):
        node.steps.put({"rev": rev, "changes": {f"/m/new{rev}": "1"}})
        assert mirror.wait(rev)[f"/m/new{rev}"].rev == rev and len(mirror) == count + rev - 1
    _, most = tracemalloc.get_traced_memory()
    tracemalloc.stop()

    assert most < 8 * count, f"{most} bytes"
    stop_mirror(node, mirror)


def check_transactions_in_threads() -> None:
    """A thread that has read a change of a transaction gets its later ones, too."""
    paths = [f"/m/{i:04}" for i in range(5000)]
    node, mirror = start_mirror(paths)
    interval = sys.getswitchinterval()
    sys.setswitchinterval(1e-5)

    node.steps.put({"rev": 2, "changes": dict.fromkeys(paths, "1")})
    while mirror[paths[0]].rev == 1:
        time.sleep(1e-4)
    assert mirror[paths[-1]].rev == 2

    sys.setswitchinterval(interval)
    stop_mirror(node, mirror)


def check_fork_in_loop() -> None:
    """A forked process continues a loop over the changes that its parent has begun."""
    node, mirror = start_mirror(["/m/a"])
    changes = mirror.changes()
    node.steps.put({"rev": 2, "changes": {"/m/a": "1"}})
    next(changes)

    other = Node()  # for the child, since a node of this test serves one mirror
    other.steps.put({"rev": 3, "files": {"/m/a": ["2", 3]}})
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", DeprecationWarning)  # of a fork in a process with threads
        child = os.fork()
    if child == 0:
        try:
            mirror._client = doozer.Client(f"http://127.0.0.1:{other.server_port}", timeout=60)
            ((_, old, new),) = next(changes)
            os._exit(0 if (old.text, new.text) == ("1", "2") else 1)
        finally:
            os._exit(2)

    assert os.waitpid(child, 0)[1] == 0
    stop_mirror(node, mirror)
    stop_mirror(other, mirror)


def main() -> None:
    logging.getLogger("doozer").setLevel(logging.ERROR)
    with open(sys.argv[1], encoding="utf-8") as table:
        cases = json.load(table)["mirrors"]
    for case in cases:
        check(case)
    check_arguments()
    check_views()
    if "ON_LOOP" not in globals():  # see on_loop.py; asyncio allocates more for each read than a view may, and has no threads or forks
        check_cost_of_views()
        check_transactions_in_threads()
        check_fork_in_loop()
    while any(thread.name == "doozer-mirror" for thread in threading.enumerate()):
        threading.Event().wait(0.01)  # the caller has a time limit
    print("all is well")


main()
