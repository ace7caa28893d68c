"""Check what a fleet needs of mirrors and watches, against a node of its own: changed rights, saved copies, and reconnections."""

from __future__ import annotations

import hashlib
import http.server
import json
import logging
import os
import queue
import random
import socket
import ssl
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path
from typing import Callable
from unittest import mock
from urllib.parse import parse_qsl, urlsplit

from first_node import begin_at_first
from stalls import ignore_stalls, skip

import doozer
from doozer import _attempts, _mirror, _saved_copy

SECRET = "web:s3cret-of-twenty-characters"
FULL = 503, {"error": "OTHER", "reason": "NODE_FULL"}
DENIED = 403, {"error": "OTHER", "reason": "PERMISSION_DENIED"}
RIGHTS = 410, {"error": "TOO_LATE", "reason": "RIGHTS_CHANGED"}


class Node(http.server.ThreadingHTTPServer):
    """A node with some files. It notes its requests, and refuses those that a check names."""

    daemon_threads = True

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Answer)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.files, self.rev = {"/m/a": "1"}, 5
        self.refusals: dict[str, tuple] = {}  # by the path of the request
        self.cluster = "A"
        self.checks = False  # it knows Doozer-Check
        self.answer_post: Callable[[], int] = lambda: 501  # returns the status
        self.requests: list[tuple] = []
        self.watches: list[queue.Queue] = []  # for the text of each stream; None ends it
        threading.Thread(target=self.serve_forever, args=(0.01,), daemon=True).start()

    def handle_error(self, request, client_address) -> None:
        if not isinstance(sys.exc_info()[1], ConnectionError):
            super().handle_error(request, client_address)

    def __exit__(self, *_: object) -> None:
        for watch in self.watches:
            watch.put(None)
        self.shutdown()
        self.server_close()

    def count(self, path: str) -> int:
        return sum(request[0] == path for request in self.requests)

    def change(self, path: str, value: str) -> int:
        self.files[path], self.rev = value, self.rev + 1
        self.watches[-1].put(f"event: set\nid: {self.rev}\ndata: {json.dumps({'path': path, 'rev': self.rev, 'value': value})}\n\n")
        return self.rev

    def beat(self) -> None:
        self.rev += 1
        self.watches[-1].put(f": up to here\nid: {self.rev}\n\n")

    def end_watch(self, error: dict | None = None) -> None:
        watch = self.watches[-1]
        if error is not None:
            watch.put(f"event: end\ndata: {json.dumps(error)}\n\n")
        watch.put(None)

    def go_down(self) -> None:
        self.refusals = dict.fromkeys(["/v1/walk", "/v1/watch"], (503, {"error": "OTHER", "detail": "no quorum", "reason": "NO_QUORUM"}))


class Answer(http.server.BaseHTTPRequestHandler):
    server: Node

    def do_GET(self) -> None:
        node, url = self.server, urlsplit(self.path)
        query = dict(parse_qsl(url.query))
        node.requests.append((url.path, query, self.headers))
        if refusal := node.refusals.get(url.path):
            self.send_json(*refusal)
        elif node.checks and "Doozer-Check" in self.headers:
            self.send_text(204, "", {"Doozer-Position": node.rev})
        elif url.path == "/v1/watch":
            self.send_events(node)
        elif url.path == "/v1/files/ctl/recovery/begun":
            self.send_json(404, {"error": "NOENT"})
        elif url.path == "/v1/files/ctl/id":
            self.send_text(200, node.cluster, {"ETag": '"1"'})
        elif url.path.startswith("/v1/files"):
            self.send_text(200, node.files[url.path.removeprefix("/v1/files")], {"ETag": '"1"'})
        else:
            self.send_json(200, {"rev": node.rev, "files": [{"path": path, "rev": 1, "value": value} for path, value in node.files.items()]})

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        self.send_text(self.server.answer_post(), "", {})

    def send_json(self, status: int, told: dict) -> None:
        self.send_text(status, json.dumps(told), {"Content-Type": "application/json"})

    def send_text(self, status: int, text: str, headers: dict) -> None:
        self.send_response(status)
        for name, value in {**headers, "Content-Length": len(text)}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(text.encode())

    def send_events(self, node: Node) -> None:
        events: queue.Queue = queue.Queue()
        events.put(f": up to here\nid: {node.rev}\n\n")
        node.watches.append(events)
        self.send_response(200)
        self.send_header("Content-Type", "text/event-stream")
        self.end_headers()
        while (text := events.get()) is not None:
            self.wfile.write(text.encode())

    def log_message(self, *_: object) -> None:
        pass


