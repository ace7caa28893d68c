"""Check the client against the table that it shares with other clients. See internal/test/ext/clients/languages_test.go. The table is the first argument."""

import base64
import http.server
import json
import pickle
import socket
import ssl
import sys
import threading
import time

import doozer
from doozer import _http, _threads
from first_node import begin_at_first
from stalls import ignore_stalls

with open(sys.argv[1], encoding="utf-8") as table:
    CASES = json.load(table)
TYPES = {"DoozerError": doozer.DoozerError, "TypeError": TypeError}


class Node(http.server.BaseHTTPRequestHandler):
    """Sends the answers of a case, one for each request, and notes the requests."""

    answers: list = []
    requests: list = []
    seen = ""  # the latest header Doozer-Seen
    over = threading.Event()

    def answer(self) -> None:
        if self.path == "/v1/stamp":
            self.send_error(404)
            return
        self.requests.append((self.requestline.split()[1], self.headers["Authorization"]))
        self.rfile.read(int(self.headers["Content-Length"] or 0))
        Node.seen = self.headers["Doozer-Seen"]
        told = self.answers[0] if "repeats" in self.answers[0] else self.answers.pop(0)
        time.sleep(told.get("delay", 0))
        body = told.get("body", "").encode()
        self.send_response(told["status"])
        self.send_header("Content-Type", told.get("type", "text/html"))
        self.send_header("Content-Length", str(len(body) + (1 if "hangs" in told else 0)))
        for name in ("ETag", "Location"):
            if name in told:
                self.send_header(name, told[name])
        self.end_headers()
        self.wfile.write(body)
        if "hangs" in told:
            self.over.wait()

    do_DELETE = do_GET = do_PUT = answer

    def log_message(self, *_: object) -> None:
        pass


class Queue(http.server.BaseHTTPRequestHandler):
    """Answers requests for a lock as a case says, the last answer again and again. A session can do everything else."""

    answers: list = []
    deleted: list = []  # the transactions that leave the queue

    def answer(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"] or 0))
        told = {"status": 200, "session": "s", "lease_ms": 60000, "rev": 9}
        if self.path.startswith("/v1/locks/"):
            told = self.answers.pop(0) if len(self.answers) > 1 else self.answers[0]
        elif self.path == "/v1/txn?durable=1":
            self.deleted.append(json.loads(body)["steps"])
        text = json.dumps(told).encode()
        self.send_response(told["status"])
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)

    do_DELETE = do_GET = do_POST = do_PUT = answer

    def log_message(self, *_: object) -> None:
        pass


class Server(http.server.ThreadingHTTPServer):
    """A server whose clients may leave before they have the whole answer, as after a time limit."""

    def handle_error(self, request, client_address) -> None:
        if not isinstance(sys.exc_info()[1], ConnectionError):
            super().handle_error(request, client_address)


def serve(handler: type) -> str:
    """Start a server, and return its URL."""
    server = Server(("127.0.0.1", 0), handler)
    server.daemon_threads = True
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return f"http://127.0.0.1:{server.server_port}"


def check_call(case: dict, url: str, closed: str) -> None:
    """Check a call at the node with that URL. closed is one that refuses connections."""
    Node.answers[:] = case["answers"]
    if Node.answers and "repeats" in Node.answers[0]:  # a late request must not reach the next case
        url = serve(type("Proxy", (Node,), {"answers": [Node.answers.pop()], "requests": []}))
    urls = [url] * case.get("nodes", 1)
    if "before" in case:
        urls.insert(0, closed if case["before"] == "CLOSED" else case["before"])
    db = doozer.Client(urls, timeout=case.get("timeout", 30))
    begin_at_first(db)
    name, *args = case["call"]
    call = getattr(db, name)
    begun = time.monotonic()
    if "error" in case:
        why = failure(call, *args)
        assert type(why).__name__ == case["error"] and case.get("says", "") in str(why), (case, why)
        assert str(pickle.loads(pickle.dumps(why))) == str(why), case  # as from a pool of processes
    else:
        result = call(*args)
        assert getattr(result, "rev", result) == case["result"], (case, result)
    while Node.answers:  # the node reads a request later than its client gives up
        assert time.monotonic() - begun < 25, case
        time.sleep(0.01)
    assert time.monotonic() - begun < 25, f"{case['name']} took too long"


def check_seen(url: str) -> None:
    """A watch that follows a walk names the newest file of that walk, so that it ends if a recovery has dropped that."""
    files = [{"path": "/a", "rev": 70, "value": ""}, {"path": "/ctl/a", "rev": 80, "value": ""}]
    Node.answers[:] = [{"status": 200, "type": "application/json", "body": json.dumps({"rev": 90, "files": files})}]
    db = doozer.Client(url)
    db.walk("/**")
    for rev, seen in ((91, "70"), (95, "0")):
        Node.answers[:] = [{"status": 400, "type": "application/json", "body": json.dumps({"error": "OTHER", "detail": "no"})}]
        failure(db.watch, "/a", rev)
        assert Node.seen == seen, (rev, Node.seen)


def check_locks() -> None:
    url = serve(Queue)
    for case in CASES["locks"]:
        Queue.answers[:], Queue.deleted[:] = case["answers"], []
        with doozer.Client(url).session() as session:
            if "error" in case:
                why = failure(session.lock, "/jobs/x", case["timeout"])
                assert type(why).__name__ == case["error"], (case, why)
            else:
                lock = session.lock("/jobs/x", case.get("timeout"))
                assert lock.token == case["token"], (case, lock.token)
                lock.release()
            assert isinstance(failure(session.lock, "/jobs/y", float("nan")), ValueError)
            assert len(Queue.answers) == 1 and Queue.deleted[0][0]["path"] == "/jobs/x/s-http", (case, Queue.answers, Queue.deleted)
        assert session.wait_lost(float("inf"))


