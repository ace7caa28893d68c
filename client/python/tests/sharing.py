"""Check the shared stream against a real node. internal/test/ext/clients/sharing_test.go has the arguments."""

from __future__ import annotations

import contextlib
import json
import logging
import os
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from itertools import islice
from typing import Any, Callable
from unittest.mock import patch

import doozer
from doozer import _health, _inbox, _mirror, _sharing, _watch

_, USER, ADMIN, DIR, RULES = sys.argv
admin = doozer.Client.from_file(ADMIN, timeout=60)
warnings: list[str] = []


def until(holds: Callable[[], object]) -> None:
    """Wait for a condition."""
    end = time.monotonic() + 60
    while not holds():
        assert time.monotonic() < end, "the condition is not met"
        time.sleep(0.01)


def failure(kind: type, call: Callable, *args: Any) -> str:
    """Return the text of the error that a call has to raise."""
    try:
        call(*args)
    except kind as why:
        return str(why)
    raise AssertionError(f"no {kind.__name__}")


def carried(db: doozer.Client) -> list:
    """Return the watches in the shared streams."""
    return [watch for stream in list(db._sharing.streams.values()) for watch in list(stream.subscriptions)]


def note_connections(db: doozer.Client) -> list:
    """Return a list that gets each new connection of a client."""
    connections, real = [], db._runtime.connect

    async def connect(*args: Any) -> Any:
        connections.append(connection := await real(*args))
        return connection

    db._runtime.connect = connect
    return connections


def count_open(connections: list) -> int:
    """Return how many connections have a descriptor."""
    return sum(connection._socket.fileno() >= 0 for connection in connections)


def check_many(db: doozer.Client, keep: Callable) -> None:
    """New watches join in batches, and cost the others no change, also inside a transaction."""
    dials, dial, begun = [], db._nodes._dial, time.monotonic()
    db._nodes._dial = lambda *args: dials.append(args) or dial(*args)
    first, revs, watches = keep(db.watch(DIR + "/many/*")), [], []
    for number in range(200):
        watches.append(keep(db.watch(f"{DIR}/many/{number // 10}")))
        if number % 10 == 9:
            revs.append(admin.commit(doozer.put(f"{DIR}/many/{number // 10}", ""), doozer.put(DIR + "/many/other", "")))
    assert [next(first).rev for _ in revs * 2] == sorted(revs * 2)
    assert [next(watch).rev for watch in watches] == sorted(revs * 10)
    assert len(dials) <= 3 + (time.monotonic() - begun) / 0.2 and len(carried(db)) == 201, len(dials)


def check_requests(db: doozer.Client, keep: Callable) -> None:
    """The start of a watch takes one request, and mirrors send none but those of the shared stream."""
    keep(patch.object(_watch, "ACCEPT_TIME", 600))
    keep(patch.object(_sharing, "GATHER_TIME", (0, 0)))
    opened = keep(patch.object(db._nodes, "open", wraps=db._nodes.open))
    mirrors = [keep(db.mirror(DIR + "/counted")) for _ in range(3)]
    rev = admin.set(DIR + "/counted/a", "")
    assert all(mirror.wait(rev) for mirror in mirrors) and {call.args[0] for call in opened.call_args_list} == {"/v1/watches"}
    assert next(keep(db.watch(DIR + "/counted", rev))).rev == rev
    assert [call.args[0] for call in opened.call_args_list].count("/v1/watch") == 1


def check_start(db: doozer.Client, keep: Callable[[Any], Any]) -> None:
    """The mirrors and the registration of a start cost one check and one stream, and miss no change from before that stream."""
    keep(patch.object(_sharing, "GATHER_TIME", (600, 600)))
    opened = keep(patch.object(db._nodes, "open", wraps=db._nodes.open))
    mirrors = [keep(db.mirror(DIR + "/start")) for _ in range(2)]
    server = keep(db.register(DIR + "/start", "server", ""))
    until(lambda: len(carried(db)) == 3)
    assert [(call.args[0], call.args[2].get("Doozer-Check")) for call in opened.call_args_list] == [("/v1/watch", "1")]

    rev = admin.get(server.path).rev
    assert all(server.path in mirror.wait(rev) for mirror in mirrors)  # Only wait can open the stream before the timeout.
    assert [call.args[0] for call in opened.call_args_list] == ["/v1/watch", "/v1/watches"]