def await_true(condition: Callable[[], object]) -> None:
    end = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < end, "the condition is not met"
        time.sleep(0.005)


def failure(kind: type, call: Callable[[], object]) -> Exception:
    try:
        result = call()
    except kind as why:
        assert "s3cret" not in str(why), why
        return why
    raise AssertionError(f"no {kind.__name__}, but the result {result}")


def texts(mirror: doozer.Mirror) -> dict:
    return {path: file.text for path, file in mirror.items()}


def check_loading(node: Node, _: Path) -> None:
    """One request has all values."""
    node.files = {f"/m/{i}": str(i) * 300 for i in range(10)}
    with doozer.Client(node.url, timeout=60).mirror("/m/*") as mirror:
        assert texts(mirror) == node.files and len(node.requests) == 2, node.requests


def check_beat_after_change(node: Node, _: Path) -> None:
    """A beat with the id of the latest change is no sign of a node that is behind."""
    with doozer.Client(node.url, timeout=60).mirror("/m/*") as mirror:
        node.watches[-1].put(f": up to here\nid: {node.change('/m/a', '2')}\n\n")
        mirror.wait(node.change("/m/a", "3"))
        assert len(node.requests) == 2, node.requests


def check_proxy_without_post(node: Node, _: Path) -> None:
    """If only the shared stream is refused, here with status 501, a mirror has its own."""
    node.checks = True
    with doozer.Client(node.url, timeout=60).mirror("/m/*") as mirror:
        await_true(lambda: node.watches)
        assert mirror.wait(node.change("/m/a", "2"))["/m/a"].text == "2"


def check_proxy_without_route(node: Node, _: Path) -> None:
    """If only the shared stream times out, twice, a mirror has its own for good."""
    is_open = threading.Event()

    def time_out() -> int:
        is_open.wait()  # An opening mirror has a request of its own under way, whose time the skip would use up too.
        skip(20)
        return 503

    node.checks, node.answer_post = True, time_out
    db = doozer.Client(node.url, timeout=20)
    with mock.patch("doozer._watch.ACCEPT_TIME", 0), db.mirror("/m/*") as mirror:
        is_open.set()
        await_true(lambda: len(node.watches) == 3)
        assert mirror.wait(node.change("/m/a", "2"))["/m/a"].text == "2"
    skip(3600)
    assert not db._sharing.is_offered


def check_refused_watch(node: Node, _: Path) -> None:
    """A mirror is not returned without its watch."""
    node.refusals["/v1/watch"] = FULL
    db = doozer.Client(node.url, timeout=0.5)
    await_true(lambda: failure(doozer.Unavailable, lambda: db.mirror("/m/*")).reason == "NODE_FULL")


def check_watch_refused_later(node: Node, _: Path) -> None:
    """A mirror that has read its files again, but gets no watch, says so. It does not read them once more for that."""
    db = doozer.Client(node.url, timeout=60)
    with db.mirror("/m/*") as mirror:
        node.refusals["/v1/watch"] = FULL
        node.files["/m/b"], db.timeout = "2", 0.5
        node.end_watch(RIGHTS[1])
        await_true(lambda: "/m/b" in mirror)
        assert mirror.problem is not None and mirror.age > 0
        walks = node.count("/v1/walk")
        node.refusals.clear()
        await_true(lambda: mirror.problem is None)
        assert node.count("/v1/walk") == walks and mirror.age == 0, node.requests


def check_rights(node: Node, _: Path) -> None:
    """All watches ask for the notice of changed rights. One node's word is enough."""
    db = doozer.Client([node.url, node.url], timeout=60)
    begin_at_first(db)  # a late probe would be the node's last request
    with db.mirror("/m/*") as mirror:
        assert node.requests[-1][2]["Doozer-Until"] == "rights-change"
        changes = mirror.changes()
        node.files = {"/m/b": "2"}
        node.end_watch(RIGHTS[1])
        assert [(path, old and old.text, new and new.text) for path, old, new in next(changes)] == [("/m/a", "1", None), ("/m/b", None, "2")]

        node.requests.clear()
        node.refusals = {"/v1/watch": RIGHTS, "/v1/walk": FULL}
        node.files = {"/m/c": "3"}
        node.end_watch()
        await_true(lambda: node.count("/v1/walk"))
        assert node.count("/v1/watch") == 1 and mirror.problem is not None, node.requests
        node.refusals.clear()
        await_true(lambda: texts(mirror) == node.files)

    with db.watch("/m/*"):
        assert node.requests[-1][2]["Doozer-Until"] == "rights-change"

    followed, count = db.follow("/m/*"), len(node.watches)
    assert next(followed).path == "/m/c"

    def hide() -> None:
        await_true(lambda: len(node.watches) > count)
        node.files = {}
        node.end_watch(RIGHTS[1])

    threading.Thread(target=hide).start()
    assert next(followed)[:2] == ("/m/c", None)
    assert [headers for path, _, headers in node.requests if path == "/v1/watch"][-1]["Doozer-Until"] == "rights-change"


