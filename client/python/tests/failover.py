"""Use a cluster while its nodes are killed. See internal/test/ext/clients/languages_test.go.

The addresses of the nodes are the first argument. After "ready", one line on standard input says that a node was killed.
"""

import itertools
import socket
import sys
import threading
import time

import doozer
from first_node import begin_at_first
from stalls import ignore_stalls, skip

LEASE = 600  # seconds; the nodes count a stall against a lease


def expect(condition: bool, *what: object) -> None:
    if not condition:
        raise AssertionError(what)


def raises(kind: type, call, *args, **named) -> None:
    try:
        call(*args, **named)
    except kind:
        return
    raise AssertionError(f"{call} did not raise {kind}")


def check_files(db: doozer.Client) -> None:
    """Everything about files that needs no failure."""
    rev = db.set("/f/ab", "one", rev=0)
    raises(doozer.Mismatch, db.set, "/f/ab", "two", rev=0)
    rev = db.set("/f/ab", b"\xff", rev=rev)
    file = db.get("/f/ab")
    expect(file.value == b"\xff" and file.rev == rev, file)
    raises(doozer.NotFound, db.get, "/f/none")
    raises(doozer.DoozerError, db.get, "/f")
    db.commit(doozer.check("/f/ab", rev), doozer.put("/f/c", "three"), doozer.delete("/f/ab"))
    expect([e.name for e in db.list("/f")] == ["c"], db.list("/f"))
    raises(doozer.Mismatch, db.delete, "/f/c", rev=1)
    raises(ValueError, doozer.Client, "10.0.0.1:8080")


def check_lifetimes(db: doozer.Client) -> None:
    """A file keeps its lifetime until a transaction removes it."""
    rev = db.set("/t/a", "one", rev=0, ttl=3600)
    stat = db.stat("/t/a")
    expect(stat[:4] == ("/t/a", 3, rev, 3600) and 3000 < stat.time_left <= 3600, stat)
    db.set("/t/a", "two")
    expect(db.stat("/t/a").lifetime == 3600)
    rev = db.commit(doozer.put_persistent("/t/a", ""))
    expect(db.stat("/t/a") == doozer.Stat("/t/a", 0, rev, None, None))
    raises(doozer.NotFound, db.stat, "/t/none")
    for kind, ttl in ((ValueError, 0), (ValueError, float("nan")), (TypeError, "1h"), (TypeError, True), (doozer.DoozerError, 0.0001)):
        raises(kind, db.set, "/t/b", "", ttl=ttl)


def check_hung_node(urls: str) -> None:
    """A node that accepts connections, but never answers, delays only the first request."""
    with socket.create_server(("127.0.0.1", 0)) as hung:
        db = doozer.Client(f"http://127.0.0.1:{hung.getsockname()[1]},{urls}", timeout=12)
        begin_at_first(db)
        expect(db.get("/f/c").text == "three")
        begin_at_first(db)
        with db.session(lease=4) as session:
            expect(session.alive, "the session was made in time")
        db.timeout = 60
        begin_at_first(db)
        rev = db.set("/f/c", "three")
        expect(db.nodes.choice.first != 0, "the next request begins with another node")
        expect(db.get("/f/c").rev == rev)


def fail_next_report(db: doozer.Client, error: Exception, is_sent: bool) -> list:
    """Let the next request of a registration fail, before or after its effect. Return a list that is empty from then on."""
    nodes, failures = db._nodes, [error]

    async def ask(method: str, path: str, *args: object, **named: object) -> object:
        if not path.startswith("/v1/instances/"):
            return await type(nodes).ask(nodes, method, path, *args, **named)
        del nodes.ask
        if is_sent:
            await nodes.ask(method, path, *args, **named)
        raise failures.pop()

    nodes.ask = ask
    return failures


def check_registration(db: doozer.Client) -> None:
    """After the loss of its session, a registration writes the file again, also if the first attempt fails. A later one keeps the name."""
    registration = db.register("/services/web", "2", "10.0.0.8:80")
    owner = registration._session.name
    failures = fail_next_report(db, doozer.Unavailable("a test"), is_sent=False)
    db.delete("/ctl/sess/" + owner)
    skip(LEASE / 3)  # the next renewal notices the end
    end = time.monotonic() + 60
    while True:
        expect(time.monotonic() < end, "the file is not written again")
        try:
            # The cluster has the file before the registration has its new session.
            if db.get("/ctl/link/services/web/2").text == registration._session.name != owner:
                break
        except doozer.NotFound:
            pass
        time.sleep(0.05)
    expect(not failures, "the first attempt failed")

    # A restore brings back the file of an earlier process, whose session has ended.
    db.commit(doozer.put("/services/web/2", "10.0.0.7:80"), doozer.put("/ctl/link/services/web/2", "ended"))
    while db.get("/services/web/2").text != "10.0.0.8:80":
        expect(time.monotonic() < end and not registration.replaced, "a predecessor has replaced the registration")
        time.sleep(0.05)

    with db.register("/services/web", "2", "10.0.0.9:80"):
        registration._session.close()
        while not registration.replaced:
            expect(time.monotonic() < end, "the first registration does not end")
            time.sleep(0.05)
        registration.close()
        expect(db.get("/services/web/2").text == "10.0.0.9:80")