def check_relay(db: doozer.Client, keep: Callable[[Any], Any]) -> None:
    """The job of the stream applies single changes to a waiting mirror, unless it has a check. Transactions stay whole and in order."""
    paths = [f"{DIR}/relay/{name}" for name in "abc"]
    with patch.object(_mirror.BaseMirror, "_take_relayed", autospec=True, side_effect=_mirror.BaseMirror._take_relayed) as relayed:
        plain, checked = keep(db.mirror(DIR + "/relay/*")), keep(db.mirror(DIR + "/checked", check=len))
        count = 0
        while count < 10 or not relayed.called:
            count += 1
            assert checked.wait(admin.set(DIR + "/checked", "")).value == 1
            view = plain.wait(admin.commit(*(doozer.put(path, str(count)) for path in paths)))
            assert [file.text for file in view.values()] == [str(count)] * 3
            assert plain.wait(admin.set(paths[0], "single"))[paths[0]].text == "single"
    assert {call.args[0]._glob for call in relayed.call_args_list} == {DIR + "/relay/*"}


def check_full_stream(db: doozer.Client, keep: Callable) -> None:
    """Further watches share another stream."""
    most, _sharing.MAX_WATCHES = _sharing.MAX_WATCHES, 2
    watches = [keep(db.watch(DIR + "/full")) for _ in range(4)]
    _sharing.MAX_WATCHES, rev = most, admin.set(DIR + "/full", "")
    assert [next(watch).rev for watch in watches] == [rev] * 4 and len(db._sharing.streams) == 2


def check_slow_reader(db: doozer.Client, keep: Callable) -> None:
    """A watch that is not read takes bounded memory, delays no lock, and loses nothing."""
    slow, lock = keep(db.watch(DIR + "/long")), keep(db.session()).lock(DIR + "/lock")
    until(lambda: len(carried(db)) == 2)
    inbox, value = carried(db)[0], "x" * (1 << 19)
    revs = [admin.set(DIR + "/long", value) for _ in range(8)]
    until(lambda: len(carried(db)) == 1)
    admin.delete(lock.check["path"], now=True)
    assert lock.wait_lost(60) and inbox.size < _inbox.MAX_UNREAD + 2 * len(value)
    assert [next(slow).rev for _ in revs] == revs


def check_budget(db: doozer.Client, keep: Callable) -> None:
    """All unread changes have one bound, which costs a watch that is read nothing. The others lose nothing, also inside a transaction."""
    keep(patch.object(_inbox, "CLIENT_UNREAD", 1 << 20))
    value, paths = "x" * 20_000, [DIR + "/budget/a", DIR + "/budget/b"]
    read, *unread = [keep(db.watch(DIR + "/budget/*")) for _ in range(13)]
    inboxes, written = carried(db), []
    for _ in range(10):
        rev = admin.commit(*(doozer.put(path, value) for path in paths))
        written += [(path, value.encode(), rev) for path in paths]
        assert [next(read), next(read)] == written[-2:]
        assert sum(inbox.size for inbox in inboxes) < _inbox.CLIENT_UNREAD + 2 * len(value)
        if len(written) == 2:
            assert all(next(watch) == written[0] for watch in unread)
    until(lambda: len(carried(db)) < 5)
    assert inboxes[0] in carried(db) and all([next(watch) for _ in written[1:]] == written[1:] for watch in unread)


def check_short_watches(db: doozer.Client, keep: Callable) -> None:
    """A new watch does not wait for the shared stream, unless many others have just begun."""
    keep(patch.multiple(_sharing, BATCH_TIME=600, PLACE_TIME=600, MAX_ALONE=2))
    keep(patch.object(_watch, "ALONE_TIME", 600))
    mirror = keep(db.mirror(DIR + "/job"))
    mirror.wait(admin.set(DIR + "/job", ""))
    for _ in range(3):
        with db.watch(DIR + "/job") as watch:
            assert admin.set(DIR + "/job", "") == next(watch).rev and len(carried(db)) == 1
    files = db.follow(DIR + "/job")
    assert next(files).rev < admin.set(DIR + "/job", "") == next(files).rev
    for _ in range(4):
        keep(db.watch(DIR + "/job"))
    assert len(carried(db)) == 4
    db.close()