def check_reconnections(node: Node, _: Path) -> None:
    """A watch pauses before it connects again, longer each time, and continues where it was."""
    pauses, pause = [], _attempts.Backoff.next_pause
    with doozer.Client(node.url, timeout=60).mirror("/m/*") as mirror:
        _attempts.Backoff.next_pause = lambda backoff: pauses.append(backoff._limit) or max(0.05, pause(backoff) / 100)
        try:
            node.beat()
            node.refusals["/v1/watch"] = FULL
            begun = time.monotonic()
            node.end_watch()
            await_true(lambda: node.count("/v1/watch") > 1)
            assert time.monotonic() - begun >= 0.05
            await_true(lambda: len(pauses) >= 4)
            node.refusals.clear()
            await_true(lambda: mirror.problem is None)
        finally:
            _attempts.Backoff.next_pause = pause
    assert pauses[:4] == [1, 2, 4, 4], pauses
    assert node.count("/v1/walk") == 1 and node.requests[-1][2]["Last-Event-ID"] == str(node.rev), node.requests


def check_spread(node: Node, _: Path) -> None:
    """The watches of a node that dies return at all times of a second, and at all other nodes."""
    random.seed(1)
    tenths = [int(10 * _attempts.Backoff.of_watches().next_pause()) for _ in range(1000)]
    assert all(50 < tenths.count(tenth) < 150 for tenth in range(10)), tenths

    with socket.socket() as dead, Node() as other:
        dead.bind(("127.0.0.1", 0))  # without listening
        for _ in range(40):
            db = doozer.Client([f"http://127.0.0.1:{dead.getsockname()[1]}", node.url, other.url], timeout=60)
            begin_at_first(db)
            db.get("/m/a")
        assert min(len(node.requests), len(other.requests)) >= 5


def start_mirror(node: Node, file: Path, timeout: float = 60, glob: str = "/m/*", secret: str | None = SECRET) -> doozer.Mirror:
    return doozer.Client(node.url, secret=secret, timeout=timeout).mirror(glob, save=file, wait=timeout)


def check_start_from_copy(node: Node, file: Path) -> None:
    with start_mirror(node, file) as mirror:
        assert json.loads(file.read_text())["files"] == [{"path": "/m/a", "rev": 1, "value": "1"}]
        mirror.wait(node.change("/m/b", "größe"))
    told = json.loads(file.read_text())
    user = hashlib.sha256(b"web").hexdigest()
    assert (told["version"], told["addresses"], told["glob"], told["user"], told["rev"]) == (1, [node.url], "/m/*", user, 6), told
    assert file.stat().st_mode & 0o777 == 0o600 and "s3cret" not in file.read_text() and os.listdir(file.parent) == [file.name]

    told["time"] = time.strftime("%Y-%m-%dT%H:%M:%S.123456789+01:00", time.gmtime(time.time() + 3600 - 86400))
    told["files"].append({"path": "/m/c", "rev": 2, "base64": "/w=="})
    file.write_text(json.dumps(told))
    node.go_down()
    start_mirror(node, file, 0.2).close()
    assert json.loads(file.read_text()) == told, "an outage makes no copy newer"

    with start_mirror(node, file, 0.2) as mirror:
        assert mirror["/m/b"].text == "größe" and mirror["/m/c"].value == b"\xff"
        assert 86400 <= mirror.age < 87000 and "saved copy that is 86" in str(mirror.problem), mirror.problem
        mirror._client.timeout = 60
        changes = mirror.changes()
        node.files = {"/m/a": "1", "/m/d": "4"}
        node.refusals.clear()
        assert [change.path for change in next(changes)] == ["/m/b", "/m/c", "/m/d"]
        assert mirror.problem is None and mirror.age == 0
        await_true(lambda: "/m/d" in file.read_text())