class Trickle(http.server.BaseHTTPRequestHandler):
    """Sends a value byte by byte, without end."""

    def do_GET(self) -> None:
        self.send_response(200)
        self.send_header("ETag", '"1"')
        self.end_headers()
        while True:  # until the client leaves
            self.wfile.write(b"x")
            time.sleep(0.01)

    def log_message(self, *_: object) -> None:
        pass


def check_time_limits(url: str) -> None:
    """The limit of a request also holds for the lookup of a name, and for an answer that is never silent."""
    assert isinstance(failure(doozer.Client(serve(Trickle), timeout=0.5).get, "/a"), doozer.Unavailable)

    find, over = socket.getaddrinfo, threading.Event()

    def find_slowly(host: str, *more: int) -> list:
        if host != "slow.invalid":
            return find(host, *more)
        if more[-1] != socket.AI_NUMERICHOST:
            over.wait()
        raise socket.gaierror("no such name")

    socket.getaddrinfo = find_slowly
    try:
        assert "no address for the name" in str(failure(doozer.Client("http://slow.invalid", timeout=0.5).get, "/a"))

        Node.answers[:] = [{"status": 200, "ETag": '"7"'}]
        db = doozer.Client(["http://slow.invalid", url], timeout=60)
        begin_at_first(db)
        assert db.get("/a").rev == 7
    finally:
        socket.getaddrinfo = find
        over.set()


def failure(call, *args, **named) -> Exception:
    """Return the exception of a call."""
    try:
        result = call(*args, **named)
    except Exception as why:
        assert "s3cret" not in str(why), f"an error shows a secret: {why}"
        return why
    raise AssertionError(f"{args} has no error, but the result {result}")


def check_early_refusal() -> None:
    """A node refuses a long body before it has read all of it. The answer counts, whichever error ends the sending."""

    class Refusing:
        async def send(self, _: bytes) -> None:
            raise kind()

        async def receive(self) -> bytes:
            return b"HTTP/1.1 413 Too Large\r\n\r\n"

    for kind in (BrokenPipeError, ConnectionResetError, ssl.SSLEOFError):
        assert _threads.run_blocking(_http.exchange(Refusing(), "PUT", "/", {}, b"")).status == 413


def check_own_requests(url: str) -> None:
    """The calls of Client.nodes block, and return their results."""
    nodes = doozer.Client(url).nodes
    Node.requests[:] = []
    Node.answers[:] = [{"status": 200, "ETag": '"7"'}, {"status": 200, "type": "text/event-stream", "body": "id: 1\n\nid: 2\n\n"}]
    assert nodes.ask("PUT", "/v1/files/a", {"ttl": 600}, b"on").rev == 7
    assert Node.requests[0][0] == "/v1/files/a?ttl=600"
    stream = nodes.open("/v1/watch", {}, {}, 60, 60)
    assert list(stream.events) == [{"id": "1"}, {"id": "2"}]
    stream.close()


def main() -> None:
    ignore_stalls()
    url = serve(Node)
    file = {"status": 200, "ETag": '"1"'}

    if "ON_LOOP" not in globals():  # see on_loop.py
        check_own_requests(url)
    for case in CASES["paths"]:
        if "target" in case:
            Node.answers[:], Node.requests[:] = [file], []
            doozer.Client(url).get(case["path"])
            assert Node.requests[0][0] == case["target"], (case, Node.requests)
        else:
            db = doozer.Client(url)
            for call in (db.get, db.list, db.delete, lambda path: db.set(path, "x"), db.leader):
                assert getattr(failure(call, case["path"]), "code", "") == "BAD_PATH", case
    for case in CASES["texts"]:
        value = base64.b64decode(case["base64"])
        assert doozer.File("/a", value, 1).text == case["text"], case
    for case in CASES["addresses"]:
        assert isinstance(failure(doozer.Client, case["urls"]), ValueError), case
    for case in CASES["secrets"]:
        for secret in (case["secret"], case["secret"].encode()):
            Node.answers[:], Node.requests[:] = [file], []
            doozer.Client(url, secret=secret).get("/a")
            assert Node.requests[0][1] == case["sent"], (case, Node.requests)
    for value in CASES["values"]:
        if value is not None:
            assert "a secret is" in str(failure(doozer.Client, url, secret=value)), value
        for call in (doozer.Client(url).set, doozer.put):
            assert isinstance(failure(call, "/a", value), TypeError), value
        for call in (doozer.Client(url).walk, doozer.Client(url).watch):
            assert isinstance(failure(call, value), TypeError), value
        if value is not None and value != 5:
            assert isinstance(failure(doozer.Client(url).set, "/a", "x", rev=value), TypeError), value
    register = doozer.Client(url).register
    assert getattr(failure(register, "", "a", "x"), "code", "") == "BAD_PATH"
    for check in ("", url, print):
        assert "check is a HealthCheck" in str(failure(register, "/services/web", "a", "x", check)), check
    assert "run is a function" in str(failure(doozer.HealthCheck, url))
    assert isinstance(failure(doozer.HealthCheck, print, interval=float("nan")), ValueError)
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))  # without listening
        for case in CASES["calls"]:
            check_call(case, url, f"http://127.0.0.1:{closed.getsockname()[1]}")
    Node.over.set()
    check_seen(url)
    check_early_refusal()
    check_locks()
    check_time_limits(url)
    print("all is well")


main()