def check_join(db: doozer.Client, keep: Callable) -> None:
    """Watches that began alone join and close their connections, whether they are read or not. No change is lost or repeated."""
    keep(patch.object(_watch, "ALONE_TIME", 0.05))
    connections, paths, written = note_connections(db), [f"{DIR}/join/{name}" for name in "abc"], []
    keep(db.mirror(DIR + "/none"))
    read, behind, unread = [keep(db.watch(DIR + "/join/*")) for _ in range(3)]
    taken: dict = {read: [], behind: [], unread: []}
    while len(written) < 30 or len(carried(db)) < 4:
        rev = admin.commit(*(doozer.put(path, "") for path in paths))
        written += [(path, b"", rev) for path in paths]
        for watch in (read, behind, read, read):
            taken[watch].append(next(watch))
    assert all(changes + [next(watch) for _ in written[len(changes) :]] == written for watch, changes in taken.items())
    db._nodes.close_idle()
    until(lambda: count_open(connections) == 1)


def check_late_join(db: doozer.Client, keep: Callable) -> None:
    """If its position has left the history when it joins, a watch continues on its first connection."""
    keep(patch.object(_watch, "ALONE_TIME", 0.05))
    asked, real = [], db._nodes.open

    def open_late(path: str, *args: Any) -> Any:
        asked.append(path)
        return real(path, *args[:-1], json.dumps({"watches": [{"glob": DIR, "after": "20000"}]}).encode()) if path == "/v1/watches" else real(path, *args)

    db._nodes.open = open_late
    watch, rev = keep(db.watch(DIR + "/late")), admin.set(DIR + "/late", "")
    until(lambda: len(asked) == 2 and not carried(db))
    assert next(watch).rev == rev and asked == ["/v1/watch", "/v1/watches"], asked


def check_sole_watch(db: doozer.Client, keep: Callable) -> None:
    """A watch that is being read joins only when there is something to share with."""
    keep(patch.object(_watch, "ALONE_TIME", 0))
    db._runtime.call_later = lambda *_: None  # on a busy machine, the watch would seem unread
    watch = keep(db.watch(DIR + "/sole"))
    assert admin.set(DIR + "/sole", "") == next(watch).rev and not carried(db)
    keep(db.mirror(DIR + "/sole"))
    assert admin.set(DIR + "/sole", "") == next(watch).rev and len(carried(db)) == 2


def check_busy_watch(db: doozer.Client, keep: Callable) -> None:
    """One busy watch leaves the stream, and returns at rest. It stays if it gets no connection. No change is lost or repeated."""
    keep(patch.multiple(_watch, BUSY_WAITS=2, BUSY_TIME=600, ALONE_TIME=600))
    keep(patch.multiple(_sharing, BUSY_TIME=600, MAX_ALONE=0))
    connections, paths, pool = note_connections(db), [DIR + "/busy/a", DIR + "/busy/b"], keep(ThreadPoolExecutor())
    keep(db.mirror(DIR + "/none"))
    watches = busy, second, refused = [keep(db.watch(DIR + "/busy/*")) for _ in range(3)]

    def pass_changes(watch: doozer.Watch) -> None:
        taken = pool.submit(list, islice(watch, len(written) + 2 - counts[watch]))
        time.sleep(0.01)  # so that the reader mostly waits
        rev = admin.commit(*(doozer.put(path, "") for path in paths))
        new = [(path, b"", rev) for path in paths]
        assert taken.result(60) == written[counts[watch] :] + new
        written.extend(new)
        counts[watch] = len(written)

    def refuse(*_: Any, **__: Any) -> None:
        raise doozer.Unavailable("no further connection")

    written: list = []
    counts, inner = dict.fromkeys(watches, 0), [watch.inner._watch if "ON_LOOP" in globals() else watch for watch in watches]
    while len(carried(db)) == 4:
        pass_changes(busy)
    for watch in [second] * 10 + [busy] * 3:
        pass_changes(watch)
    assert len(carried(db)) == 3

    _watch.BUSY_WAITS, inner[0]._join_at = 1 << 30, time.monotonic()  # BUSY_TIME has passed
    pass_changes(busy)
    db._nodes.close_idle()
    until(lambda: len(carried(db)) == 4 and count_open(connections) == 1)

    _watch.BUSY_WAITS, inner[2]._request, db._sharing._busy = 2, refuse, (None, 0)
    while inner[2]._may_be_short:
        pass_changes(refused)
    assert len(carried(db)) == 4 and refused.problem is None