def check_secret_with_colon(node: Node, file: Path) -> None:
    """A secret of the cluster can look like that of a user. The copy has no part of it."""
    for secret in ("s3cret:s3cret", "s3cret:s3cret-of-twenty-characters"):
        start_mirror(node, file, secret=secret).close()
        assert "s3cret" not in file.read_text()


def check_wait(node: Node, file: Path) -> None:
    """A copy is used long before the client's timeout. Without one, the mirror continues to ask the nodes."""
    db, default, _mirror.SAVED_WAIT = doozer.Client(node.url, timeout=600), _mirror.SAVED_WAIT, 0.05
    assert default == 3
    load = _saved_copy.CopyFile.read
    try:
        node.go_down()
        _saved_copy.CopyFile.read = lambda *args: node.refusals.clear() or load(*args)
        with db.mirror("/m/*", save=file) as mirror:
            assert mirror.problem is None
        _saved_copy.CopyFile.read = load

        for path in ("/v1/walk", "/v1/watch"):
            node.refusals, begun = {path: FULL}, time.monotonic()
            with db.mirror("/m/*", save=file) as mirror:
                assert "saved copy" in str(mirror.problem) and time.monotonic() - begun < 300
    finally:
        _mirror.SAVED_WAIT, _saved_copy.CopyFile.read = default, load
    for wait in (0, float("nan"), "3"):
        assert "wait is" in str(failure(ValueError, lambda wait=wait: db.mirror("/m/*", save=file, wait=wait)))


DAEMON = """
import doozer, os, sys
mirror = doozer.Client(sys.argv[1], timeout=60).mirror("/m/*", save="copy.json", wait=60)
if os.fork():
    sys.exit(os.waitstatus_to_exitcode(os.wait()[1]))
os.chdir("other")
assert mirror["/m/a"].text == "1"
"""


def check_daemon(node: Node, file: Path) -> None:
    """A process that forks and changes its directory keeps the copy where it was."""
    (file.parent / "other").mkdir()
    subprocess.run([sys.executable, "-W", "ignore", "-c", DAEMON, node.url], cwd=file.parent, check=True)
    assert file.exists() and os.listdir(file.parent / "other") == []


def check_close_during_read(node: Node, file: Path) -> None:
    """A signal handler can close a mirror while the thread that it has interrupted has the mirror's lock."""
    mirror = start_mirror(node, file)
    mirror._client.timeout = 0.05

    def close() -> None:
        with mirror._changed:
            mirror.close()

    reader = threading.Thread(target=close, daemon=True)
    reader.start()
    await_true(lambda: not reader.is_alive())


def check_trust_of_health_checks() -> None:
    """A health check trusts the certificates that http.client trusts, which a program can change."""
    default, made = ssl._create_default_https_context, []
    ssl._create_default_https_context = lambda: made.append(True) or default()
    try:
        doozer.HealthCheck.http("https://127.0.0.1/health")
    finally:
        ssl._create_default_https_context = default
    assert made


def check_unusable_copies(node: Node, file: Path) -> None:
    start_mirror(node, file).close()
    good = file.read_text()
    node.go_down()

    def refused(says: str, call: Callable[[], object] = lambda: start_mirror(node, file, 0.05)) -> None:
        why = failure(doozer.Unavailable, call)
        assert says in str(why), why

    refused("another glob", lambda: start_mirror(node, file, 0.05, glob="/m/**"))
    refused("another user", lambda: start_mirror(node, file, 0.05, secret="x" + SECRET))
    refused("another user", lambda: start_mirror(node, file, 0.05, secret=None))
    with Node() as other:
        other.go_down()
        refused("other addresses", lambda: start_mirror(other, file, 0.05))
    file.chmod(0o666)
    refused("other users can write")
    file.chmod(0o600)
    for text in ("", good[:-5], "[]", "{}", good.replace('"value":"1"', '"value":null'), good.replace('"rev":5', '"rev":"5"')):
        file.write_text(text)
        refused("damaged")
    file.write_text(good.replace('"version":1', '"version":2'))
    refused("version 2")
    file.unlink()
    refused("No such file")

    assert "no directory" in str(failure(ValueError, lambda: start_mirror(node, file / "copy")))
    assert "not a regular file" in str(failure(ValueError, lambda: start_mirror(node, file.parent)))
    assert "save is the path" in str(failure(TypeError, lambda: start_mirror(node, True)))