def check_health(db: doozer.Client) -> None:
    """A service is listed while it is healthy, and otherwise the tree says why it is not. Of two with one name, the last one stays."""
    problem = ["the disk is\n full"]

    def run(timeout: float) -> None:
        if problem[0] == "hangs":
            time.sleep(2 * timeout)
        elif problem[0]:
            raise RuntimeError(problem[0])

    def await_files(listed: str, reason: str) -> None:
        want, end = [listed, reason], time.monotonic() + 60
        while True:
            got = []
            for path in ("/services/web/3", "/ctl/unhealthy/services/web/3"):
                try:
                    got.append(db.get(path).text)
                except doozer.NotFound:
                    got.append("")
            if got == want:
                return
            expect(time.monotonic() < end, got, want)
            time.sleep(0.02)

    check = doozer.HealthCheck(run, interval=0.02, timeout=0.5, failures=2)
    registration = db.register("/services/web", "3", "10.0.0.9:80", check)
    await_files("", "the disk is full")
    failures = fail_next_report(db, doozer.OutcomeUnknown("a test"), is_sent=True)
    for problem[0], listed, reason in [("", "10.0.0.9:80", ""), ("hangs", "", "no result within 0.5 s"), ("", "10.0.0.9:80", "")]:
        await_files(listed, reason)
    expect(not failures and not registration.replaced, "an answer was lost")
    db.delete("/ctl/sess/" + db.get("/ctl/link/services/web/3").text)
    problem[0] = "ill"
    await_files("", "ill")
    with db.register("/services/web", "3", "10.0.0.10:80"):
        problem[0] = ""
        end = time.monotonic() + 60
        while not registration.replaced:
            expect(time.monotonic() < end, "the first registration does not end")
            time.sleep(0.02)
        registration.close()
        await_files("10.0.0.10:80", "")


def check_probes() -> None:
    """The ready-made checks fail for a server that is ill, and for one that is not there."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        address = "127.0.0.1:%d" % listener.getsockname()[1]
        doozer.HealthCheck.tcp(address).run(60)
        answers = threading.Thread(target=answer_twice, args=(listener,))
        answers.start()
        http = doozer.HealthCheck.http(f"http://{address}/health?secret=x")
        http.run(60)
        try:
            http.run(60)
            expect(False, "a failure is an exception")
        except RuntimeError as why:
            expect(str(why) == f"GET http://{address}/health: 503 Ill: no disk", why)
        answers.join()
    raises(RuntimeError, doozer.HealthCheck.tcp(address).run, 60)
    raises(RuntimeError, http.run, 60)
    raises(ValueError, doozer.HealthCheck.http, address)


def answer_twice(listener: socket.socket) -> None:
    """Accept the connection of the TCP check, and then answer two HTTP requests: well, and ill."""
    listener.accept()[0].close()
    for answer in (b"HTTP/1.1 204 Fine\r\n\r\n", b"HTTP/1.1 503 Ill\r\nContent-Type: text/plain\r\nContent-Length: 7\r\n\r\nno disk"):
        connection, _ = listener.accept()
        with connection:
            connection.recv(4096)
            connection.sendall(answer)


def write_on(db: doozer.Client, count: int) -> None:
    """Write so many numbers, each once, although a node may break off."""
    for number in range(count):
        db.set(f"/n/{number}", str(number), rev=0)


def main() -> None:
    ignore_stalls()
    db = doozer.Client(sys.argv[1], timeout=60)
    db.set("/ctl/lease", f"{LEASE}s")
    check_files(db)
    check_lifetimes(db)
    check_hung_node(sys.argv[1])
    check_registration(db)
    check_health(db)
    check_probes()
    session = db.session()
    lock = session.lock("/locks/x")
    other = db.session(lease=LEASE, label="the other one")
    raises(doozer.Locked, other.lock, "/locks/x", timeout=0)
    leader = session.campaign("/boss", "me")
    expect(db.leader("/boss") == doozer.Leader(b"me", leader.token))
    registration = db.register("/services/web", "1", "10.0.0.7:80")
    changes = db.watch("/n/*", rev=db.set("/begin", ""))
    mirror = db.mirror("/n/*")
    next_lock = []
    waiter = threading.Thread(target=lambda: next_lock.append(other.lock("/locks/x", timeout=600)))
    waiter.start()

    print("ready", flush=True)
    sys.stdin.readline()
    write_on(db, 200)
    seen = [c.value for c in itertools.islice(changes, 200)]
    expect(seen == [str(n).encode() for n in range(200)], seen)
    files = db.walk("/n/*").files
    view = mirror.wait(max(file.rev for file in files), timeout=60)
    expect(list(view.values()) == files, "the mirror outlives a node", view, files)
    mirror.close()
    expect(session.alive, "the session outlives a node")
    expect(db.get("/services/web/1").text == "10.0.0.7:80")
    db.commit(lock.check, doozer.put("/done", "yes"))
    session.set("/report", "draft")
    db.commit(doozer.put_persistent("/report", "final"))
    raises(doozer.NotFound, db.get, "/ctl/link/report")
    lock.release()
    waiter.join()
    expect(next_lock[0].token > lock.token, next_lock[0].token, lock.token)
    raises(doozer.Mismatch, db.commit, lock.check, doozer.put("/done", "twice"))
    session.close()
    raises(doozer.SessionLost, session.set, "/late", "")
    expect(db.leader("/boss") is None)
    registration.close()
    raises(doozer.NotFound, db.get, "/services/web/1")
    other.close()
    print("all is well")


main()