def check_close(db: doozer.Client, keep: Callable) -> None:
    """The end of a with statement ends all that the client has opened, also for a reader that waits. Single reads still work."""
    connections, path = note_connections(db), DIR + "/close"
    admin.set(path + "/file", "")
    with db:
        session, server, mirror = db.session(), db.register(path, "server", ""), db.mirror(path + "/*")
        lock, files, unread = session.lock(path + "/lock"), db.follow(path + "/file"), db.watch(path + "/none")
        assert next(files).rev < admin.set(path + "/file", "") == next(files).rev
        waiting = keep(ThreadPoolExecutor()).submit(list, db.watch(path + "/none"))
    assert waiting.result(60) == list(files) == list(unread) == [] and not lock.held and session.state == server.state == "ended"
    assert [file.path for file in admin.walk(path + "/**").files] == [path + "/file"] and "is closed" in failure(doozer.DoozerError, len, mirror)
    until(lambda: count_open(connections) == 0)
    assert db.get(path + "/file")


def check_close_while_opening(db: doozer.Client, _: Callable) -> None:
    """A session that another thread is opening does not outlast close."""
    real, names = db._nodes.ask, []

    async def ask_and_close(method: str, *args: Any, **named: Any) -> Any:
        answer = await real(method, *args, **named)
        if method == "POST":
            names.append(answer.json()["session"])
            db.close()
        return answer

    db._nodes.ask = ask_and_close
    assert "closed during this call" in failure(doozer.DoozerError, db.session)
    failure(doozer.NotFound, admin.get, "/ctl/sess/" + names[0])


def check_errors(db: doozer.Client, keep: Callable) -> None:
    """An error ends only its own watch."""
    good, lent = keep(db.watch(DIR + "/good")), keep(db.watch("/lent/*"))
    failure(doozer.Denied, db.watch, "/forbidden/*")
    failure(doozer.TooLate, db.watch, DIR + "/good", 20000)
    admin.set(RULES, admin.get(RULES).text.replace("/lent/", "/other/"))
    failure(doozer.Denied, next, lent)
    assert admin.set(DIR + "/good", "") == next(good).rev and len(carried(db)) == 1


def check_short_history(db: doozer.Client, keep: Callable) -> None:
    """If the stream's node lacks the history, a mirror and a lock continue by themselves, and return."""
    mirror, lock = keep(db.mirror(DIR + "/short")), keep(db.session()).lock(DIR + "/lock")
    until(lambda: len(carried(db)) == 2)
    before, real = set(carried(db)), db._nodes.open

    def open_late(*args: Any) -> Any:
        if args[0] != "/v1/watches":
            return real(*args)
        db._nodes.open = real
        return real(*args[:-1], json.dumps({"watches": [{**watch, "after": "20000"} for watch in json.loads(args[-1])["watches"]]}).encode())

    db._nodes.open = open_late
    keep(db.mirror(DIR + "/short"))
    until(lambda: len(set(carried(db)) - before) == 3)
    mirror.wait(admin.set(DIR + "/short", ""))
    assert lock.held
    admin.delete(lock.check["path"], now=True)
    assert lock.wait_lost(60)


def check_refused_route(db: doozer.Client, keep: Callable) -> None:
    """A node accepts the watches, and a proxy does not know the route of the shared stream."""
    real = db._nodes.open
    db._nodes.open = lambda path, *args: real(path.replace("watches", "unknown"), *args)
    watch, lock = keep(db.watch(DIR + "/old")), keep(db.session()).lock(DIR + "/lock")
    assert admin.set(DIR + "/old", "") == next(watch).rev
    admin.delete(lock.check["path"], now=True)
    assert lock.wait_lost(60) and not db._sharing.is_offered