def check_refused_user(node: Node, file: Path) -> None:
    """A refusal deletes the copy: at the start, at the end of a watch, and when a mirror that shows the copy reaches a node."""
    start_mirror(node, file).close()
    node.refusals["/v1/walk"] = DENIED
    for secret in ("web:wrong", SECRET):
        failure(doozer.Denied, lambda secret=secret: start_mirror(node, file, secret=secret))
        assert not file.exists()

    node.refusals.clear()
    with start_mirror(node, file) as mirror:
        node.go_down()
        node.change("/m/a", "2")
        node.end_watch(DENIED[1])
        await_true(lambda: isinstance(mirror.problem, doozer.Denied))
    assert os.listdir(file.parent) == []

    node.refusals.clear()
    start_mirror(node, file).close()
    node.go_down()
    with start_mirror(node, file, 0.2) as mirror:
        node.refusals["/v1/walk"] = DENIED
        await_true(lambda: isinstance(mirror.problem, doozer.Denied))
        assert not file.exists()
        failure(doozer.Denied, lambda: mirror["/m/a"])


def check_age(node: Node, file: Path) -> None:
    """While nothing changes, the time of the copy advances, and its files are not written again."""
    with start_mirror(node, file), open(file, "r+") as first:
        text = first.read()
        first.seek(0)
        first.write(text.replace(json.loads(text)["time"], "2001-01-01T00:00:00Z"))
        first.flush()
        node.beat()
        await_true(lambda: "2001-01-01" not in file.read_text())
        assert os.path.samestat(os.fstat(first.fileno()), file.stat()) and json.loads(file.read_text())["time"] >= json.loads(text)["time"]

        file.unlink()
        node.beat()
        await_true(file.exists)


def check_full_disk(node: Node, file: Path) -> None:
    """A write that fails leaves the old copy, does not end the mirror, and is repeated."""
    sync, failed = os.fsync, threading.Event()

    def fail(_: int) -> None:
        failed.set()
        raise OSError(28, "No space left on device")

    with start_mirror(node, file) as mirror:
        before, os.fsync = file.read_text(), fail
        try:
            mirror.wait(node.change("/m/a", "2"))
            node.beat()
            assert failed.wait(60)
            await_true(lambda: os.listdir(file.parent) == [file.name])
            assert file.read_text() == before and mirror.problem is None
        finally:
            os.fsync = sync
        await_true(lambda: '"value":"2"' in file.read_text())


def start_checked(node: Node, file: Path | None, check: Callable = lambda view: int(view["/m/a"].text)) -> doozer.Mirror:
    return doozer.Client(node.url, timeout=60).mirror("/m/*", save=file, wait=60, check=check)


def check_rejected_states(node: Node, file: Path) -> None:
    """A mirror shows and saves only states that pass, and starts with its copy while the files are broken."""
    with start_checked(node, file) as mirror:
        node.change("/m/a", "broken")
        rev = node.change("/m/b", "2")
        why = failure(doozer.Rejected, lambda: mirror.wait(rev))
        assert why is mirror.rejected is mirror.problem and why.rev == rev and isinstance(why.__cause__, ValueError)
        assert (mirror.value, texts(mirror)) == (1, {"/m/a": "1"})
    good = file.read_text()
    assert "broken" not in good

    failure(doozer.Rejected, lambda: start_checked(node, None))
    assert "copy cannot be used" in str(failure(doozer.Rejected, lambda: start_checked(node, file, lambda _: False)))
    with Node() as moved:  # the same cluster at other addresses, and then another one
        moved.files = {}
        start_checked(moved, file).close()
        moved.cluster = "B"
        assert "other addresses" in str(failure(doozer.Rejected, lambda: start_checked(moved, file)))
    assert file.read_text() == good

    with start_checked(node, file) as mirror:
        assert mirror.value == 1 and "broken" in str(mirror.rejected)
        changes = mirror.changes()
        node.change("/m/a", "3")
        assert [(path, old and old.text, new.text) for path, old, new in next(changes)] == [("/m/a", "1", "3"), ("/m/b", None, "2")]
        assert (mirror.value, mirror.problem) == (3, None)
        node.change("/m/a", "broken")
        node.end_watch(DENIED[1])
        await_true(lambda: isinstance(mirror.problem, doozer.Denied))
        assert not file.exists()


def check_hidden_files(node: Node, file: Path) -> None:
    """A copy keeps no file that has become hidden, also if no state follows, or none passes."""
    with start_mirror(node, file):
        node.go_down()
        node.end_watch(RIGHTS[1])
        await_true(lambda: not file.exists())
    assert not file.exists()

    node.refusals.clear()
    for files, is_kept in (({"/m/a": "broken"}, True), ({}, False)):
        node.files = {"/m/a": "1"}
        with start_checked(node, file) as mirror:
            node.files = files
            node.end_watch(RIGHTS[1])
            await_true(lambda: mirror.rejected)
        assert file.exists() == is_kept, files


def check_copy_survives(node: Node, file: Path) -> None:
    """A copy survives an empty cluster, a new address and fsGroup. Its own cluster can empty it."""
    start_mirror(node, file).close()
    good = file.read_text()
    node.files, node.cluster = {}, "B"
    start_mirror(node, file).close()
    assert file.read_text() == good

    file.write_text(good.replace(',"cluster":"A"', "").replace('"addresses":[', '"addresses":["http://replaced",'))
    file.chmod(0o660)
    node.go_down()
    with start_mirror(node, file, 0.05) as mirror:
        assert texts(mirror) == {"/m/a": "1"}

    unnamed = good.replace(',"cluster":"A"', "")  # as from release 1.1.0
    for text, cluster in (good, "A"), (unnamed, "A"), (good, ""):
        file.write_text(text)
        node.refusals, node.cluster = {}, cluster
        start_mirror(node, file).close()
        assert json.loads(file.read_text())["files"] == []


def check_other_file(node: Node, file: Path) -> None:
    """A file that is no copy is neither replaced nor deleted."""
    file.write_text('{"version":1,"db":"mine"}')
    start_mirror(node, file).close()
    node.refusals["/v1/walk"] = DENIED
    failure(doozer.Denied, lambda: start_mirror(node, file))
    assert "mine" in file.read_text()


WORKER = """
import doozer, os, sys
mirror = doozer.Client(sys.argv[1], timeout=60).mirror("/m/*", sys.argv[2] or None, float(sys.argv[3]), lambda view: int(view["/m/a"].text))
if os.fork():
    sys.exit(os.waitstatus_to_exitcode(os.wait()[1]))
print("forked")
for _ in sys.stdin:
    problem = mirror.problem
    print(type(problem).__name__, mirror.value, "from the copy" * ("files are a saved copy" in str(problem)))
"""


def check_forked_worker(node: Node, file: Path) -> None:
    """A worker has the inherited files in an outage. One that was idle gets the last good state from the copy."""

    def fork(save: str, wait: str) -> subprocess.Popen:
        command = [sys.executable, "-u", "-W", "ignore", "-c", WORKER, node.url, save, wait]
        worker = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True)
        assert worker.stdout.readline() == "forked\n"
        return worker

    def ask(worker: subprocess.Popen) -> str:
        print(file=worker.stdin, flush=True)
        return worker.stdout.readline().strip()

    with fork("", "0.05") as worker:
        node.go_down()
        assert ask(worker) == "Unavailable 1"
        node.files, node.refusals = {"/m/a": "2"}, {}
        await_true(lambda: ask(worker) == "NoneType 2")

    with fork(str(file), "60") as worker:
        node.change("/m/a", "3")
        node.change("/m/a", "broken")
        await_true(lambda: '"value":"3"' in file.read_text())
        assert ask(worker) == "Rejected 3"

    node.go_down()
    with fork(str(file), "0.05") as worker:
        assert ask(worker) == "Unavailable 3 from the copy"


def main() -> None:
    ignore_stalls()
    check_trust_of_health_checks()
    logging.disable(logging.WARNING)
    _saved_copy.PAUSE = 0.01
    for check in (check_reconnections, check_spread):
        with Node() as node:
            check(node, Path())

    _attempts.Backoff.of_watches = lambda: _attempts.Backoff(0.01, 0.04, 0)
    copies = check_start_from_copy, check_unusable_copies, check_refused_user, check_age, check_full_disk, check_secret_with_colon, check_wait
    copies += check_rejected_states, check_hidden_files, check_copy_survives, check_other_file
    if "ON_LOOP" not in globals():  # see on_loop.py
        copies += check_daemon, check_close_during_read, check_forked_worker
    proxies = check_proxy_without_post, check_proxy_without_route
    for check in (check_loading, *proxies, check_beat_after_change, check_refused_watch, check_watch_refused_later, check_rights, *copies):
        with Node() as node, tempfile.TemporaryDirectory() as folder:
            check(node, Path(folder, "copy.json"))
    print("all is well")


main()