def check_lock_without_stream(db: doozer.Client, keep: Callable) -> None:
    """A lost lock is noticed while requests work, and the stream does not open again."""
    lock, real = keep(db.session()).lock(DIR + "/lock"), db._nodes.open
    until(lambda: any(guard.is_live for guard in carried(db)))
    db._nodes.open = lambda path, *args: db._runtime.sleep(3600) if path == "/v1/watches" else real(path, *args)
    keep(db.watch(DIR + "/any"))
    until(lambda: not carried(db)[0].is_live)
    admin.delete(lock.check["path"], now=True)
    assert lock.wait_lost(60)


def check_lock_in_fleet(db: doozer.Client, keep: Callable) -> None:
    """In a fleet, a lock without a stream is read only after three head starts of the renewals, because a read can cost a handshake."""
    began, head_start = time.monotonic(), 1.0
    with patch.object(type(db._nodes.choice), "head_start_of_renewals", head_start):
        check_lock_without_stream(db, keep)
    assert time.monotonic() - began >= 3 * head_start


def check_fork(db: doozer.Client, keep: Callable) -> None:
    """Both processes get each change."""
    watch, rev = keep(db.watch(DIR + "/fork")), admin.set(DIR + "/fork", "")
    time.sleep(0)  # gevent prints an error if a fork directly follows the start of a thread, such as a hedge
    if (child := os.fork()) == 0:
        with watch:
            is_right = next(watch).rev == rev
        os._exit(0 if is_right else 1)
    assert os.waitpid(child, 0)[1] == 0 and [rev, admin.set(DIR + "/fork", "")] == [next(watch).rev, next(watch).rev]


def check_warnings(db: doozer.Client, keep: Callable) -> None:
    """Mistakes that would be silent name their cause."""
    db.set(DIR + "/report/schedule", "")
    session = keep(db.session())
    for timeout in (0, 1.9):
        try:
            session.lock(DIR + "/report", timeout)
            raise AssertionError("a stray file does not block the lock")
        except doozer.DoozerError as why:
            assert "/report/schedule is in the way" in str(why) and why.reason == "STRAY_FILE" and not isinstance(why, doozer.Locked)
    keep(db.register(DIR, "server", "", doozer.HealthCheck(lambda: True, timeout=60)))
    until(lambda: all(text in str(warnings) for text in ("schedule is in the way", "positional argument")))


def check_new_reasons(db: doozer.Client, keep: Callable[[Any], Any]) -> None:
    """The log gets each new reason of a failing check, with pauses that double."""
    reasons = iter(["refused"])

    def fail(_timeout: float) -> None:
        raise RuntimeError(next(reasons, "status 400"))

    with patch.object(_health, "REASON_INTERVAL", 0.01):
        keep(db.register(DIR, "failing", "", doozer.HealthCheck(fail, interval=0.05, timeout=60)))
        until(lambda: "status 400" in str(warnings))
    log = _health.ReasonLog()
    assert [now for now in range(1900) if log.admit(str(now), now)] == [0, 10, 30, 70, 150, 310, 630, 1230, 1830]
    assert [log.admit(reason, 9000) for reason in ("1830", None, "1830")] == [False, False, True]


logging.captureWarnings(True)  # Python 3.12 warns of the fork
logging.getLogger("doozer").addFilter(lambda record: warnings.append(record.getMessage()))
shared = [check_many, check_full_stream, check_slow_reader, check_budget, check_errors, check_short_history, check_refused_route]
shared += [check_lock_without_stream, check_lock_in_fleet]
alone = [check_short_watches, check_join, check_late_join, check_sole_watch, check_busy_watch, check_close, check_warnings, check_new_reasons]
alone += [check_requests, check_start, check_relay]
if "ON_LOOP" not in globals():
    shared, alone = [check_fork, *shared], [check_fork, check_close_while_opening, *alone]
for most, checks in ((0, shared), (_sharing.MAX_ALONE, alone)):
    for check in checks:
        _sharing.MAX_ALONE, client = most, doozer.Client.from_file(USER, timeout=60)
        client.nodes.choice.take_redial = lambda: False  # on a busy machine, hedges would add to the counted connections
        with contextlib.ExitStack() as stack:
            check(client, stack.enter_context)
        until(lambda client=client: not carried(client))
print("all is well")
